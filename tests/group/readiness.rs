//! Which queues `next_ready` returns, and when the signal comes.

use crate::broker::{Host, KIB, MIB, filled, tracker};
use queuecore::Error;
use queuecore::cursor::Wait;
use queuecore::group::{QueueId, QueueOptions};
use std::pin::pin;
use std::task::{Context, Waker};

#[test]
fn a_queue_is_ready_once_after_each_pull_when_it_has_a_message() {
    let mut host = Host::new(&tracker(MIB, None));
    let queue = host.add_cached(2);
    assert_eq!(host.ready(), [], "it has no consumers");
    assert_eq!(host.pull(queue, 1), [1]);
    assert_eq!(host.ready(), [queue]);
    assert_eq!(host.ready(), []);
    // After a pull that has used up its credit, a partial batch, and an empty one.
    for (credit, pushes) in [(1, 1), (5, 0), (5, 1)] {
        host.pull(queue, credit);
        assert_eq!(host.ready(), []);
        host.push(queue, 1);
        assert_eq!(host.ready(), [queue]);
        host.pull(queue, 1 - pushes);
    }
}

#[test]
fn a_requeue_and_a_commit_make_a_queue_ready() {
    let mut host = Host::new(&tracker(MIB, None));
    let queue = host.add_cached(1);
    host.pull(queue, 1);
    host.group.requeue(queue, 1).unwrap();
    assert_eq!(host.ready(), [queue]);

    let message = host.journal(queue).message(2);
    host.group.push(queue, message, true).unwrap();
    assert_eq!(host.hold(queue, 2), [1]);
    host.ready();
    host.group.committed(queue, 2).unwrap();
    assert_eq!(host.ready(), [queue]);
}

#[test]
fn queues_take_turns() {
    let mut host = Host::new(&tracker(100 * MIB, None));
    let queues = [(); 3].map(|()| host.add_backlog(KIB));
    queues.iter().for_each(|queue| _ = host.pull(*queue, 1));
    for expected in queues.iter().cycle().take(9) {
        assert_eq!(host.group.next_ready(), Some(*expected));
        host.pull(*expected, 1);
    }
}

#[test]
fn a_pull_without_credit_does_nothing() {
    let mut host = Host::new(&filled(100 * MIB, 80));
    let queue = host.add(KIB);
    assert_eq!((host.pull(queue, 0), host.push(queue, 1)), (vec![], 0), "there are no consumers yet");
    for _ in 0..100 {
        let in_flight = host.pull(queue, 1);
        host.ack(queue, &in_flight);
        host.pull(queue, 0);
        assert_eq!(host.push(queue, 1), 1);
    }
}

#[test]
fn a_queue_whose_pull_has_failed_is_ready_after_two_ticks() {
    let mut host = Host::new(&tracker(MIB, None));
    let queue = host.add_backlog(KIB);
    host.journal(queue).is_broken = true;
    assert_eq!(host.group.pull(queue, 1, |_| {}), Err(Error::Store(5)));
    host.push(queue, 1);
    assert_eq!((host.tick(1), host.tick(1), host.tick(5)), (vec![], vec![queue], vec![]));
    host.journal(queue).is_broken = false;
    assert_eq!(host.pull(queue, 1), [1]);
}

/// The first queue has borrowed so much that the second one waits with half a batch of 100.
fn borrower_and_waiter(first: &mut Host, second: &mut Host) -> (QueueId, QueueId, usize) {
    (0..98).for_each(|_| _ = first.add(KIB));
    let (borrower, waiter) = (first.add_backlog(4 * KIB), second.add_backlog(4 * KIB));
    // Its consumers have come back, so no eviction follows when they leave again.
    first.pull(borrower, 1);
    first.group.consumers_left(borrower).unwrap();
    first.hold(borrower, 10_000);
    let in_flight = second.hold(waiter, 100).len();
    assert_eq!(second.group.queue_stats(waiter).unwrap().last_wait, Some(Wait::Parent));
    second.ready();
    (borrower, waiter, in_flight)
}

#[test]
fn consumers_that_leave_return_their_messages_and_hand_their_room_on() {
    let broker = filled(100 * MIB, 96);
    let tenants = [(); 2].map(|()| tracker(0, Some(&broker)));
    let [mut first, mut second] = tenants.each_ref().map(Host::new);
    let (borrower, waiter, in_flight) = borrower_and_waiter(&mut first, &mut second);
    assert_eq!((first.group.stats().waiting, second.group.stats().waiting), (1, 1));

    first.group.consumers_left(borrower).unwrap();
    assert_eq!((second.signals(), second.ready(), first.ready()), (1, vec![waiter], vec![]));
    assert_eq!(second.hold(waiter, 100 - in_flight).len(), 100 - in_flight);
    assert_eq!((first.group.stats().waiting, second.group.stats().waiting), (0, 0));

    let mut again = Vec::new();
    first.group.pull(borrower, 1, |message| again.push((message.sequence, message.redeliveries))).unwrap();
    assert_eq!(again, [(1, 2)]);
}

#[test]
fn a_turn_that_no_pull_uses_goes_to_the_next_queue() {
    let mut host = Host::new(&filled(10 * KIB, 100));
    let queues = [(); 3].map(|()| host.add_backlog_with(KIB, QueueOptions::default().with_hard_limit(true)));
    assert_eq!(queues.map(|queue| host.pull(queue, 1).len()), [1, 0, 0]);
    host.ready();
    host.ack(queues[0], &[1]);
    assert_eq!(host.ready(), [queues[1]]);
    assert_eq!((host.tick(1), host.tick(1)), (vec![], vec![queues[2]]));
    assert_eq!(host.pull(queues[2], 1), [1]);
}

#[test]
fn a_queue_that_waits_keeps_its_place_when_quotas_change() {
    let mut host = Host::new(&filled(1000 * KIB, 100));
    let options = QueueOptions::default().with_hard_limit(true);
    let borrower = host.add_backlog_with(100 * KIB, options);
    let waiters = [(); 40].map(|()| host.add_backlog_with(KIB, options));
    assert_eq!(host.pull(borrower, 1), [1]);
    waiters.iter().for_each(|queue| assert_eq!(host.pull(*queue, 1), []));
    // Its requests are from when it shared the pages with one queue, not with 40.
    assert_eq!(host.pull(waiters[0], 1), []);
    host.ready();
    host.ack(borrower, &[1]);
    assert_eq!(host.group.next_ready(), Some(waiters[0]));
}

#[test]
fn the_calls_of_a_group_never_run_its_own_signal() {
    let mut host = Host::new(&tracker(MIB, None));
    let queue = host.add(KIB);
    for credit in [1, 2] {
        host.hold(queue, credit);
        host.ready();
        host.push(queue, 1);
        assert_eq!((host.signals(), host.ready()), (0, vec![queue]));
    }
}

#[test]
fn the_ready_future_completes_after_a_push_and_after_another_group_frees_memory() {
    let broker = filled(100 * MIB, 96);
    let (mut first, mut second) = (Host::new(&broker), Host::new(&broker));
    let (borrower, waiter, _) = borrower_and_waiter(&mut first, &mut second);
    let mut context = Context::from_waker(Waker::noop());

    let mut future = pin!(second.group.ready());
    assert!(future.as_mut().poll(&mut context).is_pending());
    second.push(waiter, 1);
    assert!(future.poll(&mut context).is_ready());

    let mut future = pin!(second.group.ready());
    assert!(future.as_mut().poll(&mut context).is_pending());
    first.group.consumers_left(borrower).unwrap();
    assert!(future.poll(&mut context).is_ready());
    assert!(pin!(second.group.ready()).poll(&mut context).is_ready(), "the queue is still ready");
}

#[test]
fn a_repeated_pull_at_a_full_broker_notices_that_producers_have_filled_its_queue() {
    let broker = tracker(1000 * KIB, None);
    let mut host = Host::new(&broker);
    let queue = host.add_backlog_with(KIB, QueueOptions::default().with_limit(2000 * KIB));
    while !host.pull(queue, 100).is_empty() {}
    assert_eq!(host.group.queue_stats(queue).unwrap().last_wait, Some(Wait::Parent));
    host.group.usage(queue).unwrap().increase(1000 * KIB).unwrap();
    assert_eq!(host.pull(queue, 100), []);
    assert_eq!(host.group.queue_stats(queue).unwrap().last_wait, Some(Wait::Memory));
}
