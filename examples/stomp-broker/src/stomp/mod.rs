//! The STOMP wire format: <https://stomp.github.io/stomp-specification-1.2.html>.
//!
//! The existing crates are written for clients. Their decoders have no limit for headers, or parse an incomplete frame
//! again whenever more of it arrives, which lets one slow client use quadratic time.

mod decoder;
mod encoder;
#[cfg(any(test, fuzzing))]
pub mod tests;

pub use decoder::{Decoder, MAX_BODY_BYTES};
pub use encoder::{Content, Message, connected, error, receipt};

/// A frame from a client, with its headers unescaped.
#[derive(Default, Clone, PartialEq, Debug)]
pub struct Frame {
    pub command: String,
    pub headers: Vec<(String, String)>,
    pub body: bytes::Bytes,
}

impl Frame {
    /// Returns the first header with this name, as the specification requires.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|header| header.0 == name).map(|header| header.1.as_str())
    }
}
