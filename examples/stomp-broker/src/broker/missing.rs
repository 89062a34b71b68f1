//! Reports the queues that have stopped at messages which the store lacks, and lets the operator skip those.
//!
//! The broker deletes a row only after it has settled the message, so its own deletes never stop a queue.
//!
//! A skip waits until the writer has recounted the store. In the other order, a crash could leave the skipped messages
//! in the saved totals, and nothing would reveal that, because a recovered queue does not stop at gaps in its backlog.

use super::Broker;
use crate::store::{Lost, MessageId};
use crate::{Result, log};
use std::ops::RangeInclusive;

/// A queue that has logged missing messages, and still lacks them.
#[derive(Default)]
pub struct Stopped {
    /// Each queue has its own, so that it cannot hide another's warning.
    warnings: log::Throttled,
    is_skip_requested: bool,
}

impl Stopped {
    /// The group keeps retrying, so the queue resumes by itself if the rows reappear.
    pub fn warn(&mut self, queue: &str, ids: RangeInclusive<MessageId>, messages: u64) {
        let (MessageId(first), MessageId(last)) = ids.into_inner();
        self.warnings.warn(format_args!(
            "queue {queue:?} has stopped, because the store lacks {messages} message(s) with IDs from {first} to \
             {last}; restore their rows, or send SIGUSR1 to skip the missing messages of all stopped queues"
        ));
    }
}

impl Broker {
    pub(super) fn forget_resumed_queues(&mut self) {
        let group = &self.queues.group;
        self.stopped.retain(|id, _| group.queue_missing_messages(*id).is_ok_and(|missing| missing > 0));
    }

    /// Handles SIGUSR1. It covers only the queues that the log has named by now, but always recounts the store.
    pub fn request_skip(&mut self) {
        self.stopped.values_mut().for_each(|queue| queue.is_skip_requested = true);
        self.writer.recount();
    }

    pub(super) fn finish_recount(&mut self, lost: Lost) -> Result {
        self.disk.correct(lost.bytes)?;
        self.lost_messages += lost.messages;
        log::write(format_args!(
            "recounted the store, and corrected the backlog by {:+} message(s) and {:+} bytes",
            -lost.messages, -lost.bytes
        ));
        self.forget_resumed_queues();
        for (id, _) in self.stopped.extract_if(|_, queue| queue.is_skip_requested) {
            let group = &mut self.queues.group;
            let missing = group.queue_missing_messages(id)?;
            group.skip_missing(id)?;
            log::write(format_args!(
                "warning: skipped {missing} missing message(s) of queue {:?}",
                group.store(id)?.name
            ));
        }
        Ok(())
    }
}
