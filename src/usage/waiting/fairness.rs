//! How the first request in line gets its memory without stopping all others.
//!
//! 1. Later requests may pass the first one, until a smaller one does not fit either, or they have taken half of the limit.
//! 2. Then freed memory is *held* for the first one. Only *light* children, which use next to nothing, still pass.
//! 3. If that keeps others waiting, and the free memory makes no progress for the stall timeout, the hold has *stalled*: the
//!    request goes last, and nothing is held for a while. The timeout is a guess from recent pauses, or the host's if longer.
//! 4. Only a clock notices a stall, so without one, callbacks are held up only for a small request at a crowded tracker.
//!
//! `begin` has two exceptions to the half in rule 1: for a request that has stalled, and for one from another level.
//! Reservations pass without the tracker's lock, by using up `Counter::allowance`. Memory is held while none is left.

use super::keys::NO_NEED;
use super::request::{Asker, Request};
use crate::sync::{self, Instant, Ordering::Relaxed};
use crate::usage::counter::Counter;
use crate::usage::tracker::Usage;
use std::time::Duration;

pub(in crate::usage) const SHORTEST_STALL: Duration = Duration::from_millis(10);
const LONGEST_STALL: Duration = Duration::from_secs(10);
/// The cooldown: after a stall, nothing is held for this many times as long as it took to notice.
const COOLDOWN: u32 = 20;
const LONGEST_TICK: Duration = Duration::from_millis(100);
/// A child is light up to 1/256 of the limit, and all light children together take 1/16 from a hold.
const LIGHT_CHILD: i64 = 256;
const ALL_LIGHT_CHILDREN: i64 = 16;

/// What the host has told a tracker about time.
#[derive(Clone, Copy)]
pub(in crate::usage) struct Timing {
    pub has_ticks: bool,
    pub stall_timeout: Duration,
}

pub(in crate::usage) struct Fairness {
    pub first: Option<First>,
    cooldown_until: Option<Instant>,
    /// That of the last hold. It outlasts a stall, so that late progress still teaches how slow the consumers are.
    progress: Option<Progress>,
    /// The longest time between two steps of progress.
    longest_step: Duration,
}

/// The most free memory during a hold, and since when. Bytes that are added and freed again are no progress.
#[derive(Clone, Copy)]
struct Progress {
    free: i64,
    since: Instant,
}

/// The first request in line.
pub(in crate::usage) struct First {
    pub ticket: u64,
    pub place: u64,
    pub bytes: i64,
    /// A smaller request did not fit either.
    is_crowded: bool,
    is_held: bool,
    /// For how long others have waited since the last progress.
    pub in_vain: Duration,
    is_for_cursor: bool,
    /// The address of the level that has refused it before this one, or 0.
    moved_from: usize,
    /// Tells the quotas of this hold from older ones; 0 until there is one.
    hold: u64,
    /// The sum of the quotas.
    quotas: i64,
    /// Light children have to wait too.
    is_strict: bool,
}

/// How much a light child may use during a hold: the most that it has used until now. Several of its parents may
/// have a hold at once, so their depths select among three.
#[derive(Default)]
pub(in crate::usage) struct Quotas([Quota; 3]);

#[derive(Default)]
struct Quota {
    hold: u64,
    bytes: i64,
}

/// The tracker where a reservation is made, seen from a parent.
#[derive(Clone, Copy)]
pub(in crate::usage) struct Sender<'a> {
    pub child: &'a Usage,
    /// What it would use with the reservation.
    pub bytes: i64,
    /// That of the parent.
    pub depth: u16,
}

impl Sender<'_> {
    fn with_quota<T>(self, work: impl FnOnce(&mut Quota) -> T) -> T {
        let quotas = &mut sync::lock(&self.child.quotas).0;
        work(&mut quotas[usize::from(self.depth) % 3])
    }
}

impl Fairness {
    pub const IDLE: Fairness =
        Fairness { first: None, cooldown_until: None, progress: None, longest_step: Duration::ZERO };

    /// Whether nobody is in line, and earlier holds no longer matter.
    pub fn is_idle(&self) -> bool {
        self.first.is_none() && self.cooldown_until.is_none_or(|end| sync::now() >= end)
    }

    /// The first request has stalled, or left the line. Returns false if there was none. A cooldown follows each hold that has
    /// kept others waiting in vain. Otherwise a host that cancels and asks again before each stall would stop them all the time.
    pub fn end_turn(&mut self) -> bool {
        let Some(first) = self.first.take() else { return false };
        if !first.in_vain.is_zero() {
            self.cooldown_until = Some(sync::now() + COOLDOWN * first.in_vain);
        }
        true
    }

    /// Another request is first now.
    pub fn begin(&mut self, request: &Request, place: u64, counter: &Counter) {
        let moved_from = request.moved_from.load(Relaxed);
        let allowance = if place != request.ticket {
            // It has stalled before, and probably will again.
            counter.limit().saturating_mul(4)
        } else if moved_from != 0 {
            // Those who passed it here would take its room at the other level, and send it back and forth.
            0
        } else {
            counter.limit() / 2
        };
        counter.allowance.store(allowance, Relaxed);
        let first = First {
            ticket: request.ticket,
            place,
            bytes: request.bytes(),
            is_crowded: false,
            is_held: false,
            in_vain: Duration::ZERO,
            is_for_cursor: matches!(request.asker, Asker::Cursor { .. }),
            moved_from,
            hold: 0,
            quotas: 0,
            is_strict: false,
        };
        if !self.end_turn() {
            counter.pauses.reset();
        }
        self.first = Some(first);
    }

    /// Applies rules 1 to 3, while others want at least `wanted` bytes. Returns the ticket of a request that goes last.
    /// `holds_all`: rule 4 lets no callback pass. Otherwise their bytes, not the consumers, decide when there is progress.
    pub fn update(
        &mut self,
        free: i64,
        wanted: i64,
        holds_all: bool,
        stall_timeout: Duration,
        counter: &Counter,
    ) -> Option<u64> {
        let Some(first) = &mut self.first else {
            (self.progress, self.longest_step) = (None, Duration::ZERO);
            return None;
        };
        if let Some(beaten) = self.progress.take_if(|best| free > best.free)
            && holds_all
        {
            self.longest_step = self.longest_step.max(sync::now() - beaten.since);
        }
        if free >= first.bytes || self.progress.is_none() {
            first.in_vain = Duration::ZERO;
        }
        if free >= first.bytes {
            return None;
        }
        self.cooldown_until.take_if(|end| sync::now() >= *end);
        if self.cooldown_until.is_some() {
            counter.allowance.fetch_max(counter.limit() / 2, Relaxed);
        } else if free < wanted && wanted < first.bytes {
            first.is_crowded = true;
            counter.allowance.store(0, Relaxed);
        }
        if !counter.is_holding() {
            return None;
        }
        let now = sync::now();
        if !std::mem::replace(&mut first.is_held, true) {
            self.progress = None;
        }
        let waited = now - self.progress.get_or_insert(Progress { free, since: now }).since;
        let guess =
            (4 * self.longest_step.max(counter.pauses.longest())).clamp(SHORTEST_STALL, LONGEST_STALL);
        let timeout = guess.max(stall_timeout);
        let keeps_others_waiting = wanted <= free;
        if keeps_others_waiting {
            first.in_vain = waited.min(timeout.saturating_add(LONGEST_TICK));
        }
        if waited < timeout {
            return None;
        }
        // Light children may have what the request lacks, or hide the progress for which the host has vouched.
        let blames_light_children =
            free + first.quotas >= first.bytes || keeps_others_waiting && !stall_timeout.is_zero();
        if first.quotas > 0 && blames_light_children && !first.is_strict {
            (first.is_strict, self.progress) = (true, Some(Progress { free, since: now }));
            return None;
        }
        if !keeps_others_waiting {
            return None;
        }
        self.longest_step /= 2;
        let ticket = first.ticket;
        self.end_turn();
        Some(ticket)
    }

    /// The free memory that would be progress.
    pub fn next_progress(&self) -> i64 {
        self.progress.map_or(NO_NEED, |best| best.free + 1)
    }

    /// Whether a reservation may pass the hold, or the next one.
    pub fn is_light(&self, sender: Sender, limit: i64) -> bool {
        sender.bytes <= limit / LIGHT_CHILD
            && self.first.as_ref().is_none_or(|first| {
                let takes_its_room = sender.child.levels().any(|level| level.address() == first.moved_from);
                let quotas = first.quotas + first.more_for(sender);
                !first.is_strict && !takes_its_room && quotas <= limit / ALL_LIGHT_CHILDREN
            })
    }

    /// Lets a reservation pass the hold if it is light.
    pub fn let_pass(&mut self, sender: Sender, limit: i64) -> bool {
        let is_light = self.is_light(sender, limit);
        if let Some(first) = self.first.as_mut().filter(|first| is_light && first.more_for(sender) > 0) {
            first.quotas += first.more_for(sender);
            if first.hold == 0 {
                first.hold = sync::next_number();
            }
            sender.with_quota(|quota| *quota = Quota { hold: first.hold, bytes: sender.bytes });
        }
        is_light
    }
}

impl First {
    /// Rule 4. Not for a cursor: the pull that ends its request would end the hold, and so call the `on_ready` of others.
    pub fn holds_without_clock(&self, limit: i64) -> bool {
        self.is_crowded && self.bytes <= limit / 16 && !self.is_for_cursor
    }

    /// By how much the quota of a child would have to grow.
    fn more_for(&self, sender: Sender) -> i64 {
        let quota = sender.with_quota(|quota| if quota.hold == self.hold { quota.bytes } else { 0 });
        (sender.bytes - quota).max(0)
    }
}
