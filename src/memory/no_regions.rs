//! In place of `regions.rs` where there is no Linux: all blocks come from Rust's allocator.

use std::ptr::NonNull;

pub const HUGE_PAGE: usize = 2 << 20;
/// No block has so small an alignment, so the heap asks for none.
pub(super) const BLOCK_ALIGN: usize = 0;

#[derive(Default)]
pub(super) struct Regions(());

impl Regions {
    pub(super) fn allocate(&mut self, _size: usize) -> Option<NonNull<u8>> {
        None
    }

    /// # Safety
    /// It has no conditions here.
    pub(super) unsafe fn free(&mut self, _block: NonNull<u8>) -> bool {
        false
    }
}
