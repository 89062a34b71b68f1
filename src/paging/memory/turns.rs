//! Lets groups on different threads take turns at the first half of the reserve, and wakes them when they have room.
//!
//! Without turns, a busy group would take every repaid byte before another one could. So the first waiting queue of
//! each group claims the next turn with its ticket, and the oldest claim wins.
//!
//! # Invariants
//! 1. A group that repays a debt then modifies `next_turn`, and one that claims it then looks at the debts. Either the
//!    first finds the claim and wakes the groups, or the second finds the room.
//! 2. A claim can overwrite a younger one, so whoever gives up the turn wakes the groups, which then claim it again.

use super::{Account, Level, Loan, Memory, READ_PERCENT, percent_of};
use crate::sync::Ordering::{AcqRel, Relaxed};

impl Level {
    fn lacks_room_in_turn(&self, bytes: i64) -> bool {
        let (shared, half) = (self.account(), self.half_of_reserve());
        half > 0
            && (shared.lent_in_turn.load(Relaxed) >= half || shared.lent.load(Relaxed) + bytes > 2 * half)
    }

    fn give_up_turn(&self, ticket: u64) {
        if self.account().next_turn.compare_exchange(ticket, u64::MAX, AcqRel, Relaxed).is_ok() {
            self.wake_groups();
        }
    }

    pub(super) fn wake_groups(&self) {
        if self.usage().group_count() > 1 {
            self.usage().call_watchers();
        }
    }
}

impl Memory {
    /// Claims the next turn for `bytes`. A group whose tenant is full claims none at the broker, where it would hold up
    /// the other tenants.
    pub fn claim_turn(&mut self, ticket: u64, bytes: i64) {
        self.claim = ticket;
        let mut lacks_room = false;
        for level in self.levels.iter().rev() {
            lacks_room |= level.lacks_room_in_turn(bytes);
            if lacks_room {
                level.account().next_turn.fetch_min(ticket, AcqRel);
            } else {
                level.give_up_turn(ticket);
            }
        }
    }

    pub fn give_up_turn(&mut self, ticket: u64) {
        if ticket == self.claim {
            self.claim = u64::MAX;
            self.levels.iter().for_each(|level| level.give_up_turn(ticket));
        }
    }

    pub fn has_older_claim(&self, ticket: u64) -> bool {
        self.levels.iter().any(|level| level.account().next_turn.load(Relaxed) < ticket)
    }

    /// Call it after a repayment.
    pub(super) fn wake_next_turn(&self) {
        for level in &self.levels {
            let turn = level.account().next_turn.fetch_or(0, AcqRel);
            if turn != u64::MAX && turn != self.claim && !level.lacks_room_in_turn(1) {
                level.wake_groups();
            }
        }
    }

    /// Asks each parent that lacks `bytes` for a read to wake the group once they are free.
    pub fn wake_when_free(&self, bytes: i64) {
        for usage in self.levels.iter().map(Level::usage) {
            let threshold = (percent_of(usage.limit() as i64, READ_PERCENT) - bytes).max(0) + 1;
            if usage.limit() > 0 && usage.used() as i64 >= threshold {
                usage.call_watchers_below(threshold);
            }
        }
    }

    /// Whether a queue's cache keeps a producer waiting, or has borrowed what a waiting queue needs.
    ///
    /// A notification costs no consumer its whole cache. A broker that keeps renewing one would otherwise make each
    /// slow consumer read a page for every message.
    pub fn is_in_the_way(&self, account: &Account, cached_bytes: u64, has_consumers: bool) -> bool {
        // After a limit was lowered, the second half can take up a part of the first.
        let owes_first_half = || {
            account.owes(Loan::InTurn) > 0 || account.owes(Loan::OutOfTurn) > 0 && self.room().second_half < 0
        };
        (self.has_reservation || self.has_producer && !has_consumers) && cached_bytes > account.debt()
            || self.has_older_claim(u64::MAX) && owes_first_half()
    }
}
