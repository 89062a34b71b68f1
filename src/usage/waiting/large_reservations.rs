//! Keeps a large reservation from starving, without letting it block all other producers indefinitely.
//!
//! tokio's semaphore is strictly FIFO, and assigns every released permit to the first waiter. In a broker, a hung
//! consumer may never release its memory, so one large message would cause head-of-line blocking for every queue.
//! Granting whatever fits would starve large messages instead. The tracker therefore moves through the [`Phase`]s
//! below:
//!
//! 1. Other reservations may overtake the first one in line, until they have used up its allowance, which is half of
//!    the limit, or a smaller reservation is refused too.
//! 2. The tracker then sets all released bytes aside for the first reservation. `admit` may still take them, as may the
//!    requests that `Waiters::may_take_set_aside` exempts. So may small queues, which are child trackers that use at
//!    most 1/256 of the limit, up to 1/16 in total.
//! 3. If the free bytes do not grow for one stall timeout while another request would fit, the first reservation has
//!    stalled. It moves to the back of the line, and a cooldown follows, in which nothing is set aside.
//!
//! The stall timeout is four times the longest pause that the tracker has seen since the last stall. That estimate is
//! too low if a busy queue hides the pauses of a slow one, so each stall also doubles the next timeout, until an
//! attempt lasts long enough to see the slow consumer release memory (`next_backoff`).
//!
//! This file only decides. It runs under the tracker's lock, receives [`Facts`] and the time, and returns a
//! [`Decision`]. `grant_order.rs` applies the decision to `Counter::allowance`, which reservations check without the
//! lock.
//!
//! # Invariants
//! 1. Outside a cooldown, only a bounded number of bytes overtakes the first reservation, so it is granted if consumers
//!    keep releasing memory. `docs/at-the-limit.md` lists the exceptions, such as `admit` and a missing `tick`.
//! 2. A cooldown lasts at least twenty times as long as setting aside had blocked other requests, of which up to ten
//!    seconds may lie before the free bytes last grew. A reservation that never fits therefore blocks the others for at
//!    most 5 % of the time, unless their consumers take longer than that to drain their queues.
//! 3. Stalls alone never raise the timeout above `LONGEST_GUESS`, and a longer timeout that was learned from a slow
//!    consumer lasts for at most two attempts after that consumer has hung.

use super::request_state::{Request, Requester};
use super::search_keys::NO_NEED;
use super::small_queues::{self, ChildUsage, SmallQueues};
use crate::sync::{Instant, Ordering::Relaxed};
use crate::usage::paging::window_shrinking::GracePeriod;
use std::cell::LazyCell;
use std::time::Duration;

/// The minimum stall timeout: how long the free bytes may fail to grow before a first reservation that blocks other
/// requests loses its place in line. Blocked threads and the timer thread (`timer_thread.rs`) also trigger the check
/// for a stall at this interval.
pub(in crate::usage) const SHORTEST_STALL: Duration = Duration::from_millis(10);
/// The cap on the stall timeout that `watch_for_stall` estimates from the consumers' speed. The broker can set a longer
/// timeout with `set_stall_timeout`.
const LONGEST_STALL: Duration = Duration::from_secs(10);
/// Stalls alone double the timeout up to this length. Beside a hung consumer, other producers then pause for at most a
/// second, which includes 100 ms for their own consumers to drain their queues, `LONGEST_TICK` to detect the expiry,
/// and another if a small queue causes a second timeout at the last moment.
const LONGEST_GUESS: Duration = Duration::from_millis(700);
/// A cooldown lasts this many times as long as setting aside had blocked other requests (`next_cooldown`), plus jitter.
/// For example, after 10 ms of blocking, nothing is set aside for 200 ms.
const COOLDOWN_FACTOR: u32 = 20;
/// The longest tick interval that the manual allows, and thus the longest expected delay in detecting a stall.
const LONGEST_TICK: Duration = Duration::from_millis(100);

/// The current time, which is read on first use, because most updates do not need it.
pub(super) type Now = LazyCell<Instant>;

/// A duration in microseconds, which saturates after 71 minutes. It takes a quarter of the space of a `Duration`, which
/// matters because a broker can have a tracker per queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ShortDuration(u32);

impl ShortDuration {
    const ZERO: ShortDuration = ShortDuration(0);

    fn new(duration: Duration) -> ShortDuration {
        ShortDuration(duration.as_micros().try_into().unwrap_or(u32::MAX))
    }

    fn get(self) -> Duration {
        Duration::from_micros(self.0.into())
    }
}

/// Whether the broker calls `tick` on a tracker, and which stall timeout it has set.
#[derive(Clone, Copy)]
pub(in crate::usage) struct Timing {
    pub has_ticks: bool,
    pub stall_timeout: Duration,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    /// Any request that fits is granted, until the allowance is used up or a request smaller than the first is refused.
    Overtaking,
    /// Released bytes are set aside until the free bytes stop growing for the stall timeout. Small queues may still
    /// reserve.
    SettingAside,
    /// The stall timeout has expired once, but perhaps only because small queues took the released bytes. They are now
    /// blocked too, for one more stall timeout. `blocked_before` is how long other requests had been blocked by then.
    SecondTimeout { blocked_before: ShortDuration },
    /// Nothing is set aside for any request. The cooldown continues even if another reservation becomes the first in
    /// line.
    Cooldown { until: Instant },
}

/// The state of a tracker on which `Fairness::update` bases its decision.
pub(super) struct Facts<'a> {
    pub limit: i64,
    pub free: i64,
    /// If a refused reservation has triggered this update, how many free bytes that reservation required. Otherwise,
    /// the fewest free bytes that any queued reservation requires (`Keys::need`). Requests of `admit` do not count.
    pub smallest_need: i64,
    pub has_allowance: bool,
    /// Whether requests with a callback, such as those of `reserve_async`, are also denied the bytes that are set aside
    /// (`Waiters::blocks_callback_requests`). If not, those requests take the released bytes, so the growth of the free
    /// bytes says nothing about the consumers' speed and is not used to estimate the stall timeout.
    pub blocks_callback_requests: bool,
    /// The longest time for which the usage stayed unchanged before a release (`counter/consumer_pauses.rs`), since the
    /// line was last empty or a reservation last stalled. Slow consumers raise this value, and with it the stall
    /// timeout.
    pub longest_pause: Duration,
    /// The minimum stall timeout that the broker has set.
    pub stall_timeout: Duration,
    /// The grace period for which a large reservation waits before queues shrink their prefetch windows to make room
    /// for it (`paging/window_shrinking.rs`). It exists only if the tracker has cursors below it, and uses the default
    /// `WindowShrinking` mode.
    pub grace: Option<&'a GracePeriod>,
}

/// What the caller of `Fairness::update` has to do.
#[must_use]
pub(super) enum Decision {
    NoChange,
    /// Raise the allowance to at least this many bytes.
    Allow(i64),
    /// Clear the allowance, so that released bytes are set aside for the first reservation.
    SetAside,
    /// Move the stalled request with this ticket to the back of the line.
    MoveToBack(u64),
}

pub(in crate::usage) struct Fairness {
    pub first: Option<First>,
    phase: Phase,
    /// The peak of the free bytes, and when it was reached. The stall timeout runs from that time. Both are kept after
    /// a stall, so that a release after the timeout can still raise `longest_progress_gap`, and with it the next stall
    /// timeout.
    progress: Option<Progress>,
    /// The longest time that the free bytes took to reach a new maximum, since the line was last empty or a cooldown
    /// last began. `watch_for_stall` estimates the stall timeout from this value.
    longest_progress_gap: ShortDuration,
    /// The minimum stall timeout that results from the last failed attempt (`next_backoff`). It outlasts an empty line
    /// during a cooldown, so that a producer that times out and retries does not start again from the shortest timeout.
    backoff: ShortDuration,
    /// Lengthens the next cooldown by up to a tenth (`next_cooldown`).
    jitter: u8,
}

/// The maximum of the free bytes since setting aside began, and when it was reached. Only a new maximum counts as
/// progress and restarts the stall timeout, so bytes that are added and released again cannot hide a stall.
#[derive(Clone, Copy)]
struct Progress {
    free: i64,
    since: Instant,
}

/// The first reservation in line, for which bytes may be set aside.
pub(in crate::usage) struct First {
    pub ticket: u64,
    pub place: u64,
    pub bytes: i64,
    /// Whether a smaller request has also failed to fit at any time while this reservation was first in line.
    is_smaller_refused: bool,
    /// How long setting aside has blocked requests that would fit, since the free bytes last grew. Each stall timeout
    /// counts with at most its length plus one tick.
    pub blocked_others_for: Duration,
    /// How long setting aside blocked such requests before that, while the free bytes kept growing. It is capped at
    /// `LONGEST_STALL`, so that one long attempt cannot suspend fairness for hours.
    blocked_while_growing: ShortDuration,
    is_for_cursor: bool,
    /// The address of the tracker at which this request was queued until a retry was refused here, or 0 if the request
    /// has not been queued at another level.
    moved_from: usize,
    small_queues: SmallQueues,
}

impl Fairness {
    pub const IDLE: Fairness = Fairness {
        first: None,
        phase: Phase::Overtaking,
        progress: None,
        longest_progress_gap: ShortDuration::ZERO,
        backoff: ShortDuration::ZERO,
        jitter: 0,
    };

    /// Whether no reservation is in line and no cooldown is running, so that this state can be discarded.
    pub(super) fn is_idle(&self, now: &Now) -> bool {
        self.first.is_none() && !self.is_cooling_down(now)
    }

    fn is_cooling_down(&self, now: &Now) -> bool {
        matches!(self.phase, Phase::Cooldown { until } if **now < until)
    }

    /// Forgets the first reservation, which has stalled or left the line. If setting aside has blocked other requests
    /// since the free bytes last grew, a cooldown begins even though the stall timeout may not have expired. Otherwise,
    /// a broker that cancels and repeats its reservation just before each stall timeout would block the other requests
    /// permanently.
    #[inline]
    pub(super) fn clear_first(&mut self, now: &Now) {
        let Some(first) = self.first.take() else { return };
        self.phase = match self.phase {
            Phase::Overtaking | Phase::Cooldown { .. } => self.phase,
            Phase::SettingAside | Phase::SecondTimeout { .. } if first.blocked_others_for.is_zero() => {
                Phase::Overtaking
            }
            Phase::SettingAside | Phase::SecondTimeout { .. } => {
                self.backoff = ShortDuration::new(self.next_backoff(first.blocked_others_for));
                self.longest_progress_gap = ShortDuration::ZERO;
                Phase::Cooldown { until: **now + self.next_cooldown(&first) }
            }
        };
    }

    /// Returns the length of a cooldown. Without jitter, the attempts to serve a reservation would repeat at a fixed
    /// interval, and could all fall between the releases of a consumer that also works at a fixed interval.
    fn next_cooldown(&mut self, first: &First) -> Duration {
        let cooldown = COOLDOWN_FACTOR * (first.blocked_while_growing.get() + first.blocked_others_for);
        let extra = cooldown / 2560 * u32::from(self.jitter);
        // Steps of 256 divided by the golden ratio spread consecutive values evenly.
        self.jitter = self.jitter.wrapping_add(159);
        cooldown + extra
    }

    /// Returns the minimum for the next stall timeout, after an attempt that has blocked other requests in vain.
    ///
    /// The consumers may only be slow, so the timeout doubles. They may also have hung, so it exceeds `LONGEST_GUESS`
    /// only if a slow release was seen since the previous cooldown began. Setting aside probably started in the middle
    /// of that consumer's pause, which makes the estimate too low, so in that case the estimate is what doubles.
    fn next_backoff(&self, blocked_others_for: Duration) -> Duration {
        let estimate = 4 * self.longest_progress_gap.get();
        if estimate > LONGEST_GUESS {
            (2 * estimate).min(LONGEST_STALL)
        } else {
            (2 * blocked_others_for).max(self.backoff.get()).min(LONGEST_GUESS)
        }
    }

    /// Makes `request` the first in line. Returns its allowance: the bytes by which others may overtake it.
    pub(super) fn set_first(&mut self, request: &Request, place: u64, limit: i64, now: &Now) -> i64 {
        if self.is_idle(now) {
            self.backoff = ShortDuration::ZERO;
        }
        self.clear_first(now);
        let moved_from = request.moved_from.load(Relaxed);
        self.first = Some(First {
            ticket: request.ticket,
            place,
            bytes: request.bytes(),
            is_smaller_refused: false,
            blocked_others_for: Duration::ZERO,
            blocked_while_growing: ShortDuration::ZERO,
            is_for_cursor: matches!(request.requester, Requester::Cursor { .. }),
            moved_from,
            small_queues: SmallQueues::default(),
        });
        if place != request.ticket {
            // A request's place differs from its ticket only after a stall has sent it to the back of the line. It will
            // probably stall again, so let many more bytes overtake it before blocking others for it.
            limit.saturating_mul(4)
        } else if moved_from != 0 {
            // The request has already waited at another level, so allow no overtaking. Suppose that it waited for space
            // at a tenant, and now waits at the root. The tenant's other reservations could overtake it here and fill
            // the tenant again, and the request would bounce between the two levels.
            0
        } else {
            limit / 2
        }
    }

    /// Records any growth of the free bytes, advances the phase if it has ended, and returns what the caller has to do.
    #[inline]
    pub(super) fn update(&mut self, facts: &Facts, now: &Now) -> Decision {
        let Some(first) = &mut self.first else {
            (self.progress, self.longest_progress_gap) = (None, ShortDuration::ZERO);
            return Decision::NoChange;
        };
        if let Some(previous) = self.progress.take_if(|best| facts.free > best.free)
            && facts.blocks_callback_requests
        {
            let gap = **now - previous.since;
            self.longest_progress_gap = self.longest_progress_gap.max(ShortDuration::new(gap));
            if matches!(self.phase, Phase::SettingAside | Phase::SecondTimeout { .. })
                && facts.smallest_need <= previous.free
            {
                first.blocked_while_growing =
                    ShortDuration::new((first.blocked_while_growing.get() + gap).min(LONGEST_STALL));
            }
        }
        if facts.free >= first.bytes || self.progress.is_none() {
            first.blocked_others_for = Duration::ZERO;
        }
        if facts.free >= first.bytes {
            return Decision::NoChange;
        }

        let is_smaller_refused = facts.free < facts.smallest_need && facts.smallest_need < first.bytes;
        match self.phase {
            Phase::Cooldown { until } if **now < until => return Decision::Allow(facts.limit / 2),
            Phase::Cooldown { .. } | Phase::Overtaking if facts.has_allowance && !is_smaller_refused => {
                self.phase = Phase::Overtaking;
                return Decision::NoChange;
            }
            Phase::Cooldown { .. } | Phase::Overtaking => {
                (self.phase, self.progress) = (Phase::SettingAside, None);
            }
            Phase::SettingAside | Phase::SecondTimeout { .. } => {}
        }
        first.is_smaller_refused |= is_smaller_refused;
        self.watch_for_stall(facts, now)
    }

    /// Decides whether to keep setting bytes aside, or whether the first reservation has stalled.
    fn watch_for_stall(&mut self, facts: &Facts, now: &Now) -> Decision {
        let Some(first) = &mut self.first else { return Decision::NoChange };
        let from_now = Progress { free: facts.free, since: **now };
        let progress = self.progress.get_or_insert(from_now);
        let keeps_others_waiting = facts.smallest_need <= facts.free;
        // During a grace period (`paging/window_shrinking.rs`), queues do not yet shrink their prefetch windows to free
        // memory for the first reservation, so that time does not count towards the stall timeout. `note_blocking` ends
        // the grace period, and returns `None` on later calls, so the timeout restarts only once.
        if keeps_others_waiting
            && let Some(expiry) = facts.grace.and_then(|grace| grace.note_blocking(first.bytes, facts.limit))
            && expiry > progress.since
        {
            *progress = Progress { since: expiry.min(**now), ..from_now };
        }
        let waited = **now - progress.since;
        let estimate = (4 * self.longest_progress_gap.get().max(facts.longest_pause))
            .clamp(SHORTEST_STALL, LONGEST_STALL);
        let timeout = estimate.max(facts.stall_timeout);
        // The backoff covers both timeouts together, so that small queues cannot double the pause of other producers.
        let blocked_before = match self.phase {
            Phase::SecondTimeout { blocked_before } => blocked_before.get(),
            _ => Duration::ZERO,
        };
        let with_backoff = timeout.max(self.backoff.get().saturating_sub(blocked_before));
        if keeps_others_waiting {
            first.blocked_others_for = blocked_before + waited.min(with_backoff.saturating_add(LONGEST_TICK));
        }
        if waited < timeout {
            return Decision::SetAside;
        }

        // The stall timeout has expired. Block the small queues for one more timeout if the bytes that they have taken
        // would cover what the first reservation lacks. Also do so if another request is being blocked and the broker
        // has set a stall timeout. Such a broker expects consumers to release memory within that time, so the free
        // bytes may have failed to grow only because small queues took what was released.
        let taken = first.small_queues.bytes();
        let blames_small_queues = taken > 0
            && (facts.free + taken >= first.bytes || keeps_others_waiting && !facts.stall_timeout.is_zero());
        if self.phase == Phase::SettingAside && blames_small_queues {
            self.phase =
                Phase::SecondTimeout { blocked_before: ShortDuration::new(first.blocked_others_for) };
            self.progress = Some(from_now);
            return Decision::SetAside;
        }
        if waited < with_backoff || !keeps_others_waiting {
            return Decision::SetAside;
        }
        let ticket = first.ticket;
        self.clear_first(now);
        Decision::MoveToBack(ticket)
    }

    /// Returns how many free bytes would be a new maximum and so restart the stall timeout, or `NO_NEED` if no maximum
    /// is recorded. `Waiters::update` sets the lower bound so that reaching this amount runs the wake-ups.
    pub fn next_progress(&self) -> i64 {
        self.progress.map_or(NO_NEED, |best| best.free + 1)
    }

    /// Whether the child is a small queue that may take bytes that are set aside, now or once setting aside begins. The
    /// result is false if the first reservation in line was previously queued at the child or one of its parents. The
    /// reservation still needs space there, and the child would compete for it.
    pub fn may_bypass(&self, child_usage: ChildUsage, limit: i64) -> bool {
        small_queues::is_small(child_usage, limit)
            && !matches!(self.phase, Phase::SecondTimeout { .. })
            && self.first.as_ref().is_none_or(|first| {
                let competes_with_first =
                    child_usage.child.levels().any(|level| level.address() == first.moved_from);
                !competes_with_first && first.small_queues.can_take(child_usage, limit)
            })
    }

    /// Returns whether the child may take bytes that are set aside, as `may_bypass` does. If it may, this also counts
    /// the child's usage towards the cap for all small queues together, 1/16 of the limit (`small_queues.rs`).
    pub fn try_bypass(&mut self, child_usage: ChildUsage, limit: i64) -> bool {
        let may_bypass = self.may_bypass(child_usage, limit);
        if may_bypass && let Some(first) = &mut self.first {
            first.small_queues.count(child_usage);
        }
        may_bypass
    }
}

impl First {
    /// Whether the bytes set aside for this reservation are denied to requests with a callback, even though no `tick`,
    /// blocked thread or timer would detect a stall. If this reservation never fits, those requests could wait
    /// indefinitely. The tracker therefore takes that risk only for a reservation of up to 1/16 of the limit, and only
    /// after a smaller request was refused too.
    ///
    /// The tracker never takes the risk for a cursor's reservation. A pull that cancels the reservation would unblock
    /// the requests behind it, and so run the `on_ready` callbacks of other cursors. Those callbacks could deadlock on
    /// a lock that the broker holds during pulls.
    pub fn blocks_callback_requests_without_timer(&self, limit: i64) -> bool {
        self.is_smaller_refused && self.bytes <= limit / 16 && !self.is_for_cursor
    }
}
