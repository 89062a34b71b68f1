//! The command line.

use crate::store::MessageId;
use clap::{Parser, value_parser};
use std::path::PathBuf;

/// A durable queue broker that speaks STOMP 1.2. It is an example of queuecore, and has no authentication.
#[derive(Parser, Clone)]
#[command(version)]
pub struct Options {
    /// The address and port to listen on
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:61613")]
    pub listen: String,

    /// The directory of the database, which is created if necessary
    #[arg(long, value_name = "DIRECTORY", default_value = "stomp-broker-data")]
    pub data: PathBuf,

    /// The memory for cached and unacknowledged messages. The process can use about twice as much
    #[arg(long, value_name = "BYTES", default_value = "64MiB", value_parser = parse_limit)]
    pub memory_limit: u64,

    /// The most bytes of stored messages. Producers wait at half of it, and the files can take twice as much
    #[arg(long, value_name = "BYTES", default_value = "1GiB", value_parser = parse_limit)]
    pub disk_limit: u64,

    /// How long a deduplication-id is remembered
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = value_parser!(u64).range(1..=31_536_000))]
    pub id_window: u64,

    /// The most IDs that are remembered, at 31 bytes of memory and 16 bytes of disk each
    #[arg(long, value_name = "COUNT", default_value_t = 250_000, value_parser = value_parser!(u64).range(1..))]
    pub max_ids: u64,

    /// The most open connections
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub max_connections: u32,

    /// The most subscriptions of all connections together
    #[arg(long, value_name = "COUNT", default_value_t = 20_000, value_parser = value_parser!(u32).range(1..))]
    pub max_subscriptions: u32,

    /// The most queues. A queue exists until a restart finds it empty
    #[arg(long, value_name = "COUNT", default_value_t = 20_000)]
    #[arg(value_parser = value_parser!(u64).range(1..=MessageId::MAX_QUEUES))]
    pub max_queues: u64,

    /// The most bytes of a frame's command and headers
    #[arg(long, value_name = "BYTES", default_value_t = 16_384, value_parser = value_parser!(u32).range(256..=1 << 20))]
    pub max_header_bytes: u32,

    /// How long a store read may take before it is cancelled and retried
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 10_000, value_parser = value_parser!(u32).range(1..))]
    pub read_timeout: u32,
}

fn parse_limit(text: &str) -> Result<u64, &'static str> {
    let units = [("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30), ("TiB", 1 << 40)];
    let with_unit = units.into_iter().find_map(|(name, bytes)| Some((text.strip_suffix(name)?, bytes)));
    let (number, unit) = with_unit.unwrap_or((text, 1));
    let number: u64 = number.trim().parse().map_err(|_| "expected a size such as 67108864, 64MiB or 1GiB")?;
    let bytes = number.checked_mul(unit).filter(|bytes| (1 << 20..=1 << 50).contains(bytes));
    bytes.ok_or("the limit must be from 1MiB to 1024TiB")
}
