//! The owning group's methods that connect it to an event loop, and collect the pages of deferred reads.

use super::{Group, QueueId, Store};
#[cfg(doc)]
use super::{Page, PullError, read_pool};
#[cfg(doc)]
use crate::cursor;
#[cfg(doc)]
use crate::error::Error;
use crate::error::Result;

/// Running the event loop.
impl<S: Store> Group<S> {
    /// Returns the next queue that may have messages to deliver, or `None` if no queue is ready.
    ///
    /// Call [`pull`](Group::pull) on that queue with its consumers' credit; the pull may still return nothing. After
    /// each pull with credit, the queue is returned once, as soon as another pull may deliver something, but not after
    /// [`consumers_left`](Group::consumers_left). Ready queues take turns in FIFO order. The group cannot see your
    /// consumers, and does not keep reporting a queue that you skip for lack of credit, so also pull whenever a
    /// consumer subscribes or gains credit.
    ///
    /// Returning `None` arms the [wake-up callback](Group::on_signal). Your loop may then sleep until that callback
    /// runs, the [`ready`](Group::ready) future completes, or the next tick is due. The next call can have work
    /// although no wake-up was sent: if backlogs in another group lower this group's quotas, the resulting eviction is
    /// late by at most one tick.
    ///
    /// Serve a limited number of queues, such as 64, in each iteration of your loop. With a fast store, queues can keep
    /// becoming ready until every backlog is delivered, which would keep the loop from its sockets and timers. If you
    /// stop before this call returns `None`, no wake-up will come, so handle your other events without sleeping and
    /// continue.
    ///
    /// This call also does the group's pending work, on the calling thread. It collects the results of deferred reads,
    /// which otherwise only [`fail_read`](Group::fail_read) does. It evicts cached messages and releases sent bodies
    /// whose memory is needed elsewhere. It calls [`Store::read`] for the queues whose turn at the [read
    /// limit](Group::set_max_reads) has come; an error or panic in such a read surfaces in that queue's pull. While
    /// queues are ready, it delays those reads by up to 16 calls for each finished page, because undelivered pages
    /// shorten later ones.
    ///
    /// # Panics
    /// If a body's destructor panics while a deferred page is discarded, for example because its queue was removed.
    #[inline]
    pub fn next_ready(&mut self) -> Option<QueueId> {
        loop {
            if self.mailbox.has_results() {
                self.collect_reads();
            }
            let ready = self.raw.next_ready();
            if ready.is_some() || !self.mailbox.has_results() {
                return ready;
            }
        }
    }

    /// Sets the wake-up callback, which tells your sleeping event loop to call [`next_ready`](Group::next_ready).
    ///
    /// The callback is armed when `next_ready` returns `None` or you call [`ready`](Group::ready), and then runs at
    /// most once, when the group has work to do. Calls that change the group disarm it, including this one, so always
    /// call `next_ready` until it returns `None` before you sleep. `set_read_ahead`, `store_mut` and a pull of 0
    /// messages leave it armed.
    ///
    /// While armed, it can run on any thread, **including the event loop's own,** inside any of these calls:
    /// - Finishing or dropping a deferred [`Page`], as the threads of a [`read_pool`] do.
    /// - A tracker call that is refused or has to wait, such as `try_reserve`, `admit_async` or `notify_below`, on a
    ///   queue's tracker or one above it. The group is woken so that it can evict.
    /// - A tracker call that ends a queue's wait for memory, such as `decrease`, `set_limit`, `tick` or `stop`. That
    ///   includes dropping or shrinking a [`Reservation`](crate::usage::Reservation).
    /// - A call of another group or a bare cursor under the same root tracker, or dropping one, if it releases memory
    ///   or needs some.
    ///
    /// This group's own methods invoke it only indirectly, through one of those calls, as when a failed
    /// [`push_reserved`](Group::push_reserved) drops its reservation. A thread that holds a
    /// [`DeferReady`](cursor::DeferReady) postpones the callback until it drops that guard.
    ///
    /// The callback never runs on two threads at once. It should only wake the loop, for example through a channel or
    /// an eventfd, and must not call the group or take the group's mutex. If it locks another mutex, never make one of
    /// the calls above while you hold that mutex. If it panics, the panic hook reports it and the surrounding call
    /// continues.
    ///
    /// This call replaces any previous callback. If another thread is running that one, it blocks until the callback
    /// has returned, as does dropping the group.
    ///
    /// # Errors
    /// [`Error::NoMemory`] if an allocation fails. The previous callback then stays in place.
    pub fn on_signal(&mut self, signal: impl Fn() + Send + Sync + 'static) -> Result<()> {
        self.raw.on_signal(signal)
    }

    /// Returns a future that completes when [`next_ready`](Group::next_ready) has work, or the group is changed.
    ///
    /// This is the async alternative to the [wake-up callback](Group::on_signal): await the future when `next_ready`
    /// returns `None`. Also yield to the runtime after a limited number of queues, because a fast store keeps them
    /// ready, and a future that is already complete does not yield. The future also completes when the group is
    /// dropped, and `next_ready` may return `None` again after it has completed. It works on any runtime, and does not
    /// require the `async` feature.
    ///
    /// The future is `Send` and does not borrow the group, so release the group's mutex before you await it. It is
    /// cancel safe: dropping it loses no wake-up. Its waker is invoked on the thread that causes the work or changes
    /// the group.
    ///
    /// Several tasks may each await their own future, with the group behind a mutex. Tasks that find no work do not
    /// wake each other, because neither a `next_ready` that has nothing to do nor a repeated pull that still returns
    /// nothing counts as a change. Nor do [`store_mut`](Group::store_mut) and
    /// [`set_read_ahead`](Group::set_read_ahead).
    pub fn ready(&mut self) -> impl Future<Output = ()> + Send + use<S> {
        let future = self.raw.ready();
        self.complete_futures_for_pages();
        future
    }

    /// Completes the pending futures if a finished page is waiting. Call it after each call of the raw group that can
    /// leave futures pending, because a worker that finished its page before this thread armed the wake-up has woken
    /// nobody.
    pub(super) fn complete_futures_for_pages(&mut self) {
        if self.mailbox.has_results() {
            self.raw.disarm_wake_up();
        }
    }

    /// Fails a queue's deferred read with `error`, typically after a timeout, and releases the memory reserved for it.
    ///
    /// Returns true if a read was in progress. The next pull that needs the page then returns `error` as
    /// [`PullError::Store`], and a later pull retries the read. Returns false and drops `error` if no read is in
    /// progress: a page that has already been finished is kept, and a read that is still waiting at the
    /// [read limit](Group::set_max_reads) keeps its place. In either case, call [`next_ready`](Group::next_ready)
    /// before you sleep, because this call also collects the finished reads of all queues.
    ///
    /// This does not cancel your query, which may still fill and finish its page. The group discards that page, and no
    /// tracker counts its bodies in the meantime. You do not need this call with a [`read_pool`], which enforces its
    /// own timeout.
    ///
    /// # Errors
    /// [`Error::Misuse`] if the queue was removed or belongs to another group.
    ///
    /// # Panics
    /// If a body's destructor panics while a deferred page is discarded, as in `next_ready`.
    pub fn fail_read(&mut self, queue: QueueId, error: S::Error) -> Result<bool> {
        if self.raw.contains(queue) {
            self.collect_reads();
        }
        if self.raw.queue_stats(queue)?.pending_read.is_none() {
            return Ok(false);
        }
        let code = self.raw.store_mut(queue)?.fail_deferred_read(error);
        self.raw.fetched(queue, Err(code)).map(|()| true)
    }

    /// Advances the group's clock by one tick, and runs the retries and memory reclamation that are due.
    ///
    /// A tick does the following:
    /// - It makes a queue ready again within two ticks of a failed pull, so that the read is retried.
    /// - It evicts cached messages for producers that lack memory, for low-watermark notifications, for queues that
    ///   need the reserve pool, and while usage is at 85 % of a parent's limit or above.
    /// - It releases memory that was reserved for a ready queue if no pull has followed for two ticks.
    /// - It may [release sent bodies](Group::set_reclaim_percent), and expires unused credit: if you stop pulling from
    ///   a queue that is ready, its last pull no longer protects its cache from eviction.
    /// - It frees the unused buffers of queues that have had no pull or completed read for 100 ticks. Those that have
    ///   nothing in flight or borrowed, and no backlog to deliver, also lend their share of the reserve pool to others.
    /// - It [ticks](crate::Shared::tick) the group's memory tracker and its ancestors, and the trackers of queues at
    ///   whose own limit a reservation is waiting.
    ///
    /// Call it every 10 to 100 ms, and call [`next_ready`](Group::next_ready) afterwards. The group has no other clock,
    /// so without ticks, producers and consumers can block indefinitely. Most of these jobs handle up to 1,024 queues
    /// per tick, and leave the rest to the next one.
    ///
    /// A tick never reads from a store. Evicted and released bodies are dropped on the calling thread, which also runs
    /// the callbacks of the tracker requests that the tick completes.
    pub fn tick(&mut self) {
        self.raw.tick();
    }

    #[inline(never)]
    fn collect_reads(&mut self) {
        while let Some((read, rows)) = self.mailbox.take_oldest() {
            if let Ok(queue) = self.raw.store_mut(read.queue)
                && queue.waits_for(read)
            {
                let messages = queue.unpack_deferred(rows);
                let finished = self.raw.fetched(read.queue, messages.as_deref().map_err(|code| *code));
                debug_assert_eq!(finished, Ok(()), "the raw group waits for the same read");
            }
        }
    }
}
