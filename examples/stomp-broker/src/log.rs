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
pub struct Throttled {
    last_warning: Option<Instant>,
    is_unresolved: bool,
}

impl Throttled {
    pub fn warn(&mut self, message: Arguments) {
        if self.last_warning.is_none_or(|last| last.elapsed() >= Duration::from_secs(10)) {
            (self.last_warning, self.is_unresolved) = (Some(Instant::now()), true);
            write(format_args!("warning: {message}"));
        }
    }

    /// Logs the message if there has been a warning since the last one.
    pub fn resolve(&mut self, message: &str) {
        if std::mem::take(&mut self.is_unresolved) {
            write(format_args!("{message}"));
        }
    }
}
