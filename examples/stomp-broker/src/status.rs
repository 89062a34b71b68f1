//! Logs what the broker is doing, so that an operator can watch it page.

use crate::log::{self, mib};
use crate::server::Server;

pub struct StatusLine([u64; 6]);

impl StatusLine {
    pub fn new(server: &Server) -> StatusLine {
        let broker = server.broker();
        let (changes, stats, memory) = (broker.submitted(), broker.stats(), server.memory.bytes() as u64);
        StatusLine([
            changes.inserts,
            changes.deletes,
            stats.fetches,
            stats.loaded,
            stats.totals.evicted,
            memory,
        ])
    }

    /// Logs what has happened since the previous line, if anything has.
    pub fn log(&mut self, server: &Server) {
        let (StatusLine(before), now) = (std::mem::replace(self, StatusLine::new(server)), self.0);
        let [accepted, removed, reads, loaded, evicted] =
            std::array::from_fn(|index| now[index] - before[index]);
        let [inserts, deletes, .., memory] = now;
        if now != before && server.options.status_interval > 0 {
            log::write(format_args!(
                "status: {accepted} messages in, {removed} out, backlog {} ({:.1} MiB), memory {:.1} of {:.1} MiB, \
                 {reads} store reads, {:.1} messages per read, {evicted} evicted",
                inserts.saturating_sub(deletes),
                mib(server.disk.bytes()),
                mib(memory),
                mib(server.options.memory_limit),
                loaded as f64 / reads.max(1) as f64,
            ));
        }
    }
}
