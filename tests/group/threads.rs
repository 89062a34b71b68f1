//! Two dispatchers that sleep on their signals, and producers that block.

use crate::broker::{Host, KIB, MIB, tracker};
use queuecore::group::QueueId;
use queuecore::usage::Reservation;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Barrier, mpsc};
use std::thread;
use std::time::Duration;

const MESSAGES: u64 = 2000;

enum Event {
    Signal,
    Publish(Reservation<'static>),
    Stop,
}

/// Nobody consumes at its queue, and it has no timer. So the producers get bytes only if their waits reach this thread.
fn dispatch(mut host: Host, queue: QueueId, events: mpsc::Receiver<Event>) -> Host {
    loop {
        assert_eq!(host.ready(), []);
        match events.recv().unwrap() {
            Event::Signal => {}
            Event::Publish(bytes) => {
                let journal = host.journal(queue);
                journal.last += 1;
                journal.message_bytes = bytes.bytes();
                let message = journal.message(journal.last);
                host.group.push_reserved(queue, message, &mut Some(bytes), false).unwrap();
                // Each queue caches again, and so gets in the way of the next large message.
                if message.sequence.is_multiple_of(50) {
                    host.group.clear(queue).unwrap();
                }
            }
            Event::Stop => return host,
        }
    }
}

#[test]
fn producers_that_block_get_the_memory_of_caches_in_both_groups() {
    let broker = tracker(100 * KIB, None);
    let dispatchers = [(); 2].map(|()| {
        let mut host = Host::new(&broker);
        let queue = host.add(KIB);
        let usage = host.group.usage(queue).unwrap().clone();
        let (sender, events) = mpsc::channel();
        let (signal, publish) = (sender.clone(), sender.clone());
        host.group.on_signal(move || _ = signal.send(Event::Signal)).unwrap();
        let producer = thread::spawn(move || {
            for number in 0..MESSAGES {
                let bytes = usage.acquire(if number % 30 == 29 { 60 * KIB } else { 2 * KIB }, None).unwrap();
                publish.send(Event::Publish(bytes.into_owned())).unwrap();
            }
        });
        (producer, sender, queue, thread::spawn(move || dispatch(host, queue, events)))
    });
    let dispatchers = dispatchers.map(|(producer, sender, queue, thread)| {
        producer.join().unwrap();
        (sender, queue, thread)
    });
    for (sender, queue, thread) in dispatchers {
        sender.send(Event::Stop).unwrap();
        assert_eq!(thread.join().unwrap().journal(queue).last, MESSAGES);
    }
    assert_eq!(broker.bytes(), 0);
}

/// Two consumers keep 90 % of the limit in flight, and take a new message for each acknowledgement.
#[test]
fn a_large_reservation_is_granted_beside_the_windows_of_fast_consumers() {
    const WINDOW: usize = 460;
    const DEADLINE: Duration = Duration::from_secs(60);
    for _ in 0..10 {
        let broker = tracker(16 * MIB, None);
        broker.set_stall_timeout(DEADLINE);
        let (windows_are_full, is_done) = (Barrier::new(3), AtomicBool::new(false));
        let consume = || {
            let mut host = Host::new(&broker);
            let queue = host.add(16 * KIB);
            host.group.open(queue, 1, 1 << 40).unwrap();
            let mut in_flight = VecDeque::from(host.hold(queue, WINDOW));
            windows_are_full.wait();
            while !is_done.load(Relaxed) {
                host.ack(queue, in_flight.pop_front().as_slice());
                host.ready();
                in_flight.extend(host.hold(queue, WINDOW - in_flight.len()));
            }
        };
        let granted = thread::scope(|scope| {
            scope.spawn(consume);
            scope.spawn(consume);
            windows_are_full.wait();
            let granted = broker.acquire(6 * MIB, Some(DEADLINE)).map(drop);
            is_done.store(true, Relaxed);
            granted
        });
        assert_eq!(granted, Ok(()));
        assert_eq!(broker.bytes(), 0);
    }
}
