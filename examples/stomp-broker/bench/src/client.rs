//! A blocking STOMP 1.2 client that batches its output. It supports only bodies that contain no NUL.

use crate::Result;
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// Turns a hang into a failure. It is longer than the 30 seconds for which ActiveMQ can stall a queue.
const TIMEOUT: Duration = Duration::from_secs(60);

/// One connection. Outgoing frames are buffered until [`Client::receive`] has to wait for the broker.
pub struct Client {
    input: BufReader<TcpStream>,
    output: Vec<u8>,
    head: String,
    body: Vec<u8>,
}

impl Client {
    /// Opens a connection and waits for the CONNECTED frame.
    pub fn connect(address: SocketAddr) -> Result<Client> {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        let input = BufReader::with_capacity(64 << 10, socket);
        let output = b"CONNECT\naccept-version:1.2\nhost:localhost\n\n\0".to_vec();
        let mut client = Client { input, output, head: String::new(), body: Vec::new() };
        client.receive("CONNECTED")?;
        Ok(client)
    }

    /// Returns a second handle to the socket, which another thread can shut down to interrupt this client.
    pub fn socket(&self) -> Result<TcpStream> {
        Ok(self.input.get_ref().try_clone()?)
    }

    /// Buffers a persistent SEND that requests a receipt.
    pub fn send(&mut self, queue: usize, receipt: usize, id: Option<u128>, body: &[u8]) -> Result {
        write!(self.output, "SEND\ndestination:/queue/bench{queue}\npersistent:true\nreceipt:{receipt}\n")?;
        if let Some(id) = id {
            writeln!(self.output, "deduplication-id:{id:032x}")?;
        }
        write!(self.output, "content-length:{}\n\n", body.len())?;
        self.output.extend_from_slice(body);
        self.output.push(0);
        Ok(())
    }

    /// Buffers a SUBSCRIBE with individual acknowledgements. Each broker ignores the other's prefetch header.
    pub fn subscribe(&mut self, queue: usize, prefetch: usize) -> Result {
        write!(self.output, "SUBSCRIBE\nid:0\ndestination:/queue/bench{queue}\nack:client-individual\n")?;
        Ok(write!(self.output, "prefetch-count:{prefetch}\nactivemq.prefetchSize:{prefetch}\n\n\0")?)
    }

    /// Buffers an ACK for the MESSAGE that was received last.
    pub fn acknowledge(&mut self) -> Result {
        Ok(write!(self.output, "ACK\nid:{}\n\n\0", find_header(&self.head, "ack")?)?)
    }

    /// Sends DISCONNECT and waits for its receipt. Fails if any other frame arrives first.
    pub fn disconnect(mut self) -> Result {
        self.output.extend_from_slice(b"DISCONNECT\nreceipt:disconnect\n\n\0");
        self.receive("RECEIPT")?;
        match self.header("receipt-id")? {
            "disconnect" => Ok(()),
            other => Err(format!("unexpected receipt {other}").into()),
        }
    }

    /// Returns whether a complete frame is buffered.
    pub fn has_frame(&self) -> bool {
        self.input.buffer().contains(&0)
    }

    /// Reads the next frame, and fails unless it has this command.
    pub fn receive(&mut self, command: &str) -> Result {
        if !self.has_frame() {
            self.input.get_mut().write_all(&self.output).map_err(explain)?;
            self.output.clear();
        }
        self.read_frame().map_err(explain)?;
        if self.head.lines().next() != Some(command) {
            return Err(format!("expected {command}, but received {:?}", self.head).into());
        }
        Ok(())
    }

    /// Returns a header of the frame that was received last, without unescaping it.
    pub fn header(&self, name: &str) -> Result<&str> {
        find_header(&self.head, name)
    }

    /// Returns the body of the frame that was received last.
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    fn read_frame(&mut self) -> io::Result<()> {
        self.head.clear();
        while !self.head.ends_with("\n\n") {
            if self.input.read_line(&mut self.head)? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            // Newlines are allowed between frames.
            if self.head == "\n" {
                self.head.clear();
            }
        }
        self.body.clear();
        self.input.read_until(0, &mut self.body)?;
        match self.body.pop() {
            Some(0) => Ok(()),
            _ => Err(ErrorKind::UnexpectedEof.into()),
        }
    }
}

fn find_header<'a>(head: &'a str, name: &str) -> Result<&'a str> {
    let value = head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.ok_or_else(|| format!("no {name} header in {head:?}").into())
}

fn explain(error: io::Error) -> String {
    match error.kind() {
        ErrorKind::WouldBlock => format!("the broker did not respond for {TIMEOUT:?}"),
        ErrorKind::UnexpectedEof => "the broker closed the connection".into(),
        _ => error.to_string(),
    }
}
