//! Stands in for your logging framework.

use std::fmt::Arguments;
use std::io::{self, Write};
use std::time::{Duration, Instant};

pub const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Writes a line to standard error. Format names from clients with `{:?}`, which escapes their control characters.
///
/// Unlike `eprintln!`, it drops the line instead of panicking on a full disk, or blocking on a pipe that nobody reads.
pub fn write(message: Arguments) {
    let mut stderr = io::stderr().lock();
    let mut request = libc::pollfd { fd: libc::STDERR_FILENO, events: libc::POLLOUT, revents: 0 };
    // SAFETY: the pointer is valid for one `pollfd`.
    if unsafe { libc::poll(&mut request, 1, 0) } != 0 {
        _ = stderr.write_all(format!("{message}\n").as_bytes());
    }
}

pub fn mib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Logs a recurring problem at most once every ten seconds.
#[derive(Default)]
pub struct Throttled {
    last_warning: Option<Instant>,
    is_unresolved: bool,
}

impl Throttled {
    pub fn is_due(&self) -> bool {
        self.last_warning.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL)
    }

    pub fn warn(&mut self, message: Arguments) {
        if self.is_due() {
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
