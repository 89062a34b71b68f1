//! Applies changes to a blocking database in order, and retries each before it starts the next.

use std::io::{self, ErrorKind};
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::Duration;

/// Starts a thread that calls `apply` for each change until it succeeds or turns out to be impossible, and then `done`.
///
/// The thread exits when the sender is dropped and all changes are done. The process need not wait for it: an unfinished
/// write has not been confirmed, and an unfinished delete only causes a redelivery. The thread can outlive its
/// queues, so open a database only once per process: a late retry could overwrite a message with a reused sequence.
pub fn spawn<T: Send + 'static>(
    mut apply: impl FnMut(&T) -> io::Result<()> + Send + 'static,
    mut done: impl FnMut(T, io::Result<()>) + Send + 'static,
) -> Sender<T> {
    let (sender, changes) = channel();
    thread::spawn(move || {
        for change in changes {
            let mut backoff = Duration::from_millis(10);
            let result = loop {
                match apply(&change) {
                    Err(error) if error.kind() != ErrorKind::InvalidInput => {
                        eprintln!("retrying a write: {error}")
                    }
                    result => break result,
                }
                thread::sleep(backoff);
                backoff = (2 * backoff).min(Duration::from_secs(1));
            };
            done(change, result);
        }
    });
    sender
}
