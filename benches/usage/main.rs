//! `cargo bench --bench usage`: the tracker against an atomic counter, while threads block at the limit.
//!
//! The engines are measured alternately in one process, and all results are medians. Writes `target/bench/usage.json`.
#![allow(missing_docs, clippy::disallowed_types, clippy::expect_used)]

mod at_limit;
mod engines;
mod thread_counts;

use at_limit::{AtLimit, LARGEST, at_limit, reserve, wait};
use engines::{Atomic, Tracker};
use std::fmt::Write;
use std::sync::Arc;
use thread_counts::thread_counts;

/// A name, a result and its unit.
type Row = (String, f64, &'static str);

fn main() {
    let rows: Vec<_> = thread_counts(&[16]).into_iter().flat_map(compare_at_limit).collect();
    println!();
    rows.iter().for_each(|(name, value, unit)| println!("{name:<30} {value:>8.2}  {unit}"));
    write(&rows);
}

fn compare_at_limit(producers: usize) -> [Row; 6] {
    println!("\nat the limit: {producers} producers, 4 consumers, 64 MiB");
    println!(
        "{:>22} {:>11} {:>9} {:>10} {:>11} {:>10}",
        "", "messages/s", "switches", "p99.9 ms", "longest ms", "overshoot"
    );
    let run = || {
        let runs = [
            at_limit(producers, wait::<Arc<Atomic>>),
            at_limit(producers, reserve),
            at_limit(producers, wait::<Tracker>),
        ];
        runs.map(|run| [run.rate, run.switches, run.p999, run.longest, run.overshoot])
    };
    let runs: Vec<_> = (0..5).map(|_| run()).collect();
    let [atomic, reserve, wait]: [AtLimit; 3] = std::array::from_fn(|engine| {
        let [rate, switches, p999, longest, overshoot] =
            medians_of(runs.iter().map(|run| run[engine]).collect());
        AtLimit { rate, switches, p999, longest, overshoot }
    });
    for (name, run) in [("atomic", &atomic), ("queuecore, reserve", &reserve), ("queuecore, wait", &wait)] {
        println!(
            "{name:>22} {:>11.0} {:>9.1} {:>10.2} {:>11.1} {:>10.0}",
            run.rate, run.switches, run.p999, run.longest, run.overshoot
        );
    }
    let row = |name, value, unit| (format!("limit_{name}_{producers}t"), value, unit);
    [
        row("reserve", reserve.rate / atomic.rate, "times one atomic"),
        row("wait", wait.rate / atomic.rate, "times one atomic"),
        row("wait_p999", wait.p999 / atomic.p999, "times one atomic; less is better"),
        row("reserve_p999", reserve.p999 / atomic.p999, "times one atomic; less is better"),
        row("reserve_overshoot", reserve.overshoot, "bytes"),
        row("wait_overshoot", wait.overshoot / LARGEST as f64, "largest messages of all producers"),
    ]
}

fn write(rows: &[Row]) {
    let mut json = String::from("{\"rows\": [");
    for (index, (name, value, unit)) in rows.iter().enumerate() {
        let comma = if index == 0 { "" } else { "," };
        _ = write!(json, "{comma}\n  {{\"name\": \"{name}\", \"value\": {value:.4}, \"unit\": \"{unit}\"}}");
    }
    let target = std::env::var("CARGO_TARGET_DIR").unwrap_or_else(|_| "target".to_owned());
    std::fs::create_dir_all(format!("{target}/bench")).expect("a directory");
    std::fs::write(format!("{target}/bench/usage.json"), json + "\n]}\n").expect("a file");
}

fn medians_of<const N: usize>(runs: Vec<[f64; N]>) -> [f64; N] {
    std::array::from_fn(|index| {
        let mut values: Vec<_> = runs.iter().map(|run| run[index]).collect();
        values.sort_by(f64::total_cmp);
        values[values.len() / 2]
    })
}
