//! Measures single calls on one thread, on a queue's tracker whose parent is the broker's.

use criterion::Criterion;
use queuecore::Heap;
use queuecore::usage::{Options, Usage};
use std::hint::black_box;
use std::time::Duration;

fn main() -> queuecore::Result<()> {
    let options = Options { limit: 717 << 20, ..Options::default() };
    let broker = Usage::new(options.clone(), &Heap::default())?;
    let queue = Usage::new(Options { parent: Some(broker), ..options }, &Heap::default())?;
    queue.increase(350 << 20)?;
    let bytes = || black_box(10 << 10);

    Criterion::default()
        .warm_up_time(Duration::from_millis(200))
        .measurement_time(Duration::from_secs(1))
        .configure_from_args()
        .bench_function("increase and decrease", |b| {
            b.iter(|| queue.increase(bytes()).and(queue.decrease(bytes())).is_ok())
        })
        .bench_function("acquire and drop", |b| b.iter(|| queue.acquire(bytes(), None).is_ok()))
        .bench_function("is_full", |b| b.iter(|| queue.is_full()))
        .bench_function("is_below", |b| b.iter(|| queue.is_below(black_box(70))))
        .bench_function("percent", |b| b.iter(|| queue.percent()))
        .final_summary();
    Ok(())
}
