//! What one level does for others: it calls the listener, and tries again for requests that it has refused.

use super::counter::{Counted, Counter, MAX_BYTES, Slow};
use super::request::Request;
use super::{Listener, Usage, call_host};
use crate::error::{Error, Result};
use crate::memory::{Heap, Shared};
use crate::sync::{self, AtomicI64, MutexGuard, Ordering::*};
use allocator_api2::boxed::Box;
use allocator_api2::vec::Vec;
use crossbeam_utils::CachePadded;
use std::time::Duration;

/// What only some trackers need. The tracker's lock guards it.
pub(super) struct Extras {
    words: Vec<CachePadded<AtomicI64>, Heap>,
    /// All requests that were made at this level or below, and have not ended.
    pub(super) requests: List,
    /// Those that this level has refused, the oldest first.
    queue: List,
    /// The same, the smallest first.
    sizes: List,
    /// Those that wait for a percentage of this level, the highest first.
    notices: List,
    pub(super) listener: Option<Shared<Listener>>,
    /// The percentage that the listener knows.
    pub(super) reported: i32,
    /// A sleeping thread has been woken, and will look after the next one when it runs.
    is_waking: bool,
    /// The thread that does a job for this level. There is only one at a time.
    worker: Option<usize>,
    /// How many jobs have been done.
    jobs: u64,
    /// How many requests for space there were, and how long they have waited altogether.
    waits: u64,
    waited: Duration,
}

/// What is done without the lock.
enum Job {
    Report(Shared<Listener>, i32, i32),
    Notify(Shared<Request>),
    Try(Shared<Request>),
}

impl Extras {
    fn new(heap: &Heap) -> Extras {
        Extras {
            words: Vec::new_in(heap.clone()),
            requests: List::new(heap),
            queue: List::new(heap),
            sizes: List::new(heap),
            notices: List::new(heap),
            listener: None,
            reported: 0,
            is_waking: false,
            worker: None,
            jobs: 0,
            waits: 0,
            waited: Duration::ZERO,
        }
    }

    /// How many requests wait for space now, how many have, and for how long.
    pub(super) fn waits(&self) -> (u64, u64, Duration) {
        let waiting = self.requests.0.iter().filter(|(_, request)| request.percent() == 0).count();
        (waiting as u64, self.waits, self.waited)
    }

    /// Below which usage the oldest request in the queue fits, and below which the smallest one; and how much of the limit
    /// is held back for the oldest.
    ///
    /// The smallest one may pass an older one that is too large for the free space. Otherwise it would sleep although a new
    /// reservation of the same size succeeds.
    fn marks(&self, limit: i64) -> Option<(i64, i64, i64)> {
        let (oldest, held_back) = self.queue.first()?.needs(limit);
        let (smallest, _) = self.sizes.first()?.needs(limit);
        Some((limit - oldest + 1, limit - held_back - smallest + 1, held_back))
    }

    /// The usage below which a request must be looked at again, and how much of the limit is held back.
    pub(super) fn bounds(&self, counter: &Counter, usage: i64) -> (i64, i64) {
        let (mut low, mut held_back) = (i64::MIN, 0);
        if let Some((oldest, smallest, held)) = self.marks(counter.limit.load(Relaxed)) {
            held_back = held;
            // Otherwise there is room, and `next_job` returns the request.
            if usage >= oldest.max(smallest) {
                low = oldest.max(smallest);
            }
        }
        if let Some(first) = self.notices.first() {
            low = low.max(counter.first_of(first.percent()).min(usage));
        }
        (low, held_back)
    }

    /// The next job at a settled level.
    fn next_job(&mut self, counter: &Counter, usage: i64) -> Option<Job> {
        let percent = counter.known_percent().unwrap_or(self.reported);
        if let Some(listener) = self.listener.as_ref().filter(|_| percent != self.reported) {
            let old = std::mem::replace(&mut self.reported, percent);
            return Some(Job::Report(listener.clone(), old, percent));
        }
        if self.notices.first().is_some_and(|first| usage < counter.first_of(first.percent())) {
            return Some(Job::Notify(self.notices.0.remove(0).1));
        }
        // A request above a lowered limit never fits, also if the usage is negative.
        let usage = usage.max(0);
        let (oldest, smallest, _) = self.marks(counter.limit.load(Relaxed))?;
        let list = if usage < oldest { &self.queue } else { &self.sizes };
        let next = list.first().filter(|_| usage < oldest.max(smallest))?.clone();
        if next.is_sleeping() && std::mem::replace(&mut self.is_waking, true) {
            return None;
        }
        Some(Job::Try(next))
    }

    /// Removes a request from the queue. Returns whether it was there.
    fn dequeue(&mut self, request: &Request) -> bool {
        self.sizes.remove(request.bytes(), request.number);
        self.queue.remove(0, request.number).is_some()
    }
}

#[cfg(test)]
impl Shared<Usage> {
    /// Checks what must hold while no call runs.
    pub(super) fn check(&self, bytes: i64) {
        let counter = &self.counter;
        let limit = counter.limit.load(Relaxed);
        counter.check(bytes);
        assert_eq!(self.bytes(), bytes);
        assert_eq!(self.percent(), counter.percent_of(bytes));
        assert_eq!(counter.is_full(), bytes >= limit);
        assert_eq!(counter.most.load(Relaxed), limit);
        if let Some(extras) = &*sync::lock(&counter.slow) {
            let lists = [&extras.requests, &extras.queue, &extras.sizes, &extras.notices];
            assert!(lists.iter().all(|list| list.0.is_empty()), "a request is left");
            assert!(extras.worker.is_none());
        }
    }

    /// Gives the tracker what it gets when several processors use it.
    pub(super) fn give_words(&self) {
        let mut slow = sync::lock(&self.counter.slow);
        self.grow(&mut slow);
        self.deliver(slow, 0);
    }
}

/// Requests in order: by rank, then by age.
pub(super) struct List(Vec<((i64, u64), Shared<Request>), Heap>);

impl List {
    fn new(heap: &Heap) -> List {
        List(Vec::new_in(heap.clone()))
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    fn first(&self) -> Option<&Shared<Request>> {
        self.0.first().map(|(_, request)| request)
    }

    /// Makes room for so many requests.
    fn reserve(&mut self, count: usize) -> Result<()> {
        self.0.try_reserve(count.saturating_sub(self.len())).map_err(|_| Error::NoMemory)
    }

    /// The caller has made room.
    fn insert(&mut self, rank: i64, request: &Shared<Request>) {
        let key = (rank, request.number);
        let index = self.0.partition_point(|(other, _)| *other < key);
        self.0.insert(index, (key, request.clone()));
    }

    fn position(&self, rank: i64, number: u64) -> Option<usize> {
        self.0.binary_search_by_key(&(rank, number), |(key, _)| *key).ok()
    }

    fn remove(&mut self, rank: i64, number: u64) -> Option<Shared<Request>> {
        self.position(rank, number).map(|index| self.0.remove(index).1)
    }
}

impl Shared<Usage> {
    pub(super) fn extras<'a>(&self, slow: &'a mut Slow) -> Result<&'a mut Extras> {
        if slow.is_none() {
            let extras = Box::try_new_in(Extras::new(self.heap()), self.heap().clone());
            *slow = Some(extras.map_err(|_| Error::NoMemory)?);
        }
        slow.as_deref_mut().ok_or(Error::NoMemory)
    }

    /// Settles this level if a change of its total by `change` requires it.
    #[cold]
    pub(super) fn cross(&self, change: i64) {
        if !self.counter.is_unsettled(change) {
            return;
        }
        let mut slow = sync::lock(&self.counter.slow);
        // Another thread may have done it meanwhile.
        if self.counter.is_unsettled(change) {
            if self.counter.needs_words() {
                self.grow(&mut slow);
            }
            self.deliver(slow, change);
        }
    }

    /// Gives the tracker a word per processor. Without memory for it, tries again later.
    fn grow(&self, slow: &mut Slow) {
        self.counter.forget_moves();
        // A thread that was counting moves meanwhile can ask a second time. The first words are in use.
        if !self.counter.words.load(Relaxed).is_null() {
            return;
        }
        let count = sync::processors().next_power_of_two().min(128);
        let mut words = Vec::new_in(self.heap().clone());
        if words.try_reserve_exact(count).is_ok() && self.extras(slow).is_ok() {
            words.resize_with(count, || CachePadded::new(AtomicI64::new(0)));
            self.counter.use_words(&words);
            if let Some(extras) = slow {
                extras.words = words;
            }
        }
    }

    /// Settles this level, and does what has become possible, one job after the other, without the lock.
    pub(super) fn deliver<'a>(&'a self, mut slow: MutexGuard<'a, Slow>, change: i64) {
        loop {
            let usage = self.counter.settle(&mut slow, change);
            let Some(extras) = &mut *slow else { return };
            // A thread that does a job comes back here afterwards. So a callback may use the tracker without recursion.
            if extras.worker.is_some() {
                return;
            }
            let Some(job) = extras.next_job(&self.counter, usage) else { return };
            extras.worker = Some(sync::thread_number());
            drop(slow);
            let has_failed = match job {
                Job::Report(listener, old, new) => {
                    call_host(|| (listener.0)(old, new));
                    false
                }
                Job::Notify(request) => {
                    request.end(Ok(()));
                    false
                }
                Job::Try(request) => !request.attempt(Some(self)),
            };
            slow = sync::lock(&self.counter.slow);
            if let Some(extras) = &mut *slow {
                if has_failed {
                    extras.is_waking = false;
                }
                extras.worker = None;
                extras.jobs += 1;
            }
            self.job_done.notify_all();
        }
    }

    /// Waits for the end of a job that another thread does now.
    pub(super) fn join_job<'a>(&'a self, mut slow: MutexGuard<'a, Slow>) -> MutexGuard<'a, Slow> {
        let jobs = slow.as_ref().map_or(0, |extras| extras.jobs);
        let is_running = |extras: &Extras| {
            extras.jobs == jobs && extras.worker.is_some_and(|thread| thread != sync::thread_number())
        };
        while slow.as_deref().is_some_and(is_running) {
            slow = sync::wait(&self.job_done, slow, None);
        }
        slow
    }

    /// Adds bytes on all levels. If `free` bytes do not fit on one of them, changes nothing and returns that level.
    pub(super) fn take(&self, free: i64, bytes: i64, is_old: bool) -> std::result::Result<(), &Self> {
        // Looks at all levels first. So it is rare that a level gets its bytes back, which others can see for a moment.
        let has_room = |counter: &Counter| counter.has_room(free, is_old).then_some(false);
        match self.path().find(|level| !level.exactly(bytes, has_room)) {
            Some(full) => Err(full),
            None if bytes == 0 => Ok(()),
            None => self.take_upwards(bytes, is_old),
        }
    }

    fn take_upwards(&self, bytes: i64, is_old: bool) -> std::result::Result<(), &Self> {
        if !self.exactly(bytes, |counter| counter.reserve(bytes, is_old)) {
            return Err(self);
        }
        let Some(parent) = &self.parent else { return Ok(()) };
        parent.take_upwards(bytes, is_old).inspect_err(|_| self.count_here(-bytes))
    }

    /// Makes an attempt at this level. If it fails, repeats it without credit, which may hide that there is room. The
    /// attempt returns `None` if it fails, and otherwise whether `cross` must follow.
    fn exactly(&self, change: i64, attempt: impl Fn(&Counter) -> Option<bool>) -> bool {
        match attempt(&self.counter) {
            Some(false) => true,
            Some(true) => {
                self.cross(change);
                true
            }
            None => {
                let mut slow = sync::lock(&self.counter.slow);
                self.counter.settle(&mut slow, MAX_BYTES);
                let is_done = attempt(&self.counter).is_some();
                self.deliver(slow, change);
                is_done
            }
        }
    }

    /// Lists a new request, which was made here or below.
    pub(super) fn admit_request(&self, request: &Shared<Request>) -> Result<()> {
        let mut slow = sync::lock(&self.counter.slow);
        if self.is_stopped.load(Relaxed) {
            return Err(Error::Stopped);
        }
        if request.bytes() > self.counter.limit.load(Relaxed) {
            return Err(self.full());
        }
        let extras = self.extras(&mut slow)?;
        if request.is_sleeping() && extras.worker == Some(sync::thread_number()) {
            return Err(Error::Misuse("usage", "cannot serve a wait inside its own callback"));
        }
        let count = extras.requests.len() + 1;
        // It may move to either queue later, where there is no way to report an error.
        [&mut extras.requests, &mut extras.queue, &mut extras.sizes, &mut extras.notices]
            .into_iter()
            .try_for_each(|list| list.reserve(count))?;
        extras.requests.insert(0, request);
        Ok(())
    }

    /// Removes a request that has ended, and looks after the next ones.
    pub(super) fn dismiss_request(&self, request: &Request) {
        let mut slow = sync::lock(&self.counter.slow);
        let Some(extras) = &mut *slow else { return };
        let number = request.number;
        if request.is_sleeping() {
            extras.is_waking = false;
        }
        if extras.requests.remove(0, number).is_some() && request.percent() == 0 {
            extras.waits += 1;
            extras.waited += sync::now() - request.since;
        }
        let was_queued = extras.dequeue(request);
        extras.notices.remove(-i64::from(request.percent()), number);
        if was_queued || extras.queue.first().is_some() {
            self.deliver(slow, request.bytes());
        }
    }

    pub(super) fn enqueue(&self, request: &Shared<Request>) {
        let mut slow = sync::lock(&self.counter.slow);
        if let Some(extras) = &mut *slow
            && !request.has_ended()
        {
            match request.percent() {
                0 => {
                    extras.queue.insert(0, request);
                    extras.sizes.insert(request.bytes(), request);
                }
                percent => extras.notices.insert(-i64::from(percent), request),
            }
        }
        self.deliver(slow, request.bytes());
    }

    pub(super) fn dequeue(&self, request: &Request) {
        if let Some(extras) = &mut *sync::lock(&self.counter.slow) {
            extras.dequeue(request);
        }
    }

    /// A request needs less space than before. If it is queued here, it may fit now.
    pub(super) fn look_again(&self, request: &Request) {
        let slow = sync::lock(&self.counter.slow);
        if slow.as_ref().is_some_and(|extras| extras.queue.position(0, request.number).is_some()) {
            self.deliver(slow, request.bytes());
        }
    }

    /// The requests that were made here or below, the oldest first, without the lock.
    pub(super) fn requests(&self) -> impl Iterator<Item = Shared<Request>> {
        let mut last = 0;
        std::iter::from_fn(move || {
            let slow = sync::lock(&self.counter.slow);
            let requests = &slow.as_ref()?.requests.0;
            let index = requests.partition_point(|((_, number), _)| *number <= last);
            let request = requests.get(index)?.1.clone();
            last = request.number;
            Some(request)
        })
    }

    pub(super) fn find_request(&self, number: u64) -> Option<Shared<Request>> {
        let slow = sync::lock(&self.counter.slow);
        let requests = &slow.as_ref()?.requests;
        requests.position(0, number).map(|index| requests.0[index].1.clone())
    }

    pub(super) fn set_stopped(&self, is_stopped: bool) {
        // Under the lock: a request that enters at the same time is refused, or `requests` returns it.
        let _slow = sync::lock(&self.counter.slow);
        self.is_stopped.store(is_stopped, Relaxed);
    }

    pub(super) fn set_listener(&self, listener: Option<Shared<Listener>>) -> Result<()> {
        let mut slow = sync::lock(&self.counter.slow);
        let old = match &mut *slow {
            None if listener.is_none() => return Ok(()),
            _ => std::mem::replace(&mut self.extras(&mut slow)?.listener, listener),
        };
        // The new one learns of changes from here on.
        self.counter.settle(&mut slow, 0);
        self.extras(&mut slow)?.reported = self.counter.known_percent().unwrap_or(0);
        self.deliver(self.join_job(slow), 0);
        // Not under the lock, since it may own anything.
        drop(old);
        Ok(())
    }

    /// Adds at this level alone.
    pub(crate) fn count_here(&self, change: i64) {
        let rest = match self.counter.count_in_word(change, sync::processor()) {
            Counted::Yes => return,
            Counted::No => change,
            Counted::Badly(word) => self.counter.take_back(word, change),
        };
        if self.counter.count_in_total(rest) {
            self.cross(rest);
        }
    }

    /// The percentage. If it takes the lock to find it, it is kept up to date for some time.
    #[cold]
    pub(super) fn find_percent(&self) -> i32 {
        if self.counter.is_exact() {
            return self.counter.percent_of(self.counter.total.load(Acquire));
        }
        let mut slow = sync::lock(&self.counter.slow);
        let percent = self.counter.track_percent(&mut slow);
        self.deliver(slow, 0);
        percent
    }

    /// The error of a reservation that this level has refused.
    pub(super) fn full(&self) -> Error {
        Error::Full { limit: "limit_bytes", value: self.limit() }
    }
}
