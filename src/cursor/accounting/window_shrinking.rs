//! Shrinks prefetch windows to make room for a large reservation, as `policy/window_shrinking.rs` explains. **Needed
//! only by brokers whose producers `reserve` more than 5 % of a parent's limit at once.**
//!
//! Shrinking a prefetch window leaves the queue with debt, and its consumers with unused credit. If the consumers
//! stall, that debt or further borrowing would fill the FIFO half, and block other queues' batching consumers long
//! after the reservation has completed. So until its window fits into free bytes again, the queue moves its debt out of
//! the FIFO half when it becomes idle, and does not use that room to borrow again. A later acknowledgement shows that
//! the consumers were only slow, and moves all of the debt back. Otherwise several slow queues would keep the whole
//! pool full.

use super::account::Account;
use crate::cursor::policy::{Demand, Parent, borrowing, window_shrinking};

/// The state of a queue's prefetch window.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Window {
    Normal,
    /// The window has released bytes for a large reservation, and does not fit into free bytes again yet.
    Shrunk,
    /// The queue has become idle with a shrunken window, and has moved debt out of the FIFO half.
    Stalled,
}

/// Releases the bytes of an acknowledged message.
#[inline(always)]
pub(crate) fn release_acknowledged(account: &mut Account, bytes: u64) {
    if account.borrowed_bytes() > 0 && account.is_in_group() && may_affect_window(account) {
        let freed = free_for_large_request(account, bytes);
        return account.release(bytes - freed);
    }
    account.release(bytes);
}

#[inline(always)]
fn may_affect_window(account: &Account) -> bool {
    account.window == Window::Stalled || account.ancestors().any(|parent| parent.first_request_bytes() > 0)
}

/// If a large reservation has outlasted its grace period at a parent, releases most of an acknowledged message as free
/// bytes instead of repaying debt. Returns the bytes released.
#[inline(never)]
fn free_for_large_request(account: &mut Account, message_bytes: u64) -> u64 {
    if account.window == Window::Stalled {
        account.window = Window::Shrunk;
        account.move_debt_into_turn();
    }
    let is_awaited = account.ancestors().any(|parent| {
        window_shrinking::is_large(parent.first_request_bytes(), parent.limit())
            && parent.note_ack_and_check_shrinking(message_bytes)
    });
    if !is_awaited || account.debt() == 0 {
        return 0;
    }
    account.window = Window::Shrunk;
    account.release_unborrowed(window_shrinking::bytes_to_free_first(message_bytes, account.overdraft()))
}

/// Records that a whole page fitted into free bytes. A prefetch window that had shrunk for a large reservation returns
/// to normal if the page satisfies the pull and no debt is left.
#[inline]
pub(crate) fn note_free_page(account: &mut Account, queue: &Demand, page_bytes: u64) {
    if account.debt() == 0 && queue.wanted_bytes.unwrap_or(0) <= page_bytes {
        account.window = Window::Normal;
    }
}

/// Moves an idle queue's debt out of the FIFO half if its window has shrunk, as far as `KEPT_POOL_PERCENT` allows.
pub(crate) fn leave_fifo_half(account: &mut Account) {
    if account.window == Window::Normal {
        return;
    }
    let before = account.debt_out_of_turn();
    account
        .move_debt_out_of_turn(account.lowest_of_pools(|pool| borrowing::pool_bytes_left_to_keep(pool, 0)));
    if account.debt_out_of_turn() > before {
        account.window = Window::Stalled;
    }
}

/// Whether the queue may borrow in the FIFO half. It may not if its prefetch window has shrunk and its debt alone would
/// fill that half. The progress guarantee in `borrowing.rs` does not cover such a queue.
#[inline]
pub(crate) fn may_ask_for_turn(account: &Account, parent: Parent) -> bool {
    account.window == Window::Normal || borrowing::fits_fifo_half(parent, account.debt())
}
