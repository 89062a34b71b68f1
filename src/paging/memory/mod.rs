//! The group's view of its parents, from which all decisions are derived.
//!
//! Bytes are counted at the trackers at once, so their usage is exact. Groups share nothing else but the few numbers in
//! each tracker's [`SharedAccount`].

// | File | Purpose |
// |---|---|
// | this file | The thresholds, and the room below each of them |
// | `debts.rs` | Counting a queue's bytes, and borrowing them from the reserve |
// | `turns.rs` | Waiting for the reserve beside other groups |
// | `oversized.rs` | Making room for a message that exceeds the first half of the reserve |
// | `producers.rs` | What the producers at a tracker are waiting for |

mod debts;
mod oversized;
mod producers;
mod turns;

pub use debts::{Account, Loan, Offer};
pub use producers::Producers;

use super::inbox::{Event, Inbox};
use crate::error::Result;
use crate::memory::{Heap, Shared, reserve};
use crate::sync::Ordering::Relaxed;
use crate::usage::{PoolOwner, SharedAccount, Usage};
use allocator_api2::vec::Vec;

/// Below this percentage of every limit, nothing is evicted and no page is shortened.
pub const CALM_PERCENT: u32 = 70;
/// Evictions begin here, and end above `CALM_PERCENT`, below which brokers would stop pacing their deliveries.
const EVICTION_PERCENT: i64 = 75;
/// Caches converge on this percentage.
const CACHE_PERCENT: i64 = 85;
/// Reads leave the rest of a limit to producers, and borrow instead.
const READ_PERCENT: i64 = 95;
/// Each half of the reserve, from which queues borrow beyond a limit.
const HALF_RESERVE_PERCENT: i64 = 5;
/// If other memory fills the broker, caches may still have this much, as far as free bytes and the reserve allow.
const CACHE_FLOOR_PERCENT: i64 = 25;
/// The reads in progress may reserve this much, unless the broker has set a read limit.
const READS_PERCENT: i64 = 25;

/// More than any machine has, and small enough to be multiplied by a weight.
const UNLIMITED: i64 = i64::MAX / 1024;

/// Distances in bytes, each at the parent where it is smallest. They are negative beyond their thresholds.
#[derive(Clone, Copy, PartialEq)]
pub struct Room {
    /// From the usage to `CALM_PERCENT`, `EVICTION_PERCENT`, `CACHE_PERCENT` and `READ_PERCENT`.
    pub calm: i64,
    pub evictions: i64,
    pub caches: i64,
    pub free: i64,
    /// The bytes that a producer lacks, if evictions can provide them.
    pub missing: i64,
    /// The *spare memory*, to which every queue's allowance is proportional.
    pub spare: u64,
    /// What is left of the reserve, and of each half.
    pub reserve: i64,
    pub first_half: i64,
    pub second_half: i64,
    /// The smallest limit.
    pub limit: i64,
    /// This group's part of `READS_PERCENT`.
    pub read_budget: u64,
}

impl Room {
    pub fn is_unlimited(&self) -> bool {
        self.limit == UNLIMITED
    }

    pub fn half_of_reserve(&self) -> i64 {
        percent_of(self.limit, HALF_RESERVE_PERCENT)
    }

    /// A page that starts in the first half of the reserve may exceed that half by this much.
    pub fn overshoot(&self) -> i64 {
        percent_of(self.limit, 1)
    }
}

fn percent_of(limit: i64, percent: i64) -> i64 {
    limit * percent / 100
}

/// The group's state for one parent.
struct Level {
    producers: Producers,
    pool: PoolOwner,
    /// The free bytes that a producer needs here, if evictions can provide them.
    needed: i64,
    /// The group's part of `SharedAccount::held`.
    held: i64,
}

impl Level {
    fn usage(&self) -> &Shared<Usage> {
        self.producers.usage()
    }

    fn account(&self) -> &SharedAccount {
        self.pool.account()
    }

    /// Returns 0 if the tracker has no limit.
    fn half_of_reserve(&self) -> i64 {
        percent_of(self.usage().limit() as i64, HALF_RESERVE_PERCENT)
    }
}

pub struct Memory {
    pub parent: Shared<Usage>,
    /// From `parent` up to the root.
    levels: Vec<Level, Heap>,
    /// Sums over the group's queues.
    pub cached_bytes: u64,
    pub unsent_bytes: u64,
    pub sent_bytes: u64,
    reserved_bytes: u64,
    debt: u64,
    /// The number of queues that owe the second half of the reserve something.
    pub small_debtors: i64,
    /// The part of `reserved_bytes` that belongs to reads with a slot.
    pub reading_bytes: u64,
    /// The group's part of each `SharedAccount::reclaimable`.
    published_bytes: u64,
    /// The ticket with which the group has claimed a turn, or `u64::MAX`.
    claim: u64,
    hold: oversized::Hold,
    /// What the last `ask_producers` has found: whether any producer lacks memory, whether evictions can help one, and
    /// whether they can help one with a reservation.
    pub has_shortage: bool,
    pub has_producer: bool,
    pub has_reservation: bool,
}

impl Memory {
    pub fn new(parent: Shared<Usage>, inbox: &Shared<Inbox>, heap: &Heap) -> Result<Memory> {
        let mut levels = Vec::new_in(heap.clone());
        reserve(&mut levels, parent.path().count())?;
        for usage in parent.path() {
            let producers = Producers::new(usage, inbox, Event::Shortage)?;
            levels.push(Level { producers, pool: PoolOwner::new(usage)?, needed: 0, held: 0 });
        }
        parent.count_group(true);
        Ok(Memory {
            parent,
            levels,
            cached_bytes: 0,
            unsent_bytes: 0,
            sent_bytes: 0,
            reserved_bytes: 0,
            debt: 0,
            small_debtors: 0,
            reading_bytes: 0,
            published_bytes: 0,
            claim: u64::MAX,
            hold: oversized::Hold::default(),
            has_shortage: false,
            has_producer: false,
            has_reservation: false,
        })
    }

    pub fn room(&self) -> Room {
        let [mut calm, mut evictions, mut caches, mut free] = [UNLIMITED; 4];
        let [mut reserve, mut first_half, mut second_half] = [UNLIMITED; 3];
        let (mut smallest_limit, mut group_part, mut missing) = (UNLIMITED, UNLIMITED, 0);
        for level in &self.levels {
            let usage = level.usage();
            let limit @ 1.. = usage.limit() as i64 else { continue };
            let used = usage.used() as i64;
            // A producer lowers every threshold to the usage at which it can proceed.
            let below = |percent| percent_of(limit, percent).min(limit - level.needed) - used;
            calm = calm.min(below(CALM_PERCENT.into()));
            evictions = evictions.min(below(EVICTION_PERCENT));
            caches = caches.min(below(CACHE_PERCENT));
            let wanted = level.account().held.load(Relaxed).max(usage.first_request_bytes() as i64);
            free = free.min(below(READ_PERCENT)).min(limit - wanted - used);
            missing = missing.max(if level.needed > 0 { -below(100) } else { 0 });

            let half = percent_of(limit, HALF_RESERVE_PERCENT);
            let (in_turn, lent) =
                (level.account().lent_in_turn.load(Relaxed), level.account().lent.load(Relaxed));
            reserve = reserve.min(2 * half - lent);
            first_half = first_half.min(half - in_turn).min(reserve);
            second_half = second_half.min(half - (lent - in_turn)).min(reserve);
            smallest_limit = smallest_limit.min(limit);
            group_part = group_part.min(limit / usage.group_count() as i64);
        }
        // Evicting what the queues have borrowed would not help a producer.
        let in_the_way = missing.min(self.reclaimable_bytes().saturating_sub(self.debt) as i64);
        let available =
            (free.max(0) + first_half).max(second_half / 2 - self.cached_bytes as i64) - in_the_way;
        let below_floor =
            percent_of(group_part, CACHE_FLOOR_PERCENT) - (self.cached_bytes + self.reading_bytes) as i64;
        let spare = caches.max(below_floor.min(available)).max(0) as u64;
        let (limit, read_budget) = (smallest_limit, percent_of(group_part, READS_PERCENT) as u64);
        Room {
            calm,
            evictions,
            caches,
            free,
            missing,
            spare,
            reserve,
            first_half,
            second_half,
            limit,
            read_budget,
        }
    }

    /// The exact check is needed only near the percentage.
    #[inline(always)]
    pub fn is_below(usage: &Usage, percent: u32) -> bool {
        #[inline(never)]
        fn is_exactly_below(usage: &Usage, percent: u32) -> bool {
            !usage.is_under_pressure(percent)
        }
        percent > 0 && (usage.all_seem_below(percent, 0) || is_exactly_below(usage, percent))
    }

    fn reclaimable_bytes(&self) -> u64 {
        self.cached_bytes + self.sent_bytes + self.reserved_bytes
    }

    /// Compares the sums with those of all queues.
    pub fn check_invariants<'a>(&self, accounts: impl Iterator<Item = &'a Account>) {
        let (mut reserved_bytes, mut debt, mut small_debtors) = (0, 0, 0);
        for account in accounts {
            assert!(account.debt() <= account.held_bytes(), "a queue owes no more than it holds");
            (reserved_bytes, debt) = (reserved_bytes + account.reserved_bytes, debt + account.debt());
            small_debtors += i64::from(account.owes(Loan::OutOfTurn) > 0);
        }
        assert_eq!(
            (reserved_bytes, debt, small_debtors),
            (self.reserved_bytes, self.debt, self.small_debtors)
        );
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        self.publish(0);
        self.parent.count_group(false);
    }
}
