//! A page on its way from a worker to a real group, while the group's thread falls asleep or removes the queue.
//!
//! The models in the parent directory show that each read gets one reply, so here a plain thread gives that reply.
#![allow(clippy::expect_used, reason = "these are tests")]

use super::{Answer, Collector, Query, Reply, Rows, Slot, Workers};
use crate::cursor::{FETCH_STARTED, Fetch, Message, Store};
use crate::error::{Error, Result};
use crate::group::{Group, QueueId, QueueOptions};
use crate::memory::{Heap, Shared};
use crate::sync::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use crate::usage::{Options, Usage};
use loom::thread::{self, JoinHandle};
use std::sync::Arc;
use std::time::Duration;

/// Counts how often a body was freed, by either side.
type Frees = Arc<AtomicUsize>;

pub struct Page(Vec<Message>, Frees);

impl Rows for Page {
    fn take(&mut self) -> Result<Vec<Message>> {
        Ok(std::mem::take(&mut self.0))
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        self.1.fetch_add(self.0.len(), Relaxed);
    }
}

impl Query for Frees {
    type Page = Page;

    fn run(&self, _: usize, page: &mut Page) -> bool {
        page.0.push(Message { sequence: 1, size_bytes: 1, ..Message::default() });
        true
    }
}

struct Queue(Option<Shared<Slot<Frees>>>);

impl Queue {
    fn slot(&self) -> &Shared<Slot<Frees>> {
        self.0.as_ref().expect("a slot")
    }
}

impl Store for Queue {
    fn fetch(&mut self, _: &Fetch, _: &mut [Message]) -> std::result::Result<usize, i32> {
        Slot::submit(self.slot(), Page(Vec::new(), Frees::default()));
        // Takes the read out of the schedule, as a worker would, so that stopping the pool does not answer it too.
        self.slot().reader.workers.forget_waiting_reads();
        Ok(FETCH_STARTED)
    }

    fn discard(&mut self, _: &Message) {
        self.slot().query.fetch_add(1, Relaxed);
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.slot().close().iter().for_each(|message| self.discard(message));
    }
}

struct Broker {
    group: Group<Queue>,
    collector: Collector,
    workers: Shared<Workers<usize>>,
    frees: Frees,
    is_woken: Arc<AtomicBool>,
}

impl Broker {
    fn new() -> Broker {
        let (heap, is_woken) = (Heap::default(), Arc::new(AtomicBool::new(false)));
        let mut group =
            Group::new(Usage::new(Options::default(), &heap).expect("memory"), &heap).expect("memory");
        let flag = is_woken.clone();
        group.on_signal(move || flag.store(true, Relaxed)).expect("memory");
        let collector = Collector::new(&group).expect("memory");
        let workers = Shared::new(Workers::new(1, Duration::MAX), &heap).expect("memory");
        Broker { group, collector, workers, frees: Frees::default(), is_woken }
    }

    fn start_read(&mut self) -> (QueueId, Shared<Slot<Frees>>) {
        let queue = self.group.add_queue(Queue(None), QueueOptions::default()).expect("memory");
        let slot = self.collector.new_slot(queue, &self.workers, self.frees.clone()).expect("memory");
        self.group.store_mut(queue).expect("a queue").0 = Some(slot.clone());
        self.group.open(queue, 1, 1).expect("memory");
        assert_eq!(self.group.pull(queue, 1, |_| {}), Ok(0));
        assert!(slot.has_read());
        (queue, slot)
    }

    fn next_ready(&mut self) -> Option<QueueId> {
        self.collector.next_ready(&mut self.group, |queue| queue.0.as_deref()).expect("a valid state")
    }

    /// Calls `next_ready` while the other thread runs, and again afterwards only if a wake-up has asked for that.
    fn next_ready_or_sleep(&mut self, other: JoinHandle<()>) -> Option<QueueId> {
        let ready = self.next_ready();
        other.join().expect("no panic");
        ready.or_else(|| if self.is_woken.load(Relaxed) { self.next_ready() } else { None })
    }
}

fn complete(slot: Shared<Slot<Frees>>) {
    let mut page = Page(Vec::new(), slot.query.clone());
    let has_succeeded = slot.query.run(0, &mut page);
    Box::new(slot).complete(Answer { has_succeeded, rows: Box::new(page) });
}

/// The stack of loom's first thread is too small for a whole group.
fn model(test: fn(Broker)) {
    let mut model = loom::model::Builder::new();
    model.max_branches = 20_000;
    model.preemption_bound.get_or_insert(3);
    model.check(move || {
        let event_loop = thread::Builder::new().stack_size(1 << 17).spawn(move || test(Broker::new()));
        event_loop.expect("a thread").join().expect("no panic");
    });
}

#[test]
fn the_loop_does_not_sleep_through_a_page() {
    model(|mut broker| {
        let (queue, slot) = broker.start_read();
        assert_eq!(broker.next_ready_or_sleep(thread::spawn(|| complete(slot))), Some(queue));
        assert_eq!(broker.group.pull(queue, 1, |_| {}), Ok(1));
        assert_eq!(broker.frees.load(Relaxed), 0);
    });
}

#[test]
fn the_loop_does_not_sleep_through_a_timeout() {
    model(|mut broker| {
        let (queue, slot) = broker.start_read();
        assert_eq!(
            broker.next_ready_or_sleep(thread::spawn(|| Box::new(slot).fail(Error::Timeout))),
            Some(queue)
        );
        assert_eq!(broker.group.pull(queue, 1, |_| {}), Err(Error::ReadFailed(super::TIMED_OUT)));
    });
}

#[test]
fn a_page_that_misses_its_batch_is_not_forgotten_when_the_pool_stops() {
    model(|mut broker| {
        let [(first, first_slot), (second, second_slot)] = [(); 2].map(|()| broker.start_read());
        complete(first_slot);
        assert_eq!(broker.next_ready(), Some(first));
        let workers = broker.workers.clone();
        let pool = thread::spawn(move || {
            complete(second_slot);
            workers.stop();
            workers.run_timer(|_| {});
        });
        assert_eq!(broker.next_ready_or_sleep(pool), Some(second));
    });
}

#[test]
fn a_page_is_freed_once_when_its_queue_is_removed() {
    model(|mut broker| {
        let (queue, slot) = broker.start_read();
        let worker = thread::spawn(|| complete(slot));
        broker.next_ready();
        broker.group.remove_queue(queue).expect("a queue");
        assert_eq!(broker.next_ready_or_sleep(worker), None);
        assert_eq!(broker.frees.load(Relaxed), 1);
    });
}

#[test]
fn a_page_is_freed_once_when_its_group_is_destroyed() {
    model(|mut broker| {
        let ((_, slot), frees) = (broker.start_read(), broker.frees.clone());
        let worker = thread::spawn(|| complete(slot));
        drop(broker);
        worker.join().expect("no panic");
        assert_eq!(frees.load(Relaxed), 1);
    });
}
