//! Decides when a queue is inactive or idle, and what an idle queue gives up: its weight, its fair share and its
//! buffers.

use super::Group;
use super::call::MAX_STEPS_PER_CALL;
use super::deadlines::{Deadline, TWO_TICKS, Timer};
use super::index::QueueIndex;
use super::queue::Queue;
use crate::cursor::{Directive, Store};

/// A queue is idle after this many ticks without a pull or a completed read, which is 1 to 10 s. Busy consumers pull
/// more often than that, so fair shares do not change with each message.
pub const IDLE_TICKS: u64 = 100;

/// Whether a queue has had no pull and no completed read for two ticks; pushes and acknowledgements do not count. Its
/// cache may never be consumed, although the group cannot tell whether its consumers have stalled or are only slow.
fn is_inactive(used_at: u64, now: u64) -> bool {
    used_at + TWO_TICKS <= now
}

/// Whether an idle queue lends its fair share. Without lending, thousands of idle queues would dilute the share until
/// busy ones read one message at a time.
fn lends_share(has_in_flight: bool, borrowed_bytes: u64, is_draining_backlog: bool) -> bool {
    !has_in_flight && borrowed_bytes == 0 && !is_draining_backlog
}

/// How many idle queues a tick frees the buffers of. A queue that receives writes allocates them again, so this bounds
/// that work too. The bound grows with the list, or it would never catch up if many queues become idle in each tick.
fn max_trims(untrimmed_queues: usize) -> usize {
    (untrimmed_queues / 64).clamp(16, MAX_STEPS_PER_CALL)
}

impl<S: Store> Queue<S> {
    /// Records a pull or a completed read.
    #[inline(always)]
    pub fn note_use(&mut self, timer: &mut Timer, index: &mut QueueIndex) {
        if self.used_at != timer.now() {
            self.note_first_use_of_tick(timer, index);
        }
    }

    #[cold]
    fn note_first_use_of_tick(&mut self, timer: &mut Timer, index: &mut QueueIndex) {
        self.renew_pause_if_idle(timer.now());
        index
            .set_weight(self, self.weight.after(timer.now() - self.used_at, self.cursor.consumed_messages()));
        self.used_at = timer.now();
        self.is_idle = false;
        self.cursor.release_spare_capacity();
        self.cursor.follow(Directive::LendShare(false));
        timer.cancel(Deadline::Idle, self.id.slot());
        timer.start(Deadline::Idle, self.id.slot());
    }

    pub fn is_inactive(&self, now: u64) -> bool {
        is_inactive(self.used_at, now)
    }

    pub fn become_idle(&mut self, index: &mut QueueIndex) {
        self.is_idle = true;
        index.set_weight(self, self.weight.while_idle());
        self.cursor.leave_fifo_half();
        if self.has_unused_read_ahead() {
            self.forget_window();
        }
    }

    /// Starts or stops lending the fair share of an idle queue that has changed.
    #[inline]
    pub fn review_share_lending(&mut self) {
        self.cursor.follow(Directive::LendShare(self.should_lend_share()));
    }

    #[inline(never)]
    pub fn should_lend_share(&self) -> bool {
        self.is_idle
            && lends_share(
                self.cursor.has_in_flight(),
                self.cursor.borrowed_bytes(),
                self.roles().is_draining_backlog(),
            )
    }
}

impl<S: Store> Group<S> {
    /// Frees the unused buffers of idle queues, without evicting anything. Only ticks do this, so an idle queue that
    /// still receives overlapping writes reallocates its list of uncommitted writes at most once per tick.
    ///
    /// The index does not learn of a failed call or of a producer's wait, so what those allocate stays until the queue
    /// changes again. Searching all queues for it would slow down every tick of a group without work.
    pub(super) fn trim_idle_queues(&mut self) {
        for _ in 0..max_trims(self.index.untrimmed_count()) {
            let Some(slot) = self.index.take_untrimmed() else { return };
            if let Some(queue) = self.queues.at(slot).filter(|queue| queue.is_idle) {
                queue.cursor.trim();
            }
        }
    }
}
