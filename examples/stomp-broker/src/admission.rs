//! Applies backpressure: a SEND waits for room for its ID, then for the disk quota, and then for the write budget.
//!
//! The connection reads nothing meanwhile, because TCP is STOMP's only flow control. Each request is created once and
//! awaited to the end, since a recreated one would lose its place in line. Dropping it releases any granted bytes.

use crate::Result;
use crate::broker::{Arrival, Grant};
use crate::server::Server;
use crate::session::Session;
use crate::stomp::{self, Frame, Version};
use crate::store::{Insert, disk_size, memory_size};
use crate::transit::Part;
use std::future::pending;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::sleep;

const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// The SENDs that wait at `--max-ids`.
#[derive(Default)]
pub struct IdWaiters {
    /// This mutex is fair, so the SENDs take turns. Otherwise, one producer could take all the room of every tick.
    turn: Mutex<()>,
    /// Each waiting SEND holds a receiver.
    ticks: watch::Sender<()>,
}

impl IdWaiters {
    pub fn count(&self) -> usize {
        self.ticks.receiver_count()
    }

    /// Call it after each tick of the broker, which removes expired IDs.
    pub fn wake(&self) {
        self.ticks.send_replace(());
    }
}

/// Returns when the message is on its way to the store, or has turned out to be a copy of one that is.
pub async fn publish(session: &Session<'_>, destination: &str, frame: &Frame, parts: &[Part]) -> Result {
    let Session { server, client, .. } = *session;
    let mut arrival = server.broker().arrive(client, destination, frame)?;
    if !arrival.is_copy {
        let content = stomp::Content::of(frame);
        tokio::select! {
            biased;
            end = admit(session, &mut arrival, destination, &content, parts) => end?,
            end = watch_paused_send(session) => end?,
        }
    }
    Ok(server.broker().accept(arrival))
}

async fn admit(
    session: &Session<'_>,
    arrival: &mut Arrival,
    destination: &str,
    content: &stomp::Content<'_>,
    parts: &[Part],
) -> Result {
    let server = session.server;
    loop {
        let mut turn = if arrival.has_id { wait_for_id_room(server).await? } else { None };
        let grants = async {
            // The quota comes first, so that a full disk does not tie up the budget.
            let disk = admit_to_disk(session, disk_size(content.len())).await?;
            let bytes = memory_size(content.len()) + size_of::<Insert>();
            Result::Ok((disk, server.write_budget.admit_owned(bytes as u64).await?))
        };
        // A SEND that has to wait here gives up its turn. Otherwise, it keeps the turn while its parts are loaded, or
        // small messages would always take the room first.
        let (disk, budget) = tokio::select! {
            biased;
            grants = grants => grants?,
            never = async { turn = None; pending().await } => never,
        };
        let mut loaded = Vec::new();
        for part in parts {
            loaded.push(part.load().await?);
        }
        // Others may have taken the room meanwhile. If so, release the quota and the budget, which messages without IDs
        // can use. Reserving the room instead could block the worker that has to free the quota.
        let mut broker = server.broker();
        if !arrival.has_id || broker.check_id_room() {
            return broker.publish(arrival, destination, content.to_bytes(&loaded), disk, budget);
        }
    }
}

/// If it has had to wait, later SENDs with IDs keep waiting until the result is dropped.
async fn wait_for_id_room(server: &Server) -> Result<Option<(watch::Receiver<()>, MutexGuard<'_, ()>)>> {
    let waiters = &server.id_waiters;
    if waiters.count() == 0 && server.broker().check_id_room() {
        return Ok(None);
    }
    let mut ticks = waiters.ticks.subscribe();
    let turn = waiters.turn.lock().await;
    while !server.broker().check_id_room() {
        ticks.changed().await?;
    }
    Ok(Some((ticks, turn)))
}

/// A client that holds unacknowledged messages must not wait for the quota, because the ACKs that would free it may be
/// behind this SEND. It uses the headroom instead, even if it gets its first message only during the wait.
async fn admit_to_disk(session: &Session<'_>, bytes: u64) -> Result<Grant> {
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

/// Completes when another copy of the message has been stored, which confirms this one too.
///
/// It also looks for a client that has left. While we do not read, only a failing write reveals that. But such a probe
/// resets the connection, and loses the rest of what the client has sent. So we probe only a client whose subscriptions
/// would keep messages from other consumers, or if the paused connections use up the sockets.
async fn watch_paused_send(session: &Session<'_>) -> Result {
    let Session { server, client, .. } = *session;
    loop {
        sleep(PROBE_INTERVAL).await;
        let mut broker = server.broker();
        if broker.is_arrival_confirmed(client) {
            return Ok(());
        }
        let is_crowded = server.paused_producers() > server.connection_slots.available_permits()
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
