//! How those who cache messages below a tracker learn that somebody else needs its bytes. A tracker cannot take bytes back, so it
//! only tells its *watchers* to look at it.
//!
//! # Invariants
//! 1. No lock is held while a watcher runs or is dropped.
//! 2. A watcher keeps its place until it is removed. So a thread that calls them one by one misses none that was there before.

use super::tracker::Usage;
use super::waiting::Goal;
use super::waiting::keys::{ADMIT, Keys, NO_PLACE};
use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use crate::sync::{self, AtomicBool, AtomicI64, AtomicU32, Mutex, OnceLock, Ordering::Relaxed};
use allocator_api2::boxed::Box;

type Watcher = Box<dyn Fn(&Usage) + Send + Sync, Heap>;

/// What a tracker knows of the groups of cursors below it.
#[derive(Default)]
pub(super) struct Watchers {
    /// Most trackers never have one, and their requests take no lock here.
    places: OnceLock<Mutex<Vec<Option<Shared<Watcher>>>>>,
    /// The queues of all groups that have consumers and a backlog.
    readers: AtomicU32,
    /// The largest reservation that this level has refused lately; 0: none. Only a larger one calls the watchers, so producers that
    /// poll a full tracker take no lock here.
    refused_bytes: AtomicI64,
    /// See `announce_threshold`.
    is_announced: AtomicBool,
}

/// Dropping it removes the watcher. That does not wait for a call on another thread, so the watcher owns all that it uses.
pub(crate) struct Watch {
    usage: Shared<Usage>,
    place: usize,
}

impl Watch {
    /// Any thread calls `watcher`: when a reservation at this tracker or below it begins to wait, when this level refuses one, and for
    /// `announce_threshold`.
    pub fn new(usage: &Shared<Usage>, watcher: impl Fn(&Usage) + Send + Sync + 'static) -> Result<Watch> {
        // Not from the host's allocator, which may be gone when another thread drops the last pointer.
        let heap = Heap::default();
        let watcher = Box::try_new_in(watcher, heap.clone()).map_err(|_| Error::NoMemory)?;
        let watcher: Watcher = allocator_api2::unsize_box!(watcher);
        let watcher = Shared::new(watcher, &heap)?;

        let mut places = sync::lock(usage.watchers.places.get_or_init(Mutex::default));
        let place = places.iter().position(Option::is_none).unwrap_or(places.len());
        if place == places.len() {
            places.try_reserve_exact(1).map_err(|_| Error::NoMemory)?;
            places.push(None);
        }
        places[place] = Some(watcher);
        Ok(Watch { usage: usage.clone(), place })
    }

    #[inline]
    pub fn usage(&self) -> &Shared<Usage> {
        &self.usage
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let places = self.usage.watchers.places.get();
        let _dropped_after_the_lock = places.and_then(|places| sync::lock(places)[self.place].take());
    }
}

/// A reservation that does not fit at a tracker.
#[derive(Clone, Copy)]
pub(crate) struct Shortage {
    /// `None`: it was refused, and does not wait.
    pub ticket: Option<u64>,
    /// How many must be free for it.
    pub bytes: u64,
    pub missing_bytes: u64,
}

impl Usage {
    /// Tells the watchers of this level to look at it.
    pub(super) fn call_watchers(&self) {
        let Some(places) = self.watchers.places.get() else { return };
        for place in 0.. {
            let Some(watcher) = sync::lock(places).get(place).cloned() else { return };
            if let Some(watcher) = watcher {
                watcher(self);
            }
        }
    }

    /// Calls the watchers once each time that a group finds this level newly above its threshold. To call them for each read would cost
    /// as much as there are groups.
    pub(crate) fn announce_threshold(&self, is_above: bool) {
        let is_announced = &self.watchers.is_announced;
        if is_announced.load(Relaxed) != is_above
            && is_announced.swap(is_above, Relaxed) != is_above
            && is_above
        {
            self.call_watchers();
        }
    }

    /// The oldest reservation that waits here if that does not fit, or else the largest one that was refused lately. This takes the
    /// tracker's lock.
    pub(crate) fn shortage(&self) -> Option<Shortage> {
        let locked = self.lock();
        let is_for_bytes = |keys: &Keys| keys.place != NO_PLACE || keys.has(ADMIT);
        if let Some(oldest) = locked.waiters.requests.oldest(is_for_bytes)
            && let Some(shortage) = self.shortage_of(Some(oldest.ticket), least_free_bytes(oldest.value.goal))
        {
            return Some(shortage);
        }
        let refused = Some(self.watchers.refused_bytes.load(Relaxed)).filter(|bytes| *bytes > 0)?;
        let shortage = self.shortage_of(None, refused);
        if shortage.is_none() {
            self.forget_refusals();
        }
        shortage
    }

    fn shortage_of(&self, ticket: Option<u64>, bytes: i64) -> Option<Shortage> {
        let missing = self.counter.usage().max(0) + bytes - self.counter.limit();
        (missing > 0).then_some(Shortage { ticket, bytes: bytes as u64, missing_bytes: missing as u64 })
    }

    /// This level has refused a reservation of the host.
    pub(super) fn note_refusal(&self, goal: Goal) {
        let (bytes, refused) = (least_free_bytes(goal), &self.watchers.refused_bytes);
        if self.watchers.places.get().is_some()
            && bytes <= self.counter.limit()
            && refused.load(Relaxed) < bytes
            && refused.fetch_max(bytes, Relaxed) < bytes
        {
            self.call_watchers();
        }
    }

    /// A reservation that was refused at once begins to wait. Groups must not evict for it a second time when it has been granted.
    pub(super) fn forget_refusal_of(&self, goal: Goal) {
        if self.watchers.refused_bytes.load(Relaxed) == least_free_bytes(goal) {
            self.forget_refusals();
        }
    }

    /// A producer that has given up must not cause evictions for ever. One that tries again calls the watchers again.
    pub(crate) fn forget_refusals(&self) {
        self.watchers.refused_bytes.store(0, Relaxed);
    }

    /// Whether any request waits for space, here or below, or was refused here lately. This takes the tracker's lock.
    pub(crate) fn has_request_or_refusal(&self) -> bool {
        self.watchers.refused_bytes.load(Relaxed) > 0 || self.lock().waiters.waiting > 0
    }

    pub(crate) fn readers(&self) -> u64 {
        self.watchers.readers.load(Relaxed).into()
    }

    /// Counts a queue that has consumers and a backlog, or one less, here and at all parents.
    pub(crate) fn count_reader(&self, is_reader: bool) {
        for level in self.levels() {
            if is_reader {
                level.watchers.readers.fetch_add(1, Relaxed);
            } else {
                level.watchers.readers.fetch_sub(1, Relaxed);
            }
        }
    }
}

fn least_free_bytes(goal: Goal) -> i64 {
    if let Goal::Admit(_) = goal { 1 } else { goal.bytes() }
}
