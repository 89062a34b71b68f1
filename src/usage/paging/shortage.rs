//! Tells the groups below a tracker that somebody needs memory.
//!
//! A tracker cannot evict anything itself, so a producer could wait indefinitely behind caches. Each group therefore
//! registers a [`Watcher`], much as a Linux cache registers a shrinker. The tracker calls the watcher when a request
//! begins to wait or is refused. Unlike a shrinker, a watcher only wakes its group. During the broker's next call to
//! the group, the group asks what is missing and evicts.
//!
//! A waiting reservation is among the tracker's requests, but a refused `try_reserve` leaves no trace. So each watcher
//! remembers the refused size, until that size fits or the group has evicted all that it can. If several sizes were
//! refused, the watcher keeps the smallest and the largest. The largest alone might be too large for any eviction to
//! help, and the smallest alone might fit a moment later. Either way, the group would not evict for the other sizes.
//!
//! `LowWatermark`, `EvictionOffer` and `GroupOffer` are needed only for low-watermark notifications.
//!
//! # Invariants
//! 1. No lock is held while a watcher runs or is dropped.
//! 2. A watcher keeps its index until it is removed, so a thread that calls the watchers one by one misses none that
//!    existed when the loop began.
//! 3. Whenever a request begins to wait at a level, and groups would evict for it, the watchers of that level are
//!    called. The watchers of other levels are not.

use super::refusals::RefusedSizes;
use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use crate::sync::{self, AtomicBool, AtomicU32, AtomicU64, Mutex, OnceLock, Ordering::*};
use crate::usage::counter::percent::lowest_usage_at;
use crate::usage::tracker_fields::Usage;
use crate::usage::waiting::search_keys::{ADMIT, COALESCING, Keys, LOW_WATERMARK, NO_PLACE};
use crate::usage::waiting::{Goal, Request, Requester};
use allocator_api2::boxed::Box;

/// Why a watcher is called.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Cause {
    /// A reservation or a low-watermark notification has begun to wait at this level.
    Request,
    /// This level has refused a reservation.
    Refusal,
    /// A group has found this level at or above 85 % of its limit, where evictions begin (`EVICTION_PERCENT`), and asks
    /// the other groups to evict too.
    Threshold,
}

type Callback = Box<dyn Fn(&Usage, Cause) + Send + Sync, Heap>;

/// One group's callback at a tracker, and the events that the group has yet to handle.
struct Watcher {
    callback: Callback,
    refusals: RefusedSizes,
    /// The size of the largest reservation that fitted thanks to another group's evictions, or 0 if there is none.
    /// `Watch::share_success` explains why this group needs to know.
    success_of_others: AtomicU64,
}

/// The watchers of one tracker. They are created on first use, so that requests at a tracker without groups take no
/// lock here.
struct Watchers {
    registry: Mutex<Registry>,
    /// The refused sizes that all watchers already know. Only a smaller or larger size is reported to them, so
    /// producers that poll a full tracker seldom take a lock here.
    known_refusals: RefusedSizes,
}

#[derive(Default)]
struct Registry {
    slots: Vec<Option<Shared<Watcher>>>,
    /// The sum of the bytes that all groups could evict for a low-watermark notification. The first `GroupOffer`
    /// allocates it, so that the trackers of queues stay small.
    offers: Option<Shared<Mutex<EvictionOffer>>>,
}

/// The state that a tracker keeps for the groups below it.
#[derive(Default)]
pub(in crate::usage) struct Groups {
    watchers: OnceLock<Watchers>,
    /// How many groups there are. They divide the memory for reads in progress.
    pub(super) count: AtomicU32,
    /// Whether the watchers have been told that this level is above the usage at which evictions begin.
    is_announced: AtomicBool,
}

impl Groups {
    fn watchers(&self) -> &Watchers {
        self.watchers
            .get_or_init(|| Watchers { registry: Mutex::default(), known_refusals: RefusedSizes::new() })
    }
}

/// A reservation that does not fit at a tracker.
#[derive(Clone, Copy)]
pub(crate) struct Shortage {
    /// The ticket of the waiting request, or `None` if the reservation was refused and does not wait.
    pub ticket: Option<u64>,
    /// How many bytes must be free for the reservation to be granted.
    pub bytes: u64,
    pub missing_bytes: u64,
}

/// A pending low-watermark notification.
#[derive(Clone, Copy)]
pub(crate) struct LowWatermark {
    pub ticket: u64,
    pub missing_bytes: u64,
}

/// What one group, or all of them, could evict for a low-watermark notification.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub(crate) struct EvictionOffer {
    /// The cached bytes of queues without consumers.
    pub bytes_without_consumers: u64,
    /// The bytes that queues with consumers have cached beyond their prefetch windows.
    pub bytes_with_consumers: u64,
    /// The part of `bytes_with_consumers` at idle queues.
    pub idle_bytes: u64,
    /// The sum of the prefetch windows of the queues with consumers.
    pub window_bytes: u64,
    /// The number of groups that have stopped waiting for consumers to bring the usage down to the low watermark
    /// (`group/eviction/low_watermarks.rs`). While this is 0, only `bytes_without_consumers` count as evictable.
    pub groups_done_waiting: u32,
    /// The bytes of all caches, sent bodies and reads in progress, in millionths of the limit. It is updated only every
    /// `WAIVER_TICKS` (`group/eviction/low_watermarks.rs`).
    pub paging_ppm: u32,
}

/// A group's registration at a tracker. Dropping it removes the watcher, but does not wait for a call that is running
/// on another thread, so the callback must own everything that it uses.
pub(crate) struct Watch {
    usage: Shared<Usage>,
    watcher: Shared<Watcher>,
    slot: usize,
}

impl Watch {
    /// Registers a watcher at `usage`. Returns an error if an allocation fails. Any thread may call `callback`.
    pub fn new(
        usage: &Shared<Usage>,
        callback: impl Fn(&Usage, Cause) + Send + Sync + 'static,
    ) -> Result<Watch> {
        // Use Rust's global allocator. A thread in `for_each_watcher` may drop the last pointer to the watcher after
        // the broker has destroyed both the group and its own allocator.
        let heap = Heap::default();
        let callback = Box::try_new_in(callback, heap.clone()).map_err(|_| Error::NoMemory)?;
        let callback: Callback = allocator_api2::unsize_box!(callback);
        let watcher = Shared::new(
            Watcher { callback, refusals: RefusedSizes::new(), success_of_others: AtomicU64::new(0) },
            &heap,
        )?;

        let watchers = usage.groups.watchers();
        let slots = &mut sync::lock(&watchers.registry).slots;
        let slot = slots.iter().position(Option::is_none).unwrap_or(slots.len());
        if slot == slots.len() {
            slots.try_reserve_exact(1).map_err(|_| Error::NoMemory)?;
            slots.push(None);
        }
        slots[slot] = Some(watcher.clone());
        watchers.known_refusals.clear();
        Ok(Watch { usage: usage.clone(), watcher, slot })
    }

    #[inline]
    pub fn usage(&self) -> &Shared<Usage> {
        &self.usage
    }

    /// Returns a reservation to evict for. The first choice is the oldest queued reservation, if it does not fit. The
    /// second is the smallest remembered refusal that still does not fit. This takes the tracker's lock.
    pub fn shortage(&self) -> Option<Shortage> {
        self.usage.shortage_of_oldest().or_else(|| self.shortage_of_refused())
    }

    /// Like `shortage`, but skips reservations that lack more than `bytes`. The search cannot skip a blocking request
    /// during its first 10 ms (see `shortage_of_oldest_up_to`). If such a request lacks too much, the reservations
    /// queued after it are not found during that time.
    pub fn shortage_within(&self, bytes: u64) -> Option<Shortage> {
        let counter = &self.usage.counter;
        let max_need = (counter.limit() - counter.usage().max(0)).saturating_add_unsigned(bytes);
        let is_within = |shortage: &Shortage| shortage.missing_bytes <= bytes;
        let of_waiting = self.usage.shortage_of_oldest_up_to(max_need).filter(is_within);
        of_waiting.or_else(|| self.shortage_of_refused().filter(is_within))
    }

    fn shortage_of_refused(&self) -> Option<Shortage> {
        self.watcher.refusals.sizes().find_map(|refused| {
            let shortage = self.usage.shortage_of(None, refused);
            if shortage.is_none() {
                self.usage.forget_refused_size(refused);
            }
            shortage
        })
    }

    /// Whether this watcher remembers a refused reservation, even one that would fit by now.
    fn has_refusal(&self) -> bool {
        self.watcher.refusals.sizes().next().is_some()
    }

    /// Whether this watcher remembers a refused reservation, or the oldest queued reservation does not fit. Unlike
    /// `shortage`, this method does not discard refusals that would fit by now. This takes the tracker's lock.
    pub fn has_refusal_or_shortage(&self) -> bool {
        self.has_refusal() || self.usage.shortage_of_oldest().is_some()
    }

    /// Whether any request waits for space, here or below, or this watcher remembers a refused reservation. This takes
    /// the tracker's lock.
    pub fn has_request_or_refusal(&self) -> bool {
        self.has_refusal() || self.usage.lock().waiters.waiting > 0
    }

    /// Tells the other groups that an eviction has made a reservation of `bytes` fit. Each of them may have evicted a
    /// part of the bytes, found that this was not enough, and backed off (`group/eviction/producers.rs`). Learning of
    /// the success lets them reset that backoff.
    pub fn share_success(&self, bytes: u64) {
        self.usage.for_each_watcher(|watcher| {
            if !std::ptr::eq(watcher, &*self.watcher) {
                watcher.success_of_others.fetch_max(bytes, Relaxed);
            }
        });
    }

    /// Returns the largest size that other groups have passed to `share_success` since the last call.
    pub fn take_success_of_others(&self) -> Option<u64> {
        Some(self.watcher.success_of_others.swap(0, Relaxed)).filter(|bytes| *bytes > 0)
    }

    /// Discards this watcher's refused sizes, so that a producer that has stopped trying does not cause evictions
    /// indefinitely. If the producer does retry, its refusal is reported again.
    pub fn forget_refusals(&self) {
        self.watcher.refusals.clear();
        self.usage.pass_on_next_refusal();
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        if let Some(watchers) = self.usage.groups.watchers.get() {
            sync::lock(&watchers.registry).slots[self.slot] = None;
        }
    }
}

/// One group's contribution to a tracker's total [`EvictionOffer`]. Dropping it withdraws the contribution.
pub(crate) struct GroupOffer {
    sum: Shared<Mutex<EvictionOffer>>,
    offer: EvictionOffer,
}

impl GroupOffer {
    /// Returns an error if an allocation fails.
    pub fn new(watch: &Watch) -> Result<GroupOffer> {
        let if_first = Shared::new(Mutex::default(), &Heap::default())?;
        let mut registry = sync::lock(&watch.usage.groups.watchers().registry);
        let sum = registry.offers.get_or_insert_with(|| if_first.clone()).clone();
        Ok(GroupOffer { sum, offer: EvictionOffer::default() })
    }

    /// Replaces this group's offer, and returns the sum of all groups' offers.
    pub fn replace(&mut self, new: EvictionOffer) -> EvictionOffer {
        let old = std::mem::replace(&mut self.offer, new);
        let mut sum = sync::lock(&self.sum);
        *sum = EvictionOffer {
            bytes_without_consumers: sum.bytes_without_consumers - old.bytes_without_consumers
                + new.bytes_without_consumers,
            bytes_with_consumers: sum.bytes_with_consumers - old.bytes_with_consumers
                + new.bytes_with_consumers,
            idle_bytes: sum.idle_bytes - old.idle_bytes + new.idle_bytes,
            paging_ppm: sum.paging_ppm.wrapping_sub(old.paging_ppm).wrapping_add(new.paging_ppm),
            window_bytes: sum.window_bytes - old.window_bytes + new.window_bytes,
            groups_done_waiting: sum.groups_done_waiting - old.groups_done_waiting + new.groups_done_waiting,
        };
        *sum
    }

    pub fn withdraw(&mut self) {
        if self.offer != EvictionOffer::default() {
            self.replace(EvictionOffer::default());
        }
    }
}

impl Drop for GroupOffer {
    fn drop(&mut self) {
        self.withdraw();
    }
}

/// Calling the watchers.
impl Usage {
    fn for_each_watcher(&self, action: impl Fn(&Watcher)) {
        let Some(watchers) = self.groups.watchers.get() else { return };
        for slot in 0.. {
            let Some(watcher) = sync::lock(&watchers.registry).slots.get(slot).cloned() else { return };
            if let Some(watcher) = watcher {
                action(&watcher);
            }
        }
    }

    /// Whether this level has watchers that would evict for a request.
    pub(in crate::usage) fn concerns_watchers(&self, request: &Request) -> bool {
        self.groups.watchers.get().is_some()
            && match request.goal {
                Goal::Below(percent) => {
                    request.requester == Requester::Broker && self.bytes_above(percent as u32) > 0
                }
                goal => least_free_bytes(goal).is_some(),
            }
    }

    /// Tells the watchers that a request has begun to wait at this level.
    pub(in crate::usage) fn announce_request(&self) {
        self.for_each_watcher(|watcher| (watcher.callback)(self, Cause::Request));
    }

    /// Makes the watchers forget the refused size of `goal`. A call such as `reserve` is first refused and then makes a
    /// request, so groups learn of it twice. `attempt` calls this once the request no longer waits at this level.
    /// Otherwise, groups would find the old refusal, and evict for the same reservation a second time.
    pub(in crate::usage) fn forget_refused_goal(&self, goal: Goal) {
        if let Some(bytes) = least_free_bytes(goal) {
            self.forget_refused_size(bytes);
        }
    }

    /// Tells the watchers that this level has refused a producer's reservation. Does nothing if the size can never fit,
    /// or is within the range of sizes that the watchers already know.
    pub(in crate::usage) fn note_refusal(&self, goal: Goal) {
        if let Some(watchers) = self.groups.watchers.get()
            && let Some(bytes) = least_free_bytes(goal).filter(|bytes| *bytes <= self.counter.limit())
            && watchers.known_refusals.add(bytes)
        {
            self.for_each_watcher(|watcher| {
                watcher.refusals.add(bytes);
                (watcher.callback)(self, Cause::Refusal);
            });
        }
    }

    /// Whether the watchers, if there are any, already know of a refusal of this size.
    #[inline]
    pub(in crate::usage) fn watchers_know_of_refusal(&self, goal: Goal) -> bool {
        let Some(watchers) = self.groups.watchers.get() else { return true };
        least_free_bytes(goal).is_none_or(|bytes| watchers.known_refusals.covers(bytes))
    }

    fn forget_refused_size(&self, bytes: i64) {
        self.for_each_watcher(|watcher| watcher.refusals.remove(bytes));
        self.pass_on_next_refusal();
    }

    fn pass_on_next_refusal(&self) {
        if let Some(watchers) = self.groups.watchers.get() {
            watchers.known_refusals.clear();
        }
    }

    /// Records whether a group has found this level above the eviction threshold, and calls the watchers only when that
    /// changes from false to true, so that the other groups evict too (`ask_other_groups`). Calling the watchers for
    /// every store read would cost time in proportion to the number of groups.
    pub(crate) fn announce_threshold(&self, is_above: bool) {
        let is_announced = &self.groups.is_announced;
        if is_announced.load(Relaxed) != is_above
            && is_announced.swap(is_above, Relaxed) != is_above
            && is_above
        {
            self.for_each_watcher(|watcher| (watcher.callback)(self, Cause::Threshold));
        }
    }
}

/// The methods that groups call to find out how much memory a tracker lacks.
impl Usage {
    /// Returns how much memory the oldest reservation queued here lacks, or `None` if that reservation fits or none is
    /// queued. This takes the tracker's lock.
    pub(crate) fn shortage_of_oldest(&self) -> Option<Shortage> {
        self.shortage_of_oldest_up_to(i64::MAX)
    }

    /// Like `shortage_of_oldest`, but skips reservations that need more than `max_need` free bytes. A blocking request
    /// in its first 10 ms (`COALESCING`) is never skipped. Its `Keys::need` is raised to at least 1/64 of the limit to
    /// save context switches, so the reservation may be smaller than that key says.
    fn shortage_of_oldest_up_to(&self, max_need: i64) -> Option<Shortage> {
        let locked = self.lock();
        let oldest = locked.waiters.requests.oldest(|keys: &Keys| {
            keys.place != NO_PLACE && (keys.need <= max_need || keys.has(COALESCING)) || keys.has(ADMIT)
        })?;
        self.shortage_of(Some(oldest.ticket), least_free_bytes(oldest.value.goal)?)
    }

    fn shortage_of(&self, ticket: Option<u64>, bytes: i64) -> Option<Shortage> {
        let missing = self.counter.usage().max(0) + bytes - self.counter.limit();
        (missing > 0).then_some(Shortage { ticket, bytes: bytes as u64, missing_bytes: missing as u64 })
    }

    /// Returns the pending low-watermark notification with the highest percentage. This takes the tracker's lock.
    pub(crate) fn low_watermark(&self) -> Option<LowWatermark> {
        let requests = &self.lock().waiters.requests;
        let percent = Some(requests.merged()).filter(|keys| keys.has(LOW_WATERMARK))?.below;
        let ticket = requests.oldest(|keys| keys.below >= percent)?.ticket;
        Some(LowWatermark { ticket, missing_bytes: self.bytes_above(percent as u32) })
    }

    /// How many bytes have to be freed until the usage is below a percentage.
    pub(in crate::usage) fn bytes_above(&self, percent: u32) -> u64 {
        (self.counter.usage() + 1 - lowest_usage_at(percent, self.counter.limit())).max(0) as u64
    }
}

/// Returns how many bytes must be free to grant a `Reserve` or an `Admit`, or `None` for the other goals, which are
/// never reported as a [`Shortage`].
fn least_free_bytes(goal: Goal) -> Option<i64> {
    match goal {
        Goal::Reserve(bytes) => Some(bytes),
        Goal::Admit(_) => Some(1),
        Goal::Page { .. } | Goal::Below(_) => None,
    }
}
