//! Calls the broker's query with a queue's key.

use super::page::qc_page;
use super::qc_read_callbacks;
use crate::cursor::Fetch;
use crate::error::Error;
use crate::read_pool::raw_group::Query;
use std::ffi::c_void;

/// What a query is asked to read. The library fills it in.
#[repr(C)]
pub struct qc_read {
    /// The size of this struct in the running library, in bytes.
    pub struct_size: usize,
    /// The index of the calling worker, from 0, which selects your connection. Each index has its own thread.
    pub worker: usize,
    /// A copy of the key from qc_group_set_read_pool(), aligned as by malloc() and followed by a zero byte.
    pub key: *const c_void,
    /// The size of the key in bytes, without that zero.
    pub key_size: usize,
    /// The first sequence number of the range, which may have gaps.
    pub first: u64,
    /// The last sequence number of the range, inclusive.
    pub last: u64,
    /// The maximum number of messages that the page accepts, which you can use as your query's LIMIT.
    pub max_messages: usize,
    /// The maximum sum of their size_bytes, which the first message alone may exceed. qc_page_add() enforces it.
    pub max_bytes: u64,
}

/// The query of one queue.
pub(in crate::ffi) struct KeyedQuery {
    callbacks: qc_read_callbacks,
    key: Box<[KeyBlock]>,
    key_size: usize,
}

/// Has the alignment of `malloc`, so that a key can be any C struct.
#[derive(Clone)]
#[repr(C, align(16))]
struct KeyBlock([u8; 16]);

impl KeyedQuery {
    pub(super) fn new(callbacks: qc_read_callbacks, key: &[u8]) -> KeyedQuery {
        let mut blocks = vec![KeyBlock([0; _]); key.len() / size_of::<KeyBlock>() + 1];
        blocks.iter_mut().flat_map(|block| &mut block.0).zip(key).for_each(|(to, from)| *to = *from);
        KeyedQuery { callbacks, key: blocks.into(), key_size: key.len() }
    }

    pub fn empty_page(&self, fetch: Fetch, max_messages: usize) -> qc_page {
        qc_page::new(self.callbacks, fetch, max_messages)
    }
}

impl Query for KeyedQuery {
    type Page = qc_page;

    fn run(&self, worker: usize, page: &mut qc_page) -> bool {
        let read = qc_read {
            struct_size: size_of::<qc_read>(),
            worker,
            key: self.key.as_ptr().cast(),
            key_size: self.key_size,
            first: page.fetch.first,
            last: page.fetch.last,
            max_messages: page.max_messages,
            max_bytes: page.fetch.max_bytes,
        };
        // SAFETY: only the pool's workers run a query, and the callbacks are valid until those have been joined.
        let code = self.callbacks.query.map_or(-1, |query| unsafe { query(self.callbacks.ctx, &read, page) });
        if code != 0 {
            page.wants_more = Err(Error::Store(code));
        }
        page.wants_more.is_ok()
    }
}
