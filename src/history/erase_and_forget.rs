//! Ends a key's live phase, after which the key is either remembered or forgotten at once.

use super::{Entry, History, Key, Lookup, NO_TIME};
use crate::error::{Error, Result};

impl History {
    /// Ends a key's live phase. The key is then remembered until its window ends, or until the next cleanup if it has
    /// ended already. A live key never expires, so erase or forget every one.
    ///
    /// We recommend erasing a key when its message's write commits. A live key then means that a duplicate has to wait
    /// for that write, and a remembered one that you can confirm the duplicate.
    ///
    /// To detect a retry for as long as its original is queued, erase the key instead when the message is acknowledged,
    /// expires, is dropped or is dead-lettered. You must then track pending writes separately, or a duplicate would
    /// wait until its original has been consumed.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the entry is not live, or belongs to another history.
    #[inline(always)]
    pub fn erase(&mut self, entry: Entry) -> Result<()> {
        if self.window == 0 {
            return self.forget(entry);
        }
        self.moves.restart();
        if !self.log.erase(entry, &mut self.moves) {
            return Err(not_found(entry));
        }
        self.limit_remembered();
        Ok(())
    }

    /// Removes a live message without remembering it. After a failed write, prefer [`forget_key`](Self::forget_key).
    ///
    /// # Errors
    /// [`Error::NotFound`] if the entry is not live.
    pub fn forget(&mut self, entry: Entry) -> Result<()> {
        self.moves.restart();
        let key = self.log.remove_live(entry, &mut self.moves).ok_or_else(|| not_found(entry))?;
        self.index.remove(self.index.home(self.hash.of(&key)), entry.record(), &mut self.moves);
        Ok(())
    }

    /// Removes a key, live or remembered, so that a retry is accepted. Call it when a message's write has failed. It
    /// works even if the key has been erased or purged meanwhile. If you have saved the key, delete it from your store
    /// too, or it returns after a restart. Returns the key's previous state.
    pub fn forget_key(&mut self, key: &Key) -> Lookup {
        self.moves.restart();
        let home = self.index.home(self.hash.of(key));
        let Some(record) = self.index.find(home, |record| self.log.key(record) == Some(key)) else {
            return Lookup::ABSENT;
        };
        let known = self.look_up(record, NO_TIME);
        self.remove(record);
        known
    }

    pub(super) fn remove(&mut self, record: u32) {
        if let Some(key) = self.log.remove(record, &mut self.moves) {
            self.index.remove(self.index.home(self.hash.of(&key)), record, &mut self.moves);
        }
    }
}

#[cold]
pub(super) fn not_found(entry: Entry) -> Error {
    Error::NotFound { argument: "entry", value: entry.0 }
}
