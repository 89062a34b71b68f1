//! One read in a pool, without the types of its bodies and errors.
//!
//! The query and the reply are separate, so that another thread can fail the read while its query is still running.

use crate::error::Error;
use crate::usage::call_broker;
use std::any::Any;

pub struct Read<C> {
    pub query: Query<C>,
    pub reply: Box<dyn Reply>,
}

pub type Query<C> = Box<dyn FnOnce(&mut C) -> Answer + Send>;

/// What a query has returned.
pub struct Answer {
    pub has_succeeded: bool,
    /// The page's content, which only the `Reply` of the same read knows how to downcast.
    pub rows: Box<dyn Any>,
}

/// The result that the group waits for. A worker drops it only if the query panics, which a C query cannot do. A
/// dropped `Page` fails its read with `PullError::PageDropped`.
pub trait Reply: Send {
    fn complete(self: Box<Self>, answer: Answer);
    fn fail(self: Box<Self>, error: Error);
}

impl<C> Read<C> {
    /// Fails a read that has not started.
    pub fn discard(self) {
        call_broker(|| self.reply.fail(Error::Stopped));
        call_broker(|| drop(self.query));
    }
}
