//! Moves bytes between one client's socket and the broker.
//!
//! Reading and writing run concurrently, so a client whose SEND is paused still gets its messages and receipts.

use crate::Result;
use crate::broker::{ClientId, Output};
use crate::peer::Peer;
use crate::server::{Server, Stop};
use crate::session::Session;
use crate::stomp::{self, Decoder};
use crate::transit::{PART_BYTES, Role};
use bytes::BytesMut;
use std::future::poll_fn;
use std::mem::{self, MaybeUninit};
use std::ops::ControlFlow;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;
use tokio::io::{self, AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::task::yield_now;
use tokio::time::{Instant, timeout, timeout_at};

const READ_BYTES: usize = PART_BYTES;
/// Without it, sockets that never send anything would use up the connection limit.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a closing connection waits for its writes to be committed, and for the client to take the receipts.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// At the connection limit, a new client waits this long for the probes to find a paused one that has left.
const SLOT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a consumer has to read a large message that can be buffered neither in memory nor on disk.
const UNBUFFERED_TIMEOUT: Duration = Duration::from_secs(5);
const LINGER: Duration = Duration::from_secs(1);

pub async fn run(server: Arc<Server>, socket: impl AsyncRead + AsyncWrite, peer: Peer) {
    let (mut input, output) = io::split(socket);
    let mut stop_reason = server.stop_reason.subscribe();
    let patience = if server.paused_producers() > 0 { SLOT_TIMEOUT } else { Duration::ZERO };
    let slot = timeout(patience, server.connection_slots.acquire()).await;
    let mut session = Session::new(&server, peer);
    let client = session.client;

    let mut decoder = Decoder::new(server.options.max_header_bytes as usize);
    let mut writing = pin!(write_output(&server, client, output));
    let end = if slot.is_err() {
        Err("there are too many connections; see --max-connections".into())
    } else {
        tokio::select! {
            end = read_frames(&mut session, &mut decoder, &mut input) => end,
            Ok(reason) = stop_reason.wait_for(Option::is_some) => match &*reason {
                Some(Stop::Failure(reason)) => {
                    server.broker().abandon_replies(client);
                    Err(reason.as_str().into())
                }
                _ => Err("the broker is shutting down".into()),
            },
            _ = &mut writing => return, // the socket has failed
            () = peer.vanished(Duration::from_secs(server.options.unreachable_timeout)) => return,
        }
    };
    let receipt = decoder.partial_frame().header("receipt");
    let last_frame = end.unwrap_or_else(|error| stomp::error(session.version, error, receipt));
    server.broker().close(client, last_frame);

    // Discard further input. A client may not read until its own write has completed, and closing a socket with unread
    // input resets the connection, which can destroy the last receipts on their way.
    let mut discarding = pin!(async { io::copy(&mut input, &mut io::sink()).await });
    let closing = async {
        tokio::select! {
            _ = &mut writing => drop(timeout(LINGER, discarding).await),
            _ = &mut discarding => drop(writing.await),
        }
    };
    _ = timeout(CLOSE_TIMEOUT, closing).await;
}

/// Handles frames until the connection ends. Returns the last frame to send, which may be empty.
async fn read_frames(
    session: &mut Session<'_>,
    decoder: &mut Decoder,
    socket: &mut (impl AsyncRead + Unpin),
) -> Result<Vec<u8>> {
    let Session { server, client, .. } = *session;
    let (mut input, mut parts) = (BytesMut::new(), Vec::new());
    let connect_deadline = Instant::now() + CONNECT_TIMEOUT;
    let mut part_deadline = connect_deadline;
    loop {
        let read = read_some(socket, &mut input);
        let count = if !session.is_connected {
            timeout_at(connect_deadline, read).await.map_err(|_| "no CONNECT frame has arrived in time")??
        } else if !parts.is_empty() {
            let stalled = |_| "the rest of a large frame has not arrived in time; see --unreachable-timeout";
            timeout_at(part_deadline, read).await.map_err(stalled)??
        } else {
            session.wait_until_receipts_drain().await;
            read.await?
        };
        if count == 0 {
            return Ok(Vec::new());
        }
        while let Some(frame) = decoder.decode(&mut input, session.version)? {
            if let ControlFlow::Break(last_frame) = session.handle(&frame, &mem::take(&mut parts)).await {
                return Ok(last_frame);
            }
        }
        if let Some(bytes) = decoder.detach_part(&mut input) {
            let role = if server.broker().holds_messages(client) { Role::Worker } else { Role::Producer };
            parts.push(server.transit.keep(role, bytes).await?);
            part_deadline = Instant::now() + Duration::from_secs(server.options.unreachable_timeout);
        }
        if input.is_empty() {
            input = BytesMut::new(); // frees the buffer
        }
        yield_now().await; // admission does not yield while there is room
    }
}

/// Reads through the stack, so that an idle connection needs no buffer. Returns 0 at the end of the stream.
async fn read_some(socket: &mut (impl AsyncRead + Unpin), input: &mut BytesMut) -> io::Result<usize> {
    poll_fn(|context| {
        let mut space = [MaybeUninit::uninit(); READ_BYTES];
        let mut chunk = ReadBuf::uninit(&mut space);
        ready!(Pin::new(&mut *socket).poll_read(context, &mut chunk))?;
        input.extend_from_slice(chunk.filled());
        Poll::Ready(Ok(chunk.filled().len()))
    })
    .await
}

async fn write_output(server: &Server, client: ClientId, mut socket: impl AsyncWrite + Unpin) -> Result {
    let signals = server.broker().signals(client);
    loop {
        signals.has_output.notified().await;
        let mut output = server.broker().take_output(client);
        if output.large_copies.is_empty() {
            socket.write_all(&output.bytes).await?;
        } else {
            write_large(server, &mut output, &mut socket).await?;
        }
        if output.is_last {
            return Ok(socket.shutdown().await?);
        }
        server.broker().finish_write(client, output)?;
    }
}

/// Moves what the socket does not take at once to `transit`, and frees the output's buffer before it waits for the client.
async fn write_large(server: &Server, output: &mut Output, socket: &mut (impl AsyncWrite + Unpin)) -> Result {
    let mut unsent = &output.bytes[..];
    if let Ok(result) = timeout(Duration::ZERO, socket.write_all_buf(&mut unsent)).await {
        return Ok(result?);
    }
    let (whole_parts, rest) = unsent.as_chunks();
    let mut parts = Vec::new();
    for bytes in whole_parts {
        let Ok(part) = server.transit.keep(Role::Consumer, Box::new(*bytes)).await else {
            drop(parts);
            return Ok(timeout(UNBUFFERED_TIMEOUT, socket.write_all(unsent)).await??);
        };
        parts.push(part);
    }
    output.bytes = rest.to_vec();
    output.large_copies.clear();
    for part in parts {
        socket.write_all(&part.load().await?).await?;
    }
    Ok(socket.write_all(&output.bytes).await?)
}
