//! The program of `hosts.cpp` in Rust, with the same arguments.
#![allow(clippy::unwrap_used, reason = "a benchmark stops at an error")]

use queuecore::cursor::{self, Fetch, Message};
use queuecore::owning::{self, Page, QueueId, QueueOptions, Write};
use queuecore::usage::{Options, Reservation, Usage};
use queuecore::{Heap, Shared, group};
use std::time::Instant;

type Body = [u64; 4];
const SIZE_BYTES: u32 = 100;
const CREDIT: usize = 32;

trait Host: Sized {
    /// Also returns the tracker of its queue.
    fn new(broker: Shared<Usage>, backlog: u64) -> (Self, Shared<Usage>);
    fn push(&mut self, sequence: u64);
    fn push_and_commit(&mut self, sequence: u64, memory: Reservation<'_>);
    /// Returns the sum of the bodies of one pull.
    fn consume(&mut self) -> u64;
}

struct Journal;

fn load(sequence: u64) -> Message {
    let body: Box<Body> = Box::new([sequence, 0, 0, 0]);
    Message { sequence, user: Box::into_raw(body) as u64, size_bytes: SIZE_BYTES, redeliveries: 0 }
}

fn unload(message: &Message) -> u64 {
    // SAFETY: `load` has made the message, and this program unloads each one once.
    let body = unsafe { Box::from_raw(message.user as *mut Body) };
    body[0]
}

impl cursor::Store for Journal {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
        let mut count = 0;
        for (message, sequence) in page.iter_mut().zip(fetch.first..=fetch.last) {
            if count > 0 && (count + 1) * u64::from(SIZE_BYTES) > fetch.max_bytes {
                break;
            }
            *message = load(sequence);
            count += 1;
        }
        Ok(count as usize)
    }

    fn discard(&mut self, message: &Message) {
        unload(message);
    }
}

struct ByHand {
    group: group::Group<Journal>,
    queue: QueueId,
    batch: Vec<Message>,
}

impl Host for ByHand {
    fn new(broker: Shared<Usage>, backlog: u64) -> (Self, Shared<Usage>) {
        let mut group = group::Group::new(broker, &Heap::default()).unwrap();
        let queue = group.add_queue(Journal, QueueOptions::default()).unwrap();
        group.open(queue, 1, backlog).unwrap();
        let usage = group.usage(queue).unwrap().clone();
        (ByHand { group, queue, batch: Vec::new() }, usage)
    }

    fn push(&mut self, sequence: u64) {
        assert!(self.group.push(self.queue, load(sequence), false).unwrap());
    }

    fn push_and_commit(&mut self, sequence: u64, memory: Reservation<'_>) {
        assert!(self.group.push_reserved(self.queue, load(sequence), &mut Some(memory), true).unwrap());
        self.group.committed(self.queue, sequence).unwrap();
    }

    fn consume(&mut self) -> u64 {
        self.group.pull(self.queue, CREDIT, |message| self.batch.push(message)).unwrap();
        self.batch
            .drain(..)
            .map(|message| unload(&self.group.ack(self.queue, message.sequence).unwrap()))
            .sum()
    }
}

impl owning::Store for Journal {
    type Body = Body;
    type Error = ();

    fn read(&mut self, page: &mut Page<Body, ()>) -> Result<(), ()> {
        for sequence in page.range() {
            if !page.add(sequence, SIZE_BYTES as usize, [sequence, 0, 0, 0]) {
                break;
            }
        }
        Ok(())
    }
}

struct Owning {
    group: owning::Group<Journal>,
    queue: QueueId,
}

impl Host for Owning {
    fn new(broker: Shared<Usage>, backlog: u64) -> (Self, Shared<Usage>) {
        let mut group = owning::Group::new(broker, &Heap::default()).unwrap();
        let queue = group.add_queue(Journal, QueueOptions::default()).unwrap();
        group.open(queue, 1, backlog).unwrap();
        let usage = group.usage(queue).unwrap().clone();
        (Owning { group, queue }, usage)
    }

    fn push(&mut self, sequence: u64) {
        self.group
            .push(self.queue, sequence, SIZE_BYTES as usize, [sequence, 0, 0, 0], Write::Committed)
            .unwrap();
    }

    fn push_and_commit(&mut self, sequence: u64, memory: Reservation<'_>) {
        self.group
            .push_reserved(self.queue, sequence, memory, [sequence, 0, 0, 0], Write::Uncommitted)
            .unwrap();
        self.group.committed(self.queue, sequence).unwrap();
    }

    fn consume(&mut self) -> u64 {
        let mut deliveries = self.group.pull(self.queue, CREDIT).unwrap();
        let mut sum = 0;
        while let Some(delivery) = deliveries.next() {
            sum += delivery.ack()[0];
        }
        sum
    }
}

fn play<H: Host>(load: &str, messages: u64, is_timed: bool) {
    let broker = Usage::new(Options { limit: 1 << 30, ..Options::default() }, &Heap::default()).unwrap();
    let (mut host, usage) = H::new(broker, if load == "backlog" { messages } else { 0 });
    let mut times = vec![Instant::now(); if is_timed { 2 * messages as usize } else { 0 }];
    times.clear();
    let mut end_step = || times.extend(is_timed.then(Instant::now));
    let mut sum = 0;
    match load {
        "cache" => (1..=messages).for_each(|sequence| {
            host.push(sequence);
            end_step();
        }),
        "single" => (1..=messages).for_each(|sequence| {
            host.push(sequence);
            sum += host.consume();
        }),
        "reserved" => (1..=messages).for_each(|sequence| {
            host.push_and_commit(sequence, usage.try_acquire(SIZE_BYTES.into()).unwrap());
            sum += host.consume();
        }),
        _ => {}
    }
    while let of_pull @ 1.. = host.consume() {
        sum += of_pull;
        end_step();
    }
    assert_eq!(sum, messages * (messages + 1) / 2);
    print!(
        "{}",
        String::from_iter(times.windows(2).map(|pair| format!("{}\n", (pair[1] - pair[0]).as_nanos())))
    );
}

fn main() {
    let arguments = Vec::from_iter(std::env::args());
    let engine = if arguments[1] == "owning" { play::<Owning> } else { play::<ByHand> };
    engine(&arguments[2], arguments[3].parse().unwrap(), arguments.len() > 4);
}
