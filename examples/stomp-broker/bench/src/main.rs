//! Compares the example STOMP broker with ActiveMQ Classic under the same load. `bench/run.sh` builds and
//! runs it. The report goes to standard output, and progress to standard error.

mod broker;
mod client;
mod load;
mod report;
mod workloads;

use broker::Broker;
use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::slice;
use workloads::{Contender, Sample, Workload};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const USAGE: &str = "usage: queuecore-stomp-bench DATA_DIRECTORY BROKER_BINARY ACTIVEMQ_COMMAND...";

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result {
    let arguments = Vec::from_iter(env::args_os().skip(1));
    let (data, binary, activemq_command) = match arguments.as_slice() {
        [data, binary, command @ ..] if !command.is_empty() => (Path::new(data), binary, command),
        _ => return Err(USAGE.into()),
    };
    let rounds = rounds()?;
    let workloads = workloads::select(&env::var("WORKLOAD").unwrap_or_default())?;
    report::print_introduction()?;
    let mut activemq = None;
    for workload in workloads {
        if activemq.is_none() && workload.contenders.contains(&Contender::ActiveMq) {
            activemq = Some(start_activemq(activemq_command, data).map_err(|e| format!("ActiveMQ: {e}"))?);
        }
        // Each queuecore contender gets a new process, so that its RSS includes nothing from other loads.
        let start = |index| Broker::start(slice::from_ref(binary), data.join(format!("queuecore{index}")));
        let subject = start(0)?;
        let baseline = match (workload.contenders[1], &activemq) {
            (Contender::ActiveMq, Some(activemq)) => activemq,
            _ => &start(1)?,
        };
        report::print_rows(&workload, &compare(&workload, [&subject, baseline], rounds)?)?;
    }
    Ok(())
}

fn rounds() -> Result<usize> {
    match env::var("ROUNDS").unwrap_or_default().as_str() {
        "" => Ok(5),
        text => {
            Ok(text.parse().ok().filter(|&rounds| rounds > 0).ok_or("ROUNDS must be a positive integer")?)
        }
    }
}

fn start_activemq(command: &[OsString], data: &Path) -> Result<Broker> {
    eprintln!("warming up ActiveMQ");
    let broker = Broker::start(command, data.join("activemq"))?;
    workloads::warm_up(&broker)?;
    Ok(broker)
}

/// Measures both contenders in each round. They take turns to go first, so that drift affects both equally.
fn compare(workload: &Workload, brokers: [&Broker; 2], rounds: usize) -> Result<[Vec<Sample>; 2]> {
    let mut samples = [Vec::new(), Vec::new()];
    for round in 1..=rounds {
        for side in if round % 2 == 1 { [0, 1] } else { [1, 0] } {
            if side == 1 && round > workload.max_baseline_rounds {
                continue;
            }
            let contender = workload.contenders[side];
            let label = format!("{}, round {round}, {}", workload.name, contender.name());
            let sample = workload.measure(contender, brokers[side]).map_err(|e| format!("{label}: {e}"))?;
            eprintln!("{label}: {:.0} messages/s", sample.messages_per_second);
            samples[side].push(sample);
        }
    }
    Ok(samples)
}
