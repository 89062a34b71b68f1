//! Warns about a full store, and names the queues that fill it. It scans their messages, so that commits need not
//! maintain a size for each queue.

use super::{disk_size, read_queues, with_io_errors};
use crate::log;
use crate::server::Server;
use rusqlite::{Connection, Result};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// True while commits fail because the database cannot grow.
pub(super) static IS_DISK_FULL: AtomicBool = AtomicBool::new(false);

/// Run it on a thread of its own. It never returns.
pub fn warn_while_full(server: &Server, reader: Connection) {
    loop {
        sleep(POLL_INTERVAL);
        let problem = match (IS_DISK_FULL.load(Ordering::Relaxed), server.disk.waiting_producers()) {
            (true, _) => "the disk is full",
            (false, 1..) => "producers are paused until messages are consumed; see --disk-limit",
            (false, 0) => continue,
        };
        // Scanning a large store can take minutes, and the operator should not wait for that.
        if server.disk.bytes() > 1 << 30 {
            log::write(format_args!("warning: {problem}; looking for the largest queues"));
        }
        // The scan sees only committed messages, so wait up to a second for the others.
        (0..20).take_while(|_| server.write_budget.bytes() > 0).for_each(|_| sleep(POLL_INTERVAL));
        let start = Instant::now();
        let largest =
            with_io_errors(|| largest_queues(&reader)).unwrap_or_else(|error| format!("unknown: {error}"));
        log::write(format_args!("warning: {problem}; the largest queues are {largest}"));
        sleep(log::WARNING_INTERVAL.max(20 * start.elapsed())); // so that the scans take at most 5 % of the time
    }
}

/// It reads in chunks, because a long query would block the checkpoints.
fn largest_queues(reader: &Connection) -> Result<String> {
    let mut select_chunk = reader.prepare(
        "SELECT max(id), ifnull(sum(size + ?), 0) FROM
         (SELECT id, length(content) AS size FROM messages WHERE id > ? AND id <= ? ORDER BY id LIMIT 4096)",
    )?;
    let mut sizes = Vec::new();
    for queue in read_queues(reader)? {
        let Some((oldest, newest)) = queue.backlog else { continue };
        let (mut last, mut bytes) = (oldest.0 - 1, 0);
        while let (Some(id), sum) =
            select_chunk.query_one([disk_size(0), last, newest.0], |row| <(_, u64)>::try_from(row))?
        {
            (last, bytes) = (id, bytes + sum);
        }
        sizes.push((bytes, queue.name));
    }
    sizes.sort_unstable();
    let largest =
        sizes.iter().rev().take(3).map(|(bytes, name)| format!("{name:?} ({:.1} MiB)", log::mib(*bytes)));
    Ok(largest.reduce(|list, queue| list + ", " + &queue).unwrap_or("all empty".into()))
}
