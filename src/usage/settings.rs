//! The public calls that change a tracker's settings, and the checks on their values.

use super::counter::percent::NEVER;
use super::increase_decrease::check_bytes;
use super::{Usage, WindowShrinking};
use crate::error::{Error, Result};
use crate::memory::Shared;
use crate::sync::Ordering::*;
use std::time::Duration;

pub(super) fn limit(bytes: u64) -> Result<i64> {
    match bytes {
        0 => Ok(NEVER),
        _ => check_bytes("limit_bytes", bytes),
    }
}

pub(super) fn percent_step(percent: u32) -> Result<u8> {
    match percent {
        0..=100 => Ok(percent.max(1) as u8),
        _ => {
            Err(Error::Invalid { argument: "percent_step", value: percent.into(), expected: "from 0 to 100" })
        }
    }
}

impl Shared<Usage> {
    /// Changes the limit, where 0 means unlimited. Waiting reservations that are larger than the new limit fail. A
    /// concurrent reservation may still be checked against the old limit.
    pub fn set_limit(&self, bytes: u64) -> Result<()> {
        self.change_limit(limit(bytes)?);
        self.update_pool();
        Ok(())
    }

    /// Sets the minimum time for which this tracker keeps bytes set aside for a reservation that makes no progress. The
    /// default is 0. The tracker also estimates a timeout from the pauses that it has seen, and uses the longer of the
    /// two.
    ///
    /// If no consumer pauses for longer, a waiting reservation that can fit is eventually granted, under two
    /// conditions. No `admit`, `increase` or similar call may keep taking the bytes that are set aside, and a broker
    /// that only uses `reserve_async` must call `tick`. `docs/at-the-limit.md` has further conditions for paged queues.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{Options, Usage}};
    /// let broker = Usage::new(Options { limit: 1 << 30, ..Options::default() }, &Heap::default())?;
    /// // Consumers acknowledge a batch every five seconds.
    /// broker.set_stall_timeout(std::time::Duration::from_secs(6));
    /// # queuecore::Result::Ok(())
    /// ```
    pub fn set_stall_timeout(&self, timeout: Duration) {
        self.lock().stall_timeout_ns = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX);
        self.update_pool();
    }

    /// Chooses when consumers' prefetch windows shrink for a reservation of more than 5 % of this tracker's limit.
    ///
    /// Set it on the broker's or a tenant's tracker, at any time and from any thread. It applies to the reservations
    /// that wait for this tracker's limit, and children do not inherit it. It has no effect without groups below the
    /// tracker, or on producers that use `admit` or a separate write budget.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{Options, Usage, WindowShrinking}};
    /// let broker = Usage::new(Options { limit: 1 << 30, ..Options::default() }, &Heap::default())?;
    /// // Large publishes have a short timeout.
    /// broker.set_window_shrinking(WindowShrinking::Immediately);
    /// # queuecore::Result::Ok(())
    /// ```
    pub fn set_window_shrinking(&self, mode: WindowShrinking) {
        let _locked = self.lock();
        self.window_shrinking.store(mode as u8, Relaxed);
    }

    /// Makes the tracker round percentages down to a multiple of `percent`. 0 selects the default of 1.
    pub fn set_percent_step(&self, percent: u32) -> Result<()> {
        let step = percent_step(percent)?;
        let locked = self.lock();
        let wakeups = self.counter.configure(|counter| counter.step.store(step, Relaxed));
        drop(locked);
        self.run_wakeups(wakeups);
        Ok(())
    }
}
