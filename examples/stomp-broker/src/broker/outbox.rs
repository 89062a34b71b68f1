//! Buffers one client's output, and holds back each reply until the changes before it are durable.

use super::subscriptions::SubscriptionId;
use crate::store::{MessageId, Position};
use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use tokio::sync::Notify;

/// A client gets no further message while this much output waits for its socket.
const MAX_OUTPUT_BYTES: usize = 64 << 10;
/// The broker stops reading from a client while its unsent replies use this much memory.
const MAX_REPLY_BYTES: usize = 256 << 10;

/// Wake-ups for a connection's task.
#[derive(Default)]
pub struct Signals {
    pub has_output: Notify,
    pub output_written: Notify,
    pub holds_messages: Notify,
}

/// The content of one socket write.
#[derive(Default)]
pub struct Output {
    pub bytes: Vec<u8>,
    /// The messages to acknowledge once the write has completed.
    pub auto_acks: Vec<(SubscriptionId, MessageId)>,
    pub is_last: bool,
    reply_bytes: usize,
}

pub struct Reply {
    pub frame: Vec<u8>,
    pub after: Position,
    pub is_last: bool,
}

impl Reply {
    fn memory_size(&self) -> usize {
        size_of::<Reply>() + self.frame.capacity()
    }
}

#[derive(Default)]
pub struct Outbox {
    pub signals: Arc<Signals>,
    output: Output,
    held_replies: VecDeque<Reply>,
    /// The size of the socket write in progress.
    writing_bytes: usize,
    /// Includes the replies in `output` and in that write.
    unsent_reply_bytes: usize,
}

impl Outbox {
    /// Returns the output to append to, and wakes the connection.
    pub fn output(&mut self) -> &mut Output {
        if self.is_empty() {
            self.signals.has_output.notify_one();
        }
        &mut self.output
    }

    pub fn take(&mut self) -> Output {
        self.writing_bytes = self.output.bytes.len();
        mem::take(&mut self.output)
    }

    pub fn finish_write(&mut self, written: &Output) {
        self.writing_bytes = 0;
        self.unsent_reply_bytes -= written.reply_bytes;
        self.signals.output_written.notify_one();
    }

    pub fn is_empty(&self) -> bool {
        self.output.bytes.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.writing_bytes + self.output.bytes.len() >= MAX_OUTPUT_BYTES
    }

    pub fn has_many_replies(&self) -> bool {
        self.unsent_reply_bytes >= MAX_REPLY_BYTES
    }

    pub fn hold(&mut self, reply: Reply) {
        self.unsent_reply_bytes += reply.memory_size();
        self.held_replies.push_back(reply);
    }

    pub fn drop_held_replies(&mut self) {
        self.unsent_reply_bytes -=
            self.held_replies.drain(..).map(|reply| reply.memory_size()).sum::<usize>();
    }

    /// Moves replies to the output, in order. Returns whether any are still waiting for a commit.
    pub fn release_replies(&mut self, durable: Position) -> bool {
        while let Some(reply) = self.held_replies.pop_front_if(|reply| durable.has_reached(reply.after)) {
            let output = self.output();
            output.bytes.extend_from_slice(&reply.frame);
            output.reply_bytes += reply.memory_size();
            output.is_last = reply.is_last;
        }
        if self.held_replies.is_empty() {
            self.held_replies.shrink_to(super::IDLE_CAPACITY);
        }
        !self.held_replies.is_empty()
    }
}
