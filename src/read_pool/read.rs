//! One read in a pool, without the types of its bodies and errors.
//!
//! The query fills a draft of the page, so that another thread can fail the real page while the query is still running.

use crate::error::Error;
use crate::owning::page::Rows;
use crate::owning::{Page, PullError};
use crate::usage::call_host;
use std::any::Any;

pub struct Read<C> {
    pub query: Query<C>,
    pub reply: Box<dyn Reply>,
}

pub type Query<C> = Box<dyn FnOnce(&mut C) -> Answer + Send>;

/// What a query has returned.
pub struct Answer {
    pub has_succeeded: bool,
    /// The `Rows` for the reply of the same read.
    pub rows: Box<dyn Any>,
}

/// The result that the group waits for. A worker drops it only if the query panics, which a C query cannot do. A
/// dropped `Page` fails its read with `PullError::PageDropped`.
pub trait Reply: Send {
    fn complete(self: Box<Self>, answer: Answer);
    fn fail(self: Box<Self>, error: Error);
}

impl<C> Read<C> {
    pub fn new<B: Send + 'static, E: Send + 'static>(
        page: &mut Page<B, E>,
        query: impl FnOnce(&mut Page<B, E>, &mut C) -> Result<(), E> + Send + 'static,
    ) -> Self {
        let draft = page.draft();
        let query = move |connection: &mut C| {
            let rows = draft.fill_draft(|page| query(page, connection));
            Answer { has_succeeded: rows.is_ok(), rows: Box::new(rows) }
        };
        Read { query: Box::new(query), reply: Box::new(page.defer()) }
    }

    /// Fails a read that has not started.
    pub fn discard(self) {
        call_host(|| self.reply.fail(Error::Stopped));
        call_host(|| drop(self.query));
    }
}

impl<B: Send + 'static, E: Send + 'static> Reply for Page<B, E> {
    fn complete(mut self: Box<Self>, answer: Answer) {
        self.post(answer.rows.downcast::<Rows<B, E>>().map_or(Err(Error::Internal.into()), |rows| *rows));
    }

    fn fail(mut self: Box<Self>, error: Error) {
        self.post(Err(PullError::Group(error)));
    }
}
