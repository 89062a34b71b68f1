//! Random calls against a simple model, with lists that are long enough for sweeps and for pages in their middle.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use super::{Messages, Page, Query, Run, State};
use crate::cursor::{Fetch, Message, Store};
use crate::memory::Heap;
use crate::random::{Random, rounds, sampled};
use std::collections::{BTreeMap, BTreeSet};

/// The bodies that the queue or its consumers have.
#[derive(Default)]
struct Bodies {
    alive: BTreeSet<u64>,
    last: u64,
}

impl Bodies {
    fn load(&mut self, sequence: u64) -> Message {
        self.last += 1;
        self.alive.insert(self.last);
        Message { sequence, user: self.last, size_bytes: 100, redeliveries: 0 }
    }
}

impl Store for Bodies {
    fn fetch(&mut self, _: &Fetch, _: &mut [Message]) -> Result<usize, i32> {
        unreachable!("the test reads by itself")
    }

    fn discard(&mut self, message: &Message) {
        assert!(self.alive.remove(&message.user), "a body is freed twice");
    }
}

struct Model {
    queue: Messages<Bodies>,
    random: Random<'static>,
    /// Only removals delete a row, so the store keeps those of acknowledged, aborted and purged messages.
    rows: BTreeSet<u64>,
    /// The redelivery count of each message.
    waiting: BTreeMap<u64, u32>,
    in_flight: BTreeMap<u64, u32>,
    uncommitted: BTreeSet<u64>,
    /// Deleted rows whose removal is still to be reported.
    unreported: BTreeSet<u64>,
    last: u64,
    removed_through: u64,
    /// Whether reads skip rows. The queue must then still deliver all messages, because its runs stay exact.
    is_faulty: bool,
    most_ranges: usize,
    read: Option<(Query, Vec<u64>)>,
}

impl Model {
    /// Returns one of these sequence numbers, and often the first.
    fn choose(&mut self, sequences: impl Fn(&Model, u64) -> Option<u64>) -> Option<u64> {
        let first = sequences(self, 0)?;
        let from =
            if self.random.one_in(3) { first } else { first + self.random.below(self.last - first + 1) };
        sequences(self, from)
    }

    fn choose_in_flight(&mut self) -> Option<(u64, usize)> {
        let sequence = self.choose(|model, from| model.in_flight.range(from..).next().map(|it| *it.0))?;
        Some((sequence, self.queue.find_in_flight(sequence).unwrap()))
    }

    fn push(&mut self, state: State, gaps: u64) {
        self.last += 1 + self.random.below(gaps);
        self.queue.prepare_push(self.last).unwrap();
        let message = self.queue.store.load(self.last);
        if !state.owns_body() {
            self.queue.store.discard(&message);
        }
        if state == State::Stored {
            self.queue.push_run(Run::of(&message))
        } else {
            self.queue.push(message, state)
        }
        self.rows.insert(self.last);
        self.waiting.insert(self.last, 0);
        self.uncommitted.extend(state.is_uncommitted().then_some(self.last));
    }

    fn end_write(&mut self) {
        let Some(sequence) = self.choose(|model, from| model.uncommitted.range(from..).next().copied())
        else {
            return;
        };
        self.uncommitted.remove(&sequence);
        let (at, ..) = self.queue.find_write(sequence).unwrap();
        if self.random.one_in(5) {
            self.waiting.remove(&sequence);
            self.queue.abort(at);
        } else if self.queue.commit_oldest(sequence).is_none() {
            self.queue.commit(at, !self.random.one_in(4));
        }
    }

    fn deliver(&mut self) {
        let oldest_write = self.uncommitted.first().copied().unwrap_or(u64::MAX);
        let is_due = |sequence: &&u64| !self.is_faulty && !self.unreported.contains(sequence);
        let due = self.waiting.keys().find(is_due).copied().unwrap_or(u64::MAX);
        match self.queue.deliver() {
            Some(message) => {
                assert_eq!(self.waiting.remove(&message.sequence), Some(message.redeliveries));
                assert!(message.sequence <= due && message.sequence < oldest_write);
                assert!(self.queue.store.alive.contains(&message.user));
                self.in_flight.insert(message.sequence, message.redeliveries);
            }
            None if self.queue.must_read() => self.read(),
            None if self.queue.take_late().is_some() => assert!(self.is_faulty),
            None => assert!(due >= oldest_write),
        }
    }

    /// Starts a read, or completes the one in progress.
    fn read(&mut self) {
        if let Some((query, rows)) = self.read.take() {
            let rows = Vec::from_iter(rows.iter().map(|sequence| self.queue.store.load(*sequence)));
            let (through, may_pass) =
                (rows.last().map_or(query.last, |row| row.sequence), !self.random.one_in(4));
            let mut page = Page {
                rows: &rows,
                through,
                is_empty: rows.is_empty(),
                may_pass,
                most_gaps: self.most_ranges,
                most_ranges: self.most_ranges,
            };
            if let Some(lack) = self.queue.load(&query, &mut page).unwrap().filter(|_| !self.is_faulty) {
                let gone = self.unreported.range(lack.first..=lack.last).count();
                assert!(
                    lack.messages <= gone as u64,
                    "the queue waits for a message that nobody will report"
                );
            }
            return self.queue.tidy_ledger();
        }
        let page_messages = [1, 7, 200][self.random.below(3) as usize];
        let span = [u64::MAX, u64::MAX, 50][self.random.below(3) as usize];
        self.read = self.queue.next_query(page_messages, span).map(|query| {
            let rows = self
                .rows
                .range(query.first..=query.last)
                .filter(|_| !(self.is_faulty && self.random.one_in(20)));
            (query, rows.take(page_messages).copied().collect())
        });
    }

    fn end_delivery(&mut self, action: u64) {
        let Some((sequence, at)) = self.choose_in_flight() else { return };
        match action {
            0 => self.queue.release(at),
            1 => _ = self.queue.mark_sent(sequence),
            2 => {
                let redeliveries = self.in_flight.remove(&sequence).unwrap() + 1;
                self.waiting.extend((sequence > self.removed_through).then_some((sequence, redeliveries)));
                self.queue.requeue(at, true);
            }
            _ => {
                self.in_flight.remove(&sequence);
                let (state, _, message) = self.queue.ack(sequence).unwrap();
                assert_eq!(state != State::Released, self.queue.store.alive.remove(&message.user));
            }
        }
    }

    fn delete(&mut self) {
        let sequence = self.choose(|model, from| model.rows.range(from..).next().copied());
        self.unreported.extend(sequence.filter(|sequence| self.rows.remove(sequence)));
    }

    fn report(&mut self) {
        let Some(sequence) = self.choose(|model, from| model.unreported.range(from..).next().copied()) else {
            return;
        };
        self.unreported.remove(&sequence);
        self.waiting.remove(&sequence).or(self.in_flight.remove(&sequence));
        if let Some((query, _)) = &mut self.read {
            query.note_removal(sequence, self.most_ranges);
        }
        if let (_, Some(unsent)) = self.queue.remove(sequence, self.most_ranges) {
            self.queue.store.discard(&unsent);
        }
        self.queue.tidy_ledger();
    }

    fn remove_through(&mut self) {
        let sequence = self.waiting.keys().next().map_or(u64::MAX, |first| first + self.random.below(30));
        self.removed_through = self.removed_through.max(sequence.min(self.last));
        self.waiting = self.waiting.split_off(&(self.removed_through + 1));
        self.queue.remove_through(sequence);
        self.queue.tidy_ledger();
    }

    fn act(&mut self, action: u64, gaps: u64) {
        let states =
            [State::Cached, State::Stored, State::Writing, State::WritingReserved, State::WritingUncached];
        match action {
            0..5 => self.push(states[action as usize], gaps),
            5..9 => self.end_write(),
            9..16 => self.deliver(),
            16..22 => self.end_delivery(action - 16),
            22 => self.delete(),
            23 => self.read(),
            24 if self.random.one_in(20) => {
                let most = self.random.below(self.queue.counts.cached_bytes + 1);
                self.queue.evict(most, 0, &mut (1 + self.random.below(500) as usize));
            }
            25 if self.random.one_in(20) => self.queue.release_sent(&mut (self.random.below(50) as usize)),
            26 if self.random.one_in(300) => {
                self.waiting.retain(|sequence, _| self.uncommitted.contains(sequence));
                self.queue.clear();
                self.queue.tidy_ledger();
            }
            27 if self.random.one_in(20) => self.queue.trim(),
            28..30 => self.report(),
            30 if self.random.one_in(5) => self.queue.review_gaps(),
            31 if self.random.one_in(20) => self.remove_through(),
            _ => {}
        }
    }
}

#[test]
fn random_calls_agree_with_a_simple_model() {
    for seed in 0..sampled(100) * rounds() {
        let (rows, waiting, in_flight, uncommitted, unreported) = Default::default();
        let mut model = Model {
            queue: Messages::new(Bodies::default(), true, &Heap::default()),
            random: Random::new(seed),
            rows,
            waiting,
            in_flight,
            uncommitted,
            unreported,
            last: 0,
            removed_through: 0,
            is_faulty: seed.is_multiple_of(4),
            most_ranges: if seed % 8 > 4 { 4 } else { 4096 },
            read: None,
        };
        let (gaps, longest_burst) = (1 + seed % 2 * 3, [3, 40, 1500][seed as usize % 3]);
        let mut steps = 0;
        while steps < 20_000 {
            let (action, burst) = (model.random.below(32), 1 + model.random.below(longest_burst));
            (0..burst).for_each(|_| model.act(action, gaps));
            model.queue.check_invariants(usize::MAX);
            assert_eq!(model.queue.counts.in_flight, model.in_flight.len() as u64, "seed {seed}");
            steps += burst;
        }
        while !model.uncommitted.is_empty() {
            model.end_write();
        }
        while !model.unreported.is_empty() {
            model.report();
        }
        while model.queue.has_next() || model.queue.counts.gaps > 0 || !model.in_flight.is_empty() {
            model.queue.review_gaps();
            model.deliver();
            model.end_delivery(3);
        }
        assert_eq!((model.waiting.len(), model.queue.store.alive.len()), (0, 0), "seed {seed}");
        assert_eq!(model.queue.counts, Default::default());
    }
}
