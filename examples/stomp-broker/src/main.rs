//! A durable queue broker that speaks STOMP, as an example of queuecore. README.md maps each pattern to its file.
//!
//! A message travels through the modules in this order: `connection` reads its frame, `session` interprets it,
//! `admission` waits until there is room for it, `broker` queues it, `store` commits it, and `broker` delivers it.

mod admission;
mod broker;
mod connection;
mod ignored_headers;
mod log;
mod options;
mod peer;
mod server;
mod session;
mod status;
mod stomp;
mod store;
#[cfg(test)]
mod tests;

use clap::Parser;
use options::Options;
use peer::Peer;
use server::Server;
use std::io::{self, Write};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::pin::pin;
use std::time::Duration;
use std::{path, process, thread};
use store::Store;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

// One thread serves all connections. The writer and the read pool have their own.
#[tokio::main(flavor = "current_thread")]
async fn main() {
    if let Err(error) = run(Options::parse()).await {
        log::write(format_args!("error: {error}"));
        process::exit(1);
    }
}

async fn run(options: Options) -> Result {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let mut stop_signal = pin!(async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    });
    let listener = TcpListener::bind(&options.listen)
        .await
        .map_err(|error| format!("cannot listen on {}: {error}", options.listen))?;
    let (address, data) = (listener.local_addr()?, path::absolute(&options.data)?);
    let mut lock_waits = log::Throttled::default();
    let open = || {
        let store = Store::open(&options)?;
        Result::Ok((store.open_reader()?, Server::open(options.clone(), store)?))
    };
    let (reader, (server, mut commits)) = loop {
        match open() {
            Ok(opened) => break opened,
            Err(error) if store::is_busy(&*error) => {
                lock_waits.warn(format_args!("recovery has to wait: {error}"))
            }
            Err(error) => {
                return Err(format!(
                    "cannot open {}: {}",
                    data.display(),
                    store::explain_at_startup(&*error)
                )
                .into());
            }
        }
        tokio::select! {
            () = sleep(Duration::from_millis(100)) => {}
            () = &mut stop_signal => return Ok(()),
        }
    };
    if address.ip() != Ipv4Addr::LOCALHOST && address.ip() != Ipv6Addr::LOCALHOST {
        log::write(format_args!(
            "warning: this broker is an example without authentication, so anyone who can reach {address} can read \
             and write all queues"
        ));
    }
    let max_message_bytes = stomp::MAX_BODY_BYTES as u64 + options.max_header_bytes;
    if max_message_bytes > options.memory_limit / 2 {
        log::write(format_args!(
            "warning: the maximum message size ({max_message_bytes} bytes with headers) exceeds half of the memory \
             limit, so one hung consumer can block its queue at a large message; raise --memory-limit to {}MiB or more",
            (2 * max_message_bytes).div_ceil(1 << 20)
        ));
    }
    _ = writeln!(io::stdout(), "listening on {address}, with data in {}", data.display());

    let accept = async || {
        let (socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;
        let peer = Peer::watch(&socket, Duration::from_secs(options.unreachable_timeout))?;
        Ok((socket, peer))
    };
    let shared = server.clone();
    thread::Builder::new()
        .name("full-store".into())
        .spawn(move || store::warn_while_full(&shared, reader))?;
    let mut status_line = status::StatusLine::new(&server);
    let log_status = async {
        loop {
            sleep(Duration::from_secs(options.status_interval.max(1).into())).await;
            status_line.log(&server);
        }
    };
    let serve_until_signal = async {
        tokio::select! {
            () = server.listen(accept) => {}
            () = log_status => {}
            () = stop_signal => {}
        }
        server.shut_down().await;
    };
    let result = tokio::select! {
        () = serve_until_signal => Ok(()),
        result = server.dispatch(&mut commits) => result,
    };
    match &result {
        Ok(()) => status_line.log(&server),
        Err(error) => {
            log::write(format_args!("error: {error}"));
            server.abort(error.to_string()).await;
        }
    }
    // Exit without joining the threads, which a hung disk could block. All confirmed changes are durable.
    process::exit(result.is_err().into())
}
