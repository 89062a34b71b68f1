//! Turns one client's STOMP frames into calls of the broker.

use crate::broker::{AckMode, ClientId, Signals, SubscriptionName, Verdict, original_of};
use crate::peer::Peer;
use crate::server::Server;
use crate::stomp::{self, Frame, Version};
use crate::store::MessageId;
use crate::transit::Part;
use crate::{Result, admission, unsupported};
use std::num::IntErrorKind;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const DEFAULT_PREFETCH: usize = 100;
/// The limit for destinations and subscription IDs, which the broker keeps in memory.
const MAX_NAME_BYTES: usize = 255;

/// Dropping it requeues the client's unacknowledged messages, however the connection has ended.
pub struct Session<'a> {
    pub server: &'a Server,
    pub client: ClientId,
    pub signals: Arc<Signals>,
    pub peer: Peer,
    pub version: Version,
    pub is_connected: bool,
}

impl<'a> Session<'a> {
    pub fn new(server: &'a Server, peer: Peer) -> Self {
        let (client, signals) = server.broker().add_client();
        Session { server, client, signals, peer, version: Version::default(), is_connected: false }
    }

    /// Bounds the receipts that wait for a commit or for the socket, and the copies that wait for their originals. The
    /// write budget does not, because copies and frames other than SEND bypass it.
    pub async fn wait_until_receipts_drain(&self) {
        while self.server.broker().has_many_replies(self.client) {
            self.signals.has_fewer_replies.notified().await;
        }
    }

    /// Breaks with the last frame to send if the connection has to close. `parts` were detached from its body.
    ///
    /// Cancelling this drops a paused SEND. It cannot separate a message from its receipt, because nothing is awaited
    /// between the two.
    pub async fn handle(&mut self, frame: &Frame, parts: &[Part]) -> ControlFlow<Vec<u8>> {
        let receipt = frame.header("receipt");
        if let Err(error) = self.execute(frame, parts).await {
            return ControlFlow::Break(stomp::error(self.version, error, receipt));
        }
        let reply = receipt.map(|id| stomp::receipt(self.version, id));
        if frame.command == "DISCONNECT" {
            return ControlFlow::Break(reply.unwrap_or_default());
        }
        if let Some(reply) = reply {
            self.server.broker().reply(self.client, reply);
        }
        ControlFlow::Continue(())
    }

    async fn execute(&mut self, frame: &Frame, parts: &[Part]) -> Result {
        let (server, client) = (self.server, self.client);
        unsupported::check_headers(frame)?;
        match frame.command.as_str() {
            "CONNECT" | "STOMP" if self.is_connected => Err("the client is already connected".into()),
            "CONNECT" | "STOMP" => self.connect(frame),
            _ if !self.is_connected => Err("the first frame must be CONNECT".into()),
            "BEGIN" | "COMMIT" | "ABORT" => Err("transactions are not supported".into()),
            "SEND" => admission::publish(self, self.destination(frame)?, frame, parts).await,
            "SUBSCRIBE" => {
                let (name, destination) = (subscription_name(frame)?, self.destination(frame)?);
                let (mode, prefetch) = (ack_mode(frame)?, prefetch(frame)?);
                server.broker().subscribe(client, name, destination, mode, prefetch, self.version)
            }
            "UNSUBSCRIBE" => server.broker().unsubscribe(client, &subscription_name(frame)?),
            "ACK" => server.broker().answer(client, message_id(frame)?, Verdict::Acknowledge),
            "NACK" if frame.header("requeue").is_some_and(|value| value.eq_ignore_ascii_case("false")) => {
                server.broker().discard(client, message_id(frame)?)
            }
            "NACK" => server.broker().answer(client, message_id(frame)?, Verdict::Requeue),
            "DISCONNECT" => server.broker().unsubscribe_all(client),
            command => Err(format!("unknown command {command:.40}").into()),
        }
    }

    fn connect(&mut self, frame: &Frame) -> Result {
        static SESSIONS: AtomicU64 = AtomicU64::new(0);
        let accepted = frame.header("accept-version").unwrap_or("1.0").split(',').map(str::trim);
        let is_accepted = |version: &Version| accepted.clone().any(|name| name == version.name());
        let version = Version::ALL.into_iter().rfind(is_accepted);
        self.version = version.ok_or("the supported STOMP versions are 1.0, 1.1 and 1.2")?;
        self.is_connected = true;
        let session = format!("{}-{}", std::process::id(), SESSIONS.fetch_add(1, Ordering::Relaxed));
        self.server.broker().reply(self.client, stomp::connected(self.version, &session));
        Ok(())
    }

    /// Returns the destination of a SEND or SUBSCRIBE. It can lock the broker.
    fn destination<'f>(&self, frame: &'f Frame) -> Result<&'f str> {
        let destination = name(frame, "destination")?;
        if destination.strip_prefix("/queue/").is_none_or(str::is_empty) {
            return Err(
                "a destination must have the form /queue/NAME; there are no topics or temporary queues"
                    .into(),
            );
        }
        // The store may have a queue with such a name. Consumers can still drain it, and put its jobs back for a retry.
        let is_draining = |number| {
            frame.command == "SUBSCRIBE" || original_of(frame).is_some_and(|id| id.queue_number() == number)
        };
        if let Err(error) = unsupported::check_destination(destination)
            && !self.server.broker().queue_number(destination).is_some_and(is_draining)
        {
            return Err(error);
        }
        Ok(destination)
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.server.broker().remove_client(self.client);
    }
}

fn name<'a>(frame: &'a Frame, header: &str) -> Result<&'a str> {
    let name = frame.header(header).filter(|name| (1..=MAX_NAME_BYTES).contains(&name.len()));
    Ok(name.ok_or_else(|| {
        format!("{} requires the header {header}, with 1 to {MAX_NAME_BYTES} bytes", frame.command)
    })?)
}

/// Only STOMP 1.0 may leave out the ID.
fn subscription_name(frame: &Frame) -> Result<SubscriptionName> {
    if frame.version == Version::V1_0 && frame.header("id").is_none_or(str::is_empty) {
        return Ok(SubscriptionName::Destination(name(frame, "destination")?.to_owned()));
    }
    Ok(SubscriptionName::Id(name(frame, "id")?.to_owned()))
}

fn ack_mode(frame: &Frame) -> Result<AckMode> {
    match frame.header("ack") {
        None | Some("auto") => Ok(AckMode::Auto),
        Some("client") => Ok(AckMode::Cumulative),
        Some("client-individual") => Ok(AckMode::Individual),
        Some(_) => Err("ack must be auto, client or client-individual".into()),
    }
}

/// Other brokers take 0 or -1 to mean unlimited, so those select the default. So does an invalid value in ActiveMQ's
/// header, because a header that is meant for another broker must not get a client refused.
fn prefetch(frame: &Frame) -> Result<usize> {
    let parse = |count: &str| match count.trim().parse::<isize>().map_err(|error| *error.kind()) {
        Ok(count @ 1..) => Some(count as usize),
        Ok(_) | Err(IntErrorKind::NegOverflow) => Some(DEFAULT_PREFETCH),
        Err(IntErrorKind::PosOverflow) => Some(usize::MAX),
        Err(_) => None,
    };
    match frame.header("prefetch-count") {
        Some(count) => Ok(parse(count).ok_or("prefetch-count must be an integer")?),
        None => Ok(frame.header("activemq.prefetchSize").and_then(parse).unwrap_or(DEFAULT_PREFETCH)),
    }
}

/// STOMP 1.2 echoes a message's `ack` header in `id`, and earlier versions echo `message-id`. Both have the same value.
fn message_id(frame: &Frame) -> Result<MessageId> {
    let [usual, other] =
        if frame.version == Version::V1_0 { ["message-id", "id"] } else { ["id", "message-id"] };
    let id = frame.header(usual).or(frame.header(other)).and_then(|id| id.parse().ok());
    Ok(MessageId(
        id.ok_or("id must be the ack header of a message; before STOMP 1.2, send its message-id header")?,
    ))
}
