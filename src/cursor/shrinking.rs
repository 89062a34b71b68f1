//! Shrinks a queue's prefetch window for a large reservation, and limits the harm if its consumers stall afterwards.
//! `policy/large_requests.rs` explains why windows shrink.
//!
//! A shrunken window leaves the queue with debt and its consumers with unused credit. If they stall, either one would fill
//! the FIFO half of the reserve pool, and the batches of other queues would hang long after the reservation has ended. So
//! until its window is back in free bytes, such a queue moves its debt out of that half when it becomes quiet, and does not
//! use that room to borrow again.

use super::account::Account;
use super::policy::{Demand, Parent, large_requests, lending};

/// Releases the bytes of an acknowledged message.
#[inline(always)]
pub(super) fn release_acknowledged(account: &mut Account, mut bytes: u64) {
    if account.borrowed_bytes() > 0 && account.is_in_group() {
        bytes -= free_for_large_request(account, bytes);
    }
    account.release(bytes);
}

/// Returns how many bytes of the message it has freed.
#[inline(never)]
fn free_for_large_request(account: &mut Account, message_bytes: u64) -> u64 {
    let is_awaited = account.ancestors().any(|parent| {
        let is_large = |bytes| large_requests::is_large(bytes, parent.limit());
        is_large(parent.first_request_bytes())
            && is_large(parent.largest_producer_bytes())
            && parent.is_request_stuck_after(message_bytes)
    });
    if !is_awaited || account.debt() == 0 {
        return 0;
    }
    account.has_shrunk_window = true;
    account.release_unborrowed(large_requests::bytes_to_free_first(message_bytes, account.overdraft()))
}

/// A whole page has fitted into free bytes. The window is restored if that page satisfies the pull and no debt is left.
#[inline]
pub(super) fn note_free_page(account: &mut Account, queue: &Demand, page_bytes: u64) {
    if account.debt() == 0 && queue.wanted_bytes.unwrap_or(0) <= page_bytes {
        account.has_shrunk_window = false;
    }
}

/// Moves the debt of a quiet queue out of the FIFO half, as far as the bound for all idle queues allows.
pub(super) fn leave_fifo_half(account: &mut Account) {
    if account.has_shrunk_window {
        account.give_back_turn_up_to(account.lowest_of_pools(|pool| lending::left_for_idle_queues(pool, 0)));
    }
}

/// Whether the queue may borrow from the FIFO half. The guarantee of progress does not cover a queue that this refuses.
#[inline]
pub(super) fn may_ask_for_turn(account: &Account, parent: Parent) -> bool {
    !account.has_shrunk_window || lending::fits_fifo_half(parent, account.debt())
}
