//! Reserved bytes that give themselves back.

use super::amount;
use super::tracker::Usage;
use crate::error::{Error, Result};
use crate::memory::Shared;
use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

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

    #[inline]
    pub(super) fn owned(usage: Shared<Usage>, bytes: u64) -> Self {
        Reservation { usage: Cow::Owned(usage), bytes }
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
    #[inline]
    pub fn detach(mut self) -> u64 {
        std::mem::take(&mut self.bytes)
    }

    /// Gives back all but so many bytes.
    pub fn shrink_to(&mut self, bytes: u64) {
        let excess = self.bytes.saturating_sub(bytes);
        self.bytes -= excess;
        drop(Reservation::new(&self.usage, excess));
    }

    /// Moves some bytes into a reservation of their own. `None`: it holds fewer.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{Options, Usage}};
    /// # let usage = Usage::new(Options::default(), &Heap::default())?;
    /// let mut batch = usage.try_acquire(100)?;
    /// let message = batch.split(30);
    /// assert!(batch.split(71).is_none());
    /// batch.shrink_to(50);
    /// assert_eq!(usage.bytes(), 80);
    /// # queuecore::Result::Ok(())
    /// ```
    pub fn split(&mut self, bytes: u64) -> Option<Reservation<'a>> {
        self.bytes = self.bytes.checked_sub(bytes)?;
        Some(Reservation { usage: self.usage.clone(), bytes })
    }

    /// Moves all bytes of `other` into this reservation, and leaves `other` empty. The tracker's count does not change.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{Options, Usage}};
    /// # let usage = Usage::new(Options::default(), &Heap::default())?;
    /// let mut batch = usage.try_acquire(100)?;
    /// batch.merge(&mut usage.try_acquire(30)?)?;
    /// assert_eq!((batch.bytes(), usage.bytes()), (130, 130));
    /// # queuecore::Result::Ok(())
    /// ```
    ///
    /// # Errors
    /// Both reservations keep their bytes after an error.
    /// - [`Error::Misuse`] if `other` belongs to a different tracker, even a parent or a child.
    /// - [`Error::Invalid`] if the sum exceeds 2^56 bytes.
    pub fn merge(&mut self, other: &mut Reservation<'_>) -> Result<()> {
        if !self.usage.is_same(&other.usage) {
            return Err(Error::Misuse("the reservation to merge", "belongs to a different tracker"));
        }
        amount(self.bytes + other.bytes)?;
        self.bytes += std::mem::take(&mut other.bytes);
        Ok(())
    }

    /// The same reservation, which keeps its tracker alive. All such reservations share one reference count.
    #[inline]
    pub fn into_owned(self) -> Reservation<'static> {
        Reservation::owned(self.usage().clone(), self.detach())
    }
}

impl Drop for Reservation<'_> {
    #[inline]
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.usage.change(-(self.bytes as i64));
        }
    }
}

impl fmt::Debug for Reservation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reservation").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

impl Shared<Usage> {
    /// Like `try_reserve`, with a guard that gives the bytes back.
    #[inline]
    pub fn try_acquire(&self, bytes: u64) -> Result<Reservation<'_>> {
        self.try_reserve(bytes).map(|()| Reservation::new(self, bytes))
    }

    /// Like `reserve`, with a guard that gives the bytes back.
    pub fn acquire(&self, bytes: u64, timeout: Option<Duration>) -> Result<Reservation<'_>> {
        self.reserve(bytes, timeout).map(|()| Reservation::new(self, bytes))
    }

    /// A guard for bytes that are counted already, by `increase` or `reserve_async`.
    pub fn adopt(&self, bytes: u64) -> Result<Reservation<'_>> {
        amount(bytes).map(|_| Reservation::new(self, bytes))
    }

    /// Like `try_acquire`, with a guard that can move to another task, and an error that says whether waiting would help.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{AcquireError, Options, Usage}};
    /// let usage = Usage::new(Options { limit: 100, ..Options::default() }, &Heap::default())?;
    /// let _first = usage.try_acquire_owned(60)?;
    /// assert_eq!(usage.try_acquire_owned(100).err(), Some(AcquireError::Full { limit: 100 }));
    /// assert_eq!(usage.try_acquire_owned(101).err(), Some(AcquireError::TooLarge { limit: 100 }));
    /// # queuecore::Result::Ok(())
    /// ```
    #[inline]
    pub fn try_acquire_owned(&self, bytes: u64) -> std::result::Result<Reservation<'static>, AcquireError> {
        self.try_acquire(bytes).map(Reservation::into_owned).map_err(|error| {
            match (self.path().map(|level| level.limit()).find(|limit| (1..bytes).contains(limit)), error) {
                (Some(limit), _) => AcquireError::TooLarge { limit },
                (None, Error::Full { value, .. }) => AcquireError::Full { limit: value },
                (None, error) => AcquireError::Other(error),
            }
        })
    }
}

/// Why bytes were not reserved.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum AcquireError {
    /// They do not fit now.
    Full {
        /// That of the tracker which has refused them.
        limit: u64,
    },
    /// They can never fit.
    TooLarge {
        /// That of a tracker which is too small for them.
        limit: u64,
    },
    /// Another reason, such as [`Error::Stopped`].
    Other(Error),
}

impl From<AcquireError> for Error {
    fn from(error: AcquireError) -> Error {
        match error {
            AcquireError::Full { limit } | AcquireError::TooLarge { limit } => {
                super::tracker::full(limit as i64)
            }
            AcquireError::Other(error) => error,
        }
    }
}

impl fmt::Display for AcquireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AcquireError::Full { limit } => write!(f, "too little of the limit of {limit} bytes is free now"),
            AcquireError::TooLarge { limit } => {
                write!(f, "the request is larger than the limit of {limit} bytes")
            }
            AcquireError::Other(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for AcquireError {}
