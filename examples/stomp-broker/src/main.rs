//! A durable queue broker that speaks STOMP, as an example of queuecore. README.md maps each pattern to its file.
//!
//! A message travels through the modules in this order: `connection` reads its frame, `session` interprets it,
//! `admission` waits until there is room for it, `broker` queues it, `store` commits it, and `broker` delivers it.

mod admission;
mod broker;
mod connection;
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
mod transit;
mod unsupported;

use clap::Parser;
use options::Options;
use peer::Peer;
use rusqlite::Connection;
use server::Server;
use std::io::{self, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{self, Path};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::{process, thread};
use store::{Commits, Store};
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::sleep;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

// One thread serves all connections. The writer, the read pool and the spill file have their own.
#[tokio::main(flavor = "current_thread")]
async fn main() {
    if let Err(error) = run(Options::parse()).await {
        log::write(format_args!("error: {error}"));
        process::exit(1);
    }
}

async fn run(options: Options) -> Result {
    let mut stop_signal = pin!(watch_stop_signals()?);
    let skip_signal = signal(SignalKind::user_defined1())?;
    let listener = TcpListener::bind(&options.listen)
        .await
        .map_err(|error| format!("cannot listen on {}: {error}", options.listen))?;
    let (address, data) = (listener.local_addr()?, path::absolute(&options.data)?);
    let Some((reader, server, mut commits)) = recover(&options, &data, &mut stop_signal).await? else {
        return Ok(());
    };
    warn_if_reachable(address);
    _ = writeln!(io::stdout(), "listening on {address}, with data in {}", data.display());

    let shared = server.clone();
    thread::Builder::new()
        .name("full-store".into())
        .spawn(move || store::warn_while_full(&shared, reader))?;
    let exit_code = serve(&options, &listener, &server, &mut commits, stop_signal, skip_signal).await;
    // Exit without joining the threads, which a hung disk could block. All confirmed changes are durable.
    process::exit(exit_code)
}

/// Installs the handlers for SIGTERM and SIGINT immediately, and returns a future that completes on either signal.
fn watch_stop_signals() -> io::Result<impl Future<Output = ()>> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// Opens the store and recovers its queues, retrying while the database is locked. Also opens a connection for reading.
/// Returns `None` if the broker is stopped while it waits.
async fn recover(
    options: &Options,
    data: &Path,
    mut stop_signal: impl Future<Output = ()> + Unpin,
) -> Result<Option<(Connection, Arc<Server>, Commits)>> {
    let mut lock_waits = log::Throttled::default();
    let open = || {
        let store = Store::open(options)?;
        Result::Ok((store.open_reader()?, Server::open(options.clone(), store)?))
    };
    loop {
        match open() {
            Ok((reader, (server, commits))) => return Ok(Some((reader, server, commits))),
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
            () = &mut stop_signal => return Ok(None),
        }
    }
}

fn warn_if_reachable(address: SocketAddr) {
    if address.ip() != Ipv4Addr::LOCALHOST && address.ip() != Ipv6Addr::LOCALHOST {
        log::write(format_args!(
            "warning: this broker is an example without authentication, so anyone who can reach {address} can read \
             and write all queues"
        ));
    }
}

/// Serves clients until the stop signal or a fatal error, then shuts the server down and returns the exit code.
async fn serve(
    options: &Options,
    listener: &TcpListener,
    server: &Arc<Server>,
    commits: &mut Commits,
    stop_signal: impl Future<Output = ()>,
    mut skip_signal: Signal,
) -> i32 {
    let accept = async || {
        let (socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;
        let peer = Peer::watch(&socket, Duration::from_secs(options.unreachable_timeout))?;
        Ok((socket, peer))
    };
    let mut status_line = status::StatusLine::new(server);
    let log_status = async {
        loop {
            sleep(Duration::from_secs(options.status_interval.max(1).into())).await;
            status_line.log(server);
        }
    };
    let skip_on_request = async {
        while skip_signal.recv().await.is_some() {
            server.broker().request_skip();
        }
    };
    let serve_until_signal = async {
        tokio::select! {
            () = server.listen(accept) => {}
            () = log_status => {}
            () = skip_on_request => {}
            () = stop_signal => {}
        }
        server.shut_down().await;
    };
    let result = tokio::select! {
        () = serve_until_signal => Ok(()),
        result = server.dispatch(commits) => result,
    };
    match &result {
        Ok(()) => status_line.log(server),
        Err(error) => {
            log::write(format_args!("error: {error}"));
            server.abort(error.to_string()).await;
        }
    }
    result.is_err().into()
}
