//! What the two tokio brokers share. Copy `queues.rs` and `writer.rs`, and replace `database.rs` with your store.

pub mod database;
pub mod queues;
pub mod writer;

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

pub type Body = std::sync::Arc<str>;

/// The memory that a message uses, including the two reference counts of its `Arc`.
pub fn size(body: &str) -> usize {
    size_of::<Body>() + 2 * size_of::<usize>() + body.len() + queuecore::owning::MESSAGE_OVERHEAD_BYTES
}
