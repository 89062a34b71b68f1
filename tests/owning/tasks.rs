//! Several tasks share one group, and each awaits `ready`.

use crate::host::{Group, Journal, Lives, MESSAGE_BYTES, tracker};
use queuecore::Heap;
use queuecore::owning::{QueueId, QueueOptions, Write};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Wake, Waker};

#[derive(Default)]
struct WakeUps(AtomicU64);

impl Wake for WakeUps {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Relaxed);
    }
}

struct Task {
    future: Pin<Box<dyn Future<Output = ()>>>,
    wake_ups: Arc<WakeUps>,
}

impl Task {
    fn falls_asleep(group: &mut Group) -> Task {
        assert_eq!(group.next_ready(), None);
        let mut task = Task { future: Box::pin(group.ready()), wake_ups: Arc::default() };
        assert!(!task.is_woken());
        task
    }

    fn is_woken(&mut self) -> bool {
        let waker = Waker::from(self.wake_ups.clone());
        let is_ready = self.future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready();
        assert_eq!(self.wake_ups.0.load(Relaxed), u64::from(is_ready));
        is_ready
    }
}

fn group_with_queue(stored: u64) -> (Group, QueueId) {
    let mut group = Group::new(tracker(100_000), &Heap::default()).unwrap();
    let journal =
        Journal { rows: (1..=stored).collect(), on_read: Journal::defer, ..Journal::new(&Lives::default()) };
    let queue = group.add_queue(journal, QueueOptions::default()).unwrap();
    group.open(queue, 1, stored).unwrap();
    (group, queue)
}

#[test]
fn idle_tasks_sleep_until_a_push() {
    let (mut group, queue) = group_with_queue(0);
    let mut tasks = [(); 3].map(|()| {
        assert!(group.pull(queue, 1).unwrap().is_empty());
        Task::falls_asleep(&mut group)
    });
    assert_eq!(tasks.each_mut().map(Task::is_woken), [false; 3]);
    group.push(queue, 1, MESSAGE_BYTES, Lives::default().body(1), Write::Committed).unwrap();
    assert_eq!(tasks.each_mut().map(Task::is_woken), [true; 3]);
}

#[test]
fn a_task_wakes_at_the_start_and_the_end_of_a_read_but_not_between() {
    let (mut group, queue) = group_with_queue(3);
    let mut task = Task::falls_asleep(&mut group);
    assert!(group.pull(queue, 1).unwrap().is_empty());
    assert!(task.is_woken());

    let mut task = Task::falls_asleep(&mut group);
    assert!(group.pull(queue, 1).unwrap().is_empty());
    assert!(!task.is_woken());
    group.store_mut(queue).unwrap().deferred.pop().unwrap().finish(Ok(()));
    assert!(task.is_woken());
}

#[test]
fn a_task_wakes_at_a_tick_and_at_the_end_of_the_group() {
    let (mut group, _) = group_with_queue(0);
    let mut task = Task::falls_asleep(&mut group);
    assert_eq!(group.next_ready(), None);
    group.tick();
    assert!(task.is_woken());

    let mut task = Task::falls_asleep(&mut group);
    drop(group);
    assert!(task.is_woken());
}

#[test]
fn a_dropped_future_frees_its_task_and_wakes_no_other() {
    let (mut group, _) = group_with_queue(0);
    let mut staying = Task::falls_asleep(&mut group);
    let Task { future, wake_ups } = Task::falls_asleep(&mut group);
    drop(future);
    assert_eq!(Arc::strong_count(&wake_ups), 1);
    assert!(!staying.is_woken());
}
