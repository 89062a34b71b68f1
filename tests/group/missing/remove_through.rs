//! The contract of `remove_through`. No test deletes the removed rows, because the queue must not rely on that.

use super::{Broker, message, missing};
use queuecore::cursor::Wait;

impl Broker {
    pub(super) fn remove_through(&mut self, sequence: u64) {
        self.group.remove_through(self.queue, sequence).unwrap();
    }
}

#[test]
fn cached_and_stored_messages_go_without_a_read() {
    for step in [1, 7] {
        let mut broker = Broker::new((1..=100).map(|number| number * step), &[]);
        assert_eq!(broker.pull(), Ok(Some(step)));
        broker.acknowledge(step);
        broker.remove_through(90 * step);
        assert_eq!(broker.memory.bytes(), 0);
        assert_eq!(broker.drain(), None);
        broker.assert_has_delivered([1].into_iter().chain(91..=100).map(|number| number * step));
        assert_eq!(broker.reads(), 2);
    }
}

#[test]
fn a_huge_backlog_goes_at_once() {
    let (mut broker, last) = (Broker::new([], &[]), 1 << 60);
    broker.group.open_counted(broker.queue, 1, last, last).unwrap();
    broker.store().sequences.extend([1, last - 1, last]);
    broker.remove_through(last - 1);
    assert_eq!(broker.drain(), None);
    broker.assert_has_delivered([last]);
}

#[test]
fn a_later_message_is_never_hidden() {
    let mut broker = Broker::new([], &[]);
    broker.remove_through(u64::MAX);
    broker.publish(1..=5, &[]);
    broker.remove_through(u64::MAX);
    broker.publish(6..=7, &[]);
    broker.remove_through(3);
    assert_eq!(broker.reject(true), 6);
    assert_eq!(broker.drain(), None);
    broker.assert_has_delivered(6..=7);
}

#[test]
fn a_message_in_flight_can_be_acknowledged_but_does_not_return() {
    let mut broker = Broker::new(1..=20, &[]);
    (1..=6).for_each(|sequence| assert_eq!(broker.pull(), Ok(Some(sequence))));
    let queue = broker.queue;
    broker.group.requeue(queue, 1).unwrap();
    broker.remove_through(15);
    assert_eq!(broker.group.queue_stats(queue).unwrap().held, 5);
    broker.acknowledge(2);
    broker.group.put_back(queue, 3).unwrap();
    broker.group.release_body(queue, 4).unwrap();
    broker.group.requeue(queue, 4).unwrap();
    broker.group.consumers_left(queue).unwrap();
    assert_eq!(broker.memory.bytes(), 0);
    assert_eq!(broker.drain(), None);
    broker.assert_has_delivered([2].into_iter().chain(16..=20));
}

#[test]
fn an_uncommitted_message_goes_but_its_write_must_still_end() {
    let mut broker = Broker::new(1..=3, &[]);
    let queue = broker.queue;
    (4..=6).for_each(|sequence| _ = broker.group.push(queue, message(sequence), true).unwrap());
    broker.store().sequences.extend(4..=6);
    broker.remove_through(5);
    assert_eq!(broker.run(10), None);
    assert_eq!(broker.group.queue_stats(queue).unwrap().last_wait, Some(Wait::Commit));
    broker.group.committed(queue, 6).unwrap();
    broker.group.aborted(queue, 5).unwrap();
    broker.group.committed(queue, 4).unwrap();
    assert_eq!(broker.drain(), None);
    broker.assert_has_delivered([6]);
}

#[test]
fn covering_a_removed_message_hides_no_loss() {
    let mut broker = Broker::new(1..=100, &[50]);
    broker.remove(&[2]);
    broker.remove_through(3);
    assert_eq!(broker.drain(), missing(50, 50, 1));
}

#[test]
fn it_ends_a_stop_only_at_the_messages_that_it_covers() {
    let mut broker = Broker::new(1..=100, &[3, 8]);
    assert_eq!(broker.drain(), missing(3, 8, 2));
    broker.remove_through(5);
    assert_eq!(broker.drain(), missing(8, 8, 1));
    broker.remove_through(8);
    assert_eq!(broker.missing(), 0);
    assert_eq!(broker.drain(), None);
    broker.assert_has_delivered([1, 2, 6, 7].into_iter().chain(9..=100));
}
