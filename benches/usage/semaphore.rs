//! `cargo bench --bench semaphore --features async`: `acquire_owned` and `admit_owned` against tokio's semaphore. Prints
//! Markdown tables of the throughput of busy producers, and of the latency of a light producer beside them.
//!
//! In each round, all contenders send the same messages, in an order of contenders that rotates between rounds.
//! `ROUNDS=3` shortens the run, `ROWS=mixed` selects the rows that contain this text, and `THREADS` sets the workers.
#![allow(clippy::expect_used, clippy::disallowed_types, reason = "a benchmark")]

mod limiters;
mod thread_counts;

use fastrand::Rng;
use limiters::{Acquire, Admit, Gauge, Limiter, semaphore, tracker};
use std::future::poll_fn;
use std::num::NonZero;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, yield_now};

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
/// The number of messages per contender and round. It is divisible by every number of producers.
const MESSAGES: usize = 400_000;
/// A multiple of the number of contenders, so that each runs first equally often.
const ROUNDS: usize = 15;
const PRODUCERS_PER_QUEUE: usize = 2;
/// The light producer's pause after each message.
const LIGHT_PAUSE: Duration = Duration::from_micros(500);

#[derive(Clone, Copy)]
enum Contender {
    Tokio,
    Acquire,
    Admit,
}

const CONTENDERS: [Contender; 3] = [Contender::Tokio, Contender::Acquire, Contender::Admit];

#[derive(Clone, Copy)]
enum Sizes {
    Equal,
    /// Mostly small messages with a long tail, about 3 KiB on average.
    Mixed,
}

impl Sizes {
    fn draw(self, random: &mut Rng) -> u32 {
        let range = match (self, random.u32(..100)) {
            (Sizes::Equal, _) => return KIB as u32,
            (Sizes::Mixed, 0..90) => 100..2 * KIB,
            (Sizes::Mixed, 90..99) => 2 * KIB..16 * KIB,
            (Sizes::Mixed, _) => 16 * KIB..256 * KIB,
        };
        random.u64(range) as u32
    }
}

/// Whether the queues have their own trackers below the broker's, and with which limit.
#[derive(Clone, Copy)]
enum Queues {
    None,
    Unlimited,
    Limited(u64),
}

#[derive(Clone, Copy)]
enum Release {
    AtOnce,
    /// The producer releases the bytes after other tasks have run.
    Later,
    ByConsumer,
}

#[derive(Clone, Copy)]
struct Workload {
    name: &'static str,
    sizes: Sizes,
    queues: Queues,
    limit: u64,
    producers: usize,
    release: Release,
}

impl Workload {
    /// Each workload at its usual size, and with ten times the producers, queues and broker's limit.
    fn all() -> impl Iterator<Item = Workload> {
        let (equal, mixed, limited) = (Sizes::Equal, Sizes::Mixed, Queues::Limited(512 * KIB));
        [
            ("below the limit", equal, Queues::None, 64 * MIB, 2, Release::AtOnce),
            ("below the limit", mixed, Queues::None, 64 * MIB, 2, Release::AtOnce),
            ("below the limit", mixed, Queues::Unlimited, 64 * MIB, 16, Release::AtOnce),
            ("below the limit", mixed, Queues::Limited(32 * MIB), 64 * MIB, 16, Release::AtOnce),
            // All messages of a round fit, however far the consumer falls behind.
            ("below, with a consumer", mixed, Queues::None, 2048 * MIB, 16, Release::ByConsumer),
            ("at the limit", equal, Queues::None, MIB, 16, Release::ByConsumer),
            ("at the limit", mixed, Queues::None, MIB, 16, Release::ByConsumer),
            ("at the limit", mixed, Queues::Unlimited, MIB, 16, Release::ByConsumer),
            ("at the limit", mixed, limited, MIB, 16, Release::ByConsumer),
            ("at the queues' limits", mixed, limited, 64 * MIB, 16, Release::ByConsumer),
            ("room for 1 producer in 4", equal, Queues::None, 4 * KIB, 16, Release::Later),
        ]
        .into_iter()
        .flat_map(|(name, sizes, queues, limit, producers, release)| {
            let usual = Workload { name, sizes, queues, limit, producers, release };
            [usual, Workload { limit: 10 * limit, producers: 10 * producers, ..usual }]
        })
    }

    /// The first cells of a row.
    fn label(&self) -> String {
        let sizes = match self.sizes {
            Sizes::Equal => "1 KiB",
            Sizes::Mixed => "mixed",
        };
        let queues = match self.queues {
            Queues::None => "none",
            Queues::Unlimited => "unlimited",
            Queues::Limited(_) => "limited",
        };
        format!("| {} | {sizes} | {queues} | {} |", self.name, self.producers)
    }
}

/// The result of one contender in one round.
struct Sample {
    seconds: f64,
    /// How many requests of the busy producers did not complete in their first poll.
    suspended: usize,
    light_waits: Vec<Duration>,
}

struct Round<'a> {
    runtime: &'a Runtime,
    workload: Workload,
    /// The message sizes of each producer, drawn before the clock starts.
    messages: Vec<Arc<[u32]>>,
}

impl Round<'_> {
    fn run(&self, contender: Contender) -> Sample {
        let Workload { limit, queues, .. } = self.workload;
        let (broker, permits) = (tracker(limit, None), semaphore(limit));
        let queue_tracker = || match queues {
            Queues::None => broker.clone(),
            Queues::Unlimited => tracker(0, Some(&broker)),
            Queues::Limited(limit) => tracker(limit, Some(&broker)),
        };
        match (contender, queues) {
            (Contender::Acquire, _) => self.measure(|| Acquire(queue_tracker())),
            (Contender::Admit, _) => self.measure(|| Admit(queue_tracker())),
            (Contender::Tokio, Queues::None) => self.measure(|| permits.clone()),
            (Contender::Tokio, Queues::Unlimited) => self.measure(|| (permits.clone(), Gauge::default())),
            // The queue comes first, so that a producer at a full queue holds none of the broker's permits.
            (Contender::Tokio, Queues::Limited(limit)) => {
                self.measure(|| (semaphore(limit), permits.clone()))
            }
        }
    }

    fn measure<L: Limiter>(&self, new_queue: impl Fn() -> L) -> Sample {
        let queues: Vec<_> =
            (0..self.workload.producers / PRODUCERS_PER_QUEUE).map(|_| new_queue()).collect();
        let producers = queues.iter().cloned().cycle().zip(self.messages.clone()).collect();
        let (light_queue, mut light_waits) = (new_queue(), Vec::new());
        let busy = self.runtime.spawn(send_all(producers, self.workload.release));
        std::thread::sleep(LIGHT_PAUSE);
        while !busy.is_finished() {
            light_waits.push(light_wait(self.runtime, light_queue.clone()));
            std::thread::sleep(LIGHT_PAUSE);
        }
        let (seconds, suspended) = self.runtime.block_on(busy).expect("no panic");
        Sample { seconds, suspended, light_waits }
    }
}

/// Sends and releases all messages of the busy producers. Returns the seconds and the number of suspended requests.
async fn send_all(producers: Vec<(impl Limiter, Arc<[u32]>)>, release: Release) -> (f64, usize) {
    let (start, mut tasks) = (Instant::now(), JoinSet::new());
    let (outbox, mut inbox) = mpsc::unbounded_channel();
    let consumer = tokio::spawn(async move { while inbox.recv().await.is_some() {} });
    for (limiter, messages) in producers {
        let outbox = outbox.clone();
        tasks.spawn(async move {
            let mut suspended = 0;
            for &bytes in messages.iter() {
                let (mut request, mut polls) = (pin!(limiter.take(bytes)), 0);
                let counted_request = poll_fn(|context| {
                    polls += 1;
                    request.as_mut().poll(context)
                });
                let permit = counted_request.await;
                suspended += usize::from(polls > 1);
                match release {
                    Release::AtOnce => {}
                    Release::Later => yield_now().await,
                    Release::ByConsumer => _ = outbox.send(permit),
                }
            }
            suspended
        });
    }
    drop(outbox);
    let suspended = tasks.join_all().await.iter().sum();
    consumer.await.expect("no panic");
    (start.elapsed().as_secs_f64(), suspended)
}

/// The time from the arrival of one message until it has its memory. That includes the wait for a worker thread.
fn light_wait(runtime: &Runtime, limiter: impl Limiter) -> Duration {
    let arrival = Instant::now();
    let task = runtime.spawn(async move {
        let _permit = limiter.take(KIB as u32).await;
        arrival.elapsed()
    });
    runtime.block_on(task).expect("no panic")
}

/// Returns the samples of each of `CONTENDERS`.
fn run_rounds(runtime: &Runtime, workload: Workload, rounds: usize) -> [Vec<Sample>; 3] {
    let mut samples = CONTENDERS.map(|_| Vec::new());
    for number in 0..rounds {
        let mut random = Rng::with_seed(number as u64);
        let messages = (0..workload.producers)
            .map(|_| (0..MESSAGES / workload.producers).map(|_| workload.sizes.draw(&mut random)).collect())
            .collect();
        let round = Round { runtime, workload, messages };
        for turn in 0..CONTENDERS.len() {
            let index = (number + turn) % CONTENDERS.len();
            samples[index].push(round.run(CONTENDERS[index]));
        }
    }
    samples
}

fn median_and_range(values: impl Iterator<Item = f64>, digits: usize) -> String {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    let (median, lowest, highest) = (values[values.len() / 2], values[0], values[values.len() - 1]);
    format!("{median:.digits$} ({lowest:.digits$} to {highest:.digits$})")
}

fn throughput_cells(samples: &[Vec<Sample>; 3]) -> String {
    let [tokio, acquire, admit] = samples;
    let baseline = median_and_range(tokio.iter().map(|sample| MESSAGES as f64 / sample.seconds / 1e6), 1);
    let [acquire, admit] = [acquire, admit].map(|ours| {
        median_and_range(tokio.iter().zip(ours).map(|(tokio, ours)| tokio.seconds / ours.seconds), 2)
    });
    let suspended = samples.each_ref().map(|samples| {
        let count: usize = samples.iter().map(|sample| sample.suspended).sum();
        format!("{:.0}", 100.0 * count as f64 / (samples.len() * MESSAGES) as f64)
    });
    format!("{baseline} | {acquire} | {admit} | {}", suspended.join(" / "))
}

fn latency_cell(samples: &[Sample]) -> String {
    let mut waits: Vec<_> = samples.iter().flat_map(|sample| &sample.light_waits).collect();
    if waits.is_empty() {
        return "no samples".to_owned();
    }
    waits.sort();
    let percentile = |percent: usize| waits[waits.len() * percent / 100].as_secs_f64() * 1000.0;
    format!("{:.3} / {:.3}", percentile(50), percentile(99))
}

fn compare(threads: usize, workloads: &[Workload], rounds: usize) {
    const LABELS: &str = "| workload | sizes | per-queue trackers | producers |";
    let runtime = Builder::new_multi_thread().worker_threads(threads).build().expect("threads");
    println!(
        "Throughput on {threads} threads: median and range of {rounds} rounds. The futures are multiples of tokio.\n"
    );
    println!(
        "{LABELS} tokio, million messages/s | `acquire_owned` | `admit_owned` | % suspended: tokio / acquire / admit |"
    );
    println!("|---|---|---|---:|---:|---:|---:|---:|");
    let mut latency_rows = Vec::new();
    for &workload in workloads {
        let (label, samples) = (workload.label(), run_rounds(&runtime, workload, rounds));
        println!("{label} {} |", throughput_cells(&samples));
        latency_rows.push(format!("{label} {} |", samples.map(|samples| latency_cell(&samples)).join(" | ")));
    }
    println!("\nLatency of the light producer in ms: median / 99th percentile over all rounds.\n");
    println!("{LABELS} tokio | `acquire_owned` | `admit_owned` |");
    println!("|---|---|---|---:|---:|---:|---:|\n{}\n", latency_rows.join("\n"));
}

fn main() -> Result<(), &'static str> {
    let rounds = match std::env::var("ROUNDS").unwrap_or_default().as_str() {
        "" => ROUNDS,
        text => text.parse().map(NonZero::get).map_err(|_| "ROUNDS must be a positive number")?,
    };
    let filter = std::env::var("ROWS").unwrap_or_default();
    let workloads: Vec<_> = Workload::all().filter(|workload| workload.label().contains(&filter)).collect();
    if workloads.is_empty() {
        return Err("no row contains the text in ROWS");
    }
    for threads in thread_counts::thread_counts(&[2]) {
        compare(threads, &workloads, rounds);
    }
    Ok(())
}
