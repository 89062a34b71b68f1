//! How a queue gets memory for a read, even at a full broker.
//!
//! At the memory limit, producers wait for consumers to release memory, while consumers need memory to read their next
//! messages. The reserve pool breaks this deadlock: a queue that finds too few free bytes borrows from it, and repays
//! it as messages are acknowledged. This file applies the rules in `policy/borrowing.rs` to the queue's [`Account`].
//!
//! # Example
//! The broker has a limit of 100 MiB, of which 96 are in use, and 100 queues. Its pool therefore has 10 MiB, the FIFO
//! half 5 MiB, and a fair share 102 KiB. Our queue has a backlog of 4 KiB messages. Its consumer pulls 10 at a time,
//! and acknowledges them in batches of 200.
//!
//! 1. The cache is empty, so the pull has to read. Nothing is in flight, so the queue may use its overdraft, and need
//!    not wait for memory. This first page has only the 10 requested messages, because the broker is nearly full and
//!    their size is unknown.
//! 2. [`reserve_page`] finds no free bytes below 95 %, and calls [`try_borrow`]. The FIFO half has room, so the queue
//!    gets a turn at once, and borrows from the pool.
//! 3. The messages arrive, and [`charge_page`] charges them. The broker's `bytes` and `borrowed_bytes` rise, but its
//!    percentage does not.
//! 4. With messages in flight, each further read first needs [`reserve_minimum`], which succeeds while the FIFO half
//!    has room. The second page is a fair share, or 25 messages.
//! 5. Other queues fill the FIFO half. A queue may still borrow out of turn if enough of the pool is unused for every
//!    queue to borrow half of what the asking queue has in flight. With 5 MiB unused and 100 queues, that allows about
//!    100 KiB in flight. Ours has 140 KiB, so `reserve_minimum` returns the [`Goals`] to wait for.
//! 6. The `Waiter` makes three requests: for free bytes, for pool bytes out of turn, and for a turn. The pull returns
//!    `Wait::Parent`.
//! 7. An acknowledgement at another queue makes room in the FIFO half, whose tracker grants turns in order. When the
//!    tracker grants our request, the acknowledging thread invokes our wake-up callback.
//! 8. The next pull collects the turn, borrows, and cancels the other requests. After a few turns the batch is
//!    complete, and its acknowledgements repay the debt.
//!
//! If a queue's consumers leave, which the cursor sees as a pull of 0 messages with nothing in flight, the queue evicts
//! its [`excess_after_departure`]. Its remaining debt no longer counts in the FIFO half. Without a hard limit, a pull
//! must not run other queues' callbacks, so it abandons the freed bytes (`usage/paging/abandoned_bytes.rs`).
//!
//! # Why a waiting queue cannot starve
//! Borrowed bytes return when their messages are acknowledged, or when the consumers leave. There are two exceptions:
//! the bytes of stalled consumers, including their cached pages, and those of a *batch*, which a consumer acknowledges
//! only when it is complete. So the progress guarantee assumes that the bytes borrowed for stalled consumers, plus the
//! full size of every unfinished batch, are less than the FIFO half, which is 5 % of the limit. A consumer that
//! acknowledges each message needs only the overdraft, so a single message counts as a batch only with a hard limit.
//!
//! A queue whose consumers have left may keep its first message at any size, and counts as a stalled consumer if that
//! message exceeds [`bytes_kept_after_departure`]. A group reclaims the message's bytes when a reserve pool runs out. A
//! broker that uses a cursor without a group has to evict the message itself.
//!
//! 1. **A queue with nothing in flight never waits for a parent.** It loads one message as its overdraft. With a hard
//!    limit, it waits in line at the pool instead, but holds neither bytes nor a turn meanwhile, so two such queues
//!    cannot wait for each other.
//! 2. **Every waiting queue gets a turn.** As long as stalled consumers and unfinished batches do not fill the FIFO
//!    half, it keeps regaining room, which goes to the oldest request. A queue loses its place only if its needs
//!    change, usually through an acknowledgement, which is progress too. Bytes borrowed out of turn do not count in the
//!    FIFO half, so no amount of traffic can keep it full.
//! 3. **A queue with a turn gets its bytes.** It may empty the pool, whereas queues that borrow out of turn must leave
//!    some bytes, and queues without consumers keep only part of the other half. Smaller requests could keep overtaking
//!    a large one, so the pool's tracker sets bytes aside for it, which requires the broker to call `tick`.
//! 4. **No wake-up is lost.** A pull that waits for memory has a request at every source that could help. Each call
//!    that changes the queue's needs updates those requests (`call.rs`), and a new limit completes them.
//!    Abandoned bytes are released by the next tick, or when a sibling cursor gets a call other than a pull.
//!
//! Borrowed bytes do not count against a parent's limit, so they block no producer at a parent. They do count against
//! the queue's own limit.

use super::account::Account;
use super::window_shrinking;
use crate::cursor::consumers::Consumers;
use crate::cursor::policy::borrowing::FREE_END_PERCENT;
use crate::cursor::policy::borrowing::{self as policy, PageRoom, PoolGoal, PoolUsage, Shortfall};
use crate::cursor::policy::own_limit::Fit;
use crate::cursor::policy::{Demand, Parent};
use crate::cursor::policy::{Need, own_limit};
use crate::cursor::store::Message;
use crate::error::Result;
use crate::usage::{Goal, PerSource, ReservedBytes, Source, full};

/// The condition that a queue waits for at each source. The queue retries as soon as any one of them is met.
pub(crate) type Goals = PerSource<Option<Goal>>;

/// The smallest amount to borrow. A turn granted for one byte is later extended to the whole page (`extend_turn`).
const ONE_BYTE: Shortfall = Shortfall { missing: 1, worthwhile: 1 };

pub(crate) enum Attempt {
    Reserved,
    /// The bytes are not available, and the queue has to wait for these goals. It may still have obtained a turn.
    Refused(Goals),
}

/// Tries to reserve the minimum that a read needs to start. Returns an error if no wait could make those bytes fit.
pub(crate) fn reserve_minimum(account: &mut Account, need: &Need) -> Result<Attempt> {
    if need.may_overdraw() {
        return Ok(Attempt::Reserved);
    }
    let Some(parent) = account.strictest_parent() else { return Ok(Attempt::Reserved) };
    let bytes = policy::min_read_bytes(parent, need);
    let queue = Demand { message_bytes: bytes, ..need.queue };
    let attempt = reserve_all(account, parent, &queue, bytes);
    if let Attempt::Refused(_) = attempt
        && need.has_hard_limit
        && let Some(limit) = policy::exceeded_limit(parent, &queue, bytes)
    {
        return Err(full(limit as i64));
    }
    Ok(attempt)
}

/// Reserves as much of a page of `bytes` as the policy allows, and returns how many bytes the read may fetch.
///
/// The page comes from the parents' free bytes if it fits there. Otherwise the queue borrows, usually for a smaller
/// page. If it may not borrow, it reads as much as the free bytes allow.
pub(crate) fn reserve_page(
    account: &mut Account,
    queue: &Demand,
    bytes: u64,
    consumers: &Consumers,
    has_hard_limit: bool,
) -> u64 {
    let Some(parent) = account.strictest_parent() else { return bytes };
    if queue.cached_bytes == 0 {
        account.lent_shares.are_in_cache = false;
    }

    let free_bytes = reserve_free_bytes(account, bytes);
    if free_bytes >= bytes {
        window_shrinking::note_free_page(account, queue, bytes);
        return bytes;
    }
    if !try_start_borrowing(account, parent, queue, has_hard_limit) {
        return free_bytes;
    }

    let room = room_for_borrowed_page(account, queue, consumers);
    let allowed_bytes = bytes.min(policy::page_bytes(parent, queue, room, has_hard_limit));
    let reserved_bytes = borrow_up_to(account, allowed_bytes);

    // If the pull gets less than it asked for, groups may reclaim lent shares, so record which caches use them.
    let wanted_bytes = bytes.min(queue.wanted_bytes.unwrap_or(0));
    if allowed_bytes < wanted_bytes {
        account.note_short_page(wanted_bytes - allowed_bytes);
    } else if needs_lent_shares(account, queue, allowed_bytes.min(room.borrowed_bytes)) {
        account.lent_shares.are_in_cache = true;
    }
    reserved_bytes
}

/// Reserves as much of a page of `bytes` as every parent has free. Returns all free bytes that the queue has reserved.
fn reserve_free_bytes(account: &mut Account, bytes: u64) -> u64 {
    let mut from_free = bytes.saturating_sub(account.reserved().bytes());
    for (usage, parent) in account.parents() {
        from_free = from_free.min(policy::free_page_bytes(parent, usage.used()));
    }
    account.reserve_up_to(Source::Free, from_free, FREE_END_PERCENT);
    account.reserved().free
}

/// Returns whether the queue may borrow for its next page. Unless the queue has already reserved pool bytes, this tries
/// to borrow one byte, which also obtains a turn if one is available.
fn try_start_borrowing(account: &mut Account, parent: Parent, queue: &Demand, has_hard_limit: bool) -> bool {
    if account.reserved().pool == 0
        && let Attempt::Refused(_) = try_borrow(account, parent, queue, ONE_BYTE)
    {
        return false;
    }
    if policy::takes_late_turn(queue, account.reserved(), has_hard_limit) {
        account.try_reserve(Source::Turn, policy::turn_goal(ONE_BYTE));
    }
    true
}

/// Computes how many bytes the parents' reserve pools would lend for the next page, without reserving anything.
fn room_for_borrowed_page(account: &Account, queue: &Demand, consumers: &Consumers) -> PageRoom {
    let reserved = account.reserved();
    let borrowed_bytes = account.lowest_of_pools(|pool| {
        let of_others = PoolUsage {
            fifo_half_used: pool.fifo_half_used.saturating_sub(reserved.turn),
            share_with_lent: account.lent_shares.share_for_page(pool, queue.in_flight_bytes),
            ..pool
        };
        policy::borrowed_page_bytes(of_others, queue)
    });
    let kept_after_departure = consumers.may_leave_soon().then(|| bytes_kept_after_departure(account));
    PageRoom { borrowed_bytes, reserved, kept_after_departure }
}

/// Borrows from the reserve pool until `bytes` are reserved in total. Returns the resulting page size, which is less
/// than `bytes` if the pool has run out.
fn borrow_up_to(account: &mut Account, bytes: u64) -> u64 {
    account.reserve_up_to(Source::Pool, bytes.saturating_sub(account.reserved().bytes()), 100);
    account.extend_turn();
    account.lent_shares.note_borrowed_page(bytes);
    account.reserved().bytes().min(bytes)
}

/// Whether the queue may borrow a page of `bytes` only because other queues lend their fair shares.
fn needs_lent_shares(account: &Account, queue: &Demand, bytes: u64) -> bool {
    account.is_in_group()
        && bytes > account.lowest_of_pools(|pool| policy::max_page_without_lent_shares(pool.parent, queue))
}

/// Tries to reserve the bytes by which a fetched page exceeds its reserved bytes, and returns whether the whole page is
/// covered. A page can exceed them if it is a single large message, or if a limit was set during the read.
pub(crate) fn reserve_rest(account: &mut Account, need: &Need, page: &[Message]) -> bool {
    let bytes = page.iter().map(|message| u64::from(message.size_bytes)).sum();
    if bytes <= account.reserved().bytes() {
        return true;
    }
    match account.strictest_parent() {
        Some(parent) if !need.may_overdraw() => {
            matches!(reserve_all(account, parent, &need.queue, bytes), Attempt::Reserved)
        }
        // A queue that may use its overdraft gets its next message anyway, so try only free bytes. If many queues
        // borrowed for such single messages, nothing would be left for consumers that acknowledge in batches.
        _ => account.try_reserve(Source::Free, policy::free_page_goal(bytes - account.reserved().bytes())),
    }
}

/// Charges the longest prefix of `page` that the queue's own limit allows, and returns its length and size.
pub(crate) fn charge_page(account: &mut Account, need: &Need, page: &[Message]) -> Fit {
    loop {
        let (used, limit) = (account.usage().used(), account.usage().limit());
        let fit = own_limit::fit_page(page, used, limit, need.can_free_bytes());
        // Skip the limit check if there are no bytes to charge, no limit, or `fit_page` lets the page exceed the limit.
        if fit.bytes == 0 || used + fit.bytes > limit {
            account.charge_reserved(fit.bytes);
            return fit;
        }
        if account.try_charge_reserved(fit.bytes) {
            return fit;
        }
        // A producer on another thread has raised the queue's usage since `used` was read, so compute the fit again.
    }
}

/// Borrows from the reserve pool to cache a new message, or returns false if the policy or the queue's own limit
/// forbids that. `uncommitted_bytes` is the size of the uncommitted cached messages, as if this one were cached too.
#[inline(never)]
pub(crate) fn try_borrow_for_push(
    account: &mut Account,
    queue: &Demand,
    consumers: &Consumers,
    uncommitted_bytes: u64,
) -> bool {
    let Some(parent) = account.strictest_parent() else { return false };
    let needs_lent_shares = !policy::may_borrow_to_cache(parent, queue);
    if needs_lent_shares
        && !account
            .strictest_with_lent_shares()
            .is_some_and(|parent| policy::may_borrow_to_cache(parent, queue))
    {
        return false;
    }
    // A message cached for a future poll, or an uncommitted one that needs lent shares, must not occupy the FIFO half:
    // the poll may never come, and the commit may depend on a consumer that needs a turn to complete its batch. Such
    // messages borrow out of turn, and only as much as a queue without consumers may keep.
    let bytes = queue.message_bytes;
    let avoids_fifo_half =
        consumers.have_left() || needs_lent_shares && uncommitted_bytes > account.debt_out_of_turn();
    if avoids_fifo_half && account.debt_out_of_turn() + bytes > bytes_kept_after_departure(account) {
        return false;
    }

    // Take out the bytes and the turn that are reserved for a read, so that the new message cannot use them.
    let for_read = account.take_reserved();
    let attempt = try_borrow(account, parent, queue, Shortfall { missing: bytes, worthwhile: bytes });
    if avoids_fifo_half {
        account.release_reserved_up_to(ReservedBytes { free: 0, pool: 0, turn: u64::MAX });
    }
    let is_charged = matches!(attempt, Attempt::Reserved) && account.try_charge_reserved(bytes);
    account.release_reserved();
    account.add_reserved(for_read);
    if is_charged && needs_lent_shares {
        account.lent_shares.are_in_cache = true;
    }
    is_charged
}

/// Returns how many borrowed bytes a queue has to evict when its consumers have left.
pub(crate) fn excess_after_departure(account: &Account) -> u64 {
    match account.borrowed_bytes() {
        0 => 0,
        borrowed => borrowed.saturating_sub(bytes_kept_after_departure(account)),
    }
}

/// Returns how many borrowed bytes a queue may keep when its consumers have left.
fn bytes_kept_after_departure(account: &Account) -> u64 {
    account.lowest_of_pools(|pool| policy::bytes_kept_after_departure(pool, account.debt_out_of_turn()))
}

/// Tries to raise the reserved bytes to `bytes`, taking the whole difference from free bytes, or else from the pool.
#[inline(always)]
fn reserve_all(account: &mut Account, parent: Parent, queue: &Demand, bytes: u64) -> Attempt {
    let missing = bytes.saturating_sub(account.reserved().bytes());
    if missing == 0 {
        return Attempt::Reserved;
    }
    let shortfall = Shortfall { missing, worthwhile: missing.max(policy::worthwhile_bytes(parent, queue)) };
    let free = policy::free_goal(parent, bytes, shortfall);
    if account.try_reserve(Source::Free, free) {
        return Attempt::Reserved;
    }
    if !policy::fits_pool(parent, shortfall) {
        return Attempt::Refused(Goals { free: Some(free), pool: None, turn: None });
    }
    match try_borrow(account, parent, queue, shortfall) {
        Attempt::Reserved => Attempt::Reserved,
        Attempt::Refused(goals) => Attempt::Refused(Goals { free: Some(free), ..goals }),
    }
}

/// Tries to reserve pool bytes: in the FIFO half if the queue has a turn or gets one at once, otherwise out of turn.
#[inline(always)]
fn try_borrow(account: &mut Account, parent: Parent, queue: &Demand, shortfall: Shortfall) -> Attempt {
    let turn = policy::turn_goal(shortfall);
    let may_ask = window_shrinking::may_ask_for_turn(account, parent);
    let has_turn = account.reserved().turn > 0 || may_ask && account.try_reserve(Source::Turn, turn);
    let (pool, turn_to_wait_for) = match policy::pool_goal(parent, queue, shortfall, has_turn) {
        PoolGoal::Entitled(goal) => (goal, None),
        PoolGoal::OutOfTurn(goal) => (goal, may_ask.then_some(turn)),
    };
    if account.try_reserve(Source::Pool, pool) {
        return Attempt::Reserved;
    }
    Attempt::Refused(Goals { free: None, pool: Some(pool), turn: turn_to_wait_for })
}
