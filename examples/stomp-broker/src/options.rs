//! The command line.

use crate::store::MessageId;
use bytesize::ByteSize;
use clap::{Parser, value_parser};
use std::path::PathBuf;

const SIZES: &str = "BYTES is a number with an optional unit, in upper or lower case, such as 8M or 1.5GiB. \
    M and MB mean 1,000,000 bytes, whereas Mi and MiB mean 1,048,576. K, G and T follow the same rule.";

/// A durable queue broker that speaks STOMP 1.0 to 1.2. It is an example of queuecore, and has no authentication.
#[derive(Parser, Clone)]
#[command(version, after_help = SIZES)]
pub struct Options {
    /// The address and port to listen on
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:61613")]
    pub listen: String,

    /// The directory of the database, which is created if necessary
    #[arg(long, value_name = "DIRECTORY", default_value = "stomp-broker-data")]
    pub data: PathBuf,

    /// The memory for cached and unacknowledged messages. The process can use about twice this limit, or three times
    /// with many large frames in transit
    #[arg(long, value_name = "BYTES", default_value = "64MiB", value_parser = parse_limit)]
    pub memory_limit: u64,

    /// The maximum size of the stored messages. Producers wait at 45 % of it, and the files can take twice the limit
    #[arg(long, value_name = "BYTES", default_value = "1GiB", value_parser = parse_limit)]
    pub disk_limit: u64,

    /// How long a deduplication-id is remembered
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = value_parser!(u64).range(1..=31_536_000))]
    pub id_window: u64,

    /// The maximum number of remembered IDs, beyond which producers of new IDs wait. Each uses up to 32 bytes of memory
    /// and 33 bytes of disk, in addition to --memory-limit and --disk-limit
    #[arg(long, value_name = "COUNT", default_value_t = 10_000_000, value_parser = value_parser!(u64).range(1..))]
    pub max_ids: u64,

    /// The maximum number of open connections
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub max_connections: u32,

    /// The maximum number of subscriptions of all connections together
    #[arg(long, value_name = "COUNT", default_value_t = 20_000, value_parser = value_parser!(u32).range(1..))]
    pub max_subscriptions: u32,

    /// The maximum number of queues. A queue is removed when it is empty and has no subscription
    #[arg(long, value_name = "COUNT", default_value_t = 20_000)]
    #[arg(value_parser = value_parser!(u64).range(1..=MessageId::MAX_QUEUES))]
    pub max_queues: u64,

    /// The maximum size of a frame's command and headers
    #[arg(long, value_name = "BYTES", default_value = "16KiB", value_parser = parse_header_limit)]
    pub max_header_bytes: u64,

    /// How long a store read may take before it is cancelled and retried
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 10_000, value_parser = value_parser!(u32).range(1..))]
    pub read_timeout: u32,

    /// How long a client's machine may be unreachable, or a large frame may stall, before its connection is closed
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = value_parser!(u64).range(2..=36_000))]
    pub unreachable_timeout: u64,

    /// How often a status line is logged while the broker is active, or 0 for never
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    pub status_interval: u32,
}

fn parse_limit(text: &str) -> Result<u64, &'static str> {
    let bytes = parse_size(text)?;
    (1 << 20..=1 << 50).contains(&bytes).then_some(bytes).ok_or("the limit must be from 1MiB to 1024TiB")
}

fn parse_header_limit(text: &str) -> Result<u64, &'static str> {
    let bytes = parse_size(text)?;
    (256..=1 << 20).contains(&bytes).then_some(bytes).ok_or("the limit must be from 256 to 1MiB")
}

fn parse_size(text: &str) -> Result<u64, &'static str> {
    let size = text.trim().trim_start_matches('+').parse::<ByteSize>();
    size.map(|size| size.as_u64()).map_err(|_| "expected a size such as 65536, 64MiB, 1.5GiB or 500M")
}

#[test]
fn sizes_have_their_usual_meanings() {
    for text in ["8388608", " 8388608 ", "+8MiB", " 8 MiB", "8\tMiB", "008MiB", "8192KiB", "8Mi", "8mib"] {
        assert_eq!(parse_limit(text), Ok(8 << 20), "{text}");
    }
    for (text, bytes) in [("8M", 8_000_000), ("8mb", 8_000_000), ("1.5GiB", 3 << 29), ("1024TiB", 1 << 50)] {
        assert_eq!(parse_limit(text), Ok(bytes), "{text}");
    }
    for text in ["", "M", "-8M", "1,5GiB", "8 MiB free", "1.2.3G", "inf", "99999999999999999999TiB"] {
        assert!(parse_limit(text).is_err(), "{text}");
    }
}
