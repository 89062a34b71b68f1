//! The workloads, and how one of them is measured on one broker.

use crate::Result;
use crate::broker::Broker;
use crate::load::{self, Length, Load, Phase, Run};
use std::time::{Duration, Instant};

/// How long ActiveMQ runs under load before its first measurement.
pub const WARM_UP: Duration = Duration::from_secs(30);
/// How long producers send in a live measurement. This equals KahaDB's checkpoint interval, so that each
/// measurement includes its share of checkpoints.
pub const LIVE_TIME: Duration = Duration::from_secs(5);

/// One side of a comparison.
#[derive(Clone, Copy, PartialEq)]
pub enum Contender {
    Queuecore,
    QueuecoreWithIds,
    ActiveMq,
}

impl Contender {
    /// Returns the name that the report uses.
    pub fn name(self) -> &'static str {
        match self {
            Contender::Queuecore => "queuecore",
            Contender::QueuecoreWithIds => "queuecore with IDs",
            Contender::ActiveMq => "ActiveMQ",
        }
    }
}

/// A comparison of two contenders under the same load.
#[derive(Clone, Copy)]
pub struct Workload {
    pub name: &'static str,
    /// The subject and its baseline. The report divides the throughput of the first by that of the second.
    pub contenders: [Contender; 2],
    /// The baseline only takes part in this many rounds.
    pub max_baseline_rounds: usize,
    load: Load,
    /// Whether the consumers start after the producers have finished, in which case only the drain is timed.
    is_backlog: bool,
}

const PIPELINED: Workload = Workload {
    name: "pipelined producers, 256 B",
    contenders: [Contender::Queuecore, Contender::ActiveMq],
    max_baseline_rounds: usize::MAX,
    load: Load { length: Length::Time(LIVE_TIME), body_size: 256, window: 256, deduplication_ids: false },
    is_backlog: false,
};

const DEDUPLICATION: Workload = Workload {
    name: "pipelined with deduplication, 256 B",
    contenders: [Contender::QueuecoreWithIds, Contender::Queuecore],
    ..PIPELINED
};

const ONE_UNCONFIRMED: Workload = Workload {
    name: "one unconfirmed message, 256 B",
    load: Load { window: 1, ..PIPELINED.load },
    ..PIPELINED
};

const BACKLOG: Workload = Workload {
    name: "drain a backlog, 80,000 × 1 KiB",
    load: Load { length: Length::Messages(80_000), body_size: 1024, ..PIPELINED.load },
    is_backlog: true,
    ..PIPELINED
};

const LARGE_BACKLOG: Workload = Workload {
    name: "drain a large backlog, 800,000 × 1 KiB",
    // ActiveMQ needs several minutes per round, so it only takes part on request: see `select`.
    max_baseline_rounds: 0,
    load: Load { length: Length::Messages(800_000), ..BACKLOG.load },
    ..BACKLOG
};

/// All workloads, in the order in which they run.
const WORKLOADS: [Workload; 5] = [PIPELINED, DEDUPLICATION, ONE_UNCONFIRMED, BACKLOG, LARGE_BACKLOG];

/// Returns the workloads whose names contain `filter`, and fails if there are none. A workload that is selected by
/// a non-empty filter runs its baseline at least once.
pub fn select(filter: &str) -> Result<Vec<Workload>> {
    let mut selected =
        Vec::from_iter(WORKLOADS.into_iter().filter(|workload| workload.name.contains(filter)));
    if selected.is_empty() {
        let names = WORKLOADS.map(|workload| workload.name);
        return Err(format!("WORKLOAD is {filter:?}, which is not part of any of {names:?}").into());
    }
    if !filter.is_empty() {
        for workload in &mut selected {
            workload.max_baseline_rounds = workload.max_baseline_rounds.max(1);
        }
    }
    Ok(selected)
}

/// One contender's result in one round.
pub struct Sample {
    pub messages_per_second: f64,
    /// The 50th and 99th percentiles of the confirm latency. A drain has no confirms.
    pub confirm_ms: Option<[f64; 2]>,
    pub cpu_us_per_message: f64,
    pub peak_rss_mib: f64,
}

impl Workload {
    /// Runs the workload once. Fails if the broker loses, repeats or corrupts a message.
    pub fn measure(&self, contender: Contender, broker: &Broker) -> Result<Sample> {
        let load = Load { deduplication_ids: contender == Contender::QueuecoreWithIds, ..self.load };
        let run = Run::new(broker.address, load)?;
        broker.with_resumed(|| {
            broker.reset_peak_rss()?;
            if self.is_backlog {
                run.execute(Phase::Fill)?;
                broker.settle()?;
            }
            let cpu_before = broker.cpu_time()?;
            let outcome = run.execute(if self.is_backlog { Phase::Drain } else { Phase::Live })?;
            // Work that the broker has deferred counts towards its CPU time.
            broker.settle()?;
            let cpu_time = broker.cpu_time()? - cpu_before;
            load::check_queues_are_empty(broker.address)?;

            let (messages, mut latencies) = (outcome.consumed as f64, outcome.confirm_latencies);
            latencies.sort_unstable();
            let percentile = |percent: usize| latencies[latencies.len() * percent / 100].as_secs_f64() * 1e3;
            Ok(Sample {
                messages_per_second: messages / outcome.elapsed.as_secs_f64(),
                confirm_ms: (!latencies.is_empty()).then(|| [50, 99].map(percentile)),
                cpu_us_per_message: cpu_time.as_secs_f64() * 1e6 / messages,
                peak_rss_mib: broker.peak_rss_kib()? as f64 / 1024.0,
            })
        })
    }
}

/// Drains a small backlog and then runs a live load for [`WARM_UP`], so that a JVM compiles the code for both.
pub fn warm_up(broker: &Broker) -> Result {
    broker.with_resumed(|| {
        let backlog = Run::new(broker.address, Load { length: Length::Messages(16_000), ..BACKLOG.load })?;
        backlog.execute(Phase::Fill)?;
        backlog.execute(Phase::Drain)?;
        // Several short runs also exercise the code that opens and closes connections.
        let start = Instant::now();
        while start.elapsed() < WARM_UP {
            Run::new(broker.address, PIPELINED.load)?.execute(Phase::Live)?;
        }
        broker.settle()
    })
}
