//! Reserved bytes that give themselves back.

use super::tracker::Usage;
use crate::memory::Shared;
use std::borrow::Cow;
use std::fmt;

/// Bytes that a tracker counts until this is dropped.
///
/// ```
/// # fn main() -> queuecore::Result<()> {
/// use queuecore::{Heap, usage::{Options, Usage}};
///
/// let queue = Usage::new(Options { limit: 100, ..Options::default() }, &Heap::default())?;
/// let reservation = queue.try_acquire(60)?.into_owned();
/// assert!(queue.try_acquire(60).is_err());
/// std::thread::spawn(move || drop(reservation)).join().ok();
/// assert_eq!(queue.bytes(), 0);
/// # Ok(())
/// # }
/// ```
#[must_use = "the bytes are given back at once otherwise"]
pub struct Reservation<'a> {
    usage: Cow<'a, Shared<Usage>>,
    bytes: u64,
}

impl<'a> Reservation<'a> {
    /// Takes over bytes that the tracker counts already.
    pub(super) fn new(usage: &'a Shared<Usage>, bytes: u64) -> Self {
        Reservation { usage: Cow::Borrowed(usage), bytes }
    }

    /// How many bytes it holds.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The tracker that counts them.
    pub fn usage(&self) -> &Shared<Usage> {
        &self.usage
    }

    /// Returns the number of bytes, and leaves them counted: somebody has to `decrease` them.
    pub fn detach(mut self) -> u64 {
        std::mem::take(&mut self.bytes)
    }

    /// The same reservation, which keeps its tracker alive. All such reservations share one reference count.
    pub fn into_owned(self) -> Reservation<'static> {
        Reservation { usage: Cow::Owned(self.usage().clone()), bytes: self.detach() }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.usage.count(-(self.bytes as i64));
        }
    }
}

impl fmt::Debug for Reservation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reservation").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}
