//! What the ledger needs to know of one queue.

use super::Queue;
use crate::cursor::{Store, Wait};
use crate::group::caches::Rank;
use crate::group::rules::{self, Claim};
use crate::group::weights::Weight;
use crate::usage::Claims;

/// The ledger's entry for a queue.
#[derive(Default)]
pub struct Standing {
    pub rank: Rank,
    pub surplus: Surplus,
    pub roles: Roles,
}

/// What a cache beyond its window could free at the parents for a notice.
#[derive(Clone, Copy, Default)]
pub enum Surplus {
    #[default]
    None,
    /// The queue expects no consumers.
    Idle {
        bytes: u64,
    },
    Busy {
        bytes: u64,
        window_bytes: u64,
        is_quiet: bool,
    },
}

/// Where the ledger counts or lists a queue.
#[derive(Clone, Copy, PartialEq, Default)]
pub struct Roles {
    pub claim: Claim,
    /// Its last pull waits for memory.
    pub is_waiting: bool,
    /// It expects no consumers, and has bytes of the reserve pool.
    pub is_idle_debtor: bool,
    /// It may have bytes of the pool only because other queues rested.
    pub uses_lent_shares: bool,
}

impl Roles {
    pub fn is_reader(self) -> bool {
        matches!(self.claim, Claim::Backlog | Claim::InLine)
    }

    /// What the queue adds to its parents' counts.
    pub fn claims(self, weight: Weight) -> Claims {
        if matches!(self.claim, Claim::Backlog | Claim::LargeCache) {
            weight.claim()
        } else {
            Claims::default()
        }
    }
}

impl<S: Store> Queue<S> {
    #[inline(always)]
    pub fn rank(&self) -> Rank {
        rules::rank(
            self.cursor.evictable_bytes(),
            self.overhang_bytes,
            self.window_bytes,
            self.consumers.are_expected(),
            self.weight,
        )
    }

    #[inline(always)]
    pub fn surplus(&self) -> Surplus {
        let window_bytes = self.window_bytes;
        let staying = if self.is_next_message_awaited() {
            self.cursor.expected_message_bytes().max(window_bytes)
        } else {
            window_bytes
        };
        // Borrowed bytes would go to the reserve pool, and not lower the usage.
        match self
            .cursor
            .evictable_bytes()
            .saturating_sub(staying + self.overhang_bytes + self.cursor.borrowed_bytes())
        {
            0 => Surplus::None,
            bytes if self.consumers.are_expected() => {
                Surplus::Busy { bytes, window_bytes, is_quiet: self.is_quiet }
            }
            bytes => Surplus::Idle { bytes },
        }
    }

    #[inline(always)]
    pub fn roles(&self) -> Roles {
        Roles {
            claim: rules::claim(
                self.consumers.are_expected(),
                self.cursor.has_stored(),
                self.cursor.has_queued_read(),
                self.cursor.evictable_bytes(),
                self.is_quiet,
            ),
            is_waiting: matches!(self.cursor.last_wait(), Some(Wait::Memory | Wait::Parent)),
            is_idle_debtor: self.cursor.has_debt() && !self.consumers.are_expected(),
            uses_lent_shares: self.cursor.uses_lent_shares(),
        }
    }
}
