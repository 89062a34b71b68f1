//! `cargo bench --bench semaphore --features async`: owned reservations against tokio's owned permits.
#![allow(clippy::expect_used, reason = "a benchmark")]

mod thread_counts;

use queuecore::usage::{Options, Usage};
use queuecore::{Heap, Shared};
use std::sync::Arc;
use std::time::Instant;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{JoinSet, yield_now};

const MESSAGE: u64 = 1024;
const MESSAGES: u64 = 400_000;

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

fn seconds(runtime: &Runtime, limiter: impl Limiter, producers: u64, release: Release) -> f64 {
    let (start, mut tasks, _inside) = (Instant::now(), JoinSet::new(), runtime.enter());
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
    runtime.block_on(tasks.join_all());
    start.elapsed().as_secs_f64()
}

fn main() {
    thread_counts::thread_counts(&[2]).into_iter().for_each(compare);
}

fn compare(threads: usize) {
    let runtime = Builder::new_multi_thread().worker_threads(threads).build().expect("threads");
    println!(
        "1 KiB on {threads} threads: times the rate of tokio's semaphore; median and range of 21 rounds"
    );
    for (name, limit, producers, release) in [
        ("below the limit, 2 tasks", 64 << 20, 2, Release::AtOnce),
        ("below the limit, 20 tasks", 640 << 20, 20, Release::AtOnce),
        ("at the limit of 1 MiB, 16 producers and a consumer", 1 << 20, 16, Release::ByConsumer),
        ("at the limit of 10 MiB, 160 producers and a consumer", 10 << 20, 160, Release::ByConsumer),
        ("each request waits: 16 tasks, room for 4", 4 * MESSAGE, 16, Release::Later),
    ] {
        let mut ratios = [(); 21].map(|()| {
            let usage =
                Usage::new(Options { limit, ..Options::default() }, &Heap::default()).expect("memory");
            let semaphore = Arc::new(Semaphore::new(limit as usize));
            seconds(&runtime, semaphore, producers, release) / seconds(&runtime, usage, producers, release)
        });
        ratios.sort_by(f64::total_cmp);
        println!("{name:<54} {:.2} ({:.2} to {:.2})", ratios[10], ratios[0], ratios[20]);
    }
}
