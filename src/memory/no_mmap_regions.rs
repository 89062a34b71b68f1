//! Replaces `mmap_regions.rs` in the portable build, which systems other than Linux use. Rust's allocator serves all
//! blocks.

use std::ptr::NonNull;

pub const HUGE_PAGE: usize = 2 << 20;
/// The heap uses regions only for blocks whose alignment is at most this value, so 0 disables regions.
pub(super) const BLOCK_ALIGN: usize = 0;

#[derive(Default)]
pub(super) struct Regions(());

impl Regions {
    pub(super) fn allocate(&mut self, _size: usize) -> Option<NonNull<u8>> {
        None
    }

    /// # Safety
    /// This stub is always safe to call. It is `unsafe` only to match the signature in `mmap_regions.rs`.
    pub(super) unsafe fn free(&mut self, _block: NonNull<u8>) -> bool {
        false
    }
}
