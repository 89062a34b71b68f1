//! Tests when a sleeping thread is woken. Most tests simulate that thread, so that they control when it runs.

use super::simulated::{pass_time, simulated_tracker};
use super::waiting::Outcome;
use super::waiting::large_reservations::SHORTEST_STALL;
use super::waiting::treap::Node;
use super::waiting::{OwnRequest, Request, search_keys};
use super::*;
use std::thread;

const LIMIT: u64 = 6400;
const SPACE: Goal = Goal::Admit(0);

/// A request without a callback, whose thread has not fallen asleep yet.
struct Sleeper(OwnRequest);

impl Sleeper {
    fn new(usage: &Shared<Usage>, goal: Goal) -> Sleeper {
        Sleeper::queued_after(0, usage, goal)
    }

    fn queued_after(milliseconds: u64, usage: &Shared<Usage>, goal: Goal) -> Sleeper {
        let request = OwnRequest::new(Request::new(usage, goal, Requester::Broker, None)).unwrap();
        let node = Node::new(request.ticket, search_keys::Keys::NONE, request.share(), usage.heap()).unwrap();
        usage.lock().waiters.get_or_allocate(usage.heap()).unwrap().requests.insert(node);
        pass_time(milliseconds);
        usage.run_wakeups(request.access().attempt(None).1);
        Sleeper(request)
    }

    fn is_granted(&self) -> bool {
        self.0.outcome() == Some(Outcome::Granted)
    }
}

impl Drop for Sleeper {
    fn drop(&mut self) {
        let mut locked = self.0.origin.lock();
        let waiters = locked.waiters.get_mut().unwrap();
        waiters.dequeue(self.0.ticket);
        waiters.requests.remove(self.0.ticket);
    }
}

fn full_tracker() -> Shared<Usage> {
    let usage = simulated_tracker(LIMIT, None);
    usage.increase(LIMIT).unwrap();
    usage
}

#[test]
fn a_thread_sleeps_through_its_first_10_ms_unless_a_64th_of_the_limit_is_free() {
    for (age, free, is_woken) in [(0, 99, false), (0, 100, true), (9, 1, false), (10, 1, true)] {
        let usage = full_tracker();
        let sleeper = Sleeper::queued_after(age, &usage, Goal::Reserve(1));
        usage.decrease(free).unwrap();
        assert_eq!(sleeper.is_granted(), is_woken, "{age} ms, {free} bytes");
    }
}

/// A thread that was awake when its request was granted may be inside a callback, for an unlimited time.
#[test]
fn nobody_waits_for_a_granted_thread_that_was_not_asleep() {
    let usage = full_tracker();
    let sleepers = [Goal::Reserve(100), SPACE, Goal::Reserve(100)].map(|goal| Sleeper::new(&usage, goal));
    usage.decrease(LIMIT).unwrap();
    assert!(sleepers.iter().all(Sleeper::is_granted));
}

/// The test repeats with a longer delay if the first thread had not fallen asleep yet.
#[test]
fn threads_are_woken_one_at_a_time_but_callbacks_do_not_wait_for_that() {
    assert!((0..16).any(|attempt| {
        let usage = full_tracker();
        let first = Sleeper::new(&usage, Goal::Reserve(100));
        let is_called = traffic::request(&usage, 100);
        let second = Sleeper::new(&usage, Goal::Reserve(100));
        thread::scope(|scope| {
            scope.spawn(|| while first.0.sleep(None).is_none() {});
            thread::sleep(Duration::from_millis(1 << attempt));
            usage.decrease(LIMIT).unwrap();
        });
        assert!(first.is_granted() && is_called());
        assert!(!usage.counter.needs_wakeups(), "each count would take the lock until the thread runs");
        !second.is_granted()
    }));
}

#[test]
fn a_request_that_is_cancelled_while_being_woken_does_not_block_the_next_one() {
    let usage = full_tracker();
    let ticket = usage.reserve_async(200, drop).unwrap().ticket().unwrap();
    usage.lock().waiters.get_mut().unwrap().waking = std::num::NonZero::new(ticket);
    let next = Sleeper::new(&usage, Goal::Reserve(100));
    usage.decrease(100).unwrap();
    assert!(!next.is_granted());
    usage.cancel(ticket).unwrap();
    assert!(next.is_granted());
}

/// This test uses the real clock. A busy machine cannot make the test fail, because load only makes the sleep longer.
#[test]
fn a_thread_does_not_wake_before_its_alarm() {
    let usage = Usage::new(Options::default(), &Heap::default()).unwrap();
    let request = Request::new(&usage, SPACE, Requester::Broker, None);
    assert_eq!(request.sleep(None), None);
    assert!(request.since.elapsed() >= SHORTEST_STALL);
    let set_at = sync::now();
    request.set_alarm();
    assert_eq!(request.sleep(None), None);
    assert!(set_at.elapsed() >= SHORTEST_STALL);
}

#[test]
fn an_alarm_does_not_queue_a_thread_at_a_level_that_has_not_refused_it() {
    let broker = simulated_tracker(1000, None);
    let queue = simulated_tracker(100, Some(&broker));
    queue.increase(100).unwrap();
    broker.increase(900).unwrap();
    thread::scope(|scope| {
        let sleeper = scope.spawn(|| queue.reserve(50, Some(4 * SHORTEST_STALL)));
        while !sleeper.is_finished() {
            assert_eq!(broker.lock().waiters.first_bytes(), 0);
            thread::sleep(Duration::from_millis(1));
        }
    });
}
