//! Buffers one client's output, and holds back each reply until the SENDs before it are confirmed and the deletes
//! before it are durable.

use super::subscriptions::SubscriptionId;
use crate::store::MessageId;
use queuecore::usage::Reservation;
use std::collections::{BTreeSet, VecDeque};
use std::mem;
use std::sync::Arc;
use tokio::sync::Notify;

/// A client gets no further message while this much output waits for its socket.
const MAX_OUTPUT_BYTES: usize = 64 << 10;
/// The broker stops reading from a client while its unsent replies and unconfirmed copies use this much memory.
const MAX_REPLY_BYTES: usize = 256 << 10;
/// About the most memory that a copy uses, here and in the deduplicator, while it waits for the write of its original.
const COPY_BYTES: usize = 256;

/// Wake-ups for a connection's task.
#[derive(Default)]
pub struct Signals {
    pub has_output: Notify,
    pub has_fewer_replies: Notify,
    pub holds_messages: Notify,
}

/// The content of one socket write.
#[derive(Default)]
pub struct Output {
    pub bytes: Vec<u8>,
    /// The messages to acknowledge once the write has completed.
    pub auto_acks: Vec<(SubscriptionId, MessageId)>,
    /// Counts the large messages in `bytes` until the connection has written them or moved them to `transit`.
    pub large_copies: Vec<Reservation<'static>>,
    pub is_last: bool,
    reply_bytes: usize,
}

struct Reply {
    frame: Vec<u8>,
    /// It waits for the SENDs with lower numbers, and for this position of the writer's deletes.
    after_sends: u64,
    after_deletes: u64,
    is_last: bool,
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
    is_writing: bool,
    /// Includes the replies in `output` and in the socket write in progress.
    unsent_reply_bytes: usize,
    /// Also the number of the SEND that is arriving. No reply waits for that one, so an ERROR can follow if it fails.
    accepted_sends: u64,
    /// The numbers of SENDs. A copy can be confirmed before an earlier message.
    unconfirmed: BTreeSet<u64>,
    /// How many of those have a write of their own, which the write budget bounds.
    pending_writes: usize,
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
        self.is_writing = true;
        mem::take(&mut self.output)
    }

    pub fn finish_write(&mut self, written: &Output) {
        self.is_writing = false;
        self.unsent_reply_bytes -= written.reply_bytes;
        self.signals.has_fewer_replies.notify_one();
    }

    pub fn is_empty(&self) -> bool {
        self.output.bytes.is_empty()
    }

    /// No message may wait behind a write, because it would keep its share of `large_copies` for as long as that stalls.
    pub fn is_full(&self) -> bool {
        self.is_writing || self.output.bytes.len() >= MAX_OUTPUT_BYTES
    }

    pub fn has_many_replies(&self) -> bool {
        let copies = self.unconfirmed.len() - self.pending_writes;
        self.unsent_reply_bytes + copies * COPY_BYTES >= MAX_REPLY_BYTES
    }

    /// Returns the number of the SEND that is arriving.
    pub fn begin_send(&mut self) -> u64 {
        self.unconfirmed.insert(self.accepted_sends);
        self.accepted_sends
    }

    pub fn is_arrival_confirmed(&self) -> bool {
        !self.unconfirmed.contains(&self.accepted_sends)
    }

    pub fn begin_write(&mut self) {
        self.pending_writes += 1;
    }

    pub fn accept_send(&mut self) {
        self.accepted_sends += 1;
    }

    pub fn confirm_write(&mut self, send: u64) {
        self.pending_writes -= usize::from(self.unconfirmed.remove(&send));
    }

    pub fn confirm_copy(&mut self, send: u64) {
        self.unconfirmed.remove(&send);
        self.signals.has_fewer_replies.notify_one();
    }

    pub fn hold(&mut self, frame: Vec<u8>, after_deletes: u64, is_last: bool) {
        let reply = Reply { frame, after_sends: self.accepted_sends, after_deletes, is_last };
        self.unsent_reply_bytes += reply.memory_size();
        self.held_replies.push_back(reply);
    }

    /// Drops the held replies, and lets later ones pass the unconfirmed SENDs.
    pub fn abandon_replies(&mut self) {
        self.unsent_reply_bytes -=
            self.held_replies.drain(..).map(|reply| reply.memory_size()).sum::<usize>();
        self.unconfirmed.clear();
        self.pending_writes = 0;
    }

    /// Moves replies to the output, in order. Returns whether any are still waiting for a commit.
    pub fn release_replies(&mut self, durable_deletes: u64) -> bool {
        let confirmed_sends = self.unconfirmed.first().copied().unwrap_or(self.accepted_sends);
        let is_due = |reply: &mut Reply| {
            reply.after_sends <= confirmed_sends && reply.after_deletes <= durable_deletes
        };
        while let Some(reply) = self.held_replies.pop_front_if(is_due) {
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
