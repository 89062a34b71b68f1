//! How a page gets from the store into memory. A cursor has at most one read at a time. A store that answers at once and
//! one that answers later take the same path.

use super::policy::{Wait, queue_room};
use super::queue::State::{Evicted, Held, Ready};
use super::store::{FETCH_STARTED, Fetch, Message, Store, check};
use super::{Cursor, Stored};
use crate::error::{Error, Result};
use crate::memory::{Heap, reserve};
use allocator_api2::vec::Vec;

/// A read that the store has not finished.
pub(super) struct Read {
    pub fetch: Fetch,
    max_messages: usize,
    /// Messages that were removed meanwhile. The store may have read them before.
    removed: Vec<u64, Heap>,
    /// Nothing of its result can be trusted to exist.
    pub is_stale: bool,
}

impl Read {
    pub fn exclude(&mut self, sequence: u64) {
        if (self.fetch.first..=self.fetch.last).contains(&sequence) {
            // A range can be far longer than a page. If the list grows too long, it is cheaper to read again.
            self.is_stale |= self.removed.len() >= 1 << 16 || reserve(&mut self.removed, 1).is_err();
            if !self.is_stale {
                self.removed.push(sequence);
            }
        }
    }
}

/// What the next messages of the store are likely to take: those of the last page did, and those left there since.
#[derive(Clone, Copy)]
pub(super) struct Sizes {
    pub smallest: u32,
    largest: u32,
}

impl Sizes {
    pub fn with(sizes: Option<Sizes>, message: &Message) -> Option<Sizes> {
        let size = message.size_bytes;
        let Sizes { smallest, largest } = sizes.unwrap_or(Sizes { smallest: size, largest: size });
        Some(Sizes { smallest: smallest.min(size), largest: largest.max(size) })
    }

    pub fn of(self, messages: u64) -> u64 {
        messages.saturating_mul(self.largest.into())
    }
}

impl<S: Store> Cursor<S> {
    /// Finishes the read for which the store has returned [`FETCH_STARTED`], with its messages or its error code. The
    /// cursor takes over the bodies. If the read has failed or the page is wrong, the next pull that needs it says so.
    ///
    /// Fails only if no read is in progress. Then the bodies remain the caller's.
    pub fn fetched(&mut self, page: std::result::Result<&[Message], i32>) -> Result<()> {
        let read = self.read.take().ok_or(Error::Misuse("cursor", "has no read in progress"))?;
        let is_stale = read.is_stale;
        let result =
            self.finish_read(read, page.map(<[_]>::len).map_err(Error::Store), page.unwrap_or_default());
        self.failure = result.err().filter(|_| !is_stale);
        if self.has_left && !self.has_consumers {
            self.evict_idle_loan();
        }
        self.notify_if_ready();
        Ok(())
    }

    /// What to read when memory has no message for a pull. The range has no message whose body is in memory.
    pub(super) fn next_range(&self) -> std::result::Result<Stored, Wait> {
        let evicted = self.memory.first_from(0, Evicted);
        let range = if evicted < self.first_stored() {
            let ends = [Ready, Held].map(|state| self.memory.first_from(evicted, state));
            let end = ends.into_iter().fold(self.first_stored(), u64::min);
            let last = self.memory.last_before(end, Evicted).map_or(evicted, |message| message.sequence);
            Stored { first: evicted, last, count: last - evicted + 1 }
        } else {
            let wait = if self.memory.len(Ready) == 0 { Wait::Messages } else { Wait::Commit };
            *self.stored.first().ok_or(wait)?
        };
        let last = range.last.min(self.first_open() - 1);
        if last < range.first || self.read.is_some() {
            Err(Wait::Commit)
        } else {
            Ok(Stored { last, ..range })
        }
    }

    /// Asks the store for a page, once the least room for it is claimed.
    pub(super) fn start_read(&mut self, range: Stored, wanted: usize) -> Result<()> {
        let before = self.account.claim;
        let read = self.plan_read(range, wanted);
        let mut added = self.account.claim;
        added.take(before);
        let mut page = Vec::new_in(self.heap.for_one_call());
        reserve(&mut page, read.max_messages)?;
        page.resize(read.max_messages, Message::default());

        self.stats.fetches += 1;
        self.paging_changes += 1;
        let count = self.store.fetch(&read.fetch, &mut page).map_err(Error::Store);
        if count == Ok(FETCH_STARTED) {
            self.read = Some(read);
            return Ok(());
        }
        page.truncate(count.unwrap_or(0));
        let result = self.finish_read(read, count, &page);
        // What this pull has reserved itself, nobody can have waited for. So it goes back without a callback.
        let unused = self.account.claim.take(added);
        self.account.give_back(unused);
        result
    }

    /// Chooses the size of a page, and claims room for it.
    fn plan_read(&mut self, Stored { first, last, count }: Stored, wanted: usize) -> Read {
        let mut demand = self.demand();
        demand.wanted_bytes = self.sizes.map(|sizes| sizes.of(wanted as u64));
        let prefetches =
            self.options.prefetches(&demand, |mark| self.account.parents().all(|(it, _)| it.is_below(mark)));
        demand.wanted_bytes = demand.wanted_bytes.or((!prefetches).then_some(u64::MAX));
        let most = self.options.page_messages.min(self.max_fetch);
        // There are no more messages than sequences.
        let messages = (last - first + 1).min(if prefetches { most } else { most.min(wanted) } as u64);
        // Twice the estimate, so that messages that grow do not make pages short.
        let likely = self.sizes.map_or(u64::MAX, |sizes| sizes.of(2 * messages.min(count)));
        let room = queue_room(self.account.usage.used(), self.account.usage.limit(), self.can_make_room());
        let bytes = demand.page_bytes.min(likely).min(room);
        Read {
            // Some stores take 0 for "no limit".
            fetch: Fetch {
                first,
                last,
                max_bytes: self.account.claim_page(&demand, bytes, self.has_left, self.has_hard_limit).max(1),
            },
            max_messages: messages as usize,
            removed: Vec::new_in(self.heap.clone()),
            is_stale: false,
        }
    }

    /// Keeps or discards each message of a page, of which the store says that it has `count`.
    fn finish_read(&mut self, mut read: Read, count: Result<usize>, page: &[Message]) -> Result<()> {
        let kept = count.and_then(|count| {
            check(&read.fetch, read.max_messages, count, page)?;
            self.admit(&mut read, page)
        });
        let messages = kept.as_deref().unwrap_or_default();
        let mut is_kept = messages.iter().peekable();
        // The store may have written fewer messages than it says.
        let rest =
            page.iter().filter(|message| is_kept.next_if_eq(message).is_none() && message.sequence > 0);
        rest.for_each(|message| self.store.discard(message));

        self.paging_changes += 1;
        self.stats.loaded += messages.len() as u64;
        self.stats.failed_fetches += u64::from(kept.is_err());
        self.max_fetch =
            if kept.is_ok() { self.max_fetch.saturating_mul(4) } else { (read.max_messages / 4).max(1) };
        kept.map(drop)
    }

    /// Puts those messages of a valid page into memory that still exist and that fit. Returns them.
    fn admit(&mut self, read: &mut Read, page: &[Message]) -> Result<Vec<Message, Heap>> {
        let mut kept = Vec::new_in(self.heap.for_one_call());
        if read.is_stale {
            return Ok(kept);
        }
        reserve(&mut kept, page.len())?;
        let is_for_evicted = read.fetch.first < self.first_stored();
        read.removed.sort_unstable();
        kept.extend(page.iter().filter(|message| match is_for_evicted {
            // The others are acknowledged, and the store has not deleted them yet.
            true => self.memory.contains(message.sequence, Evicted),
            false => read.removed.binary_search(&message.sequence).is_err(),
        }));

        let is_next_read = self.memory.first_from(0, Evicted) >= read.fetch.first;
        // Consumers may have returned messages during the read. Then they have something to go on with.
        let is_next = is_next_read && self.memory.first_from(0, Ready) >= read.fetch.first;
        let paid =
            if self.claim_rest(&kept) { kept.len() } else { usize::from(is_next && self.may_overdraw()) };
        let (fitting, bytes) = self.account.charge_page(&kept[..paid], self.can_make_room());
        let end_of_page = page.last().map_or(read.fetch.last, |message| message.sequence) + 1;
        let end = kept.get(fitting).map_or(end_of_page, |message| message.sequence);
        self.refused = kept.first().copied().filter(|_| fitting == 0 && is_next_read);
        self.sizes = page.iter().fold(None, Sizes::with).or(self.sizes);
        kept.truncate(fitting);
        if is_for_evicted {
            self.restore_evicted(&kept, read.fetch.first..end);
        } else {
            self.memory.insert_page(&kept).inspect_err(|_| self.account.release_to_claim(bytes))?;
            self.mark_loaded(end, kept.len());
        }
        Ok(kept)
    }

    /// Whether the parents have room for a page. It exceeds the claim if it is one large message, or a limit is new.
    fn claim_rest(&mut self, page: &[Message]) -> bool {
        let bytes = page.iter().map(|message| u64::from(message.size_bytes)).sum();
        match self.account.strictest() {
            Some(rules) if !self.may_overdraw() => {
                self.account.claim_least(rules, &self.demand(), bytes).is_none()
            }
            // This queue gets its message anyway. If many such messages took loans, no budget would be left for batches.
            _ => self.account.claim_free(bytes),
        }
    }

    /// Takes the messages before `end` out of the first stored range.
    fn mark_loaded(&mut self, end: u64, count: usize) {
        let Some(stored) = self.stored.first_mut() else { return };
        stored.first = end;
        stored.count = stored.count.saturating_sub(count as u64).max(1);
        if stored.first > stored.last {
            self.stored.remove(0);
        }
    }
}
