//! Builds the frames that the broker sends.

use super::decoder::unescape;
use super::{Frame, Version};
use bytes::Bytes;
use std::fmt::Display;

/// A message does not keep these headers of its SEND frame.
const RESERVED: [&str; 7] =
    ["destination", "receipt", "content-length", "message-id", "subscription", "ack", "redelivered"];

pub fn connected(version: Version, session: &str) -> Vec<u8> {
    frame(version, "CONNECTED", [("version", version.name()), ("heart-beat", "0,0"), ("session", session)])
}

pub fn receipt(version: Version, id: &str) -> Vec<u8> {
    frame(version, "RECEIPT", [("receipt-id", id)])
}

/// Lists the supported versions, which the specification asks of a failed negotiation.
pub fn error(version: Version, message: impl Display, receipt: Option<&str>) -> Vec<u8> {
    let message = message.to_string();
    let headers = [("message", message.as_str()), ("version", "1.0,1.1,1.2")];
    frame(version, "ERROR", headers.into_iter().chain(receipt.map(|id| ("receipt-id", id))))
}

/// The end of a STOMP 1.2 MESSAGE frame, which is the same in every delivery. Messages are cached and stored in this
/// form, with `content-length` as their last header.
pub struct Content<'a> {
    headers: Vec<u8>,
    send: &'a Frame,
}

impl<'a> Content<'a> {
    pub fn of(send: &'a Frame) -> Self {
        let mut headers = Vec::with_capacity(128);
        for (name, value) in send.headers.iter().filter(|header| !RESERVED.contains(&header.0.as_str())) {
            put_header(&mut headers, Version::V1_2, name, value);
        }
        let length = send.detached_bytes + send.body.len();
        put_header(&mut headers, Version::V1_2, "content-length", &length.to_string());
        Content { headers, send }
    }

    pub fn len(&self) -> usize {
        self.headers.len() + self.send.detached_bytes + self.send.body.len() + 2
    }

    /// Takes the parts that were detached from the body.
    pub fn to_bytes(&self, parts: &[Bytes]) -> Bytes {
        let mut bytes = Vec::with_capacity(self.len());
        let body = parts.iter().chain([&self.send.body]).map(|part| &part[..]);
        [&self.headers[..], b"\n"].into_iter().chain(body).for_each(|piece| bytes.extend_from_slice(piece));
        bytes.push(0);
        bytes.into()
    }
}

/// One delivery.
pub struct Message<'a> {
    pub destination: &'a str,
    pub subscription: Option<&'a str>,
    pub id: u64,
    pub is_redelivered: bool,
    /// The bytes of a `Content`.
    pub content: &'a [u8],
}

impl Message<'_> {
    pub fn encode(&self, output: &mut Vec<u8>, version: Version) {
        let id = self.id.to_string();
        output.extend_from_slice(b"MESSAGE\n");
        let (mut stored_headers, mut rest) = (&[][..], self.content);
        if version != Version::V1_2
            && let Some(end) = self.content.windows(2).position(|pair| pair == b"\n\n")
        {
            (stored_headers, rest) = self.content.split_at(end + 1);
        }
        let stored_headers = String::from_utf8_lossy(stored_headers);
        let mut stored_headers =
            stored_headers.split_terminator('\n').filter_map(|line| line.split_once(':'));
        // The length goes first, because Ruby's client would take a header such as `x-content-length` for it.
        if let Some((name, length)) = stored_headers.next_back() {
            put_header(output, version, name, length);
        }
        put_header(output, version, "destination", self.destination);
        if let Some(subscription) = self.subscription {
            put_header(output, version, "subscription", subscription);
        }
        put_header(output, version, "message-id", &id);
        put_header(output, version, "ack", &id);
        if self.is_redelivered {
            put_header(output, version, "redelivered", "true");
        }
        for (name, value) in stored_headers {
            if let (Ok(name), Ok(value)) = (unescape(name), unescape(value)) {
                put_header(output, version, &name, &value);
            }
        }
        output.extend_from_slice(rest);
        end_frame(output, version);
    }
}

fn frame<'a>(
    version: Version,
    command: &str,
    headers: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Vec<u8> {
    let mut output = Vec::with_capacity(64);
    output.extend_from_slice(command.as_bytes());
    output.push(b'\n');
    headers.into_iter().for_each(|(name, value)| put_header(&mut output, version, name, value));
    output.extend_from_slice(b"\n\0");
    end_frame(&mut output, version);
    output
}

/// PHP's extension discards a frame unless a newline separates it from the next.
fn end_frame(output: &mut Vec<u8>, version: Version) {
    output.extend((version == Version::V1_0).then_some(b'\n'));
}

/// STOMP 1.0 has no escapes, but a line break, or a colon in a name, could forge another header, so those stay escaped.
/// Its clients also trim what they read, so a header is left out if that would change its name or empty its value.
fn put_header(output: &mut Vec<u8>, version: Version, name: &str, value: &str) {
    let has_escapes = version != Version::V1_0;
    if !has_escapes && (name.trim() != name || value.trim().is_empty()) {
        return;
    }
    for (text, delimiter) in [(name, b':'), (value, b'\n')] {
        for byte in text.bytes() {
            match byte {
                b'\r' if version != Version::V1_1 => output.extend_from_slice(br"\r"),
                b'\n' => output.extend_from_slice(br"\n"),
                b':' if has_escapes || byte == delimiter => output.extend_from_slice(br"\c"),
                b'\\' if has_escapes => output.extend_from_slice(br"\\"),
                _ => output.push(byte),
            }
        }
        output.push(delimiter);
    }
}
