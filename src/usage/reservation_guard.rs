//! RAII guards for counted bytes, like the permits of tokio's semaphore.
//!
//! A `decrease` that is forgotten on an error path shrinks the broker's usable memory permanently. A [`Reservation`]
//! releases its bytes on every path instead. Splitting and merging only move bytes between guards, so each byte is
//! released once.

use super::amount;
use super::tracker_fields::Usage;
use crate::error::{Error, Result, messages};
use crate::memory::Shared;
use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

/// A guard for bytes that a tracker counts. Dropping the guard releases the bytes, at the tracker and all of its
/// parents.
///
/// Any thread may use or drop a reservation. Releasing bytes can grant waiting requests, and [run their
/// callbacks](Usage#threads-and-callbacks) on that thread.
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
#[must_use = "dropping the reservation releases its bytes"]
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

    /// Returns the number of bytes that this reservation holds.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the tracker that counts this reservation's bytes.
    pub fn usage(&self) -> &Shared<Usage> {
        &self.usage
    }

    /// Consumes the reservation without releasing its bytes, and returns their number. You must release them later with
    /// [`decrease`](Shared::decrease) on the same tracker.
    #[inline]
    pub fn detach(mut self) -> u64 {
        std::mem::take(&mut self.bytes)
    }

    /// Reduces the reservation to `bytes` and releases the rest, which can [run
    /// callbacks](Usage#threads-and-callbacks). It does nothing if the reservation is already that small.
    pub fn shrink_to(&mut self, bytes: u64) {
        let excess = self.bytes.saturating_sub(bytes);
        self.bytes -= excess;
        drop(Reservation::new(&self.usage, excess));
    }

    /// Moves `bytes` into a new reservation and returns it, without changing the tracker's count. Returns `None` and
    /// changes nothing if this reservation holds fewer bytes.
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
            return Err(messages::FOREIGN_MERGE);
        }
        amount(self.bytes + other.bytes)?;
        self.bytes += std::mem::take(&mut other.bytes);
        Ok(())
    }

    /// Converts this reservation into one that keeps its tracker alive instead of borrowing it, so that the reservation
    /// can move to another task. All owned reservations of a tracker update one reference count, on which threads can
    /// contend.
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
    /// Like [`try_reserve`](Self::try_reserve), with the same errors, but returns a guard that releases the bytes on
    /// drop. Prefer [`try_admit`](Self::try_admit) and [`adopt`](Self::adopt) unless the limit must never be exceeded.
    #[inline]
    pub fn try_acquire(&self, bytes: u64) -> Result<Reservation<'_>> {
        self.try_reserve(bytes).map(|()| Reservation::new(self, bytes))
    }

    /// Like [`reserve`](Self::reserve), with the same errors, but returns a guard that releases the bytes on drop.
    /// Prefer [`admit`](Self::admit) and [`adopt`](Self::adopt) unless the limit must never be exceeded.
    pub fn acquire(&self, bytes: u64, timeout: Option<Duration>) -> Result<Reservation<'_>> {
        self.reserve(bytes, timeout).map(|()| Reservation::new(self, bytes))
    }

    /// Returns a guard for bytes that this tracker already counts, for example after `admit` or `admit_async`. The
    /// guard releases them on drop, so do not also call `decrease`. The tracker cannot check that the bytes were
    /// counted. Any thread may call this method.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `bytes` exceeds 2^56.
    pub fn adopt(&self, bytes: u64) -> Result<Reservation<'_>> {
        amount(bytes).map(|_| Reservation::new(self, bytes))
    }

    /// Like [`try_acquire`](Self::try_acquire), but the guard keeps the tracker alive, so that it can move to another
    /// task.
    ///
    /// ```
    /// # use queuecore::{Heap, usage::{AcquireError, Options, Usage}};
    /// let usage = Usage::new(Options { limit: 100, ..Options::default() }, &Heap::default())?;
    /// let _first = usage.try_acquire_owned(60)?;
    /// assert_eq!(usage.try_acquire_owned(100).err(), Some(AcquireError::Full { limit: 100 }));
    /// assert_eq!(usage.try_acquire_owned(101).err(), Some(AcquireError::TooLarge { limit: 100 }));
    /// # queuecore::Result::Ok(())
    /// ```
    ///
    /// # Errors
    /// - [`AcquireError::Full`] if the bytes are not available now, so that waiting could help.
    /// - [`AcquireError::TooLarge`] if `bytes` exceeds the limit of this tracker or a parent.
    /// - [`AcquireError::Other`] with [`Error::Invalid`] if there is no limit and `bytes` exceeds 2^56.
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

/// Why `try_acquire_owned` or `acquire_owned` has reserved nothing. Unlike [`Error::Full`], it says whether waiting
/// could help.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum AcquireError {
    /// The bytes are not available now, but a later attempt may succeed.
    Full {
        /// The limit of the tracker that refused the request, in bytes.
        limit: u64,
    },
    /// The request is larger than a limit, so it cannot succeed unless that limit is raised.
    TooLarge {
        /// A limit that the request exceeds, in bytes. A parent's limit may be lower still.
        limit: u64,
    },
    /// The request failed for a reason other than a limit, such as [`Error::Stopped`].
    Other(Error),
}

impl From<AcquireError> for Error {
    fn from(error: AcquireError) -> Error {
        match error {
            AcquireError::Full { limit } | AcquireError::TooLarge { limit } => {
                super::tracker_fields::full(limit as i64)
            }
            AcquireError::Other(error) => error,
        }
    }
}

impl fmt::Display for AcquireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AcquireError::Full { limit } => write!(
                f,
                "too much of the limit of {limit} bytes is in use or set aside for a waiting reservation; retry later, \
                 or use a call that waits"
            ),
            AcquireError::TooLarge { limit } => {
                write!(
                    f,
                    "the request is larger than the limit of {limit} bytes, so waiting cannot help; raise the limit or \
                 reject the message"
                )
            }
            AcquireError::Other(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for AcquireError {}
