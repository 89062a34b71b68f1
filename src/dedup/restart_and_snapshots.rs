//! Carries the remembered IDs across a restart or to a replica, and converts between the two clocks on the way.

use super::Deduplicator;
use super::receipts::{Ids, Receipt, Sink, decode, encode, ids_within, split, wall_clock};
use crate::error::{Error, Result};
use crate::history::{self, Key, Record};
use crate::memory::reserve;

/// A receipt has one time for all of its IDs. In a snapshot, their real times differ by at most this fraction of the
/// window, and the latest one counts, so that no window ends early.
const TIMES_PER_WINDOW: u64 = 1024;
/// The most bytes that [`Deduplicator::save`] returns, which take well under a millisecond to collect.
const SLICE_BYTES: usize = 64 << 10;

/// The progress of a snapshot. The default is its beginning.
#[derive(Clone, Copy, Default, Debug)]
pub struct Position {
    pub(crate) last: history::Position,
    /// How many more IDs to save at most. It is set by the first call, so that a snapshot also ends under traffic.
    pub(crate) remaining: u64,
    /// The value of `History::renewals` when `remaining` was set. A renewed ID moves behind newer ones, so `remaining`
    /// is recomputed if that value has changed.
    pub(crate) renewals: u64,
}

impl<R> Deduplicator<R> {
    /// Remembers the IDs in one or more concatenated receipts for the rest of their windows, and returns how many of
    /// them have not expired. Call it at startup before you accept messages, and at a replica whenever it has stored
    /// some. Loading an ID twice is harmless, and `max_ids` does not apply.
    ///
    /// Pass receipts oldest first, and many at a time if you can. One that is dated in the future, because the wall
    /// clock has been set back, counts as made with the next one in this call that is not, or else now.
    ///
    /// # Errors
    /// [`Error::BadReceipt`] if any is corrupt, cut short or made with another secret. Nothing has been loaded then.
    /// After [`Error::NoMemory`], some IDs may have been loaded, and you can repeat the call.
    pub fn load(&mut self, receipts: &[u8]) -> Result<u64> {
        let (mut rest, mut decoded) = (receipts, allocator_api2::vec::Vec::new_in(self.heap.for_one_call()));
        while !rest.is_empty() {
            let offset = (receipts.len() - rest.len()) as u64;
            let receipt = decode(&mut rest, self.fingerprint)
                .map_err(|problem| Error::BadReceipt { offset, problem })?;
            reserve(&mut decoded, 1)?;
            decoded.push(receipt);
        }
        let wall_clock = wall_clock();
        let mut next_time = wall_clock;
        for Receipt { time, .. } in decoded.iter_mut().rev() {
            if *time > wall_clock {
                *time = next_time;
            }
            next_time = *time;
        }
        decoded.sort_unstable_by_key(|receipt| receipt.time); // the history frees IDs in the order of their insertion
        decoded.iter().try_fold(0, |count, &Receipt { time, ids }| {
            Ok(count
                + match ids {
                    Ids::Keys(keys) => self.restore_from(keys, |key| (key, 0, time, false))?,
                    Ids::KeysAndValues(ids) => {
                        self.restore_from(ids, |id| (split(id).0, split(id).1, time, false))?
                    }
                })
        })
    }

    /// Remembers keys that you have saved in a format of your own, or as the records of a
    /// [`History`](crate::history::History), and returns how many of them have not expired. New programs use receipts
    /// and [`load`](Self::load) instead.
    ///
    /// Pass the records oldest first. Each `inserted_at` is in nanoseconds since 1970, and a time in the future counts
    /// as the present. Records with an `entry` are skipped, because their writes may not have finished, so clear it
    /// where you know that the message is stored.
    ///
    /// # Errors
    /// [`Error::NoMemory`]. Some keys may have been restored, and you can repeat the call.
    pub fn restore(&mut self, records: &[Record]) -> Result<u64> {
        self.restore_from(records, |record| {
            (&record.key, record.value, record.inserted_at, record.entry.is_some())
        })
    }

    /// Implements `restore` for any type of record. `fields` returns a record's key, value and time, and whether it was
    /// live.
    pub(crate) fn restore_from<T>(
        &mut self,
        records: &[T],
        fields: impl Fn(&T) -> (&Key, u64, i64, bool),
    ) -> Result<u64> {
        self.first_serial_after_load = self.open.next_serial();
        let (wall_clock, now) = (wall_clock(), self.now());
        let mut count = 0;
        for run in records.split(|record| fields(record).3) {
            self.ids.restore_from(run, &fields, wall_clock, now)?;
            count += run
                .iter()
                .filter(|record| wall_clock.saturating_sub(fields(record).2) < self.window_ns)
                .count();
        }
        Ok(count as u64)
    }

    /// Returns the next receipt of a snapshot, for a new replica or to compact a log of receipts, or `None` at the end.
    /// Other calls may come in between. The snapshot has the IDs of all messages that were stored before the first
    /// call, and never one whose write is unfinished.
    ///
    /// # Errors
    /// [`Error::NoMemory`], which leaves the position unchanged.
    pub fn save(&self, position: &mut Position) -> Result<Option<Vec<u8>>> {
        let mut bytes = Vec::new();
        self.save_to(position, SLICE_BYTES, &mut bytes)?;
        Ok(Some(bytes).filter(|bytes| !bytes.is_empty()))
    }

    /// Writes the next receipt of a snapshot, with at least one ID, and otherwise as many as fit into `max_bytes`.
    pub(crate) fn save_to(
        &self,
        position: &mut Position,
        max_bytes: usize,
        out: &mut impl Sink,
    ) -> Result<()> {
        let remaining = if position.last.0.is_none() || position.renewals != self.ids.renewals {
            self.ids.stats().remembered
        } else {
            position.remaining
        };
        let max_count = remaining.min(ids_within(max_bytes).max(1) as u64);
        let max_spread = self.window_ns as u64 / TIMES_PER_WINDOW;
        let (mut last, mut next, mut count) = (position.last, position.last, 0);
        let (mut earliest, mut latest) = (i64::MAX, i64::MIN);
        while count < max_count
            && let Some(Record { inserted_at, .. }) = self.ids.scan(&mut next)
            && latest.max(inserted_at).abs_diff(earliest.min(inserted_at)) <= max_spread
        {
            (earliest, latest) = (earliest.min(inserted_at), latest.max(inserted_at));
            (last, count) = (next, count + 1);
        }
        let mut cursor = position.last;
        let records = std::iter::from_fn(move || self.ids.scan(&mut cursor)).take(count as usize);
        let time = wall_clock().saturating_sub(self.now().saturating_sub(latest).max(0));
        encode(self.fingerprint, time, records.map(|record| (record.key, record.value)), out)?;
        *position = Position { last, remaining: remaining - count, renewals: self.ids.renewals };
        Ok(())
    }
}
