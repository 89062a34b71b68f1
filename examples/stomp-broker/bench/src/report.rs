//! Prints the results as a Markdown table.

use crate::Result;
use crate::broker::MEMORY_LIMIT;
use crate::load::{PREFETCH, QUEUES};
use crate::workloads::{LIVE_TIME, Sample, WARM_UP, Workload};
use std::io::{self, Write};
use std::thread;

/// Prints the method and the head of the table.
pub fn print_introduction() -> Result {
    let (cores, memory_mib) = (thread::available_parallelism()?, MEMORY_LIMIT >> 20);
    Ok(writeln!(
        io::stdout(),
        "\
STOMP over loopback with fsync, on {cores} cores that the broker shares with the load generator. There are
{QUEUES} queues, each with one producer and one consumer (prefetch {PREFETCH}), and the memory limit is {memory_mib} MiB.

- Producers send for {LIVE_TIME:?} per round, and pipelined producers keep 256 messages unconfirmed. A backlog is
  drained right after it was written, so it is normally read from the page cache.
- Figures are medians over the rounds, with the range in parentheses. The ratio divides a row's throughput by that of
  the next row in the same round, and covers only the rounds in which both ran.
- Peak RSS is the maximum over all rounds, and includes writing the backlog. queuecore is restarted for each workload.
  ActiveMQ is warmed up for at least {WARM_UP:?} and keeps running, so its RSS includes the heap of earlier workloads.
- ActiveMQ needs several minutes for the large backlog, so it runs one round of it, and only if WORKLOAD selects it.

| Workload | Broker | Rounds | Messages/s | Ratio | Confirm p50 / p99, ms | Broker CPU, µs/message | Peak RSS, MiB |
|---|---|---:|---:|---:|---:|---:|---:|"
    )?)
}

/// Prints a row for each contender that ran, given their samples in the order of the rounds.
pub fn print_rows(workload: &Workload, [subject, baseline]: &[Vec<Sample>; 2]) -> Result {
    let ratios = subject.iter().zip(baseline).map(|(a, b)| a.messages_per_second / b.messages_per_second);
    let ratio = median_and_range(ratios, |ratio| format!("{ratio:.2}"));
    print_row(workload.name, workload.contenders[0].name(), subject, &ratio)?;
    if baseline.is_empty() {
        return Ok(());
    }
    print_row("", workload.contenders[1].name(), baseline, "")
}

fn print_row(workload: &str, broker: &str, samples: &[Sample], ratio: &str) -> Result {
    let rounds = samples.len();
    let throughput = median_and_range(samples.iter().map(|sample| sample.messages_per_second), with_commas);
    let confirm = |index: usize| median(samples.iter().filter_map(|sample| Some(sample.confirm_ms?[index])));
    let latency = confirm(0).zip(confirm(1)).map(|(p50, p99)| format!("{p50:.1} / {p99:.1}"));
    let latency = latency.unwrap_or_default();
    let cpu = median(samples.iter().map(|sample| sample.cpu_us_per_message)).unwrap_or(f64::NAN);
    let rss = samples.iter().map(|sample| sample.peak_rss_mib).fold(0.0, f64::max);
    Ok(writeln!(
        io::stdout(),
        "| {workload} | {broker} | {rounds} | {throughput} | {ratio} | {latency} | {cpu:.1} | {rss:.0} |"
    )?)
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    let upper = *values.get(values.len() / 2)?;
    Some(upper.midpoint(values[(values.len() - 1) / 2]))
}

/// Formats the median, followed by the range if there is more than one value.
fn median_and_range(values: impl Iterator<Item = f64> + Clone, format: impl Fn(f64) -> String) -> String {
    let median = median(values.clone()).map(&format).unwrap_or_default();
    if values.clone().count() < 2 {
        return median;
    }
    let (min, max) = (values.clone().fold(f64::MAX, f64::min), values.fold(f64::MIN, f64::max));
    format!("{median} ({}–{})", format(min), format(max))
}

fn with_commas(value: f64) -> String {
    let mut text = format!("{value:.0}");
    for position in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(position, ',');
    }
    text
}
