//! Recognizes a producer's retry within the deduplication window, with one history for all queues.
//!
//! Invariant: an ID is live exactly while its message's write is pending. So a remembered ID proves that its message
//! was stored, and a long backlog needs no memory for its IDs.

use crate::options::Options;
use crate::store::Store;
use crate::{Result, log};
use queuecore::Heap;
use queuecore::history::{self, Entry, History, Key, key_from_bytes};
use std::time::{Duration, Instant};

pub struct Deduplication {
    history: History,
    secret: Key,
    start: Instant,
    forgotten_early: u64,
    overflows: log::Throttled,
}

impl Deduplication {
    pub fn recover(options: &Options, store: &Store, secret: Key) -> Result<Deduplication> {
        let limits = history::Options { max_remembered: options.max_ids, ..Default::default() };
        // Unlike the default heap, this one returns the memory of a burst to the operating system.
        let mut history =
            History::with_window(Duration::from_secs(options.id_window), &limits, &Heap::system()?)?;
        store.load_keys(|records, wall_clock| history.restore(records, wall_clock, 0))?;
        Ok(Deduplication {
            history,
            secret,
            start: Instant::now(),
            forgotten_early: 0,
            overflows: Default::default(),
        })
    }

    /// IDs are unique per queue.
    pub fn key_of(&self, queue_name: &str, id: &str) -> Key {
        key_from_bytes(id.as_bytes(), &key_from_bytes(queue_name.as_bytes(), &self.secret))
    }

    /// If the key is known, returns the position of the original's write, or 0 if that is already durable.
    pub fn find_original(&self, key: &Key) -> Option<u64> {
        let lookup = self.history.find(key, self.now());
        lookup.is_duplicate().then_some(lookup.value)
    }

    /// Starts the window of a new key.
    pub fn begin_write(&mut self, key: &Key, position: u64) -> Result<Entry> {
        let now = self.now();
        Ok(self.history.insert(key, position, now, now)?.entry.ok_or("the ID is a duplicate")?)
    }

    /// The history remembers an erased key until its window ends.
    pub fn end_write(&mut self, entry: Entry) -> Result {
        Ok(self.history.erase(entry)?)
    }

    pub fn tick(&mut self) {
        self.history.gc(self.now(), 1000); // inserts alone would reclaim the memory of a burst too slowly
        let forgotten_early = self.history.stats().forgotten_early;
        if forgotten_early > self.forgotten_early {
            self.forgotten_early = forgotten_early;
            self.overflows.warn(format_args!(
                "--max-ids is shortening the deduplication window; IDs forgotten early so far: {forgotten_early}"
            ));
        }
    }

    fn now(&self) -> i64 {
        self.start.elapsed().as_nanos() as i64
    }
}
