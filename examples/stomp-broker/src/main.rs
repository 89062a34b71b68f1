//! A durable queue broker that speaks STOMP 1.2, as an example of queuecore. README.md maps each pattern to its file.
//!
//! A message travels through the modules in this order: `connection` reads its frame, `session` interprets it,
//! `admission` waits until there is room for it, `broker` queues it, `store` commits it, and `broker` delivers it.

mod admission;
mod broker;
mod connection;
mod log;
mod options;
mod server;
mod session;
mod stomp;
mod store;
#[cfg(test)]
mod tests;

use clap::Parser;
use options::Options;
use server::Server;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::{path, process};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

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
    let listener = TcpListener::bind(&options.listen)
        .await
        .map_err(|error| format!("cannot listen on {}: {error}", options.listen))?;
    let (address, data) = (listener.local_addr()?, path::absolute(&options.data)?);
    let (server, mut commits) =
        Server::open(options).map_err(|error| format!("cannot open {}: {error}", data.display()))?;
    if address.ip() != Ipv4Addr::LOCALHOST {
        log::write(format_args!(
            "warning: this broker is an example without authentication, so anyone who can reach {address} can read \
             and write all queues"
        ));
    }
    _ = writeln!(io::stdout(), "listening on {address}, with data in {}", data.display());

    let accept = async || {
        let (socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;
        Ok(socket)
    };
    let serve_until_signal = async {
        tokio::select! {
            () = server.listen(accept) => {}
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        server.shut_down().await;
    };
    let status = tokio::select! {
        () = serve_until_signal => 0,
        Err(error) = server.dispatch(&mut commits) => {
            log::write(format_args!("error: {error}"));
            1
        }
    };
    // Exit without joining the threads, which a hung disk could block. All confirmed changes are durable.
    process::exit(status)
}
