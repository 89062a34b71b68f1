//! Builds the frames that the broker sends.

use super::Frame;
use bytes::Bytes;
use std::fmt::Display;

/// A message does not keep these headers of its SEND frame.
const RESERVED: [&str; 7] =
    ["destination", "receipt", "content-length", "message-id", "subscription", "ack", "redelivered"];

pub fn connected(version: &str) -> Vec<u8> {
    frame("CONNECTED", [("version", version), ("heart-beat", "0,0")])
}

pub fn receipt(id: &str) -> Vec<u8> {
    frame("RECEIPT", [("receipt-id", id)])
}

/// Lists the supported versions, which the specification asks of a failed negotiation.
pub fn error(message: impl Display, receipt: Option<&str>) -> Vec<u8> {
    let message = message.to_string();
    let headers = [("message", message.as_str()), ("version", "1.1,1.2")];
    frame("ERROR", headers.into_iter().chain(receipt.map(|id| ("receipt-id", id))))
}

/// The end of a MESSAGE frame, which is the same in every delivery. Messages are cached and stored in this form.
pub struct Content<'a> {
    headers: Vec<u8>,
    body: &'a [u8],
}

impl<'a> Content<'a> {
    pub fn of(send: &'a Frame) -> Self {
        let mut headers = Vec::with_capacity(128);
        for (name, value) in send.headers.iter().filter(|header| !RESERVED.contains(&header.0.as_str())) {
            put_header(&mut headers, name, value);
        }
        put_header(&mut headers, "content-length", &send.body.len().to_string());
        Content { headers, body: &send.body }
    }

    pub fn len(&self) -> usize {
        self.headers.len() + self.body.len() + 2
    }

    pub fn to_bytes(&self) -> Bytes {
        [&self.headers, &b"\n"[..], self.body, b"\0"].concat().into()
    }
}

/// One delivery.
pub struct Message<'a> {
    pub destination: &'a str,
    pub subscription: &'a str,
    pub id: u64,
    pub is_redelivered: bool,
    /// The bytes of a `Content`.
    pub content: &'a [u8],
}

impl Message<'_> {
    pub fn encode(&self, output: &mut Vec<u8>) {
        let id = self.id.to_string();
        output.extend_from_slice(b"MESSAGE\n");
        put_header(output, "destination", self.destination);
        put_header(output, "subscription", self.subscription);
        put_header(output, "message-id", &id);
        put_header(output, "ack", &id);
        if self.is_redelivered {
            put_header(output, "redelivered", "true");
        }
        output.extend_from_slice(self.content);
    }
}

fn frame<'a>(command: &str, headers: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
    let mut output = Vec::with_capacity(64);
    output.extend_from_slice(command.as_bytes());
    output.push(b'\n');
    headers.into_iter().for_each(|(name, value)| put_header(&mut output, name, value));
    output.extend_from_slice(b"\n\0");
    output
}

fn put_header(output: &mut Vec<u8>, name: &str, value: &str) {
    for (text, delimiter) in [(name, b':'), (value, b'\n')] {
        for byte in text.bytes() {
            match byte {
                b'\r' => output.extend_from_slice(br"\r"),
                b'\n' => output.extend_from_slice(br"\n"),
                b':' => output.extend_from_slice(br"\c"),
                b'\\' => output.extend_from_slice(br"\\"),
                _ => output.push(byte),
            }
        }
        output.push(delimiter);
    }
}
