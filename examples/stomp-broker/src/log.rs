//! Stands in for your logging framework.

use std::fmt::Arguments;
use std::io::{self, Write};
use std::time::{Duration, Instant};

/// Writes a line to standard error. Unlike `eprintln!`, it does not panic if that fails, as it does on a full disk.
pub fn write(message: Arguments) {
    _ = writeln!(io::stderr(), "{message}");
}

/// Logs a recurring problem at most once every ten seconds.
#[derive(Default)]
pub struct Throttled(Option<Instant>);

impl Throttled {
    pub fn warn(&mut self, message: Arguments) {
        if self.0.is_none_or(|last| last.elapsed() >= Duration::from_secs(10)) {
            self.0 = Some(Instant::now());
            write(format_args!("warning: {message}"));
        }
    }
}
