//! How a test waits for another thread.

use crate::common::unless_miri;
use std::thread;
use std::time::{Duration, Instant};

/// The deadline only turns a hang into a failure.
#[track_caller]
pub fn wait_until(mut is_done: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(unless_miri(120, 3600));
    while !is_done() {
        assert!(Instant::now() < deadline, "the test hangs");
        thread::sleep(Duration::from_micros(1));
    }
}
