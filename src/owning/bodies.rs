//! Moves each body into its own heap block, and out again. The raw group keeps a block's address in `Message::user`.
//!
//! # Invariant
//! Each address has one owner. The raw group owns it from the push that caches the message, or the read that returns
//! it, until it passes the address to `Store::discard` or returns it from `ack` or `remove_message`. It does neither
//! for the unsent messages in flight of a removed queue, so the owning group requeues those before it removes their
//! queue or drops the raw group. No address is 0, not even for a body of size 0, so that value can stand for a released
//! body.

use crate::error::{Error, Result};
use crate::memory::Heap;
use allocator_api2::boxed::Box;
use std::ptr::with_exposed_provenance_mut;

/// Moves `body` into a new block and returns its address, or returns the body if the allocation fails.
#[inline(always)]
pub fn allocate<B>(body: B, heap: &Heap) -> std::result::Result<u64, B> {
    let Ok(block) = Box::<B, _>::try_new_uninit_in(heap) else { return Err(body) };
    Ok(Box::into_raw(Box::write(block, body)).expose_provenance() as u64)
}

/// Returns the body, and frees its block.
///
/// # Safety
/// `allocate::<B>` has returned the address for this heap or a clone. The caller owns it, and does not use it again.
#[inline(always)]
pub unsafe fn take<B>(address: u64, heap: &Heap) -> B {
    // SAFETY: as the caller promises.
    Box::into_inner(unsafe { Box::from_raw_in(with_exposed_provenance_mut(address as usize), heap) })
}

/// # Safety
/// `allocate::<B>` has returned the address, and `take` is not called for it during `'a`.
#[inline(always)]
pub unsafe fn borrow<'a, B>(address: u64) -> &'a B {
    // SAFETY: as the caller promises.
    unsafe { &*with_exposed_provenance_mut(address as usize) }
}

/// Converts the size of a message to the 32 bits in which the raw group stores it.
#[inline(always)]
pub fn checked_size(bytes: u64) -> Result<u32> {
    let too_large =
        |_| Error::Invalid { argument: "size_bytes", value: bytes.into(), expected: "below 2^32" };
    bytes.try_into().map_err(too_large)
}
