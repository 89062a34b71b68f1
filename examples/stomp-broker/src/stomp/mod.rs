//! The wire format of STOMP 1.0, 1.1 and 1.2: <https://stomp.github.io>.
//!
//! The existing crates are written for clients. Their decoders have no limit for headers, or parse an incomplete frame
//! again whenever more of it arrives, which lets one slow client use quadratic time.

mod decoder;
mod encoder;
#[cfg(any(test, fuzzing))]
pub mod tests;

pub use decoder::Decoder;
pub use encoder::{Content, Message, connected, error, receipt};

/// On the wire, the versions differ in how they escape headers.
#[derive(Default, Clone, Copy, PartialEq, PartialOrd, Debug)]
pub enum Version {
    V1_0,
    V1_1,
    /// This also applies until a client has connected.
    #[default]
    V1_2,
}

impl Version {
    pub const ALL: [Version; 3] = [Version::V1_0, Version::V1_1, Version::V1_2];

    pub fn name(self) -> &'static str {
        ["1.0", "1.1", "1.2"][self as usize]
    }
}

/// A frame from a client, with its headers unescaped.
#[derive(Default, Clone, PartialEq, Debug)]
pub struct Frame {
    pub version: Version,
    pub command: String,
    pub headers: Vec<(String, String)>,
    /// The body continues after this many bytes, which `Decoder::detach_part` has returned.
    pub detached_bytes: usize,
    pub body: bytes::Bytes,
}

impl Frame {
    /// Returns the first header with this name, as the specification requires. STOMP 1.0 clients may pad its value.
    pub fn header(&self, name: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|header| header.0 == name)?;
        Some(if self.version == Version::V1_0 { value.trim_ascii() } else { value })
    }
}
