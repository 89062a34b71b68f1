//! Inserts a key unless it is a duplicate, and looks keys up.

use super::index::Home;
use super::log::RecordData;
use super::{History, Key, Keys, Lookup, NO_TIME, Presence};
use crate::error::{Error, Result};

impl History {
    /// Inserts a message unless its key is a duplicate, and removes a few expired keys. `value` is yours to choose,
    /// such as a sequence number or a pointer. The key's window starts at `inserted_at`, or at `now` if that is
    /// earlier.
    ///
    /// # Errors
    /// [`Error::Full`] at the limit of live messages, or [`Error::NoMemory`]. Expired keys may have been removed even
    /// then.
    #[inline]
    pub fn insert(&mut self, key: &Key, value: u64, inserted_at: i64, now: i64) -> Result<Lookup> {
        self.add(
            RecordData { key: *key, value, inserted_at: inserted_at.min(now), is_live: true },
            self.hash.of(key),
            now,
            false,
        )
    }

    /// Like [`insert`](Self::insert), but makes a remembered key live again. Use it at replicas and during recovery.
    ///
    /// # Errors
    /// As for `insert`.
    #[inline]
    pub fn readmit(&mut self, key: &Key, value: u64, inserted_at: i64, now: i64) -> Result<Lookup> {
        self.add(
            RecordData { key: *key, value, inserted_at: inserted_at.min(now), is_live: true },
            self.hash.of(key),
            now,
            true,
        )
    }

    /// Remembers a key from `now` on, without a live phase.
    #[inline]
    pub(crate) fn remember(&mut self, key: &Key, value: u64, now: i64) -> Result<()> {
        self.add(
            RecordData { key: *key, value, inserted_at: now, is_live: false },
            self.hash.of(key),
            now,
            false,
        )?;
        self.limit_remembered();
        Ok(())
    }

    /// Adds a live or remembered record, unless its key is a duplicate. Its insertion time must not be later than
    /// `now`.
    #[inline(always)]
    pub(super) fn add(&mut self, data: RecordData, hash: u64, now: i64, is_readmit: bool) -> Result<Lookup> {
        // Prefetch the key's bucket first, so that the cleanup overlaps with that cache miss.
        let mut home = self.index.home(hash);
        self.index.prefetch(home);
        self.moves.restart();
        self.clean(now);
        if self.index.is_full() {
            self.grow()?;
        }
        if !self.index.is_current(home) {
            home = self.index.home(hash);
        }
        let stored = self.index.len();
        let mut items = self.index.items(home);
        if let Some(&mut old) = items.find(|record| self.log.key(record) == Some(&data.key)) {
            return self.add_known(old, home, data, now, is_readmit);
        }
        if data.is_live && self.log.live_len >= self.max_live {
            return Err(Error::Full { limit: "max_live", value: self.max_live });
        }
        let entry = self.log.push(&data, now, stored, &mut self.moves)?;
        if let Err(error) = items.insert(entry.record()) {
            self.log.remove(entry.record(), &mut self.moves);
            return Err(error);
        }
        Ok(Lookup { entry: Some(entry), value: data.value, before: Presence::Absent })
    }

    #[cold]
    fn grow(&mut self) -> Result<()> {
        self.index.grow(&Keys(&self.log, &self.hash), &mut self.moves)
    }

    /// Completes `add` for a key that is already in the index.
    #[cold]
    fn add_known(
        &mut self,
        old: u32,
        home: Home,
        data: RecordData,
        now: i64,
        is_readmit: bool,
    ) -> Result<Lookup> {
        let known = self.look_up(old, now);
        let replaces = match known.before {
            Presence::Absent => true,
            Presence::Live => false,
            Presence::Remembered if data.is_live => is_readmit,
            Presence::Remembered => self.log.data(old).is_some_and(|old| old.inserted_at < data.inserted_at),
        };
        if !replaces {
            self.duplicates += u64::from(data.is_live);
            return Ok(known);
        }
        if data.is_live && self.log.live_len >= self.max_live {
            return Err(Error::Full { limit: "max_live", value: self.max_live });
        }
        let entry = self.log.push(&data, now, self.index.len(), &mut self.moves)?;
        self.index.replace(home, old, entry.record());
        self.log.remove(old, &mut self.moves);
        self.renewals += u64::from(known.before == Presence::Remembered);
        Ok(Lookup { entry: Some(entry), value: data.value, before: known.before })
    }

    /// Looks up a key. If `now` is [`NO_TIME`], even an expired key is found until it has been removed.
    #[inline]
    pub fn find(&self, key: &Key, now: i64) -> Lookup {
        let home = self.index.home(self.hash.of(key));
        let known = self.index.find(home, |record| self.log.key(record) == Some(key));
        known.map_or(Lookup::ABSENT, |record| self.look_up(record, now))
    }

    /// Returns the state of a record that is in the index, as of `now`.
    pub(super) fn look_up(&self, record: u32, now: i64) -> Lookup {
        match self.log.data(record) {
            Some(RecordData { is_live: true, value, .. }) => {
                Lookup { entry: Some(self.log.entry(record)), value, before: Presence::Live }
            }
            Some(RecordData { inserted_at, value, .. })
                if now == NO_TIME
                    || (inserted_at > self.deadline(now) && inserted_at <= self.horizon(now)) =>
            {
                Lookup { entry: None, value, before: Presence::Remembered }
            }
            _ => Lookup::ABSENT,
        }
    }
}
