//! Turns one client's STOMP frames into calls of the broker.

use crate::broker::{AckMode, ClientId, Signals, Verdict};
use crate::server::Server;
use crate::stomp::{self, Frame};
use crate::store::MessageId;
use crate::{Result, admission};
use std::num::IntErrorKind;
use std::ops::ControlFlow;
use std::sync::Arc;

const DEFAULT_PREFETCH: usize = 100;
/// The limit for destinations and subscription IDs, which the broker keeps in memory.
const MAX_NAME_BYTES: usize = 255;

/// Dropping it requeues the client's unacknowledged messages, however the connection has ended.
pub struct Session<'a> {
    pub server: &'a Server,
    pub client: ClientId,
    pub signals: Arc<Signals>,
    pub is_connected: bool,
}

impl<'a> Session<'a> {
    pub fn new(server: &'a Server) -> Self {
        let (client, signals) = server.broker().add_client();
        Session { server, client, signals, is_connected: false }
    }

    /// Bounds the receipts that wait for a commit or for the socket. The write budget does not, because duplicates and
    /// frames other than SEND bypass it.
    pub async fn wait_until_receipts_drain(&self) {
        while self.server.broker().has_many_replies(self.client) {
            self.signals.output_written.notified().await;
        }
    }

    /// Breaks with the last frame to send if the connection has to close.
    ///
    /// Cancelling this drops a paused SEND. It cannot separate a message from its receipt, because nothing is awaited
    /// between the two.
    pub async fn handle(&mut self, frame: &Frame) -> ControlFlow<Vec<u8>> {
        let receipt = frame.header("receipt");
        if let Err(error) = self.execute(frame).await {
            return ControlFlow::Break(stomp::error(error, receipt));
        }
        let reply = receipt.map(stomp::receipt);
        if frame.command == "DISCONNECT" {
            return ControlFlow::Break(reply.unwrap_or_default());
        }
        if let Some(reply) = reply {
            self.server.broker().reply(self.client, reply);
        }
        ControlFlow::Continue(())
    }

    async fn execute(&mut self, frame: &Frame) -> Result {
        let (server, client) = (self.server, self.client);
        match frame.command.as_str() {
            "CONNECT" | "STOMP" if self.is_connected => Err("the client is already connected".into()),
            "CONNECT" | "STOMP" => self.connect(frame),
            _ if !self.is_connected => Err("the first frame must be CONNECT".into()),
            command
                if matches!(command, "BEGIN" | "COMMIT" | "ABORT")
                    || frame.header("transaction").is_some() =>
            {
                Err("transactions are not supported".into())
            }
            "SEND" => admission::publish(self, destination(frame)?, frame).await,
            // Ignoring these would consume messages that the client meant to leave in the queue.
            "SUBSCRIBE" if frame.header("selector").is_some_and(|selector| !selector.is_empty()) => {
                Err("selectors are not supported".into())
            }
            "SUBSCRIBE" if frame.header("browser") == Some("true") => Err("browsing is not supported".into()),
            "SUBSCRIBE" => server.broker().subscribe(
                client,
                name(frame, "id")?,
                destination(frame)?,
                ack_mode(frame)?,
                prefetch(frame)?,
            ),
            "UNSUBSCRIBE" => server.broker().unsubscribe(client, name(frame, "id")?),
            "ACK" => server.broker().answer(client, message_id(frame)?, Verdict::Acknowledge),
            "NACK" => server.broker().answer(client, message_id(frame)?, Verdict::Requeue),
            "DISCONNECT" => server.broker().unsubscribe_all(client),
            command => Err(format!("unknown command {command:.40}").into()),
        }
    }

    /// Also accepts STOMP 1.1, which several clients use by default.
    fn connect(&mut self, frame: &Frame) -> Result {
        let accepted = frame.header("accept-version").unwrap_or("1.0").split(',').map(str::trim);
        let version = accepted.filter(|version| matches!(*version, "1.1" | "1.2")).max();
        let connected = stomp::connected(version.ok_or("the supported STOMP versions are 1.1 and 1.2")?);
        self.server.broker().reply(self.client, connected);
        self.is_connected = true;
        Ok(())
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

fn destination(frame: &Frame) -> Result<&str> {
    let destination = name(frame, "destination")?;
    match destination.strip_prefix("/queue/") {
        None | Some("") => Err("a destination must have the form /queue/NAME".into()),
        Some(_) => Ok(destination),
    }
}

fn ack_mode(frame: &Frame) -> Result<AckMode> {
    match frame.header("ack") {
        None | Some("auto") => Ok(AckMode::Auto),
        Some("client") => Ok(AckMode::Cumulative),
        Some("client-individual") => Ok(AckMode::Individual),
        Some(_) => Err("ack must be auto, client or client-individual".into()),
    }
}

/// Other brokers take 0 or -1 to mean unlimited, so those select the default.
fn prefetch(frame: &Frame) -> Result<usize> {
    let Some(count) = frame.header("prefetch-count") else { return Ok(DEFAULT_PREFETCH) };
    match count.trim().parse::<isize>().map_err(|error| *error.kind()) {
        Ok(count @ 1..) => Ok(count as usize),
        Ok(_) | Err(IntErrorKind::NegOverflow) => Ok(DEFAULT_PREFETCH),
        Err(IntErrorKind::PosOverflow) => Ok(usize::MAX),
        Err(_) => Err("prefetch-count must be an integer".into()),
    }
}

/// STOMP 1.2 echoes a message's `ack` header in `id`, and 1.1 echoes `message-id`. We send the same value in both.
fn message_id(frame: &Frame) -> Result<MessageId> {
    let id = frame.header("id").or(frame.header("message-id")).and_then(|id| id.parse().ok());
    Ok(MessageId(id.ok_or("id must be the ack header of a message")?))
}
