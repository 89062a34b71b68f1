//! Counts a queue's bytes at its trackers, and borrows those that do not fit below the parents' limits.
//!
//! A borrowed byte counts at the queue's own tracker and in the reserve of every parent, but not against a parent's
//! limit. A debt belongs to the queue and not to a message, so any bytes that the queue releases repay it first.
//!
//! # Why batches complete
//! The first half of the reserve goes to waiting queues in FIFO order, and caches borrow there only while no queue
//! waits. A queue owes no more than it holds, each acknowledgement repays some of that, and a review evicts an idle
//! cache that is in the way. The first half therefore keeps regaining room, unless stalled consumers and unfinished
//! batches fill it.
//!
//! # Invariant
//! A group adds a loan to `SharedAccount::lent` before it uses it, and takes it back if that exceeds the reserve.
//! Groups on several threads therefore never use more than the reserve, apart from their overdrafts.

use super::{Memory, READ_PERCENT, Room};
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use crate::usage::Usage;

/// While prefetch windows shrink, an acknowledgement still repays this fraction of its bytes.
const REPAYMENT_DIVISOR: u64 = 8;

/// The kinds of debt, in the order of their repayment.
#[derive(Clone, Copy, PartialEq)]
pub enum Loan {
    /// The one message that a queue may have beyond the reserve.
    Overdraft,
    /// From the first half of the reserve.
    InTurn,
    /// From the second half.
    OutOfTurn,
}

/// The most that a queue may take from the parents' free bytes, and from one half of the reserve.
#[derive(Clone, Copy)]
pub struct Offer {
    pub free: i64,
    pub loan: Loan,
    pub loan_bytes: i64,
}

impl Offer {
    pub fn without_loan(free: i64) -> Offer {
        Offer { free, loan: Loan::OutOfTurn, loan_bytes: 0 }
    }
}

/// What the trackers count for one queue.
pub struct Account {
    /// The queue's own tracker, or the group's if the queue has none.
    pub usage: Shared<Usage>,
    pub has_own_tracker: bool,
    pub message_bytes: u64,
    /// The bytes for the next page. Only the parents count them, because the page may turn out smaller.
    pub reserved_bytes: u64,
    debts: [u64; 3],
}

impl Account {
    pub fn new(usage: Shared<Usage>, has_own_tracker: bool) -> Account {
        Account { usage, has_own_tracker, message_bytes: 0, reserved_bytes: 0, debts: [0; 3] }
    }

    #[inline(always)]
    pub fn debt(&self) -> u64 {
        self.debts.iter().sum()
    }

    pub fn held_bytes(&self) -> u64 {
        self.message_bytes + self.reserved_bytes
    }

    pub fn owes(&self, loan: Loan) -> u64 {
        self.debts[loan as usize]
    }

    /// Returns the queue's own limit, or 0.
    pub fn own_limit(&self) -> u64 {
        if self.has_own_tracker { self.usage.limit() } else { 0 }
    }

    fn change_own(&self, bytes: i64) {
        if self.has_own_tracker && bytes != 0 {
            self.usage.change_here(bytes);
        }
    }
}

/// Reserving.
impl Memory {
    /// Reserves up to `bytes`, and returns how many it got. Other threads may have taken a part of the offer.
    pub fn reserve(&mut self, account: &mut Account, bytes: u64, offer: Offer) -> u64 {
        let free =
            Some(offer.free.min(bytes as i64)).filter(|it| *it > 0 && self.parent.reserve_for_cache(*it));
        let mut lent = offer.loan_bytes.clamp(0, bytes as i64 - free.unwrap_or(0));
        if lent > 0 && !self.change_debt(account, offer.loan, lent) {
            self.change_debt(account, offer.loan, -std::mem::take(&mut lent));
        }
        let bytes = (free.unwrap_or(0) + lent) as u64;
        self.add_reserved(account, bytes);
        bytes
    }

    /// Reserves bytes beyond the reserve.
    pub fn overdraw(&mut self, account: &mut Account, bytes: u64) {
        self.change_debt(account, Loan::Overdraft, bytes as i64);
        self.add_reserved(account, bytes);
    }

    /// Reserves bytes as a producer would. If they do not fit and `reports_refusal` is true, all groups evict for them.
    pub fn reserve_as_producer(&mut self, account: &mut Account, bytes: u64, reports_refusal: bool) -> bool {
        let fits = match reports_refusal {
            true => self.parent.try_reserve(bytes).is_ok(),
            false => self.parent.reserve_for_cache(bytes as i64),
        };
        self.add_reserved(account, if fits { bytes } else { 0 });
        fits
    }

    fn add_reserved(&mut self, account: &mut Account, bytes: u64) {
        (account.reserved_bytes, self.reserved_bytes) =
            (account.reserved_bytes + bytes, self.reserved_bytes + bytes);
    }

    /// Turns reserved bytes into those of messages.
    pub fn spend(&mut self, account: &mut Account, bytes: u64) {
        (account.reserved_bytes, self.reserved_bytes) =
            (account.reserved_bytes - bytes, self.reserved_bytes - bytes);
        account.message_bytes += bytes;
        account.change_own(bytes as i64);
    }

    /// Uses reserved bytes for a message that the account holds already, which frees its bytes at the parents. The
    /// queue's debt may already stand for a part of the message, and that part is not borrowed twice.
    pub fn exchange(&mut self, account: &mut Account, bytes: u64) {
        (account.reserved_bytes, self.reserved_bytes) =
            (account.reserved_bytes - bytes, self.reserved_bytes - bytes);
        let repaid = self.repay(account, account.debt().saturating_sub(account.held_bytes()));
        self.release_at_parents(bytes - repaid);
    }

    /// Changes a debt, and returns whether every reserve has room for the result.
    fn change_debt(&mut self, account: &mut Account, loan: Loan, change: i64) -> bool {
        let (before, mut fits) = (account.owes(loan), true);
        account.debts[loan as usize] = before.wrapping_add_signed(change);
        self.debt = self.debt.wrapping_add_signed(change);
        self.levels[0].pool.count_borrowed(change);
        if loan == Loan::Overdraft {
            return true;
        }
        if loan == Loan::OutOfTurn {
            self.small_debtors += i64::from(account.owes(loan) > 0) - i64::from(before > 0);
        }
        for level in &self.levels {
            let (shared, half) = (level.account(), level.half_of_reserve());
            let lent = shared.lent.fetch_add(change, Relaxed) + change;
            let is_within_half = match loan {
                Loan::InTurn => shared.lent_in_turn.fetch_add(change, Relaxed) < half,
                _ => lent - shared.lent_in_turn.load(Relaxed) <= half,
            };
            fits &= level.usage().limit() == 0 || is_within_half && lent <= 2 * half;
        }
        if change < 0 {
            self.wake_next_turn();
        }
        fits
    }
}

/// Releasing.
impl Memory {
    /// Releases the bytes of messages.
    #[inline(always)]
    pub fn release(&mut self, account: &mut Account, bytes: u64, is_ack: bool) {
        account.message_bytes -= bytes;
        if self.debt == 0 {
            account.usage.change(-(bytes as i64));
        } else {
            self.release_with_debt(account, bytes, is_ack);
        }
    }

    /// Once a large reservation has outlasted its grace period, it gets most of each acknowledgement. The prefetch
    /// windows then shrink into the reserve, instead of starving it.
    #[inline(never)]
    fn release_with_debt(&mut self, account: &mut Account, bytes: u64, is_ack: bool) {
        let shrinks_windows = |level: &Shared<Usage>| {
            level.first_request_bytes() * 100 > level.limit() * (100 - READ_PERCENT) as u64
                && level.note_ack_and_check_shrinking(bytes)
        };
        let mut due = bytes;
        if is_ack && account.debt() > 0 && (self.parent.path().any(shrinks_windows) || self.is_any_held()) {
            let uncovered = account.debt().saturating_sub(account.held_bytes());
            due =
                due.min(uncovered.max(account.owes(Loan::Overdraft)).max(bytes.div_ceil(REPAYMENT_DIVISOR)));
        }
        let repaid = self.repay(account, due);
        account.change_own(-(bytes as i64));
        self.release_at_parents(bytes - repaid);
    }

    pub fn release_reserved(&mut self, account: &mut Account, bytes: u64) {
        (account.reserved_bytes, self.reserved_bytes) =
            (account.reserved_bytes - bytes, self.reserved_bytes - bytes);
        let repaid = self.repay(account, bytes);
        self.release_at_parents(bytes - repaid);
    }

    fn release_at_parents(&self, bytes: u64) {
        if bytes > 0 {
            self.parent.change(-(bytes as i64));
        }
    }

    /// Repays up to `bytes`, and returns how many that were.
    fn repay(&mut self, account: &mut Account, bytes: u64) -> u64 {
        let mut repaid = 0;
        for loan in [Loan::Overdraft, Loan::InTurn, Loan::OutOfTurn] {
            let part = account.owes(loan).min(bytes - repaid);
            if part > 0 {
                self.change_debt(account, loan, -(part as i64));
                repaid += part;
            }
        }
        repaid
    }

    /// Moves debt to free bytes, because hung consumers would never repay it.
    pub fn refinance(&mut self, account: &mut Account) {
        if !self.has_shortage {
            let bytes = self.room().free.min(account.debt() as i64);
            if bytes > 0 && self.parent.reserve_for_cache(bytes) {
                self.repay(account, bytes as u64);
            }
        }
    }

    /// Whether the first half of the reserve can take the bytes that a reservation lacks, and no queue waits for it.
    pub fn may_borrow_for_reservation(&self, room: &Room) -> bool {
        self.has_reservation
            && (1..=room.first_half).contains(&room.missing)
            && self.cached_bytes + self.sent_bytes > 0
            && !self.has_older_claim(u64::MAX)
    }

    /// Borrows bytes that a queue holds already, and returns how many that were.
    pub fn move_to_reserve(&mut self, account: &mut Account, bytes: u64) -> u64 {
        if bytes == 0 {
            return 0;
        }
        let got =
            self.reserve(account, bytes, Offer { free: 0, loan: Loan::InTurn, loan_bytes: bytes as i64 });
        self.exchange(account, got);
        got
    }

    /// Counts a queue's only body as its overdraft, so that it is in nobody's way.
    pub fn move_to_overdraft(&mut self, account: &mut Account, bytes: u64) {
        let repaid = self.repay(account, bytes);
        self.change_debt(account, Loan::Overdraft, bytes as i64);
        self.release_at_parents(bytes - repaid);
    }
}
