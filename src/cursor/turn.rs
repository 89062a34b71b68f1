//! A cursor's place among the waiters of a tracker.
//!
//! The tracker reserves the bytes before it answers. So freed memory wakes only as many cursors as it can serve, and
//! nobody takes it from them before they pull.
//!
//! The state leaves `WAITING` once. If the answer comes first, the cursor owns the bytes; if not, the answer gives them back.

use super::ready::Notifier;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::{AtomicU8, Ordering::*};
use crate::usage::{Goal, Usage};

const WAITING: u8 = 0;
const GRANTED: u8 = 1;
const REFUSED: u8 = 2;
const LEFT: u8 = 3;

/// Dropping it withdraws the request, or gives back what was granted.
pub(super) struct Turn {
    request: Shared<Request>,
    ticket: u64,
}

struct Request {
    usage: Shared<Usage>,
    bytes: u64,
    state: AtomicU8,
    notifier: Shared<Notifier>,
}

impl Turn {
    /// `is_urgent`: a new limit ends the turn, and without a clock no memory is held back from it.
    pub fn ask(
        usage: &Shared<Usage>,
        goal: Goal,
        is_urgent: bool,
        notifier: &Shared<Notifier>,
    ) -> Result<Turn> {
        let bytes = if let Goal::Reserve(bytes) = goal { bytes as u64 } else { 0 };
        let state = AtomicU8::new(WAITING);
        let request = Request { usage: usage.clone(), bytes, state, notifier: notifier.clone() };
        let request = Shared::new(request, notifier.heap())?;
        let asked = request.clone();
        let answer = move |result: Result<()>| asked.answer(result.is_ok());
        let ticket = usage.call_back(goal, is_urgent, answer, drop)?;
        if ticket.is_none() {
            request.state.store(GRANTED, Relaxed);
        }
        Ok(Turn { request, ticket: ticket.unwrap_or(0) })
    }

    pub fn bytes(&self) -> u64 {
        self.request.bytes
    }

    pub fn is_waiting(&self) -> bool {
        self.request.state.load(Acquire) == WAITING
    }

    pub fn is_granted(&self) -> bool {
        self.request.state.load(Acquire) == GRANTED
    }

    pub fn is_refused(&self) -> bool {
        self.request.state.load(Acquire) == REFUSED
    }

    /// Ends the turn. Returns the bytes that were granted, which are the caller's now.
    pub fn leave(&self) -> u64 {
        match self.request.state.swap(LEFT, AcqRel) {
            GRANTED => return self.request.bytes,
            // This does not wait for a running `on_ready`, which may wait for a lock of our caller.
            WAITING => self.request.usage.withdraw(self.ticket),
            _ => {}
        }
        0
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if self.leave() > 0 {
            self.request.give_back();
        }
    }
}

impl Request {
    fn answer(&self, is_granted: bool) {
        let answer = if is_granted { GRANTED } else { REFUSED };
        match self.state.compare_exchange(WAITING, answer, AcqRel, Acquire) {
            Ok(_) => self.notifier.notify(),
            Err(_) if is_granted => self.give_back(),
            Err(_) => {}
        }
    }

    fn give_back(&self) {
        self.usage.count(-(self.bytes as i64));
    }
}

#[cfg(all(test, loom))]
#[allow(clippy::expect_used, reason = "these are tests")]
mod loom_models {
    use super::*;
    use crate::cursor::ready::callback;
    use crate::memory::Heap;
    use crate::usage::Options;

    type Join = Box<dyn FnOnce()>;

    /// Runs `cursor` while another thread frees the bytes that its turn waits for.
    fn model(cursor: fn(Turn, &Shared<Notifier>, Join)) {
        let mut builder = loom::model::Builder::new();
        builder.preemption_bound.get_or_insert(2);
        builder.max_branches = 100_000;
        builder.check(move || {
            let heap = Heap::default();
            let usage = Usage::new(Options { limit: 10, ..Options::default() }, &heap).expect("memory");
            let notifier = Shared::new(Notifier::new(), &heap).expect("memory");
            notifier.set_callback(Some(callback(|| (), &heap).expect("memory")));
            usage.count(10);
            let turn = Turn::ask(&usage, Goal::Reserve(4), false, &notifier).expect("memory");
            let other = usage.clone();
            let thread = loom::thread::spawn(move || other.count(-10));
            cursor(turn, &notifier, Box::new(|| thread.join().expect("no panic")));
            assert_eq!(usage.bytes(), 0);
        });
    }

    #[test]
    fn a_dropped_turn_keeps_no_bytes() {
        model(|turn, _, join| {
            drop(turn);
            join();
        });
    }

    #[test]
    fn a_pull_sees_the_answer_or_is_notified() {
        model(|turn, notifier, join| {
            notifier.set_waiting(true);
            let has_seen = !turn.is_waiting();
            join();
            assert!(has_seen || !notifier.is_waiting());
        });
    }
}
