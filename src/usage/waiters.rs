//! The requests at one tracker, and which of them is next. The tracker's lock guards them.
//!
//! A request is *listed* at the tracker where it was made and at all parents, so that each of them can end it. It is
//! *queued* only at the one that has refused it. The oldest queued request has the turn (`turn.rs`). Of the others, the
//! oldest one that may overtake it is next.
//!
//! # Invariants
//! 1. After `update`, either `next` has work, or a thread that `next` has woken is on its way, or no request can go on
//!    before the usage falls below the floor or the turn stalls.
//! 2. If a queued request waits for a stall and a thread sleeps here, one such thread has an alarm.

use super::percent::{NEVER, first_of, percent_of};
use super::tree::{NO_KEY, NO_KEYS, Node, Tree};
use super::turn::{Moment, SLICE, Turn};
use crate::memory::Heap;
use crate::sync::{self, AtomicI64, Ordering::Relaxed};
use allocator_api2::boxed::Box;
use std::time::Duration;

/// The keys of a queued request: the bytes that must be free, the negated percentage that it waits for, `Sleeper`, and
/// the bytes again if it is urgent.
const NEED: usize = 0;
const PERCENT: usize = 1;
const SLEEPER: usize = 2;
const URGENT: usize = 3;
const ANY: i64 = NO_KEY - 1;

/// A context switch costs more than a message. So at first a thread is woken only when a slice of the limit is free.
/// The order of the variants is that of their keys.
#[derive(Clone, Copy)]
pub(super) enum Sleeper {
    /// Old, and reserves nothing. So nothing is held back from it.
    ForSpace,
    Old,
    New,
}

impl Sleeper {
    pub(super) fn old(bytes: i64) -> Sleeper {
        if bytes == 0 { Sleeper::ForSpace } else { Sleeper::Old }
    }
}

/// What to do for a request, without the lock.
pub(super) enum Work<R> {
    /// Try again to reserve its bytes.
    Retry(R),
    /// The usage is below its percentage.
    Notify(R),
    /// Let its thread look for a stall soon.
    SetAlarm(R),
}

pub(super) struct Waiters<R> {
    requests: Tree<R>,
    turn: Option<Turn>,
    /// Tickets of sleeping threads, or 0: one that has been woken and will look after the next, and the one with the alarm.
    waking: u64,
    timekeeper: u64,
    /// The host calls `tick`.
    pub(super) has_ticks: bool,
    pub(super) is_stopped: bool,
    /// Requests for space: how many are listed, how many have ended, and how long these have waited.
    pub(super) waiting: u64,
    pub(super) waits: u64,
    pub(super) waited: Duration,
}

impl<R: Clone> Waiters<R> {
    pub(super) fn new() -> Self {
        Waiters {
            requests: Tree::EMPTY,
            turn: None,
            waking: 0,
            timekeeper: 0,
            has_ticks: false,
            is_stopped: false,
            waiting: 0,
            waits: 0,
            waited: Duration::ZERO,
        }
    }

    /// The listed request with this ticket, or else the next newer one.
    pub(super) fn first_from(&self, ticket: u64) -> Option<R> {
        self.requests.first_from(ticket).map(|node| node.value.clone())
    }

    pub(super) fn list(&mut self, node: Box<Node<R>, Heap>) {
        self.requests.insert(node);
    }

    /// Removes a request that has ended. Returns its node, and whether others may have waited for that.
    pub(super) fn unlist(&mut self, ticket: u64) -> (Option<Box<Node<R>, Heap>>, bool) {
        let was_in_the_way = self.dequeue(ticket) | self.end_turn(ticket) | self.end_waking(ticket);
        (self.requests.remove(ticket), was_in_the_way)
    }

    pub(super) fn queue_for_space(
        &mut self,
        ticket: u64,
        bytes: i64,
        sleeper: Option<Sleeper>,
        is_urgent: bool,
        limit: i64,
    ) {
        let slice = if matches!(sleeper, Some(Sleeper::New)) { limit / SLICE } else { 0 };
        let (need, sleeper) = (bytes.max(slice).max(1), sleeper.map_or(NO_KEY, |age| age as i64));
        self.requests.set_keys(ticket, [need, NO_KEY, sleeper, if is_urgent { need } else { NO_KEY }]);
    }

    pub(super) fn queue_for_percent(&mut self, ticket: u64, percent: i32) {
        self.requests.set_keys(ticket, [NO_KEY, -i64::from(percent), NO_KEY, NO_KEY]);
    }

    /// Returns whether the request was queued for space. It keeps its turn.
    pub(super) fn dequeue(&mut self, ticket: u64) -> bool {
        take_ticket(&mut self.timekeeper, ticket);
        self.requests.set_keys(ticket, NO_KEYS).is_some_and(|keys| keys[NEED] != NO_KEY)
    }

    pub(super) fn end_turn(&mut self, ticket: u64) -> bool {
        self.turn.take_if(|turn| turn.ticket == ticket).is_some()
    }

    /// Lets nobody overtake a request that has its turn and its room here.
    pub(super) fn keep_room(&mut self, ticket: u64, free: i64, allowance: &AtomicI64) {
        if let Some(turn) = self.turn.as_mut().filter(|turn| turn.ticket == ticket) {
            allowance.store(0, Relaxed);
            turn.begin_round(Moment { now: sync::now(), free, allowance: 0 });
        }
    }

    /// The thread runs, or `Work::Retry` has not woken it.
    pub(super) fn end_waking(&mut self, ticket: u64) -> bool {
        take_ticket(&mut self.waking, ticket)
    }

    /// The alarm of a sleeping thread has gone off: it is old now. Returns whether it is queued here.
    pub(super) fn after_alarm(&mut self, ticket: u64, bytes: i64, limit: i64) -> bool {
        take_ticket(&mut self.timekeeper, ticket);
        let age = self.requests.get(ticket).map_or(NO_KEY, |node| node.keys[SLEEPER]);
        if age == Sleeper::New as i64 {
            self.end_turn(ticket);
            self.queue_for_space(ticket, bytes, Some(Sleeper::old(bytes)), false, limit);
        }
        age != NO_KEY
    }

    /// The ticket of the request that has the turn.
    pub(super) fn turn(&self) -> Option<u64> {
        self.turn.as_ref().map(|turn| turn.ticket)
    }

    /// Whether some thread would notice a stall.
    fn has_clock(&self) -> bool {
        self.has_ticks || self.requests.smallest()[SLEEPER] != NO_KEY
    }

    /// The turn, if memory is held back for it from all other queued requests.
    fn binding_turn(&self, limit: i64) -> Option<&Turn> {
        self.turn.as_ref().filter(|turn| self.has_clock() || turn.binds_callbacks(limit))
    }

    /// Whether a request may take what is held back.
    pub(super) fn is_entitled(&self, ticket: u64, has_callback: bool, is_urgent: bool, limit: i64) -> bool {
        let turn = if has_callback { self.binding_turn(limit) } else { self.turn.as_ref() };
        turn.is_none_or(|turn| ticket <= turn.ticket) || (is_urgent && !self.has_clock())
    }

    /// Gives the oldest request its turn, and looks for a stall. `refused`: the bytes of a reservation that has just failed.
    /// Returns the floor, below which the usage needs another update, and what is held back.
    pub(super) fn update(
        &mut self,
        usage: i64,
        limit: i64,
        allowance: &AtomicI64,
        refused: Option<i64>,
    ) -> (i64, i64) {
        let [least_need, percent, ..] = self.requests.smallest();
        let free = limit - usage.max(0);
        if let Some(oldest) = self.requests.oldest(NEED, ANY)
            && self.turn().is_none_or(|ticket| oldest.ticket < ticket)
        {
            let first =
                Turn::first_allowance(oldest.keys[NEED], limit, oldest.keys[SLEEPER] == Sleeper::New as i64);
            allowance.store(first, Relaxed);
            self.turn = Some(Turn::new(
                oldest.ticket,
                oldest.keys[NEED],
                Moment { now: sync::now(), free, allowance: first },
            ));
        }
        let mut floor = if percent == NO_KEY { -NEVER } else { first_of(-percent as u32, limit) };
        let has_next = self.next_to_retry(free, limit, allowance.load(Relaxed)).is_some();
        let Some(turn) = &mut self.turn else { return (floor.min(usage), 0) };
        let moment = Moment { now: sync::now(), free, allowance: allowance.load(Relaxed) };
        turn.observe(moment, least_need < turn.need || least_need <= free, refused.is_some());
        if !has_next {
            floor = floor.max(limit - least_need + 1);
            let held_up = turn.room(free, moment.allowance) + 1..=free;
            let others = [Some(least_need), refused].into_iter().flatten();
            if let Some(wanted) = others.filter(|bytes| held_up.contains(bytes)).max()
                && let Some(new) = turn.hold_up(moment, wanted, limit)
            {
                allowance.store(new, Relaxed);
            }
        } else if self.waking == 0 {
            // Running threads may use up the allowance before `next` looks.
            floor = usage;
        }
        (floor.min(usage), turn.need)
    }

    fn next_to_retry(&self, free: i64, limit: i64, allowance: i64) -> Option<&Node<R>> {
        let oldest = self.requests.oldest(NEED, free)?;
        match self.binding_turn(limit) {
            Some(turn) if oldest.ticket > turn.ticket => {
                let for_space = || self.requests.oldest(SLEEPER, Sleeper::ForSpace as i64);
                let urgent = || self.requests.oldest(URGENT, free).filter(|_| !self.has_clock());
                self.requests.oldest(NEED, turn.room(free, allowance)).or_else(for_space).or_else(urgent)
            }
            _ => Some(oldest),
        }
    }

    /// The next work after `update`.
    pub(super) fn next(&mut self, usage: i64, limit: i64, allowance: i64) -> Option<Work<R>> {
        if let Some(node) = self.requests.oldest(PERCENT, -i64::from(percent_of(usage, limit)) - 1) {
            let (ticket, request) = (node.ticket, node.value.clone());
            self.dequeue(ticket);
            return Some(Work::Notify(request));
        }
        let free = limit - usage.max(0);
        if let Some(node) = self.next_to_retry(free, limit, allowance) {
            if node.keys[SLEEPER] == NO_KEY {
                return Some(Work::Retry(node.value.clone()));
            }
            let (ticket, request) = (self.waking == 0).then(|| (node.ticket, node.value.clone()))?;
            self.waking = ticket;
            return Some(Work::Retry(request));
        }
        let needs_alarm = self.timekeeper == 0 && self.requests.smallest()[NEED] <= free;
        let sleeper = self.requests.oldest(SLEEPER, ANY).filter(|_| needs_alarm)?;
        self.timekeeper = sleeper.ticket;
        Some(Work::SetAlarm(sleeper.value.clone()))
    }
}

/// Clears a ticket if it is this one, and returns whether it was.
fn take_ticket(place: &mut u64, ticket: u64) -> bool {
    *place == ticket && std::mem::take(place) == ticket
}
