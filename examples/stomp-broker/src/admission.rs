//! Applies backpressure: a SEND waits for the disk quota, and then for the write budget.
//!
//! The connection reads nothing meanwhile, because TCP is STOMP's only flow control. Each request is created once and
//! awaited to the end, since a recreated one would lose its place in line. Dropping it releases any granted bytes.

use crate::Result;
use crate::session::Session;
use crate::stomp::{self, Frame};
use crate::store::{Insert, disk_size, memory_size};
use queuecore::history::Key;
use queuecore::usage::Reservation;
use std::time::Duration;
use tokio::time::sleep;

const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// Returns when the message is on its way to the store, or has turned out to be a duplicate.
pub async fn publish(session: &Session<'_>, destination: &str, frame: &Frame) -> Result {
    let Session { server, client, .. } = *session;
    let queue = server.broker().find_or_add_queue(destination)?;
    let key = server.broker().key_of(queue, frame.header("deduplication-id"))?;
    if server.broker().absorb_duplicate(client, key) {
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
            server.broker().publish(client, queue, content.to_bytes(), key, disk, budget)
        }
        () = watch_paused_send(session, key) => Ok(()),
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

/// Returns if another copy of the message is accepted, whose deduplication window could end before this wait does.
/// It also probes the socket: while we do not read, only a failing write reveals that the client has gone.
async fn watch_paused_send(session: &Session<'_>, key: Option<Key>) {
    loop {
        sleep(PROBE_INTERVAL).await;
        let mut broker = session.server.broker();
        if broker.absorb_duplicate(session.client, key) {
            return;
        }
        broker.probe(session.client);
    }
}
