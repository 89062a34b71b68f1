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
fn a_pull_without_credit_neither_reads_nor_counts_as_a_consumer() {
    let mut host = Host::new(&tracker(MIB, None));
    let queue = host.add_backlog(KIB);
    assert_eq!(host.pull(queue, 0), []);
    assert_eq!((host.tick(3), host.reads(queue), host.group.stats().reading), (vec![], 0, 0));
}

#[test]
fn a_failed_pull_is_retried_within_two_ticks() {
    let mut host = Host::new(&tracker(MIB, None));
    let queue = host.add_backlog(KIB);
    host.journal(queue).is_broken = true;
    assert_eq!(host.group.pull(queue, 1, |_| {}), Err(Error::Store(5)));
    host.push(queue, 1);
    assert_eq!(host.ready(), [], "a retry without a pause would be a busy loop");
    assert_eq!((host.tick(2), host.tick(5)), (vec![queue], vec![]));
    host.journal(queue).is_broken = false;
    assert_eq!(host.pull(queue, 1), [1]);
}

/// Adds a queue whose consumer takes messages until the broker has no more memory for it.
fn add_starved(host: &mut Host) -> QueueId {
    let queue = host.add_backlog(4 * KIB);
    host.hold(queue, 10_000);
    host.ready();
    assert_eq!(host.group.queue_stats(queue).unwrap().last_wait, Some(Wait::Parent));
    queue
}

#[test]
fn consumers_that_have_left_do_not_keep_another_group_waiting_for_memory() {
    let broker = filled(100 * MIB, 96);
    let (mut first, mut second) = (Host::new(&broker), Host::new(&broker));
    (0..98).for_each(|_| _ = first.add(KIB));
    let (leaving, waiter) = (add_starved(&mut first), add_starved(&mut second));
    assert_eq!((first.group.stats().waiting, second.group.stats().waiting), (1, 1));

    first.group.consumers_left(leaving).unwrap();
    assert_eq!(first.group.stats().waiting, 0);
    assert!(first.eventually(|_| second.tick(1) == [waiter] && !second.pull(waiter, 1).is_empty()));
}

#[test]
fn a_sleeping_group_is_woken_when_its_queue_gets_memory() {
    for awaits_future in [false, true] {
        let broker = filled(100 * MIB, 96);
        let mut host = Host::new(&broker);
        let waiter = add_starved(&mut host);
        if awaits_future {
            let (mut future, mut context) = (pin!(host.group.ready()), Context::from_waker(Waker::noop()));
            assert!(future.as_mut().poll(&mut context).is_pending());
            broker.decrease(96 * MIB).unwrap();
            assert!(future.poll(&mut context).is_ready());
        } else {
            broker.decrease(96 * MIB).unwrap();
            assert_eq!(host.signals(), 1);
        }
        assert_eq!(host.ready(), [waiter]);
        assert_eq!(host.pull(waiter, 1).len(), 1);
    }
}

#[test]
fn a_turn_that_no_pull_uses_goes_to_the_next_queue() {
    let mut host = Host::new(&filled(10 * KIB, 100));
    let queues = [(); 3].map(|()| host.add_backlog_with(KIB, QueueOptions::default().with_hard_limit(true)));
    assert_eq!(queues.map(|queue| host.pull(queue, 1).len()), [1, 0, 0]);
    host.ready();
    host.ack(queues[0], &[1]);
    assert_eq!(host.ready(), [queues[1]]);
    assert!(host.tick(10).contains(&queues[2]));
    assert_eq!(host.pull(queues[2], 1), [1]);
}

#[test]
fn a_repeated_pull_does_not_lose_its_place_in_the_line_for_memory() {
    let mut host = Host::new(&filled(1000 * KIB, 100));
    let options = QueueOptions::default().with_hard_limit(true);
    let borrower = host.add_backlog_with(100 * KIB, options);
    let waiters = [(); 40].map(|()| host.add_backlog_with(KIB, options));
    assert_eq!(host.pull(borrower, 1), [1]);
    waiters.iter().for_each(|queue| assert_eq!(host.pull(*queue, 1), []));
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
