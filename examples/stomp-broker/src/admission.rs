//! Applies backpressure: a SEND waits for the disk quota, and then for the write budget.
//!
//! The connection reads nothing meanwhile, because TCP is STOMP's only flow control. Each request is created once and
//! awaited to the end, since a recreated one would lose its place in line. Dropping it releases any granted bytes.

use crate::Result;
use crate::broker::Keys;
use crate::connection::READ_BYTES;
use crate::session::Session;
use crate::stomp::{self, Frame, Version};
use crate::store::{Insert, disk_size, memory_size};
use queuecore::usage::Reservation;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::sleep;

const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Paused connections may use as much memory as `--memory-limit`, or this if it is more, before they are probed.
const MIN_PAUSED_BYTES: u64 = 8 << 20;

/// Returns when the message is on its way to the store, or has turned out to be a duplicate.
pub async fn publish(session: &Session<'_>, destination: &str, frame: &Frame) -> Result {
    let Session { server, client, .. } = *session;
    let keys = server.broker().keys_of(destination, frame);
    if server.broker().absorb_duplicate(client, keys) {
        return Ok(());
    }
    let content = stomp::Content::of(frame);
    let admit = async {
        // The quota comes first, so that a full disk does not tie up the budget.
        let disk = admit_to_disk(session, disk_size(content.len())).await?;
        let bytes = memory_size(content.len()) + size_of::<Insert>();
        Result::Ok((disk, server.write_budget.admit_owned(bytes as u64).await?))
    };
    tokio::select! {
        biased;
        admitted = admit => {
            let (disk, budget) = admitted?;
            server.broker().publish(client, destination, content.to_bytes(), keys, disk, budget)
        }
        end = watch_paused_send(session, keys, content.len()) => end,
    }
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

/// Completes when another copy of the message is accepted, whose deduplication window could end before this wait does.
///
/// It also looks for a client that has left. While we do not read, only a failing write reveals that. But such a probe
/// resets the connection, and loses the rest of what the client has sent. So we probe only a client whose subscriptions
/// would keep messages from other consumers, or if the paused connections use up the sockets or the memory.
async fn watch_paused_send(session: &Session<'_>, keys: Keys, frame_bytes: usize) -> Result {
    let Session { server, client, .. } = *session;
    loop {
        sleep(PROBE_INTERVAL).await;
        let mut broker = server.broker();
        if broker.absorb_duplicate(client, keys) {
            return Ok(());
        }
        let paused = server.paused_producers();
        let is_crowded = (paused * (frame_bytes + READ_BYTES)) as u64
            > server.options.memory_limit.max(MIN_PAUSED_BYTES)
            || paused > server.connection_slots.available_permits()
            || server.is_accept_failing.load(Ordering::Relaxed);
        if is_crowded {
            broker.crowding.warn(format_args!(
                "too many producers are paused, so any that have left lose their unconfirmed messages"
            ));
        }
        if is_crowded || broker.has_subscriptions(client) {
            // STOMP 1.0 has no heart-beats, and Ruby's client fails on the newlines of a probe.
            if session.version != Version::V1_0 {
                broker.probe(client);
            } else if session.peer.has_closed() {
                return Err("the client has left while its SEND was paused".into());
            }
        }
    }
}
