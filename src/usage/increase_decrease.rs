//! The public calls that count bytes regardless of the limit, and the check on the size of a change.

#[cfg(doc)]
use super::Stats;
use super::counter::MAX_BYTES;
use super::{Changed, Usage};
use crate::error::{Error, Result, messages};
use crate::memory::Shared;

impl Shared<Usage> {
    /// Counts bytes at this tracker and all parents, regardless of their limits. It never blocks, and fails only if
    /// `bytes` exceeds 2^56.
    #[inline(always)]
    pub fn increase(&self, bytes: u64) -> Result<()> {
        self.change(amount(bytes)?);
        Ok(())
    }

    /// Releases bytes at this tracker and all parents. Any thread may call this method once the call that counted the
    /// bytes has returned, and it can [run callbacks](Usage#threads-and-callbacks).
    ///
    /// # Errors
    /// - [`Error::Misuse`] if more bytes have been released than were counted, here or at a parent. The count then
    ///   stops at 0, and [`Stats::excess_releases`] rises. The mistake can be that of an earlier call, because it goes
    ///   unnoticed while other bytes cover it, and for a while if threads contend on the tracker.
    /// - [`Error::Invalid`] if `bytes` exceeds 2^56, in which case nothing changes.
    #[inline(always)]
    pub fn decrease(&self, bytes: u64) -> Result<()> {
        let changed = self.add(-amount(bytes)?);
        if changed == Changed::Done { Ok(()) } else { self.finish_decrease(changed) }
    }

    #[cold]
    #[inline(never)]
    pub(crate) fn finish_decrease(&self, changed: Changed) -> Result<()> {
        self.run_wakeups(changed.wakeups());
        if changed == Changed::StoppedAtZero { Err(messages::EXCESS_RELEASE) } else { Ok(()) }
    }

    /// Sets the bytes in use, and changes those of the parents by the difference. That takes two steps, so no other
    /// thread may change the count of this tracker or a descendant meanwhile. Do not go below the bytes that you, a
    /// child or a cursor will still release, because those releases would then be in excess.
    ///
    /// # Errors
    /// - [`Error::Invalid`] if `bytes` is negative or exceeds 2^56.
    /// - [`Error::Misuse`] if a count has stopped at 0, as it does in [`decrease`](Shared::decrease). The cause is an
    ///   overlap with another change, or an earlier excess release.
    pub fn set_bytes(&self, bytes: i64) -> Result<()> {
        if !(0..=MAX_BYTES).contains(&bytes) {
            return Err(Error::Invalid {
                argument: "bytes",
                value: bytes.into(),
                expected: "from 0 to 2^56",
            });
        }
        self.finish_decrease(self.add(bytes - self.bytes())).map_err(|_| messages::EXCESS_IN_SET_BYTES)
    }
}

#[inline]
pub(crate) fn amount(bytes: u64) -> Result<i64> {
    check_bytes("bytes", bytes)
}

#[inline]
pub(super) fn check_bytes(argument: &'static str, bytes: u64) -> Result<i64> {
    let checked = i64::try_from(bytes).ok().filter(|bytes| *bytes <= MAX_BYTES);
    checked.ok_or(Error::Invalid { argument, value: bytes.into(), expected: "at most 2^56" })
}
