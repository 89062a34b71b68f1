//! The load generator: a thread per connection, and a check that every message arrives exactly once.

use crate::Result;
use crate::client::Client;
use std::io::Write;
use std::net::{Shutdown, SocketAddr};
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime};
use std::{mem, thread};

/// The number of queues. Each has one producer connection and one consumer connection.
pub const QUEUES: usize = 16;
/// The maximum number of unacknowledged messages per consumer.
pub const PREFETCH: usize = 100;

/// When a producer stops.
#[derive(Clone, Copy)]
pub enum Length {
    Time(Duration),
    /// The total for all queues, which must be a multiple of [`QUEUES`].
    Messages(usize),
}

/// What the producers send.
#[derive(Clone, Copy)]
pub struct Load {
    pub length: Length,
    pub body_size: usize,
    /// The maximum number of unconfirmed messages per producer.
    pub window: usize,
    pub deduplication_ids: bool,
}

/// The connections that take part in a phase.
#[derive(Clone, Copy, PartialEq)]
pub enum Phase {
    /// Producers and consumers at the same time.
    Live,
    /// Only producers.
    Fill,
    /// Only consumers, which receive the messages of an earlier `Fill` of the same [`Run`].
    Drain,
}

/// The result of a phase.
#[derive(Default)]
pub struct Outcome {
    pub consumed: usize,
    /// The time from each SEND to its receipt, in no particular order.
    pub confirm_latencies: Vec<Duration>,
    /// The time until the last DISCONNECT was confirmed, excluding connection setup.
    pub elapsed: Duration,
}

/// One set of messages.
///
/// A body consists of the run's tag, the queue, the message's number within the queue, a flag that marks the last
/// message, and padding. A consumer can therefore detect lost, repeated, misrouted and corrupt messages by itself.
/// It does not check their order, because ActiveMQ delivers parts of a backlog out of order.
pub struct Run {
    address: SocketAddr,
    load: Load,
    tag: u64,
}

const NUMBER_DIGITS: usize = 10;
const LAST: u8 = b'!';
const PADDING: u8 = b'x';

impl Run {
    /// Prepares a run whose messages and deduplication IDs differ from those of all earlier runs.
    pub fn new(address: SocketAddr, load: Load) -> Result<Run> {
        Ok(Run { address, load, tag: SystemTime::UNIX_EPOCH.elapsed()?.as_micros().try_into()? })
    }

    /// Runs one phase to completion. The first error on any connection stops the others and is returned.
    pub fn execute(&self, phase: Phase) -> Result<Outcome> {
        type Role = fn(&Run, Client, usize) -> Result<Outcome>;
        let roles: &[(&str, Role)] = match phase {
            Phase::Live => &[("consumer", Run::consume), ("producer", Run::produce)],
            Phase::Fill => &[("producer", Run::produce)],
            Phase::Drain => &[("consumer", Run::consume)],
        };
        let (mut connections, mut sockets) = (Vec::new(), Vec::new());
        for role in roles {
            for queue in 0..QUEUES {
                let client = Client::connect(self.address)?;
                sockets.push(client.socket()?);
                connections.push((role, client, queue));
            }
        }
        thread::scope(|scope| {
            let (sender, results) = mpsc::channel();
            let start = Instant::now();
            for ((name, role), client, queue) in connections {
                let sender = sender.clone();
                scope.spawn(move || {
                    let result = role(self, client, queue);
                    _ = sender.send(result.map_err(|error| format!("{name} of queue {queue}: {error}")));
                });
            }
            drop(sender);
            let outcomes = results.iter().collect::<std::result::Result<Vec<_>, _>>();
            let elapsed = start.elapsed();
            for socket in &sockets {
                _ = socket.shutdown(Shutdown::Both);
            }
            let mut total = Outcome { elapsed, ..Outcome::default() };
            for outcome in outcomes? {
                total.consumed += outcome.consumed;
                total.confirm_latencies.extend(outcome.confirm_latencies);
            }
            Ok(total)
        })
    }

    /// Returns the bytes with which all of this run's bodies in a queue start.
    fn prefix(&self, queue: usize) -> Vec<u8> {
        format!("{:016x}{queue:02x}", self.tag).into_bytes()
    }

    fn produce(&self, mut client: Client, queue: usize) -> Result<Outcome> {
        let Load { length, body_size, window, deduplication_ids } = self.load;
        let mut body = self.prefix(queue);
        let (start, prefix_size) = (Instant::now(), body.len());
        let (mut send_times, mut confirm_latencies, mut is_done) = (Vec::new(), Vec::new(), false);
        while !is_done || confirm_latencies.len() < send_times.len() {
            // Receipts that have already arrived come first, so that their latency excludes the time spent sending.
            while !is_done && send_times.len() - confirm_latencies.len() < window && !client.has_frame() {
                let (number, now) = (send_times.len(), Instant::now());
                is_done = match length {
                    Length::Time(duration) => now - start >= duration,
                    Length::Messages(total) => number + 1 >= total / QUEUES,
                };
                body.truncate(prefix_size);
                write!(body, "{number:0NUMBER_DIGITS$}")?;
                body.push(if is_done { LAST } else { PADDING });
                body.resize(body_size, PADDING);
                let id = u128::from(self.tag) << 64 | (number * QUEUES + queue) as u128;
                client.send(queue, number, deduplication_ids.then_some(id), &body)?;
                send_times.push(Some(now));
            }
            client.receive("RECEIPT")?;
            let number: usize = client.header("receipt-id")?.parse()?;
            let sent = send_times.get_mut(number).and_then(Option::take);
            confirm_latencies.push(sent.ok_or_else(|| format!("unexpected receipt {number}"))?.elapsed());
        }
        client.disconnect()?;
        Ok(Outcome { confirm_latencies, ..Outcome::default() })
    }

    fn consume(&self, mut client: Client, queue: usize) -> Result<Outcome> {
        let (prefix, padding) = (self.prefix(queue), vec![PADDING; self.load.body_size]);
        let (mut seen, mut consumed, mut has_last) = (Vec::new(), 0, false);
        client.subscribe(queue, PREFETCH)?;
        while !has_last || consumed < seen.len() {
            client.receive("MESSAGE").map_err(|error| {
                let missing = seen.iter().position(|&is_seen: &bool| !is_seen).unwrap_or(seen.len());
                format!("message {missing} has not arrived: {error}")
            })?;
            let (number, is_last) = decode(client.body(), &prefix, &padding)
                .ok_or("received a corrupt message, or one from another queue or an earlier run")?;
            seen.resize(seen.len().max(number + 1), false);
            if mem::replace(&mut seen[number], true) {
                return Err(format!("message {number} was delivered twice").into());
            }
            has_last |= is_last;
            consumed += 1;
            client.acknowledge()?;
        }
        client.disconnect()?;
        Ok(Outcome { consumed, ..Outcome::default() })
    }
}

/// Returns a message's number and whether it is the last. `padding` has the expected size of the whole body.
fn decode(body: &[u8], prefix: &[u8], padding: &[u8]) -> Option<(usize, bool)> {
    let (digits, rest) = body.strip_prefix(prefix)?.split_at_checked(NUMBER_DIGITS)?;
    let (&flag, rest) = rest.split_first()?;
    let number = str::from_utf8(digits).ok()?.parse().ok()?;
    (body.len() == padding.len() && padding.starts_with(rest)).then_some((number, flag == LAST))
}

/// Fails if a queue still holds a message, such as one whose acknowledgement the broker has lost. It sends one new
/// message through each queue, so that an older message would be delivered first.
pub fn check_queues_are_empty(address: SocketAddr) -> Result {
    let load = Load { length: Length::Messages(QUEUES), body_size: 64, window: 1, deduplication_ids: false };
    Run::new(address, load)?.execute(Phase::Live).map(drop)
}
