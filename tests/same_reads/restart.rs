//! The restart of `run.sh`, through the owning group of Rust.

use queuecore::Heap;
use queuecore::owning::{Group, Page, QueueId, QueueOptions, Store};
use queuecore::usage::{Options, Usage};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::convert::Infallible;

type Pages = RefCell<VecDeque<Page<(), Infallible>>>;
type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

struct Deferring<'a>(&'a Pages);

impl Store for Deferring<'_> {
    type Body = ();
    type Error = Infallible;

    fn read(&mut self, page: &mut Page<(), Infallible>) -> std::result::Result<(), Infallible> {
        Ok(self.0.borrow_mut().push_back(page.defer()))
    }
}

fn finish_oldest_read(pending: &Pages) {
    if let Some(mut page) = pending.borrow_mut().pop_front() {
        _ = page.range().all(|sequence| page.add(sequence, 1024, ()));
        page.finish(Ok(()));
    }
}

fn pull(group: &mut Group<Deferring<'_>>, queue: QueueId, in_flight: &mut Vec<(QueueId, u64)>) -> Result<()> {
    let mut deliveries = group.pull(queue, 20)?;
    while let Some(delivery) = deliveries.next() {
        in_flight.push((queue, delivery.sequence()));
    }
    Ok(())
}

fn main() -> Result<()> {
    let numbers = std::env::args().skip(1).map(|word| Ok(word.parse()?)).collect::<Result<Vec<u64>>>()?;
    let [queues, limit_mib, backlog, turns] = numbers[..].try_into()?;
    let (heap, pending, mut in_flight) = (Heap::default(), Pages::default(), Vec::new());
    let mut group =
        Group::new(Usage::new(Options { limit: limit_mib << 20, ..Options::default() }, &heap)?, &heap)?;
    for _ in 0..queues {
        let queue = group.add_queue(Deferring(&pending), QueueOptions::default())?;
        group.open_counted(queue, 1, backlog, backlog)?;
        pull(&mut group, queue, &mut in_flight)?;
    }
    let (mut iteration, mut acknowledged) = (0, 0);
    while acknowledged < queues * backlog {
        if iteration % 20 == 0 {
            group.tick();
        }
        for turn in 1..=64 {
            if (iteration * 64 + turn) % turns == 0 {
                finish_oldest_read(&pending);
            }
            if let Some(queue) = group.next_ready() {
                pull(&mut group, queue, &mut in_flight)?;
            }
        }
        for (queue, sequence) in in_flight.drain(..) {
            _ = group.sent(queue, sequence)?;
            _ = group.ack(queue, sequence)?;
            acknowledged += 1;
        }
        iteration += 1;
    }
    Ok(println!("{}", group.stats().fetches))
}
