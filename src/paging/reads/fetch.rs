//! Calls the store, and takes over its answer.

use super::super::messages::{Page, Query};
use super::super::queue::Queue;
use super::super::scheduler::Scheduler;
use super::{CALLS_PER_PAGE, Read, Running};
use crate::cursor::{FETCH_STARTED, Fetch, Message, ReadCause, Store, check_page};
use crate::error::{Error, Result};
use crate::memory::reserve;
use allocator_api2::vec::Vec;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

impl Running {
    fn fetch(&self) -> Fetch {
        Fetch { first: self.query.first, last: self.query.last, max_bytes: self.max_bytes }
    }
}

pub fn bytes_of(rows: &[Message]) -> u64 {
    rows.iter().map(|row| u64::from(row.size_bytes)).sum()
}

impl Scheduler {
    /// Starts a read for the bytes that the queue has reserved. Even with none, the store returns one message.
    pub(super) fn fetch<S: Store>(&mut self, queue: &mut Queue<S>, query: Query) {
        let max_messages = (query.last - query.first + 1).min(queue.max_messages() as u64) as usize;
        let reserved_bytes = queue.account.reserved_bytes;
        let more = max_messages.saturating_sub(self.reads.page.len());
        if let Err(error) = reserve(&mut self.reads.page, more) {
            self.set_read(queue, Read::Failed(error));
            return self.release_unused_page(queue);
        }
        let round = (!queue.history.is_retry()).then_some(self.reads.round);
        if round.is_some() {
            self.reads.running += 1;
            self.memory.reading_bytes += reserved_bytes;
        }
        let end_cause = queue.history.end_cause(&query);
        let max_bytes = reserved_bytes.min(queue.own_page_bytes()).min(queue.options.page_bytes).max(1);
        let read = Running { query, max_messages, max_bytes, end_cause, round };
        let fetch = read.fetch();
        self.set_read(queue, Read::Running(read));
        queue.totals.reads += 1;
        self.counters.reads.add(1);

        let blank = Vec::new_in(self.reads.page.allocator().clone());
        let mut buffer = std::mem::replace(&mut self.reads.page, blank);
        buffer.resize(buffer.len() + more, Message::default());
        let mut page = &mut buffer[..max_messages];
        match catch_unwind(AssertUnwindSafe(|| queue.messages.store.fetch(&fetch, page))) {
            Ok(Ok(FETCH_STARTED)) => {}
            Ok(Ok(count)) => {
                page = &mut page[..count.min(max_messages)];
                self.complete_read(queue, Ok((page, count)));
            }
            Ok(Err(code)) => self.complete_read(queue, Err(Error::Store(code))),
            Err(panic) => {
                self.cancel_read(queue);
                self.report(queue);
                resume_unwind(panic);
            }
        }
        // A store that reports more rows than it has written must not hand over those of an earlier read.
        page.fill(Message::default());
        self.reads.page = buffer;
    }

    /// Ends the read in progress with an error, or with a page and the number of rows that the store has reported.
    pub fn complete_read<S: Store>(&mut self, queue: &mut Queue<S>, result: Result<(&[Message], usize)>) {
        let Some(read) = self.take_running(queue) else { return };
        let result = result.and_then(|(page, count)| {
            if let Err(error) = check_page(&read.fetch(), read.max_messages, count, page) {
                page.iter().filter(|row| row.sequence > 0).for_each(|row| queue.messages.store.discard(row));
                return Err(error);
            }
            self.load_page(queue, &read, page)
        });
        let cause = result.unwrap_or_else(|error| {
            queue.history.note_failure(&read.query, read.max_messages);
            self.reads.failed_in_a_row += u64::from(read.round.is_some());
            self.fail_read(queue, error);
            ReadCause::ReadFailure
        });
        queue.history.last_cause = Some(cause);
        self.counters.read_causes[cause as usize].add(1);
        self.release_unused_page(queue);
        self.reads.delay += CALLS_PER_PAGE;
        self.follow_gaps(queue);
        self.finish(queue);
    }

    fn fail_read<S: Store>(&mut self, queue: &mut Queue<S>, error: Error) {
        // After a purge, no pull would want the page, and the error would hit one for a later message.
        if queue.messages.has_next() {
            self.set_read(queue, Read::Failed(error));
        }
        queue.totals.failed_reads += 1;
        self.counters.failed_reads.add(1);
    }

    /// Takes over a valid page, and returns why it is not larger.
    fn load_page<S: Store>(
        &mut self,
        queue: &mut Queue<S>,
        read: &Running,
        page: &[Message],
    ) -> Result<ReadCause> {
        let (mut count, mut cut_by) = self.make_room(queue, page);
        if count == 0 && !page.is_empty() && self.give_up_bodies(queue) {
            (count, cut_by) = self.make_room(queue, page);
        }
        let (rows, rest) = page.split_at(count);
        rest.iter().for_each(|row| queue.messages.store.discard(row));
        let through = match rest.first() {
            Some(next) => next.sequence - 1,
            None => rows.last().map_or(read.query.last, |row| row.sequence),
        };
        let cached_before = queue.messages.counts.cached;
        self.memory.spend(&mut queue.account, bytes_of(rows));
        let (may_pass, most_ranges) = (self.may_pass(queue), self.gaps.most_lasting_ranges());
        let most_gaps = self.gaps.most_gaps(queue.messages.counts.gaps);
        let mut used = Page { rows, through, is_empty: page.is_empty(), may_pass, most_gaps, most_ranges };
        let result = self.change(queue, |messages| messages.load(&read.query, &mut used));
        if let Some(next) = rest.first() {
            queue.messages.expect(&read.query, next);
        }

        let loaded = queue.messages.counts.cached - cached_before;
        queue.totals.loaded += loaded;
        self.counters.loaded.add(loaded);
        if loaded == 0 {
            result?;
        }
        if !page.is_empty() {
            queue.weight.note_sizes(bytes_of(page), page.len() as u64);
            self.reads.usual_bytes = bytes_of(page) / page.len() as u64;
        }
        let cause = queue.explain(read, page, loaded, cut_by);
        let has_advanced = used.through >= read.query.first;
        queue.history.note_success(queue.options.page_messages, !page.is_empty(), has_advanced);
        self.reads.failed_in_a_row = 0;
        if let Ok(Some(lack)) = result {
            // The next page must not shrink as it does after other failures, or it could pass the gap without proof.
            if let Some(error) = self.wait_for(queue, lack, page.is_empty()) {
                self.fail_read(queue, error);
            }
            return Ok(ReadCause::ReadFailure);
        }
        if page.is_empty() && !has_advanced {
            queue.history.count_unconfirmed_end(&self.counters);
        } else {
            let has_backlog = queue.messages.counts.backlog > 0;
            queue.history.count_catch_up(loaded, through == read.query.last, has_backlog, &self.counters);
        }
        Ok(cause)
    }

    /// Returns how many rows of a page have room, and which limit the others have reached. Producers may have filled
    /// the queue's limit during the read, and a single row can be larger than the bytes that were reserved.
    fn make_room<S: Store>(&mut self, queue: &mut Queue<S>, page: &[Message]) -> (usize, Option<ReadCause>) {
        let (mut count, mut bytes, most) = (page.len(), bytes_of(page), queue.own_page_bytes());
        while bytes > most && count > usize::from(queue.extra_bytes().is_some()) {
            count -= 1;
            bytes -= u64::from(page[count].size_bytes);
        }
        match bytes.saturating_sub(queue.account.reserved_bytes) {
            missing @ 1.. if !self.extend_page(queue, missing) => (0, Some(ReadCause::Memory)),
            _ => (count, (count < page.len()).then_some(ReadCause::QueueLimit)),
        }
    }
}
