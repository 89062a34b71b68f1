//! The rules by which a group divides memory among its queues, and the reason for each threshold.
//!
//! They are pure functions, without trackers or clocks, so that each can be understood alone. `eviction/mod.rs`
//! explains when they apply. Each cursor decides what its own queue may cache and borrow (`cursor/policy`), and the
//! group influences it through `cursor/for_group.rs`.
//!
//! To find a constant's main test, search `tests/group` and `tests.rs` for its name. Other tests use numbers that are
//! derived from it, and only the digests pin `MAX_BACKOFF_TICKS`.
//! `make test-trace` fails if a change affects one of its seeded brokers: see `CONTRIBUTING.md`.

use super::eviction::order::Rank;
use super::quotas::Weight;
use crate::usage::{EvictionOffer, LowWatermark, Shortage};

// Time and work

/// The shortest wait that includes a whole tick interval, because the first tick may come at once.
pub const TWO_TICKS: u64 = 2;

/// A queue is idle after this many ticks without a pull or a completed read, which is 1 to 10 s. Busy consumers pull
/// more often than that, so fair shares do not change with each message.
pub const IDLE_TICKS: u64 = 100;

/// Polling consumers are expected back for this many ticks. Otherwise each poll at a full broker would read a whole
/// page, only to have it evicted. That costs little if polls are less frequent.
pub const POLLING_TICKS: u64 = 1000;

/// A call takes at most this many steps for one job, so that the event loop does not pause. The next call or tick
/// continues it. [`EvictionScope::max_steps`] is the one exception.
pub const MAX_STEPS_PER_CALL: usize = 1024;

/// How many idle queues a tick frees the buffers of. A queue that receives writes allocates them again, so this bounds
/// that work too. The bound grows with the list, or it would never catch up if many queues become idle in each tick.
pub fn max_trims(untrimmed_queues: usize) -> usize {
    (untrimmed_queues / 64).clamp(16, MAX_STEPS_PER_CALL)
}

/// Whether a queue has had no pull and no completed read for two ticks; pushes and acknowledgements do not count. Its
/// cache may never be consumed, although the group cannot tell whether its consumers have stalled or are only slow.
pub fn is_inactive(used_at: u64, now: u64) -> bool {
    used_at + TWO_TICKS <= now
}

/// Whether consumers that come back now count as polling.
pub fn is_poll(left_at: u64, now: u64) -> bool {
    now - left_at < POLLING_TICKS
}

// Quotas

/// Quotas limit pages from this percentage of a parent's limit. Below it, memory is plentiful, and any queue may cache.
pub const QUOTA_PERCENT: u32 = 70;

/// All base quotas together take this fraction of the limit. The rest is for messages in flight, which determine the
/// throughput.
const QUOTAS_DIVISOR: u64 = 4;

/// The base quota while no quotas apply.
pub const NO_QUOTA: u64 = u64::MAX;

/// A queue without a backlog has a claim only if its cache, times its weight, is larger than this. Claims for thousands
/// of smaller caches would shorten all pages. Without the weight, dozens of busy queues could each keep 1 MiB from a
/// producer, because their weights would raise their quotas, and lower nobody's.
pub const LARGE_CACHE_BYTES: u32 = 1 << 20;

/// Whether a queue counts when the quotas are divided, and why.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub enum Claim {
    #[default]
    None,
    /// It has consumers and a backlog.
    Backlog,
    /// It has both, but waits at the read limit. It needs no memory yet, so it does not count, and shortens no other
    /// queue's page.
    InLine,
    /// It has consumers and a large cache. If such queues did not count, each of them could keep a quarter of the limit
    /// from a producer. Idle queues are excluded: a reservation can evict their whole cache anyway, so their claims
    /// would only shorten other pages.
    LargeCache,
}

#[inline(always)]
pub fn claim(
    has_consumers: bool,
    has_backlog: bool,
    is_in_line: bool,
    has_large_cache: bool,
    is_idle: bool,
) -> Claim {
    if has_backlog && has_consumers {
        if is_in_line { Claim::InLine } else { Claim::Backlog }
    } else if has_large_cache && has_consumers && !is_idle {
        Claim::LargeCache
    } else {
        Claim::None
    }
}

/// The equal part of a limit for each queue with a claim.
pub fn base_quota(limit: u64, claims: u64) -> u64 {
    limit / QUOTAS_DIVISOR / claims.max(1)
}

/// The prefetch window in bytes. It is capped at the option `page_bytes`, or a consumer with unlimited credit would
/// protect any amount of cache.
#[inline]
pub fn window(in_flight_bytes: u64, credit_bytes: u64, page_bytes: u64) -> u64 {
    in_flight_bytes.saturating_add(credit_bytes).min(page_bytes)
}

/// What evictions leave in a queue's cache. Less than the prefetch window would throttle its consumers. With consumers
/// it is never 0, or the page of an asynchronous read could be evicted before every pull.
pub fn quota(base_quota: u64, window: u64, has_consumers: bool) -> u64 {
    if has_consumers { base_quota.max(window).max(1) } else { 0 }
}

/// The bytes that stay in a cache regardless of its quota. Evictions take whole messages, so one byte keeps the next
/// message. Consumers are *owed* that message if they left during its read, because at a full broker, short polls would
/// otherwise never receive one.
pub fn owed_bytes(are_owed_a_message: bool) -> u64 {
    are_owed_a_message.into()
}

// The default read limit

/// However small the memory limit, this many reads may run at once, with smaller pages. That keeps four connections
/// busy.
const MIN_DEFAULT_READS: u64 = 8;

/// The memory for one group's reads in progress at a parent: its part of a quarter of the limit.
pub fn read_budget(limit: u64, groups: u64) -> u64 {
    limit / QUOTAS_DIVISOR / groups.max(1)
}

/// As many reads as the budget has room for, if each reserves a default page of 1 MiB.
pub fn default_max_reads(budget: u64) -> u64 {
    (budget >> 20).max(MIN_DEFAULT_READS)
}

/// The largest page while `other_reads` are running or in line. A read without competition is not limited, so neither
/// is a store that answers at once.
pub fn page_share(budget: u64, other_reads: u64) -> u64 {
    if other_reads == 0 { NO_QUOTA } else { (budget / default_max_reads(budget).min(other_reads + 1)).max(1) }
}

// All evictions

/// From this percentage, the group evicts without being asked. That leaves a tenth of the limit for reads, before
/// queues have to borrow at 95 % and their pages shrink.
pub const EVICTION_PERCENT: u32 = 85;

/// How much one queue evicts before the group chooses again. A hundredth of the limit makes room for many reads, and is
/// little to read again. The cap is one default page, so that a large broker does not pause.
pub fn eviction_step(limit: u64) -> u64 {
    (limit / 100).clamp(1, 1 << 20)
}

/// Queues without consumers rank highest, because nobody will miss their caches. Among the others, the largest cache
/// comes first, because its newest messages are needed last. Its size is divided by its weight.
#[inline(always)]
pub fn rank(
    evictable_bytes: u64,
    eviction_leftover_bytes: u64,
    window: u64,
    has_consumers: bool,
    weight: Weight,
) -> Rank {
    if evictable_bytes == 0 {
        return Rank::UNLISTED;
    }
    let bytes = evictable_bytes.saturating_sub(eviction_leftover_bytes);
    if bytes <= window {
        Rank::WITHIN_WINDOW
    } else if has_consumers {
        Rank::beyond_window(weight.per_unit(bytes))
    } else {
        Rank::without_consumers(bytes)
    }
}

/// Whether a cache of this rank exceeds its quota. Ranks are coarse, so an excess of up to a quarter goes unnoticed.
pub fn exceeds_quota(rank: Rank, base_quota: u64) -> bool {
    rank > Rank::beyond_window(base_quota)
}

// Producers

/// Which caches are evicted for a reservation, after those of queues without consumers.
#[derive(Clone, Copy, PartialEq)]
pub enum EvictionScope {
    BeyondQuotas,
    /// Even within their quotas, the caches of inactive queues could keep the producer waiting indefinitely. Those of
    /// active queues are being consumed, and stay.
    InactiveQueuesToo,
}

impl EvictionScope {
    /// Inactive queues are evicted from the second consecutive tick with a shortage. Most waits end by themselves
    /// before that.
    pub fn in_tick(was_short_at_last_tick: bool) -> EvictionScope {
        if was_short_at_last_tick { EvictionScope::InactiveQueuesToo } else { EvictionScope::BeyondQuotas }
    }

    /// With a bound, a tick might never reach the inactive queues, because thousands of busy caches grow back between
    /// two ticks.
    pub fn max_steps(self) -> usize {
        if self == EvictionScope::InactiveQueuesToo { usize::MAX } else { MAX_STEPS_PER_CALL }
    }
}

/// How much inactive queues evict for a reservation. For a small one they free a whole step, or each later message
/// would wait two ticks again. For a large one, anything beyond what it lacks would only be read again.
pub fn bytes_from_inactive(limit: u64, shortage: Shortage) -> u64 {
    shortage.missing_bytes + eviction_step(limit).saturating_sub(shortage.bytes)
}

/// The longest backoff, which bounds the delay for a reservation that evictions could help by now.
const MAX_BACKOFF_TICKS: u64 = 256;

/// After evictions have failed to make a reservation fit, queues with consumers stop evicting for reservations of that
/// size or more. Otherwise a reservation that cannot fit, or a producer that keeps retrying, would cause every page to
/// be reread at every tick.
#[derive(Clone, Copy, Default)]
pub struct Backoff {
    bytes: u64,
    ticks: u64,
    end: u64,
}

impl Backoff {
    pub fn applies(self, bytes: u64, now: u64) -> bool {
        bytes >= self.bytes && now < self.end
    }

    /// Success with a smaller reservation says nothing about the larger ones.
    pub fn after_success(self, bytes: u64) -> Backoff {
        if bytes >= self.bytes { Backoff::default() } else { self }
    }

    /// The first backoff lasts until the next tick. Each further one is twice as long, unless the previous one ended
    /// long ago.
    pub fn after_failure(self, bytes: u64, now: u64) -> Backoff {
        let ticks =
            if now < self.end + MAX_BACKOFF_TICKS { (2 * self.ticks).clamp(1, MAX_BACKOFF_TICKS) } else { 1 };
        Backoff { bytes, ticks, end: now + ticks }
    }
}

// Low-watermark notifications. This section is needed only by brokers that call `notify_below` on their queues'
// trackers or on a parent.

/// After a queue with consumers has evicted for a notification, quotas apply at any usage for this many ticks.
/// Otherwise a broker that renews its notification would have every new page evicted.
pub const LOW_WATERMARK_QUOTA_TICKS: u64 = 1000;

/// This often, a pending notification is completed if only memory for paging keeps the usage above its watermark.
pub const WAIVER_TICKS: u64 = 300;

/// Whether evictions in `all` groups can reach a low watermark. If not, nothing is evicted, because a permanent
/// notification at a low mark would cause the same pages to be reread forever.
///
/// Queues with consumers keep their prefetch windows, and a quarter of the limit in total. Idle queues are not entitled
/// to that quarter, because their consumers may never drain a cache, and the notification would wait indefinitely.
pub fn can_reach_low_watermark(low_watermark: LowWatermark, limit: u64, all: EvictionOffer) -> bool {
    let quotas_beyond_windows = (limit / QUOTAS_DIVISOR).saturating_sub(all.window_bytes);
    let beyond_quotas = all.bytes_with_consumers.saturating_sub(quotas_beyond_windows);
    let from_queues_with_consumers =
        if all.groups_done_waiting > 0 { beyond_quotas.max(all.idle_bytes) } else { 0 };
    all.bytes_without_consumers + from_queues_with_consumers >= low_watermark.missing_bytes
}

/// The most that a queue with consumers evicts for a notification in one step. Taking half of the excess shrinks the
/// caches evenly.
pub fn step_for_low_watermark(evictable_bytes: u64, window: u64) -> u64 {
    evictable_bytes.saturating_sub(window).div_ceil(2)
}

/// The base quota for a notification at a queue's own limit. Busy consumers lower the usage themselves, without a
/// second read.
pub fn base_quota_for_own_low_watermark(limit: u64, is_idle: bool) -> u64 {
    if is_idle { base_quota(limit, 1) } else { NO_QUOTA }
}

/// How long a notification waits before queues with consumers are evicted for it. Below 70 %, the broker has paused its
/// producers precisely so that these consumers can catch up. The period therefore lasts until the usage reaches 70 %,
/// or has reached no new low for `IDLE_TICKS`.
#[derive(Clone, Copy, Default)]
pub struct CatchUpPeriod {
    ticket: Option<u64>,
    least_missing_bytes: u64,
    end: u64,
}

impl CatchUpPeriod {
    pub fn updated(
        self,
        low_watermark: LowWatermark,
        is_below_quota_threshold: bool,
        now: u64,
    ) -> CatchUpPeriod {
        let is_new = Some(low_watermark.ticket) != self.ticket;
        let has_progress = !self.is_over(now) && low_watermark.missing_bytes < self.least_missing_bytes;
        if is_below_quota_threshold && !is_new && !has_progress {
            return self;
        }
        let end = if is_below_quota_threshold { now + IDLE_TICKS } else { now };
        CatchUpPeriod {
            ticket: Some(low_watermark.ticket),
            least_missing_bytes: low_watermark.missing_bytes,
            end,
        }
    }

    pub fn is_over(self, now: u64) -> bool {
        now >= self.end
    }
}

// The reserve pool

/// Whether an idle queue lends its fair share. Without lending, thousands of idle queues would dilute the share until
/// busy ones read one message at a time.
pub fn lends_share(has_in_flight: bool, borrowed_bytes: u64, is_draining_backlog: bool) -> bool {
    !has_in_flight && borrowed_bytes == 0 && !is_draining_backlog
}

/// What a queue's consumers are doing when lent shares are reclaimed.
#[derive(Clone, Copy)]
pub enum Activity {
    Active,
    Inactive {
        /// The queue's last pull has returned nothing, and still waits.
        has_waiting_pull: bool,
    },
}

/// What reclaiming lent shares leaves in a cache, rounded up or down to whole messages.
#[derive(Clone, Copy)]
pub enum KeptBytes {
    AtLeast(u64),
    AtMost(u64),
}

/// An active queue keeps its prefetch window or its own fair share, or slow consumers would need a read per message. An
/// inactive one keeps no more of the pool than if no shares had been lent, or stalled consumers would block batches
/// that the progress guarantee covers. But if its pull is waiting, it keeps the rest of its window, or every page of an
/// asynchronous store could be evicted before its delivery.
pub fn kept_after_reclaim(
    share_among_all: u64,
    window: u64,
    in_flight_bytes: u64,
    activity: Activity,
) -> KeptBytes {
    match activity {
        Activity::Active => KeptBytes::AtLeast(share_among_all.max(window)),
        Activity::Inactive { has_waiting_pull: true } => {
            KeptBytes::AtLeast(share_among_all.max(window).saturating_sub(in_flight_bytes))
        }
        Activity::Inactive { has_waiting_pull: false } => {
            KeptBytes::AtMost(share_among_all.saturating_sub(in_flight_bytes))
        }
    }
}
