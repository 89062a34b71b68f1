//! Checks every interleaving of a read that completes while the group's thread goes to sleep or drops the group.
#![allow(clippy::expect_used, reason = "these are tests")]

use super::page::ReadId;
use super::{Group, Page, QueueId, Store};
use crate::cursor::Fetch;
use crate::memory::Heap;
use crate::sync::Ordering::SeqCst;
use crate::usage::{Options, Usage};
use loom::sync::Arc;
use loom::sync::atomic::AtomicBool;
use loom::thread;
use std::task::{Context, Waker};

struct Empty;

impl Store for Empty {
    type Body = Arc<()>;
    type Error = ();

    fn read(&mut self, _: &mut Page<Arc<()>, ()>) -> Result<(), ()> {
        Ok(())
    }
}

/// The stack of loom's first thread is too small for a whole group.
fn model(test: fn()) {
    let mut model = loom::model::Builder::new();
    model.max_branches = 10_000;
    model.check(move || {
        let dispatcher = thread::Builder::new().stack_size(1 << 17).spawn(test).expect("a thread");
        dispatcher.join().expect("no panic");
    });
}

fn group() -> Group<Empty> {
    let heap = Heap::default();
    Group::new(Usage::new(Options::default(), &heap).expect("memory"), &heap).expect("memory")
}

/// The page is for a removed queue, which keeps the model small.
fn finish_on_another_thread(group: &Group<Empty>, body: Arc<()>) -> thread::JoinHandle<()> {
    let id = ReadId { queue: QueueId::from_bits(1).expect("not 0"), number: 1 };
    let mut page =
        Page::new(id, Fetch { first: 1, last: 1, max_bytes: 1 }, 1, &group.mailbox).expect("memory");
    page.add(1, 1, body);
    thread::spawn(move || page.finish(Ok(())))
}

#[test]
fn a_thread_that_falls_asleep_takes_the_page_or_is_woken() {
    model(|| {
        let (mut group, is_woken) = (group(), Arc::new(AtomicBool::new(false)));
        let flag = is_woken.clone();
        group.on_signal(move || flag.store(true, SeqCst)).expect("memory");
        let reader = finish_on_another_thread(&group, Arc::new(()));
        assert_eq!(group.next_ready(), None);
        reader.join().expect("no panic");
        assert!(!group.mailbox.has_results() || is_woken.load(SeqCst));
    });
}

#[test]
fn the_future_completes_for_a_page() {
    model(|| {
        let mut group = group();
        let reader = finish_on_another_thread(&group, Arc::new(()));
        let future = std::pin::pin!(group.ready());
        reader.join().expect("no panic");
        assert!(future.poll(&mut Context::from_waker(Waker::noop())).is_ready());
    });
}

#[test]
fn no_body_stays_in_the_mailbox_of_a_dropped_group() {
    model(|| {
        let (group, body) = (group(), Arc::new(()));
        let _of_another_page = group.mailbox.clone();
        let reader = finish_on_another_thread(&group, body.clone());
        drop(group);
        reader.join().expect("no panic");
        assert_eq!(Arc::strong_count(&body), 1);
    });
}

/// One task sleeps, and another repeats a pull that returns nothing, while a third thread creates work for them.
fn an_idle_pull_hides_no_work(make_work: fn(&Group<Empty>) -> thread::JoinHandle<()>) {
    let (mut group, mut context) = (group(), Context::from_waker(Waker::noop()));
    let queue = group.add_queue(Empty, super::QueueOptions::default()).expect("memory");
    let pull = |group: &mut Group<Empty>| assert!(group.pull(queue, 1).expect("no read").is_empty());
    pull(&mut group);
    let mut future = std::pin::pin!(group.ready());
    pull(&mut group);
    assert_eq!(group.next_ready(), None);
    assert!(future.as_mut().poll(&mut context).is_pending());

    let worker = make_work(&group);
    pull(&mut group);
    worker.join().expect("no panic");
    assert!(future.poll(&mut context).is_ready());
}

#[test]
fn an_idle_pull_hides_no_page_from_a_task_that_sleeps() {
    model(|| an_idle_pull_hides_no_work(|group| finish_on_another_thread(group, Arc::new(()))));
}

#[test]
fn an_idle_pull_hides_no_post_from_a_task_that_sleeps() {
    model(|| {
        an_idle_pull_hides_no_work(|group| {
            let inbox = group.raw.inbox().clone();
            thread::spawn(move || inbox.post(crate::group::Event::Shortage))
        });
    });
}

#[test]
fn a_task_sleeps_through_next_ready_unless_a_page_is_left() {
    model(|| {
        let mut group = group();
        let future = std::pin::pin!(group.ready());
        let reader = finish_on_another_thread(&group, Arc::new(()));
        assert_eq!(group.next_ready(), None);
        reader.join().expect("no panic");
        let is_woken = future.poll(&mut Context::from_waker(Waker::noop())).is_ready();
        assert!(is_woken || group.raw.inbox().is_armed() && !group.mailbox.has_results());
    });
}
