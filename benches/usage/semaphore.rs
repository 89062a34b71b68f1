//! `cargo bench --bench semaphore --features async`: owned reservations against tokio's owned permits. It shows the rate
//! of busy producers, and how long a light producer waits beside them.
#![allow(clippy::expect_used, reason = "a benchmark")]

mod thread_counts;

use queuecore::usage::{Options, Usage};
use queuecore::{Heap, Shared};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{JoinSet, yield_now};

const MESSAGE: u64 = 1024;
const MESSAGES: u64 = 400_000;
const ROUNDS: usize = 21;
/// The light producer pauses so long after each message.
const LIGHT_PAUSE: Duration = Duration::from_micros(500);

trait Limiter: Clone + Send + Sync + 'static {
    type Permit: Send;
    fn take(&self) -> impl Future<Output = Self::Permit> + Send;
}

impl Limiter for Shared<Usage> {
    type Permit = queuecore::usage::Reservation<'static>;
    async fn take(&self) -> Self::Permit {
        self.acquire_owned(MESSAGE).await.expect("memory")
    }
}

impl Limiter for Arc<Semaphore> {
    type Permit = tokio::sync::OwnedSemaphorePermit;
    async fn take(&self) -> Self::Permit {
        self.clone().acquire_many_owned(MESSAGE as u32).await.expect("permits")
    }
}

#[derive(Clone, Copy)]
enum Release {
    AtOnce,
    /// After other tasks have run.
    Later,
    ByConsumer,
}

/// Sends all messages of the busy producers.
async fn send_all(limiter: impl Limiter, producers: u64, release: Release) -> Duration {
    let (start, mut tasks) = (Instant::now(), JoinSet::new());
    let (queue, mut inbox) = mpsc::unbounded_channel();
    tasks.spawn(async move { while inbox.recv().await.is_some() {} });
    for (limiter, queue) in std::iter::repeat_n((limiter, queue), producers as usize) {
        tasks.spawn(async move {
            for _ in 0..MESSAGES / producers {
                let permit = limiter.take().await;
                match release {
                    Release::AtOnce => {}
                    Release::Later => yield_now().await,
                    Release::ByConsumer => _ = queue.send(permit),
                }
            }
        });
    }
    tasks.join_all().await;
    start.elapsed()
}

/// The time from the arrival of one message until it has its memory. That includes the wait for a worker thread.
fn light_wait(runtime: &Runtime, limiter: impl Limiter) -> Duration {
    let arrival = Instant::now();
    let task = runtime.spawn(async move {
        let _permit = limiter.take().await;
        arrival.elapsed()
    });
    runtime.block_on(task).expect("no panic")
}

/// One round. Returns the seconds of the busy producers, and adds the waits of the light one.
fn play(
    runtime: &Runtime,
    limiter: impl Limiter,
    producers: u64,
    release: Release,
    light_waits: &mut Vec<Duration>,
) -> f64 {
    let busy = runtime.spawn(send_all(limiter.clone(), producers, release));
    std::thread::sleep(LIGHT_PAUSE);
    while !busy.is_finished() {
        light_waits.push(light_wait(runtime, limiter.clone()));
        std::thread::sleep(LIGHT_PAUSE);
    }
    runtime.block_on(busy).expect("no panic").as_secs_f64()
}

/// The median and the 99th percentile, in milliseconds.
fn describe(mut waits: Vec<Duration>) -> String {
    waits.sort();
    let percentile = |percent: usize| waits[waits.len() * percent / 100].as_secs_f64() * 1000.0;
    format!("{:.3} / {:.3}", percentile(50), percentile(99))
}

fn main() {
    thread_counts::thread_counts(&[2]).into_iter().for_each(compare);
}

fn compare(threads: usize) {
    let runtime = Builder::new_multi_thread().worker_threads(threads).build().expect("threads");
    println!("1 KiB on {threads} threads, {ROUNDS} rounds");
    println!("rate: a multiple of the rate of tokio's semaphore; median and range");
    println!("wait: of a light producer, in ms; median / 99th percentile");
    println!("{:<54} {:<22} {:<18} wait with tokio", "", "rate", "wait");
    for (name, limit, producers, release) in [
        ("below the limit, 2 tasks", 64 << 20, 2, Release::AtOnce),
        ("below the limit, 20 tasks", 640 << 20, 20, Release::AtOnce),
        ("at the limit of 1 MiB, 16 producers and a consumer", 1 << 20, 16, Release::ByConsumer),
        ("at the limit of 10 MiB, 160 producers and a consumer", 10 << 20, 160, Release::ByConsumer),
        ("each request waits: 16 tasks, room for 4", 4 * MESSAGE, 16, Release::Later),
    ] {
        let (mut our_waits, mut tokio_waits) = (Vec::new(), Vec::new());
        let mut ratios = [(); ROUNDS].map(|()| {
            let options = Options { limit, ..Options::default() };
            let usage = Usage::new(options, &Heap::default()).expect("memory");
            let semaphore = Arc::new(Semaphore::new(limit as usize));
            play(&runtime, semaphore, producers, release, &mut tokio_waits)
                / play(&runtime, usage, producers, release, &mut our_waits)
        });
        ratios.sort_by(f64::total_cmp);
        let rate = format!("{:.2} ({:.2} to {:.2})", ratios[ROUNDS / 2], ratios[0], ratios[ROUNDS - 1]);
        println!("{name:<54} {rate:<22} {:<18} {}", describe(our_waits), describe(tokio_waits));
    }
}
