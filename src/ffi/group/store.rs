//! The store of a group's queue: the broker's `qc_store`, and optionally a read pool.

use crate::cursor::{FETCH_STARTED, Fetch, Message, Store};
use crate::ffi::read_pool::{KeyedQuery, QC_FETCH_IN_POOL};
use crate::ffi::store::{qc_message, qc_store};
use crate::memory::Shared;
use crate::read_pool::raw_group::Slot;
use std::ffi::{c_int, c_void};

const IN_POOL_AS_COUNT: usize = QC_FETCH_IN_POOL as usize;

/// The store of a group's queue. Bare cursors deliberately use another type: if they shared one instantiation of
/// `Cursor` with groups, less of it would be inlined, and each message would cost a tenth more instructions.
pub(in crate::ffi) struct QueueStore {
    /// Takes the place of `qc_store::struct_size`, so that it costs a queue without a pool no memory.
    pub pool: Option<Shared<Slot<KeyedQuery>>>,
    pub ctx: *mut c_void,
    fetch:
        Option<unsafe extern "C" fn(*mut c_void, u64, u64, usize, u64, *mut qc_message, *mut usize) -> c_int>,
    discard: Option<unsafe extern "C" fn(*mut c_void, *const qc_message)>,
}
const _: () = assert!(size_of::<QueueStore>() == size_of::<qc_store>());

impl QueueStore {
    pub fn new(qc_store { struct_size: _, ctx, fetch, discard }: qc_store) -> QueueStore {
        QueueStore { pool: None, ctx, fetch, discard }
    }

    pub fn has_read_in_pool(&self) -> bool {
        self.pool.as_deref().is_some_and(Slot::has_read)
    }

    #[inline(always)]
    fn callbacks(&self) -> qc_store {
        qc_store { struct_size: 0, ctx: self.ctx, fetch: self.fetch, discard: self.discard }
    }

    #[inline(never)]
    fn fetch_in_pool(&self, fetch: Fetch, max_messages: usize) -> Result<usize, i32> {
        let slot = self.pool.as_ref().ok_or(QC_FETCH_IN_POOL)?;
        Slot::submit(slot, slot.query.empty_page(fetch, max_messages));
        Ok(FETCH_STARTED)
    }
}

impl Store for QueueStore {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
        match self.callbacks().fetch(fetch, page) {
            Err(QC_FETCH_IN_POOL) | Ok(IN_POOL_AS_COUNT) => self.fetch_in_pool(*fetch, page.len()),
            result => result,
        }
    }

    fn discard(&mut self, message: &Message) {
        self.callbacks().call_discard(message);
    }
}

impl Drop for QueueStore {
    fn drop(&mut self) {
        if let Some(slot) = self.pool.take() {
            slot.close().iter().for_each(|message| self.discard(message));
        }
    }
}
