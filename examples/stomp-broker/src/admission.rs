//! Applies backpressure: a SEND waits for the disk quota, and then for the write budget.
//!
//! The connection reads nothing meanwhile, because TCP is STOMP's only flow control. Each request is created once and
//! awaited to the end, since a recreated one would lose its place in line. Dropping it releases any granted bytes.

use crate::Result;
use crate::connection::READ_BYTES;
use crate::session::Session;
use crate::stomp::{self, Frame, Version};
use crate::store::{Insert, disk_size, memory_size};
use queuecore::history::Key;
use queuecore::usage::Reservation;
use std::time::Duration;
use tokio::time::sleep;

const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// The connections that wait for the disk quota may use about this much memory before they are probed.
const MAX_PAUSED_BYTES: usize = 4 << 20;

/// Returns when the message is on its way to the store, or has turned out to be a duplicate.
pub async fn publish(session: &Session<'_>, destination: &str, frame: &Frame) -> Result {
    let Session { server, client, .. } = *session;
    let key = server.broker().key_of(destination, frame);
    if server.broker().absorb_duplicate(client, key) {
        return Ok(());
    }
    let content = stomp::Content::of(frame);
    // The quota comes first, so that a full disk does not tie up the budget.
    let disk = tokio::select! {
        biased;
        disk = admit_to_disk(session, disk_size(content.len())) => disk?,
        end = watch_paused_send(session, key, content.len() + READ_BYTES) => return end,
    };
    let budget = tokio::select! {
        biased;
        budget = server.write_budget.admit_owned((memory_size(content.len()) + size_of::<Insert>()) as u64) => budget?,
        end = watch_paused_send(session, key, 0) => return end,
    };
    server.broker().publish(client, destination, content.to_bytes(), key, disk, budget)
}

/// A client that holds unacknowledged messages must not wait for the quota, because the ACKs that would free it may be
/// behind this SEND. It uses the headroom instead, even if it gets its first message only during the wait.
async fn admit_to_disk(session: &Session<'_>, bytes: u64) -> Result<Reservation<'static>> {
    let Session { server, client, .. } = *session;
    let headroom = async {
        loop {
            if let Some(result) = server.broker().take_headroom(client, bytes) {
                return result;
            }
            session.signals.holds_messages.notified().await;
        }
    };
    tokio::select! {
        biased;
        admitted = headroom => admitted,
        admitted = server.disk.acquire(bytes) => admitted,
    }
}

/// Returns if another copy of the message is accepted, whose deduplication window could end before this wait does.
///
/// While we do not read, only a failing write reveals that the client has gone. But such a probe resets the connection,
/// and so loses what the client sent before it left. We therefore probe only if paused connections crowd out others:
/// at the connection limit, or if those at a full store, each with about `bytes_at_quota`, use too much memory.
async fn watch_paused_send(session: &Session<'_>, key: Option<Key>, bytes_at_quota: usize) -> Result {
    let Session { server, client, .. } = *session;
    loop {
        sleep(PROBE_INTERVAL).await;
        if server.broker().absorb_duplicate(client, key) {
            return Ok(());
        }
        let is_crowded = server.connection_slots.available_permits() == 0
            || server.disk.waiting_producers() * bytes_at_quota > MAX_PAUSED_BYTES;
        match session.version {
            // STOMP 1.0 has no heart-beats, and Ruby's client fails on the newlines of a probe.
            Version::V1_0 if is_crowded && session.peer.has_closed() => {
                return Err("the client has left while its SEND was paused".into());
            }
            Version::V1_1 | Version::V1_2 if is_crowded => server.broker().probe(client),
            _ => {}
        }
    }
}
