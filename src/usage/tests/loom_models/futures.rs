//! Models of futures, and of the timer that wakes them to check for a stall.
//!
//! A model uses a real future only if it polls that future. A future that only waits is represented by its `Pending`
//! request.

use super::*;
use crate::sync::AtomicU64;
use crate::usage::waiting::timer_thread;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// A waker that counts how often it was woken.
#[derive(Default)]
struct Task(AtomicU64);

impl std::task::Wake for Task {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, SeqCst);
    }
}

/// Holds the future that `acquire_owned` returns and, once that future completes, the reservation. Dropping this struct
/// releases the bytes.
struct Acquisition {
    future: Pin<Box<dyn Future<Output = std::result::Result<Reservation<'static>, AcquireError>>>>,
    reservation: Option<Reservation<'static>>,
}

impl Acquisition {
    /// Creates a future, polls it once, and asserts that it is still waiting.
    fn start(usage: &Shared<Usage>, bytes: u64, waker: &Waker) -> Acquisition {
        let mut started = Acquisition { future: Box::pin(usage.acquire_owned(bytes)), reservation: None };
        assert!(!started.poll(waker));
        started
    }

    /// Returns whether the future has completed.
    fn poll(&mut self, waker: &Waker) -> bool {
        if let Poll::Ready(result) = self.future.as_mut().poll(&mut Context::from_waker(waker)) {
            self.reservation = Some(result.unwrap());
        }
        self.reservation.is_some()
    }
}

#[test]
fn a_future_that_moves_to_another_task_sees_its_outcome_or_is_woken() {
    model(2, || {
        let (usage, task) = (tracker(10, None), Arc::new(Task::default()));
        usage.change(10);
        let mut future = Acquisition::start(&usage, 4, Waker::noop());
        let other = spawn(1, &usage, |usage| usage.change(-10));
        let is_ready = future.poll(&task.clone().into());
        other.join().unwrap();
        assert!(is_ready || task.0.load(SeqCst) == 1);
        drop(future);
        usage.check(0);
    });
}

/// One thread releases bytes, which get set aside, and then runs the timer. Meanwhile, the other thread drops the last
/// future. The timer must have no tracker left afterwards.
#[test]
fn the_timer_keeps_no_tracker_without_futures() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(10);
        let futures =
            [8, 2].map(|bytes| Pending::with_waker(&usage, Goal::Reserve(bytes), Waker::noop().clone()));
        let other = spawn(1, &usage, |usage| {
            usage.change(-4);
            timer_thread::wake_futures();
        });
        drop(futures);
        other.join().unwrap();
        assert!(!timer_thread::wake_futures());
        usage.check(6);
    });
}

/// This test has only one thread. It is a loom model because only loom builds let a test drive the timer itself.
#[test]
fn the_timer_wakes_twice_as_many_futures_each_time() {
    model(1, || {
        let (usage, task) = (tracker(10, None), Arc::new(Task::default()));
        usage.change(10);
        let _futures = [8, 2, 2, 2, 2, 2, 2, 2]
            .map(|bytes| Pending::with_waker(&usage, Goal::Reserve(bytes), task.clone().into()));
        usage.change(-4);
        for woken in [1, 3, 7] {
            timer_thread::wake_futures();
            assert_eq!(task.0.load(SeqCst), woken);
        }
    });
}

/// Another thread takes the free bytes for a moment, while the future that the timer woke is being polled. The timer
/// must still wake that future a second time.
#[test]
fn a_future_that_was_polled_is_woken_again() {
    model(1, || {
        let (usage, task) = (tracker(10, None), Arc::new(Task::default()));
        usage.change(10);
        let ticket = usage.reserve_async(8, |_| {}).unwrap().ticket().unwrap();
        let mut future = Acquisition::start(&usage, 2, &task.clone().into());
        usage.change(-4);
        timer_thread::wake_futures();
        let other = spawn(1, &usage, |usage| {
            usage.change(4);
            usage.tick();
            usage.change(-4);
            usage.tick();
        });
        assert!(!future.poll(&task.clone().into()));
        other.join().unwrap();
        timer_thread::wake_futures();
        assert_eq!(task.0.load(SeqCst), 2);
        drop(future);
        usage.cancel(ticket).unwrap();
    });
}

/// Returns a full tracker with a limit of 10 bytes, and one waiting future's request for each size in `sizes`.
fn waiting_futures<const N: usize>(sizes: [i64; N], task: &Arc<Task>) -> (Shared<Usage>, [Pending; N]) {
    let usage = tracker(10, None);
    usage.change(10);
    let futures =
        sizes.map(|bytes| Pending::with_waker(&usage, Goal::Reserve(bytes), task.clone().into()).unwrap());
    (usage, futures)
}

/// The first future is dropped before, during or after its grant. The second future must be granted in every case.
#[test]
fn a_dropped_future_does_not_block_the_next_one() {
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

/// While the second future joins the line, the other thread either grants or drops the first one.
#[test]
fn a_future_that_joins_a_line_does_not_miss_a_release() {
    for goal in [Goal::Admit(2), Goal::Reserve(2)] {
        for drops_first in [false, true] {
            model(1, move || {
                let usage = tracker(10, None);
                usage.change(10);
                let first = Pending::with_waker(&usage, goal, Waker::noop().clone()).unwrap();
                let other = spawn(1, &usage, move |usage| {
                    let _kept = (!drops_first).then_some(first);
                    usage.change(-10);
                });
                let second = Pending::with_waker(&usage, goal, Waker::noop().clone()).unwrap();
                other.join().unwrap();
                assert!(second.is_granted());
                drop(second);
                usage.check(0);
            });
        }
    }
}

/// If the grant comes before the request is published, the notifier does not unregister it. The request must leave the
/// queue all the same, or the notifier would retry it until the submitting thread runs again.
#[test]
fn a_future_that_is_granted_during_its_submission_does_not_keep_the_notifier_spinning() {
    model(1, || {
        let usage = tracker(10, None);
        usage.change(10);
        let other = spawn(1, &usage, |usage| usage.change(-10));
        let future = Pending::with_waker(&usage, Goal::Admit(2), Waker::noop().clone()).unwrap();
        other.join().unwrap();
        assert!(future.is_granted());
        drop(future);
        usage.check(0);
    });
}

/// The last future is polled while another thread releases the memory. The other two are never polled.
#[test]
fn all_futures_that_fit_are_granted_and_woken() {
    model(1, || {
        let (usage, forgotten) = waiting_futures([2, 2], &Arc::default());
        let task = Arc::new(Task::default());
        let mut last = Acquisition::start(&usage, 2, &task.clone().into());
        let other = spawn(1, &usage, |usage| usage.change(-10));
        let is_ready = last.poll(&task.clone().into());
        other.join().unwrap();
        assert!(is_ready || task.0.load(SeqCst) > 0);
        assert_eq!(usage.bytes(), 6, "all three are granted");
        drop((forgotten, last));
        usage.check(0);
    });
}

/// The timer finds nothing to do and stops, while another thread releases bytes that get set aside for the large
/// future. The timer must be running afterwards.
#[test]
fn the_timer_stops_while_no_future_fits_and_starts_again() {
    model(2, || {
        let (usage, _futures) = waiting_futures([8, 2], &Arc::default());
        usage.change(-2);
        assert!(timer_thread::is_running());
        usage.change(2);
        usage.tick();
        let other = spawn(1, &usage, |usage| usage.change(-4));
        timer_thread::wake_futures();
        other.join().unwrap();
        assert!(timer_thread::is_running());
        assert_eq!(timer_thread::watched_trackers(), 1);
    });
}

/// If trackers stayed in the timer's map, every queue that has ever set bytes aside would slow down each period.
#[test]
fn the_timer_watches_only_trackers_that_need_a_stall_check() {
    model(1, || {
        let [(setting_aside, _futures), (full, _more_futures)] =
            [(); 2].map(|()| waiting_futures([8, 2], &Arc::default()));
        setting_aside.change(-2);
        full.change(-2);
        full.change(2);
        full.tick();
        assert!(timer_thread::wake_futures());
        assert_eq!(timer_thread::watched_trackers(), 1);
    });
}
