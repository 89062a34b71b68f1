//! Each kind of request, and each call that ends it, against each other call. The tests differ in where the other call runs.

use super::allocator::{interrupt_after, interrupting_heap, was_interrupted};
use super::{HEAD_START, join, tracker, tracker_in, wait_until};
use queuecore::usage::{Submitted, Usage};
use queuecore::{Error, Result, Shared};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Barrier, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use {Call::*, Kind::*};

const LIMIT: u64 = 100;
const WANTED: u64 = 30;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Kind {
    ReserveAsync,
    NotifyBelow,
    Reserve,
    ReserveWithTimeout,
    WaitForSpace,
}

const ALL_KINDS: &[Kind] = &[ReserveAsync, NotifyBelow, Reserve, ReserveWithTimeout, WaitForSpace];
const WITH_CALLBACK: &[Kind] = &[ReserveAsync, NotifyBelow];

#[derive(Clone, Copy, PartialEq, Debug)]
enum Call {
    Decrease,
    RaiseLimits,
    LowerLimit,
    Cancel,
    Stop,
    StopParent,
    Close,
    CloseParent,
    Start,
    Tick,
    Poll,
    AskAndCancel,
    Listen,
    DropSibling,
}

const CALLS: [Call; 14] = [
    Decrease,
    RaiseLimits,
    LowerLimit,
    Cancel,
    Stop,
    StopParent,
    Close,
    CloseParent,
    Start,
    Tick,
    Poll,
    AskAndCancel,
    Listen,
    DropSibling,
];

#[derive(Clone, Copy, PartialEq, Debug)]
enum Outcome {
    Granted,
    Cancelled,
    Stopped,
    TooLarge,
    TimedOut,
}

impl Call {
    /// How this call alone ends a request.
    fn outcome(self, kind: Kind) -> Option<Outcome> {
        match (self, kind) {
            (Decrease | RaiseLimits, _) => Some(Outcome::Granted),
            (LowerLimit, ReserveAsync | Reserve | ReserveWithTimeout) => Some(Outcome::TooLarge),
            (Cancel, ReserveAsync | NotifyBelow) => Some(Outcome::Cancelled),
            (Stop | StopParent | Close, _) => Some(Outcome::Stopped),
            _ => None,
        }
    }
}

/// One request at a queue that is half full, two levels below a full broker.
struct Scene {
    kind: Kind,
    broker: Shared<Usage>,
    group: Shared<Usage>,
    queue: Shared<Usage>,
    used: AtomicU64,
    ticket: AtomicU64,
    outcomes: Mutex<Vec<Outcome>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

impl Scene {
    fn ask(self: &Arc<Self>, in_callback: impl Fn(&Arc<Scene>) + Send + Sync + 'static) {
        let scene = self.clone();
        let callback = move |result| {
            in_callback(&scene);
            scene.record(result);
        };
        let answer = match self.kind {
            ReserveAsync => self.queue.reserve_async(WANTED, callback),
            NotifyBelow => self.queue.notify_below(50, callback),
            Reserve => return self.sleep(|queue| queue.reserve(WANTED, None)),
            ReserveWithTimeout => {
                return self.sleep(|queue| queue.reserve(WANTED, Some(Duration::from_micros(30))));
            }
            WaitForSpace => return self.sleep(|queue| queue.wait_for_space(None)),
        };
        match answer {
            Ok(Submitted::Waiting(ticket)) => self.ticket.store(ticket, SeqCst),
            _ => self.record(answer.map(drop)),
        }
    }

    fn sleep(self: &Arc<Self>, wait: fn(&Shared<Usage>) -> Result<()>) {
        self.spawn(move |scene| scene.record(wait(&scene.queue)));
        wait_until(|| self.broker.stats().waiting == 1 || self.has_ended());
    }

    fn spawn(self: &Arc<Self>, work: impl FnOnce(&Scene) + Send + 'static) {
        let scene = self.clone();
        self.threads.lock().unwrap().push(thread::spawn(move || work(&scene)));
    }

    fn record(&self, result: Result<()>) {
        self.outcomes.lock().unwrap().push(match result {
            Ok(()) => Outcome::Granted,
            Err(Error::Stopped) => Outcome::Stopped,
            Err(Error::Full { .. }) => Outcome::TooLarge,
            Err(Error::Timeout) => Outcome::TimedOut,
            Err(error) => panic!("{error}"),
        });
    }

    fn has_ended(&self) -> bool {
        !self.outcomes.lock().unwrap().is_empty()
    }

    fn call(&self, call: Call) {
        let Scene { broker, group, queue, .. } = self;
        match call {
            Decrease => queue.decrease(self.used.swap(0, SeqCst)).unwrap(),
            RaiseLimits => [queue, broker].iter().for_each(|level| level.set_limit(10 * LIMIT).unwrap()),
            LowerLimit => broker.set_limit(WANTED - 1).unwrap(),
            Cancel => {
                if queue.cancel(self.ticket.load(SeqCst)).is_ok() {
                    self.outcomes.lock().unwrap().push(Outcome::Cancelled);
                }
            }
            Stop => queue.stop(),
            StopParent => broker.stop(),
            Close => queue.close(),
            CloseParent => group.close(),
            Start => [queue, broker].iter().for_each(|level| level.start()),
            Tick => queue.tick(),
            Poll => drop(queue.try_acquire(1)),
            AskAndCancel => {
                let owner = queue.clone();
                match queue.reserve_async(1, move |result| owner.decrease(result.is_ok().into()).unwrap()) {
                    Ok(Submitted::Waiting(ticket)) => _ = queue.cancel(ticket),
                    answer => queue.decrease(answer.is_ok().into()).unwrap(),
                }
            }
            Listen => broker.listen(|_, _| {}).unwrap(),
            DropSibling => tracker(0, Some(group)).increase(1).unwrap(),
        }
    }

    /// Makes a call on another thread, and pauses this one. Only `cancel` and `close` may wait for this thread.
    fn interrupt(self: &Arc<Self>, call: Call, after_waiting: fn(&Scene)) {
        if matches!(call, Cancel | Close) {
            self.spawn(move |scene| {
                scene.call(call);
                after_waiting(scene);
            });
            thread::sleep(HEAD_START);
        } else {
            let scene = self.clone();
            join(thread::spawn(move || scene.call(call)));
        }
    }

    /// Checks that one of these calls has ended the request, once, and that only granted bytes are counted.
    fn check(&self, calls: &[Call]) {
        if self.kind == WaitForSpace && calls.contains(&LowerLimit) {
            // The lower limit may have undone the higher one.
            self.call(Decrease);
        }
        std::iter::from_fn(|| self.threads.lock().unwrap().pop()).for_each(join);
        let mut possible: Vec<_> = calls.iter().filter_map(|call| call.outcome(self.kind)).collect();
        possible.extend((self.kind == ReserveWithTimeout).then_some(Outcome::TimedOut));
        let outcomes = self.outcomes.lock().unwrap().clone();
        assert!(outcomes.len() == 1 && possible.contains(&outcomes[0]), "{outcomes:?}");
        let has_reserved =
            outcomes[0] == Outcome::Granted && !matches!(self.kind, NotifyBelow | WaitForSpace);
        let bytes = self.used.load(SeqCst) + if has_reserved { WANTED } else { 0 };
        for level in [&self.queue, &self.group, &self.broker] {
            assert_eq!((level.bytes(), level.stats().waiting), (bytes as i64, 0));
            level.stop_listening();
        }
        self.queue.set_bytes(0).unwrap();
        assert!(self.queue.try_acquire(self.broker.limit()).is_ok(), "memory is still held");
    }
}

/// Runs a test with a new scene for each pair of a call that ends the request and any other call.
fn for_each_pair(kinds: &[Kind], mut test: impl FnMut(&Arc<Scene>, Call, Call)) {
    for &kind in kinds {
        for ending in CALLS.into_iter().filter(|call| call.outcome(kind).is_some()) {
            for other in CALLS {
                println!("{kind:?}: {ending:?} against {other:?}");
                let heap = interrupting_heap();
                let broker = tracker_in(&heap, LIMIT, None);
                let group = tracker_in(&heap, 0, Some(&broker));
                let queue = tracker_in(&heap, 2 * LIMIT, Some(&group));
                queue.increase(LIMIT).unwrap();
                let (ticket, outcomes, threads) = Default::default();
                let scene =
                    Scene { kind, broker, group, queue, used: LIMIT.into(), ticket, outcomes, threads };
                test(&Arc::new(scene), ending, other);
                assert_eq!(heap.bytes(), 0);
            }
        }
    }
}

#[test]
fn the_earlier_of_two_calls_decides() {
    for_each_pair(WITH_CALLBACK, |scene, ending, other| {
        scene.ask(|_| {});
        scene.call(other);
        assert_eq!(scene.has_ended(), other.outcome(scene.kind).is_some());
        let deciding = if scene.has_ended() { other } else { ending };
        scene.call(ending);
        scene.check(&[deciding]);
    });
}

#[test]
fn the_callback_makes_the_other_call() {
    for_each_pair(WITH_CALLBACK, |scene, ending, other| {
        scene.ask(move |scene| scene.call(other));
        scene.call(ending);
        scene.check(&[ending]);
    });
}

#[test]
fn another_thread_calls_while_the_callback_runs() {
    for_each_pair(WITH_CALLBACK, |scene, ending, other| {
        scene.ask(move |scene| {
            scene.interrupt(other, |scene| assert!(scene.has_ended(), "the callback runs"))
        });
        scene.call(ending);
        scene.check(&[ending]);
    });
}

#[test]
fn a_listener_makes_both_calls() {
    for is_at_broker in [false, true] {
        for_each_pair(ALL_KINDS, |scene, ending, other| {
            scene.ask(|_| {});
            let once = Mutex::new(Some(scene.clone()));
            let listener = move |_, _| {
                if let Some(scene) = once.lock().unwrap().take() {
                    scene.call(ending);
                    scene.call(other);
                }
            };
            if is_at_broker { &scene.broker } else { &scene.queue }.listen(listener).unwrap();
            scene.used.fetch_add(2, SeqCst);
            scene.queue.increase(2).unwrap();
            scene.check(&[ending, other]);
        });
    }
}

#[test]
fn two_threads_race() {
    for_each_pair(ALL_KINDS, |scene, ending, other| {
        let start = Arc::new(Barrier::new(2));
        let same_start = start.clone();
        scene.spawn(move |scene| {
            same_start.wait();
            scene.call(other);
        });
        scene.ask(|_| {});
        start.wait();
        scene.call(ending);
        scene.check(&[ending, other]);
    });
}

#[test]
#[cfg_attr(sample, ignore = "large scale")]
fn another_thread_calls_at_each_use_of_the_allocator() {
    for calls in 0.. {
        let mut has_interrupted = false;
        for_each_pair(WITH_CALLBACK, |scene, ending, other| {
            let same_scene = scene.clone();
            interrupt_after(calls, move || same_scene.interrupt(other, |_| {}));
            scene.ask(|_| {});
            scene.call(ending);
            has_interrupted |= was_interrupted();
            scene.check(&[ending, other]);
        });
        if !has_interrupted {
            return assert!(calls > 0);
        }
    }
}
