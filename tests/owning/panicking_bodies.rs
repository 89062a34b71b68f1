//! A page whose bodies all panic when they are dropped. A second panic during the unwinding would abort the process.

use crate::host::tracker;
use queuecore::Heap;
use queuecore::owning::{Group, Page, QueueId, QueueOptions, Store};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// The count of the pointer tells how many have not been dropped.
struct Body(#[expect(dead_code, reason = "it is only counted")] Arc<()>);

impl Drop for Body {
    fn drop(&mut self) {
        panic!("the body's destructor");
    }
}

#[derive(Default)]
struct Deferring(Option<Page<Body, ()>>);

impl Store for Deferring {
    type Body = Body;
    type Error = ();

    fn read(&mut self, page: &mut Page<Body, ()>) -> Result<(), ()> {
        self.0 = Some(page.defer());
        Ok(())
    }
}

struct Broker {
    group: Group<Deferring>,
    bodies: Arc<()>,
}

impl Broker {
    fn new() -> Broker {
        Broker { group: Group::new(tracker(100_000), &Heap::default()).unwrap(), bodies: Arc::default() }
    }

    /// Adds a queue, and fills its first page with three bodies.
    fn read(&mut self) -> (QueueId, Page<Body, ()>) {
        let queue = self.group.add_queue(Deferring::default(), QueueOptions::default()).unwrap();
        self.group.open(queue, 1, 1000).unwrap();
        assert!(self.group.pull(queue, 10).unwrap().next().is_none());
        let mut page = self.group.store_mut(queue).unwrap().0.take().unwrap();
        (1..=3).for_each(|sequence| assert!(page.add(sequence, 10, Body(self.bodies.clone()))));
        (queue, page)
    }
}

#[track_caller]
fn assert_one_panic_and_no_leak(bodies: &Arc<()>, call: impl FnOnce()) {
    let payload = catch_unwind(AssertUnwindSafe(call)).unwrap_err();
    assert_eq!(payload.downcast_ref(), Some(&"the body's destructor"));
    assert_eq!(Arc::strong_count(bodies), 1);
}

#[test]
fn discarding_the_page_of_a_removed_queue_does_not_abort() {
    let mut broker = Broker::new();
    let (queue, page) = broker.read();
    broker.group.remove_queue(queue).unwrap();
    page.finish(Ok(()));
    assert_one_panic_and_no_leak(&broker.bodies, || _ = broker.group.next_ready());
    assert_eq!(broker.group.next_ready(), None);
}

#[test]
fn failing_a_page_does_not_abort_or_stall_its_queue() {
    type Failure = fn(Page<Body, ()>, &Arc<()>);
    let failures: [Failure; 3] = [
        |page, _| drop(page),
        |page, _| page.finish(Err(())),
        |mut page, bodies| _ = page.add(1, 10, Body(bodies.clone())),
    ];
    for fail in failures {
        let mut broker = Broker::new();
        let (queue, page) = broker.read();
        assert_one_panic_and_no_leak(&broker.bodies, || fail(page, &broker.bodies));
        assert_eq!(broker.group.next_ready(), Some(queue));
    }
}

#[test]
fn dropping_a_group_with_finished_pages_does_not_abort() {
    let mut broker = Broker::new();
    for (_, page) in [broker.read(), broker.read()] {
        page.finish(Ok(()));
    }
    assert_one_panic_and_no_leak(&broker.bodies, || drop(broker.group));
}
