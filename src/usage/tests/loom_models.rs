//! What no order of the threads' steps may break. Loom reports a thread that sleeps forever as a deadlock.

use super::counter::{CAPACITY, LARGEST_CHANGE};
use super::*;
use crate::sync::{AtomicU64, Mutex, PROCESSOR, TICK};
use loom::thread::{self, JoinHandle};
use std::sync::Arc;

/// A tracker with this limit has credit for amounts up to 5.
const BIG: i64 = 90;

/// Tries all orders with so many preemptions, or as many as `LOOM_MAX_PREEMPTIONS` says.
fn model(preemptions: usize, body: impl Fn() + Send + Sync + 'static) {
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = builder.preemption_bound.or(Some(preemptions));
    builder.max_branches = 100_000;
    builder.check(body);
}

/// A tracker of `BIG` with credit for both processors, and a usage of 2.
fn with_credit() -> Shared<Usage> {
    let usage = tracker(BIG, None);
    usage.counter.shards.allocate();
    usage.counter.countdown.store(0, Relaxed);
    on(0, || (0..3).for_each(|_| usage.change(1)));
    on(1, || (0..3).for_each(|_| usage.change(1)));
    usage.change(-4);
    assert!(usage.counter.exact().is_none());
    usage
}

/// Runs a part of a model as if on this processor.
fn on<T>(number: usize, part: impl FnOnce() -> T) -> T {
    let before = PROCESSOR.with(|processor| processor.replace(number));
    let result = part();
    PROCESSOR.with(|processor| processor.set(before));
    result
}

fn spawn(
    number: usize,
    usage: &Shared<Usage>,
    part: impl FnOnce(&Shared<Usage>) + 'static,
) -> JoinHandle<()> {
    let usage = usage.clone();
    thread::spawn(move || on(number, || part(&usage)))
}

/// Requests are old as soon as they exist.
fn let_time_run() {
    TICK.set(Duration::from_secs(1));
}

#[test]
fn two_threads_cross_the_limit() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let other = spawn(1, &usage, |usage| {
            usage.change(1);
            usage.change(-4);
        });
        usage.change(5);
        other.join().unwrap();
        usage.check(10);
    });
}

#[test]
fn the_thread_that_reaches_the_limit_sees_it() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(5);
        let other = spawn(1, &usage, |usage| {
            usage.change(2);
            usage.change(-2);
        });
        usage.change(5);
        assert!(usage.is_full());
        usage.change(-5);
        assert!(!usage.is_full());
        other.join().unwrap();
        usage.check(5);
    });
}

/// Both threads have seen contention, and each uses the shards as soon as it has any.
#[test]
fn two_threads_allocate_the_shards() {
    model(1, || {
        let usage = tracker(BIG, None);
        usage.counter.countdown.store(0, Relaxed);
        let grow_and_count = |usage: &Shared<Usage>| {
            usage.counter.shards.allocate();
            usage.change(1);
            usage.change(-3);
        };
        let other = spawn(1, &usage, grow_and_count);
        grow_and_count(&usage);
        other.join().unwrap();
        usage.check(-4);
    });
}

/// The usage stays below 10 %, but not `total`.
#[test]
fn credit_is_not_mistaken_for_usage() {
    model(2, || {
        let usage = tracker(BIG, None);
        usage.counter.shards.allocate();
        usage.counter.countdown.store(0, Relaxed);
        let other = spawn(1, &usage, |usage| (0..2).for_each(|_| usage.change(1)));
        assert!(usage.is_below(10));
        other.join().unwrap();
        usage.check(2);
    });
}

#[test]
fn the_thread_that_crosses_a_mark_sees_it() {
    model(1, || {
        let usage = with_credit();
        assert!(usage.is_below(70));
        let other = spawn(1, &usage, |usage| [1, 1, -1].into_iter().for_each(|change| usage.change(change)));
        usage.change(65);
        assert!(!usage.is_below(70));
        other.join().unwrap();
        usage.check(68);
    });
}

#[test]
fn the_ticket_is_stored_before_the_callback_runs() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let ticket = Arc::new(AtomicU64::new(0));
        let seen = ticket.clone();
        let other = spawn(1, &usage, |usage| usage.change(-8));
        let callback = move |_| assert_ne!(seen.load(SeqCst), 0);
        usage.call_back(Goal::Reserve(5), callback, |number| ticket.store(number, SeqCst)).unwrap();
        other.join().unwrap();
        usage.check(5);
    });
}

/// The older request never fits. Only the alarm of the sleeping thread can notice the stall.
#[test]
fn a_sleeper_goes_on_after_a_stall() {
    let_time_run();
    model(1, || {
        let usage = tracker(10, None);
        usage.change(10);
        let ticket = usage.reserve_async(8, |_| {}).unwrap().unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-4));
        usage.reserve(3, None).unwrap();
        other.join().unwrap();
        usage.cancel(ticket).unwrap();
        usage.check(9);
    });
}

#[test]
fn credit_is_taken_back_while_it_is_used() {
    model(1, || {
        let usage = with_credit();
        let other = spawn(1, &usage, |usage| {
            usage.change(4);
            usage.change(-3);
        });
        usage.change(BIG - 3);
        usage.change(-1);
        other.join().unwrap();
        usage.check(BIG - 1);
    });
}

#[test]
fn credit_is_given_while_the_limit_is_crossed() {
    model(1, || {
        let usage = with_credit();
        let other = spawn(1, &usage, |usage| (0..3).for_each(|_| usage.change(4)));
        usage.change(BIG);
        assert!(usage.is_full());
        usage.change(-BIG);
        other.join().unwrap();
        usage.check(14);
    });
}

#[test]
fn credit_is_given_near_a_lower_bound() {
    model(1, || {
        let usage = tracker(1 << 16, None);
        usage.listen(|_, _| {}).unwrap();
        let first = counter::percent::first_of(5, 1 << 16);
        usage.change(first + 150);
        usage.counter.shards.allocate();
        usage.counter.countdown.store(0, Relaxed);
        let other = spawn(1, &usage, |usage| usage.change(1));
        usage.change(-153);
        other.join().unwrap();
        usage.check(first - 2);
    });
}

#[test]
fn reservations_stay_within_the_limit() {
    model(1, || {
        let usage = with_credit();
        let other = spawn(1, &usage, |usage| _ = usage.try_reserve(4));
        let is_reserved = usage.try_reserve(BIG as u64 - 3).is_ok();
        other.join().unwrap();
        assert!(is_reserved || usage.bytes() == 6, "one of them fits");
        assert!(usage.bytes() <= BIG);
        usage.check(usage.bytes());
    });
}

#[test]
fn only_one_request_is_admitted_beyond_the_limit() {
    model(1, || {
        let usage = with_credit();
        let other = spawn(1, &usage, |usage| _ = usage.try_admit(100));
        _ = usage.try_admit(100);
        other.join().unwrap();
        usage.check(102);
    });
}

fn a_release_wakes() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let other = spawn(1, &usage, |usage| {
            usage.change(-1);
            usage.change(-3);
        });
        usage.reserve(5, None).unwrap();
        other.join().unwrap();
        usage.check(9);
    });
}

#[test]
fn a_release_wakes_a_young_sleeper() {
    a_release_wakes();
}

#[test]
fn a_release_wakes_an_old_sleeper() {
    let_time_run();
    a_release_wakes();
}

#[test]
fn a_release_into_a_shard_wakes() {
    let_time_run();
    model(1, || {
        let usage = with_credit();
        usage.change(4);
        let other = spawn(1, &usage, |usage| {
            usage.change(-3);
            usage.change(-2);
        });
        usage.reserve(BIG as u64 - 1, None).unwrap();
        other.join().unwrap();
        usage.check(BIG);
    });
}

/// Two requests wait, and the thread that ends the first one has to look after the other.
#[test]
fn a_release_is_enough_for_two() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(10);
        let is_pending = usage.reserve_async(4, |result| result.unwrap()).unwrap().is_some();
        assert!(is_pending);
        let other = spawn(1, &usage, |usage| usage.reserve(4, None).unwrap());
        usage.change(-9);
        other.join().unwrap();
        usage.check(9);
    });
}

#[test]
fn a_sleeper_that_was_overtaken_is_woken_again() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(5);
        let other = spawn(1, &usage, |usage| usage.reserve(8, None).unwrap());
        usage.change(-5);
        if usage.try_reserve(4).is_ok() {
            usage.change(-4);
        }
        other.join().unwrap();
        usage.check(8);
    });
}

/// Both levels are full. The child gets room last, and its decrease frees the parent, too.
#[test]
fn a_sleeper_moves_between_two_levels() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(8, Some(&parent));
        child.change(6);
        parent.change(3);
        let other = spawn(1, &child, |child| {
            let parent = child.parent().unwrap();
            parent.change(-3);
            child.change(-6);
        });
        child.reserve(8, None).unwrap();
        other.join().unwrap();
        child.check(8);
        parent.check(8);
    });
}

/// The child counts what its parent refuses for a moment, and that may make somebody wait at the child.
#[test]
fn a_refusal_by_the_parent_wakes_at_the_child() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(10, Some(&parent));
        parent.change(4);
        let other = spawn(1, &child, |child| assert!(child.try_reserve(7).is_err()));
        child.reserve(5, None).unwrap();
        other.join().unwrap();
        child.check(5);
        parent.check(9);
    });
}

#[test]
fn a_listener_sees_a_chain_of_values() {
    model(1, || {
        let usage = tracker(10, None);
        let last = Arc::new(AtomicU64::new(0));
        let seen = last.clone();
        let listener = move |old: i32, new: i32| assert_eq!(seen.swap(new as u64, SeqCst), old as u64);
        usage.listen(listener).unwrap();
        let other = spawn(1, &usage, |usage| {
            usage.change(1);
            usage.change(-1);
        });
        usage.change(2);
        other.join().unwrap();
        assert_eq!(last.load(SeqCst), 20);
        usage.check(2);
    });
}

/// The host holds a lock that only the request's callback takes.
#[test]
fn removing_a_listener_waits_for_its_call_alone() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(10);
        let host = Arc::new((Mutex::new(()), AtomicU64::new(0)));
        let (locking, listening) = (host.clone(), host.clone());
        usage.reserve_async(1, move |_| drop(sync::lock(&locking.0))).unwrap();
        usage
            .listen(move |_, _| {
                assert_eq!(listening.1.fetch_add(1, SeqCst) & 8, 0, "a call after the end");
            })
            .unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-5));
        // Otherwise this thread may have to run the request's callback itself.
        let held = (host.1.load(SeqCst) > 0).then(|| sync::lock(&host.0));
        usage.stop_listening();
        host.1.fetch_add(8, SeqCst);
        drop(held);
        other.join().unwrap();
        usage.check(6);
    });
}

/// Either the callback runs and has returned, or `cancel` has prevented it.
#[test]
fn a_request_is_cancelled_while_it_succeeds() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let calls = Arc::new(AtomicU64::new(0));
        let counter = calls.clone();
        let callback = move |result: Result<()>| {
            result.unwrap();
            counter.fetch_add(1, SeqCst);
        };
        let ticket = usage.reserve_async(5, callback).unwrap().unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-8));
        let is_cancelled = usage.cancel(ticket).is_ok();
        assert_eq!(calls.load(SeqCst), u64::from(!is_cancelled));
        other.join().unwrap();
        usage.check(if is_cancelled { 0 } else { 5 });
    });
}

/// A request above the new limit must not look as if it fitted when the usage is negative.
#[test]
fn the_limit_is_lowered_below_a_request() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let calls = Arc::new(AtomicU64::new(0));
        let counter = calls.clone();
        let callback = move |result: Result<()>| _ = counter.fetch_add(1 + u64::from(result.is_ok()), SeqCst);
        usage.reserve_async(9, callback).unwrap().unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-20));
        usage.set_limit(5).unwrap();
        other.join().unwrap();
        usage.check(if calls.load(SeqCst) == 2 { -3 } else { -12 });
    });
}

#[test]
fn a_notice_is_not_lost() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(8);
        let calls = Arc::new(AtomicU64::new(0));
        let counter = calls.clone();
        let other = spawn(1, &usage, |usage| usage.change(-4));
        let request = usage.notify_below(50, move |_| _ = counter.fetch_add(1, SeqCst)).unwrap();
        other.join().unwrap();
        assert_eq!(calls.load(SeqCst), u64::from(request.is_some()));
        usage.check(4);
    });
}

#[test]
fn a_wait_ends_when_its_parent_stops() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(5, Some(&parent));
        child.change(5);
        let other = spawn(1, &parent, |parent| parent.stop());
        assert_eq!(child.reserve(1, None), Err(Error::Stopped));
        other.join().unwrap();
        child.check(5);
    });
}

#[test]
fn a_dropped_request_keeps_no_bytes() {
    model(2, || {
        let usage = tracker(10, None);
        usage.change(10);
        let pending = Pending::new(&usage, Goal::Reserve(4), Asker::Host, || ()).unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-10));
        drop(pending);
        other.join().unwrap();
        usage.check(0);
    });
}

#[test]
fn a_page_and_a_producer_do_not_take_the_same_room() {
    model(2, || {
        let usage = tracker(10, None);
        usage.change(10);
        let (goal, asker) =
            (Goal::Page { bytes: 8, start: 50, end: 100 }, Asker::Cursor { is_for_parent: false });
        let mut page = Pending::new(&usage, goal, asker, || ()).unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-10));
        let reserved = usage.try_reserve(4).map_or(0, |()| 4);
        let taken = page.take() as i64;
        drop(page);
        other.join().unwrap();
        assert!(reserved + taken <= 10);
        usage.check(reserved + taken);
    });
}

#[test]
fn two_pages_leave_the_last_memory() {
    model(2, || {
        let usage = tracker(100, None);
        usage.change(90);
        let other = spawn(1, &usage, |usage| _ = usage.reserve_up_to(4, 95));
        usage.reserve_up_to(4, 95);
        other.join().unwrap();
        usage.check(95);
    });
}

/// One thread abandons room while the request that waits for it is cancelled, and both threads collect.
#[test]
fn abandoned_room_goes_back_once() {
    model(1, || {
        let usage = tracker(10, None);
        let lender = Lender::new(&usage).unwrap();
        usage.change(10);
        let ticket = usage.reserve_async(10, |_| {}).unwrap().unwrap();
        let other = spawn(1, &usage, move |usage| {
            usage.cancel(ticket).unwrap();
            usage.tick();
        });
        let mut room = Claim::default();
        room[Source::Free] = 4;
        lender.abandon(room);
        lender.return_abandoned();
        other.join().unwrap();
        usage.check(6);
    });
}

/// A tenant's last cursor abandons room and is dropped, and the host destroys the tenant, while another thread ticks at the root.
#[test]
fn a_tick_returns_the_room_of_a_tenant_that_is_being_destroyed() {
    model(1, || {
        let root = tracker(10, None);
        let tenant = tracker(0, Some(&root));
        let lender = Lender::new(&tenant).unwrap();
        tenant.change(10);
        root.reserve_async(4, |_| {}).unwrap().unwrap();
        let other = spawn(1, &root, Shared::tick);
        lender.abandon(Claim::from([4, 0, 0]));
        lender.return_abandoned_for_good();
        drop(lender);
        tenant.close();
        drop(tenant);
        assert!(root.bytes() <= 4, "the host has had the last pointer");
        other.join().unwrap();
        root.check(4);
    });
}

/// One thread abandons room at a tenant that is on the list already, while another one takes it off.
#[test]
fn abandoned_room_is_found_by_the_next_tick() {
    model(2, || {
        let root = tracker(10, None);
        let tenant = tracker(0, Some(&root));
        let lender = Lender::new(&tenant).unwrap();
        tenant.change(10);
        let ticket = root.reserve_async(10, |_| {}).unwrap().unwrap();
        lender.abandon(Claim::from([1, 0, 0]));
        let other = spawn(1, &root, |root| root.tick_budgets());
        lender.abandon(Claim::from([2, 0, 0]));
        other.join().unwrap();
        root.tick_budgets();
        assert_eq!(root.bytes(), 7);
        root.cancel(ticket).unwrap();
    });
}

/// Whatever a call on the root does with a request of the leaf, the host drops the last pointers: the bytes are gone.
#[test]
fn no_visitor_outlasts_a_closed_tracker() {
    let calls: [fn(&Shared<Usage>); 3] =
        [|root| root.change(-9), Shared::stop, |root| root.set_limit(2).unwrap()];
    for (call, left) in calls.into_iter().zip([0, 9, 9]) {
        model(1, move || {
            let root = tracker(10, None);
            let middle = tracker(0, Some(&root));
            let leaf = tracker(0, Some(&middle));
            root.change(9);
            middle.change(1);
            leaf.reserve_async(4, |_| {}).unwrap();
            let other = spawn(1, &root, call);
            [middle, leaf].into_iter().for_each(|level| level.close());
            assert_eq!(root.bytes() % 9, 0);
            other.join().unwrap();
            root.check(left);
        });
    }
}

/// Counts as `layout.rs` describes it for bindings. Returns whether the percentage has changed.
fn count_in_binding(usage: &Shared<Usage>, change: i64) -> bool {
    let counter = &usage.counter;
    let unit = counter.unit.load(Acquire);
    let suits_shard = change.abs() < unit * LARGEST_CHANGE;
    if suits_shard {
        let shard = counter.shards.get(sync::processor()).unwrap();
        let old = shard.load(Acquire);
        if (0..=unit * CAPACITY).contains(&(old - change))
            && shard.compare_exchange(old, old - change, SeqCst, SeqCst).is_ok()
        {
            return counter.unit.load(Acquire) != unit && usage.check_words();
        }
    }
    let total = counter.total.fetch_add(change, SeqCst) + change;
    let is_within = total < counter.high.load(Acquire) && total >= counter.low.load(Acquire);
    (suits_shard || !is_within) && usage.follow(total, change, false)
}

/// Two threads count like a binding, and publish each change of the percentage. Then one of them makes a call that reports
/// nothing, but may settle the tracker before the other one has looked at the bounds.
fn bindings_publish(
    preemptions: usize,
    limit: i64,
    changes: [&'static [i64]; 2],
    call: fn(&Shared<Usage>, i64),
) {
    model(preemptions, move || {
        let usage = tracker(limit, None);
        usage.counter.shards.allocate();
        let start = limit / 2 + limit / 200;
        usage.change(start);
        usage.watch_percent(true);
        (0..2).for_each(|_| usage.change(0));
        let published = Arc::new(Mutex::new(usage.percent()));
        let [here, there] = changes.map(|changes| {
            let published = published.clone();
            move |usage: &Shared<Usage>| {
                for change in changes {
                    if count_in_binding(usage, *change) {
                        let mut published = sync::lock(&published);
                        *published = usage.percent();
                    }
                }
            }
        });
        let other = spawn(1, &usage, there);
        here(&usage);
        call(&usage, limit);
        other.join().unwrap();
        assert_eq!(*sync::lock(&published), usage.percent());
        usage.check(start + changes.concat().iter().sum::<i64>());
    });
}

#[test]
fn a_change_of_the_percentage_is_reported_while_the_limit_is_set() {
    bindings_publish(2, 10, [&[], &[-4]], |usage, limit| usage.set_limit(limit as u64).unwrap());
}

#[test]
fn a_change_of_the_percentage_is_reported_while_a_reservation_fails() {
    bindings_publish(2, 10, [&[], &[-4]], |usage, limit| assert!(usage.try_reserve(limit as u64).is_err()));
}

#[test]
fn bindings_use_shards_while_the_limit_is_set() {
    bindings_publish(1, 1 << 20, [&[-3], &[-3, -6000]], |usage, limit| {
        usage.set_limit(limit as u64).unwrap()
    });
}

/// The steps of `Counter.java` for its flag `mayBeFull`: one thread counts, and another lowers the limit to that usage.
#[test]
fn java_notices_a_limit_that_is_lowered_during_a_count() {
    model(2, || {
        let (usage, limit_copy) = (tracker(10, None), Arc::new(AtomicU64::new(10)));
        let counting = thread::spawn({
            let (usage, limit_copy) = (usage.clone(), limit_copy.clone());
            move || usage.counter.total.fetch_add(5, SeqCst) + 5 >= limit_copy.load(SeqCst) as i64
        });
        limit_copy.store(5, SeqCst);
        usage.set_limit(5).unwrap();
        let is_seen_here = usage.counter.total.load(Acquire) >= 5;
        assert!(counting.join().unwrap() || is_seen_here);
    });
}

/// Java's `close`, while another thread makes room for a request: at the parent, or at the tracker itself. The child is closed
/// but not freed, so that `close` alone waits for no visitor.
#[test]
fn a_closed_tracker_is_cleared_while_its_request_is_tried() {
    for limits in [[4, 0], [0, 4]] {
        model(1, move || {
            let root = tracker(limits[0], None);
            let queue = tracker(limits[1], Some(&root));
            let _child = tracker(0, Some(&queue));
            queue.change(3);
            queue.reserve_async(2, |_| {}).unwrap().unwrap();
            let full = if limits[0] > 0 { &root } else { &queue };
            let other = spawn(1, &queue, |queue| {
                queue.close();
                queue.clear_closed();
            });
            full.set_limit(9).unwrap();
            other.join().unwrap();
            assert_eq!((root.bytes(), queue.bytes()), (0, 0));
        });
    }
}

/// Notes that a task was woken.
#[derive(Default)]
struct Task(AtomicU64);

impl std::task::Wake for Task {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, SeqCst);
    }
}

#[test]
fn a_future_that_moves_to_another_task_sees_its_outcome_or_is_woken() {
    model(2, || {
        let (usage, task) = (tracker(10, None), Arc::new(Task::default()));
        usage.change(10);
        let future = Pending::with_waker(&usage, Goal::Reserve(4), std::task::Waker::noop().clone()).unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-10));
        let outcome = future.poll(&task.clone().into());
        other.join().unwrap();
        assert!(outcome.is_some() || task.0.load(SeqCst) == 1);
        drop(future);
        usage.check(0);
    });
}

/// One thread begins a hold and rings, while the last future is dropped.
#[test]
fn the_timer_keeps_no_tracker_without_futures() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(10);
        let futures = [8, 2]
            .map(|bytes| Pending::with_waker(&usage, Goal::Reserve(bytes), std::task::Waker::noop().clone()));
        let other = spawn(1, &usage, |usage| {
            usage.change(-4);
            waiting::timer::ring_all();
        });
        drop(futures);
        other.join().unwrap();
        assert!(!waiting::timer::ring_all());
        usage.check(6);
    });
}

/// One thread only: a model is the one place where no timer runs by itself.
#[test]
fn the_timer_rings_twice_as_many_futures_each_time() {
    model(1, || {
        let (usage, task) = (tracker(10, None), Arc::new(Task::default()));
        usage.change(10);
        let _futures = [8, 2, 2, 2, 2, 2, 2, 2]
            .map(|bytes| Pending::with_waker(&usage, Goal::Reserve(bytes), task.clone().into()));
        usage.change(-4);
        for rung in [1, 3, 7] {
            waiting::timer::ring_all();
            assert_eq!(task.0.load(SeqCst), rung);
        }
    });
}

/// Another thread takes the free bytes for a moment, while the future answers.
#[test]
fn a_future_that_has_answered_is_rung_again() {
    model(1, || {
        let (usage, task) = (tracker(10, None), Arc::new(Task::default()));
        usage.change(10);
        let ticket = usage.reserve_async(8, |_| {}).unwrap().unwrap();
        let future = Pending::with_waker(&usage, Goal::Reserve(2), task.clone().into()).unwrap();
        usage.change(-4);
        waiting::timer::ring_all();
        let other = spawn(1, &usage, |usage| {
            usage.change(4);
            usage.tick();
            usage.change(-4);
            usage.tick();
        });
        assert_eq!(future.poll(&task.clone().into()), None);
        other.join().unwrap();
        waiting::timer::ring_all();
        assert_eq!(task.0.load(SeqCst), 2);
        drop(future);
        usage.cancel(ticket).unwrap();
    });
}

/// Futures of these sizes that wait at a full tracker of 10 bytes.
fn waiting_futures<const N: usize>(sizes: [i64; N], task: &Arc<Task>) -> (Shared<Usage>, [Pending; N]) {
    let usage = tracker(10, None);
    usage.change(10);
    let futures =
        sizes.map(|bytes| Pending::with_waker(&usage, Goal::Reserve(bytes), task.clone().into()).unwrap());
    (usage, futures)
}

/// The first future is dropped before, during or after its grant.
#[test]
fn a_future_that_leaves_makes_way_for_the_next_one() {
    model(2, || {
        let (usage, [first, second]) = waiting_futures([2, 2], &Arc::default());
        let other = spawn(1, &usage, |usage| usage.change(-10));
        drop(first);
        other.join().unwrap();
        assert!(second.is_granted());
        drop(second);
        usage.check(0);
    });
}

/// The last one is polled while the memory is freed. Nobody polls the others.
#[test]
fn all_futures_that_fit_are_granted_and_woken() {
    model(1, || {
        let (usage, forgotten) = waiting_futures([2, 2], &Arc::default());
        let task = Arc::new(Task::default());
        let last = Pending::with_waker(&usage, Goal::Reserve(2), task.clone().into()).unwrap();
        let other = spawn(1, &usage, |usage| usage.change(-10));
        let outcome = last.poll(&task.clone().into());
        other.join().unwrap();
        assert!(outcome.is_some() || task.0.load(SeqCst) > 0);
        assert!(last.is_granted());
        drop((forgotten, last));
        usage.check(0);
    });
}

/// The timer finds nothing to do and stops, while another thread frees memory that is then held for the large future.
#[test]
fn the_timer_stops_while_no_future_fits_and_starts_again() {
    model(2, || {
        let (usage, _futures) = waiting_futures([8, 2], &Arc::default());
        usage.change(-2);
        assert!(waiting::timer::is_running());
        usage.change(2);
        usage.tick();
        let other = spawn(1, &usage, |usage| usage.change(-4));
        waiting::timer::ring_all();
        other.join().unwrap();
        assert!(waiting::timer::is_running());
        assert_eq!(waiting::timer::watched_trackers(), 1);
    });
}

/// Otherwise each period would take longer with each queue that has ever had a hold.
#[test]
fn the_timer_watches_only_trackers_that_wait_for_the_clock() {
    model(1, || {
        let [(held, _futures), (full, _more_futures)] =
            [(); 2].map(|()| waiting_futures([8, 2], &Arc::default()));
        held.change(-2);
        full.change(-2);
        full.change(2);
        full.tick();
        assert!(waiting::timer::ring_all());
        assert_eq!(waiting::timer::watched_trackers(), 1);
    });
}

#[test]
fn the_older_of_two_admits_is_granted() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(10, Some(&parent));
        child.change(10);
        let ask = |usage| Pending::new(usage, Goal::Admit(10), Asker::Host, || ()).unwrap();
        let (older, younger) = (ask(&parent), ask(&child));
        let other = spawn(1, &child, |child| child.change(-1));
        child.change(-1);
        other.join().unwrap();
        assert!(older.is_granted() && !younger.is_granted());
    });
}

#[test]
fn a_child_that_is_dropped_during_a_grant_leaves_no_bytes() {
    model(1, || {
        let parent = tracker(10, None);
        let child = tracker(0, Some(&parent));
        parent.change(9);
        child.change(1);
        child.reserve_async(4, |_| {}).unwrap();
        let other = spawn(1, &parent, |parent| parent.change(-9));
        drop(child);
        other.join().unwrap();
        parent.check(0);
    });
}

#[test]
fn light_children_share_one_sixteenth() {
    model(1, || {
        let parent = tracker(256, None);
        let children = [(); 17].map(|()| tracker(0, Some(&parent)));
        parent.change(256);
        let ticket = parent.reserve_async(200, |_| {}).unwrap().unwrap();
        assert!(parent.try_reserve(1).is_err());
        parent.change(-100);
        children[2..].iter().for_each(|child| child.try_reserve(1).unwrap());
        let other = spawn(1, &children[0], |child| _ = child.try_reserve(1));
        _ = children[1].try_reserve(1);
        other.join().unwrap();
        parent.cancel(ticket).unwrap();
        parent.check(156 + 16);
    });
}
