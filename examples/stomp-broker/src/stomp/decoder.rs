//! Parses frames incrementally. The result does not depend on how the input is split, and the time is linear.

use super::{Frame, Version};
use bytes::{Buf, BytesMut};
use std::mem;

pub const MAX_HEADERS: usize = 128;
pub const MAX_BODY_BYTES: usize = 1 << 20;
const LARGE_BODY_BYTES: usize = 32 << 10;

type Result<T> = std::result::Result<T, &'static str>;

pub struct Decoder {
    max_head_bytes: usize,
    state: State,
    /// What has been parsed of the current frame, and how many bytes that took.
    frame: Frame,
    head_bytes: usize,
    /// This many bytes at the front of the input are known not to end the current line or body.
    searched: usize,
}

enum State {
    Command,
    Headers,
    Body { content_length: Option<usize> },
}

impl Decoder {
    /// `max_head_bytes` limits a frame's command and headers together.
    pub fn new(max_head_bytes: usize) -> Decoder {
        Decoder { max_head_bytes, state: State::Command, frame: Frame::default(), head_bytes: 0, searched: 0 }
    }

    /// Takes the next frame from `input`. After `None`, append to the input and call again. Errors are final.
    pub fn decode(&mut self, input: &mut BytesMut, version: Version) -> Result<Option<Frame>> {
        self.frame.version = version;
        loop {
            if let State::Body { content_length } = self.state {
                return self.take_body(input, content_length);
            }
            let end = self.search(input, |byte| byte == b'\n' || byte == 0);
            if self.head_bytes + end >= self.max_head_bytes {
                return Err("the headers are too large; see --max-header-bytes");
            }
            match input.get(end) {
                None => return Ok(None),
                Some(0) => return Err("the frame ends within its headers"),
                Some(_) => self.head_bytes += end + 1,
            }
            let line = str::from_utf8(&input[..end]).map_err(|_| "the headers are not valid UTF-8")?;
            self.add_line(line.strip_suffix('\r').unwrap_or(line))?;
            input.advance(end + 1);
            self.searched = 0;
        }
    }

    /// Call it after `decode` has returned `None`. If `SIZE` bytes of a body are waiting in `input`, it removes and
    /// returns them, so that the caller decides where a large body is kept.
    pub fn detach_part<const SIZE: usize>(&mut self, input: &mut BytesMut) -> Option<Box<[u8; SIZE]>> {
        let (part, rest) = input.split_first_chunk().filter(|_| matches!(self.state, State::Body { .. }))?;
        let part = Box::new(*part);
        *input = BytesMut::from(rest);
        self.frame.detached_bytes += SIZE;
        self.searched = self.searched.saturating_sub(SIZE);
        Some(part)
    }

    /// What has been parsed of the current frame, or of the one that was refused.
    pub fn partial_frame(&self) -> &Frame {
        &self.frame
    }

    /// Returns the position of the first delimiter, or the length of the input if there is none yet.
    fn search(&mut self, input: &[u8], is_delimiter: impl Fn(u8) -> bool) -> usize {
        let unseen = &input[self.searched..];
        self.searched += unseen.iter().position(|byte| is_delimiter(*byte)).unwrap_or(unseen.len());
        self.searched
    }

    fn add_line(&mut self, line: &str) -> Result<()> {
        match (&self.state, line) {
            (State::Command, "") => self.head_bytes = 0, // a heart-beat
            (State::Command, _) => (self.frame.command, self.state) = (line.to_owned(), State::Headers),
            (_, "") => {
                let length = self.frame.header("content-length").map(str::parse).transpose();
                self.state =
                    State::Body { content_length: length.map_err(|_| "content-length is not a valid size")? };
            }
            _ if self.frame.headers.len() == MAX_HEADERS => {
                return Err("the frame has more than 128 headers");
            }
            _ => {
                let header = line.split_once(':').filter(|(name, _)| !name.is_empty());
                let (name, value) = header.ok_or("a header must have the form NAME:VALUE")?;
                // CONNECT has no escapes, so a passcode may contain a backslash.
                let is_connect = matches!(self.frame.command.as_str(), "CONNECT" | "STOMP");
                let header = if is_connect || self.frame.version == Version::V1_0 {
                    (name.to_owned(), value.to_owned())
                } else {
                    (unescape(name)?, unescape(value)?)
                };
                self.frame.headers.push(header);
            }
        }
        Ok(())
    }

    fn take_body(&mut self, input: &mut BytesMut, content_length: Option<usize>) -> Result<Option<Frame>> {
        let detached = self.frame.detached_bytes;
        let total = content_length.unwrap_or_else(|| detached + self.search(input, |byte| byte == 0));
        if total > MAX_BODY_BYTES {
            return Err("the body is larger than 1 MiB");
        }
        let length = total - detached;
        match input.get(length) {
            None => Ok(None),
            Some(0) => {
                self.frame.body = input.split_to(length).freeze();
                input.advance(1);
                if total > LARGE_BODY_BYTES {
                    *input = BytesMut::from(&input[..]); // or the rest would keep the body's buffer alive
                }
                Ok(Some(mem::replace(self, Decoder::new(self.max_head_bytes)).frame))
            }
            Some(_) => Err("the body is longer than content-length"),
        }
    }
}

pub fn unescape(mut text: &str) -> Result<String> {
    let mut plain = String::with_capacity(text.len());
    while let Some((before, escape)) = text.split_once('\\') {
        plain.push_str(before);
        plain.push(match escape.bytes().next() {
            Some(b'r') => '\r',
            Some(b'n') => '\n',
            Some(b'c') => ':',
            Some(b'\\') => '\\',
            _ => return Err("a header has an undefined escape sequence"),
        });
        text = &escape[1..];
    }
    Ok(plain + text)
}
