//! The group's steps around a pull. `cursor/pull.rs` delivers the messages.

use super::deadlines::Deadline;
use super::{Group, QueueId};
use crate::cursor::{Message, Store};
use crate::error::Result;

impl<S: Store> Group<S> {
    /// A pull of one message or more.
    #[inline(always)]
    pub(super) fn pull_messages(
        &mut self,
        id: QueueId,
        max: usize,
        mut deliver: impl FnMut(Message),
    ) -> Result<usize> {
        let mut queue = self.queues.get_mut(id)?;
        if !queue.consumers.are_present() {
            queue.consumers.arrive(self.timer.now());
            self.timer.cancel(Deadline::PollTimeout, id.slot());
        }
        queue.note_use(&mut self.timer, &mut self.index);
        let mut gate = None;
        if queue.cursor.has_to_read() {
            if self.read_limit.take_unserved_turn(id.slot(), self.index.counters()) {
                self.start_queued_read(id.slot(), max);
            }
            self.size_page(id.slot(), max);
            queue = self.queues.get_mut(id)?;
            gate = Some(self.read_limit.gate_for(queue));
        }

        queue.clear_eviction_leftover();
        let counters = self.index.counters();
        let (delivered, reads) = queue.cursor.pull_for_group(gate, max, move |message| {
            // Count first, so that the total stays right if the consumer panics.
            counters.delivered.add(1);
            deliver(message);
        });
        match &delivered {
            Ok(delivered) => {
                queue.note_window(max - delivered.messages);
                queue.note_successful_pull(delivered.messages);
            }
            Err(_) => queue.note_failed_pull(&mut self.timer),
        }
        if gate.is_some() {
            if let Some(reads) = &reads {
                queue.note_reads(reads, &mut self.read_limit, counters, &mut self.timer);
            }
            self.read_limit.note_pull(queue, max, counters);
            queue.cursor.release_abandoned();
        }
        queue.post_if_ready(&self.inbox);
        self.index.update(queue);

        let delivered = delivered?;
        if queue.read_ahead.is_on() {
            self.read_ahead(id.slot(), delivered);
        }
        Ok(delivered.messages)
    }
}
