//! The log, which stores the history's IDs in insertion order.
//!
//! A history holds tens of millions of IDs. It has to store them compactly, find the expired ones without scanning, and
//! release their memory, all without pausing the broker. IDs mostly expire in the order of their arrival, but any ID
//! can be forgotten early or stay live indefinitely.
//!
//! The log is divided into chunks, as a Kafka partition is divided into segments: only the newest chunk is appended to,
//! so growth never copies records. Unlike Kafka, the log is in memory, removes records individually and in any order,
//! and has no background cleaner. The broker's own calls do the cleanup in small steps. The log cannot search by key;
//! the hash index (`../index`) maps each key to its record number.
//!
//! ```text
//!                   tree: finds the next chunk with live or expired records
//!          /              /                |                 \
//!   +---------+   +-----------+    +-----------+     +-----------+
//!   | chunk 7 |   | chunk 2   |    | chunk 9   | ... | chunk 4   |    key and time: 20 bytes per record
//!   +---------+   +-----------+    +-----------+     +-----------+
//!     sparse        head: cleanup                    | values    |    8 bytes per record, while needed
//!                                                      tail: new records
//!
//!   record number:  chunk number (22 bits)    | place (10 bits)             stored in the index
//!   entry:          generation (low 32 bits)  | record number (32 bits)     returned to the broker
//! ```
//!
//! # Terms
//! As in the manual (`docs/history.md`), an ID is *live* from its insert until it is *erased*, and then *remembered*
//! until its *window* ends. Its *key* is its 16-byte form. The log adds these terms:
//!
//! - A **record** is what the log stores for one ID: key, insertion time, value and state. Erasing a record keeps it in
//!   the log, whereas *removing* deletes it.
//! - A **chunk** holds the records of up to 1,024 consecutive inserts. Its *chunk number* (`number` in the code) is
//!   reused after the chunk is freed, and says nothing about order.
//! - A **place** is a record's offset within its chunk. Chunk number and place form the *record number* (`record`).
//! - A **generation** is a chunk's 64-bit sequence number. It orders the chunks and is never reused. Each log starts
//!   at a random generation, so that it does not mistake another log's entries for its own.
//! - An **entry** ([`Entry`]) is the broker's handle to a record. It includes the generation, so that a stale handle is
//!   detected when the chunk number has been reused.
//! - The **tail** is the chunk that receives new records. The **head** is the chunk in which *cleanup*, the removal of
//!   expired records, is working. The head need not be the oldest chunk, and either one may be absent.
//! - A **dense** chunk has an array element for every place, and a **sparse** chunk only for its remaining records. A
//!   dense chunk is **thin** if it is at most a quarter full and has at most 64 records. *Compaction* makes it sparse.
//! - The **deadline** is `now` minus the window, or `LATEST` if the window is 0. A remembered record inserted at or
//!   before the deadline has expired. All times are nanoseconds on the broker's clock. Remembered records more than a
//!   window and a day ahead of `now` also count as expired, and cleanup removes them one window after the clock has
//!   restarted (`../gc_and_clear.rs`).
//!
//! # Threading
//! Only one thread at a time uses a history, and that rule covers every item in this module and its submodules. The log
//! has no locks, atomics or unsafe code of its own.
//!
//! # Invariants
//! 1. Between calls to the history, the log and the index hold the same records. `History` updates both.
//! 2. A record keeps its record number until it is removed, even if its chunk is compacted.
//! 3. Only the tail can be empty. The tail is dense, and is the newest chunk.
//! 4. Only the tail and one other chunk, `pending_thin`, can be thin, unless a compaction failed to allocate. Memory
//!    use therefore follows the number of records, in whatever order they are removed.
//! 5. The tree marks exactly the tail and the chunks with live records as `has_live`, and `first_live` is the oldest of
//!    them. Always marking the tail saves inserts a tree update.
//!
//! [`Log::update_chunk`] restores invariants 3 to 5 after a change to a chunk. The inlined fast paths skip that call
//! where it would do nothing.
//!
//! # Why no insert pauses
//! No insert rehashes the index, copies the log, or scans the records for expired ones. An insert (`History::add` in
//! `../insert_and_find.rs`) takes a fixed maximum number of steps, and each works on one chunk, a few index buckets, or
//! a few paths through the tree. Some small tables do take linear time; they are listed under the exceptions below.
//!
//! These are the steps, of which the first three interleave:
//!
//! 1. **Cleanup** (`../gc_and_clear.rs`, `expiry.rs`). Two comparisons tell whether a record is due. The insert removes
//!    at most four, however many have expired, which keeps pace because it adds only one. Finding each takes at most a
//!    tree search and a scan of one chunk's 16 bitmap words or 64 sparse records.
//! 2. **Freeing after `clear`** (`../gc_and_clear.rs`). `clear` sets a large log and index aside. During its cleanup,
//!    each later insert frees one of their chunks or segments.
//! 3. **Index resizing** (`../index/resize.rs`). The insert splits at most two buckets, and merges at most two pairs
//!    per record that cleanup removes. Each split or merge moves about nine record numbers. This spreads the work as
//!    Redis's incremental rehashing does, but linear hashing never allocates a whole new table, and a lookup never has
//!    to try two.
//! 4. **Lookup** (`../index/lookup.rs`). The insert searches one bucket and, rarely, its overflow chain, and later
//!    stores the new record number there. A record number leads to its chunk by array indexing, without a tree search.
//! 5. **Appending** ([`Log::push`]). The record is written to the tail's preallocated arrays. If the tail cannot accept
//!    it, the insert opens one new chunk and adds one tree node.
//! 6. **Removing one more record** ([`Log::remove`]), if the new record replaces an older one with the same key, or has
//!    to be rolled back because the index could not allocate.
//!
//! Those steps can cause three kinds of further work:
//!
//! - **Tree searches and updates** (`tree.rs`). Each removal or new chunk causes at most a few. They take O(log chunks)
//!   time, in a tree that never has more than 31 levels.
//! - **Compaction** (`chunk.rs`). Each removal, and closing the old tail, copies at most 64 records of one chunk.
//!   [`Moves`] counts these copies together with those of the index. To aim for at most 256 moves, an insert postpones
//!   further cleanup after 32 moves, and resizing after 192. Its first removal and any compaction always run.
//! - **Allocation and freeing.** A dense chunk has arrays of at most 20 KiB and 8 KiB, and an index segment has at most
//!   2 MiB (`../index/level.rs`). Neither is initialized in advance. Tree nodes and overflow buckets come in segments
//!   of about 2 KiB and 16 KiB, which are initialized when allocated (`../slab.rs`). Steady traffic reuses its chunks,
//!   and a change of chunk size frees at most 32 spare chunks and 32 value arrays at once (`spares.rs`).
//!
//! ## Exceptions
//! Strictly speaking, the worst case of an insert is O(n) in the size of the history, because of the first four items
//! below. Their constants are small, because they touch only a few words per segment or memory mapping, and no records.
//! The last two items have no bound that the library can enforce.
//!
//! - **A slab's segment table doubles** (`Slab::add` in `../slab.rs`). The table is a `Vec`, so the insert that
//!   outgrows it copies all of it. The tree's table has 16 bytes per 32 chunks, or about 50 KB for 100 million IDs in
//!   full chunks. Sparse chunks need more per ID, but the limit of 2^22 chunks caps the copy at 1 MiB. The table for
//!   the overflow buckets has 16 bytes per 256 of them, or about 30 KB for 100 million IDs.
//! - **An index level's directory is created and dropped whole** (`../index/level.rs`). Whenever the index has doubled
//!   or halved, one call initializes a new directory, and one walks an old directory to drop it. A large level has one
//!   pointer per 2 MiB of buckets, or 512 pointers at 100 million IDs.
//! - **Freeing after `clear` walks those tables.** `Level::free_one` scans the directory for each segment that it
//!   frees. The final step drops the old log, which walks the tree's segment table and frees the spare chunks.
//! - **`Heap::system` keeps its mappings in a sorted array** (`src/memory/mmap_regions.rs`). Allocating a large block
//!   searches the array linearly, and adding or removing a mapping shifts it. A billion IDs need a few hundred
//!   mappings.
//! - **Overflow chains are short only on average** (`../index/overflow.rs`). Lookups, removals, splits and merges walk
//!   a whole chain, which is O(n) if all keys collide. The hash has a random seed by default to prevent that, but is
//!   not cryptographic (`../hash.rs`). Chains also lengthen while the index cannot allocate memory to grow.
//! - **The allocator and the kernel add their own latency** (`src/memory`). An insert can take page faults, call
//!   `mmap`, `madvise`, `munmap` or the broker's allocator, and wait for the lock of a heap shared between threads.
//!
//! The same bounds apply to `readmit`, and to each record of `insert_batch` and `restore`. With `max_remembered`,
//! `restore` has one more linear cost: its list of formerly live records grows by doubling, and one step may discard
//! any number of stale items from that list (`limit_restored` in `../batch.rs`).
//!
//! `../tests.rs` checks the accesses to chunks and overflow buckets, the moves, and the change in allocated bytes per
//! call. It does not measure the exceptions. `docs/benchmarks.md` has the measured maximum pause.

mod append;
mod chunk;
mod dense;
mod expiry;
mod iteration;
mod lookup;
mod removal;
mod spares;
mod tree;

#[cfg(doc)]
use super::index::Moves;
use super::{Entry, Key};
use crate::memory::Heap;
use expiry::Head;
use spares::Spares;
use std::mem::replace;
use tree::Tree;

/// The number of low bits in a record number that hold the record's place (its offset within the chunk).
const PLACE_BITS: u32 = 10;
/// The capacity of the largest chunk, in records. A small log uses smaller chunks to save memory.
const MAX_CAPACITY: u32 = 1 << PLACE_BITS;
/// The sentinel for a missing chunk number or place.
const NONE: u32 = u32::MAX;
/// The sentinel for the insertion time of a missing record. It is later than every deadline, so it never expires.
const NEVER: i64 = i64::MAX;
/// The latest insertion time that the log can store. Used as a deadline, it makes every remembered record expire.
pub(super) const LATEST: i64 = NEVER - 1;

/// The records of one history, in insertion order and addressed by record number. See the [module documentation](self)
/// for the terms, the invariants and the threading rule.
// `repr(C)` keeps the most frequently used fields first, so that they share cache lines.
#[repr(C)]
pub(super) struct Log {
    head: Head,
    /// The number of live records in all chunks.
    pub(super) live_len: u64,
    /// The generation most recently assigned to a chunk. Values whose low 32 bits are 0 are skipped, so that no entry
    /// is 0, which means "no entry" in the C API.
    generation: u64,
    /// The inclusive range of `now` in which the tail accepts records, limited by its 32-bit timestamps. `seal_tail`
    /// makes the range empty to force a new chunk.
    tail_clock_range: (i64, i64),
    /// The number of the chunk that receives new records, or `NONE` if the next push has to open one.
    tail: u32,
    /// The number of the chunk that most recently became thin (nearly empty), or `NONE`. Such a chunk usually empties
    /// soon, so its compaction is deferred until another chunk becomes thin or `trim` runs.
    pending_thin: u32,
    tree: Tree,
    /// The number of the oldest chunk that has live records or is the tail, or `NONE`. Caching it saves
    /// `next_live(None)` a tree search.
    first_live: u32,
    /// Whether records keep their values after they are erased. Set this before the first push.
    pub(super) remembers_values: bool,
    /// The deduplication window in nanoseconds. The log uses it only to choose the time resolution of new chunks.
    window: i64,
    spares: Spares,
}

/// A copy of one record, as passed into and out of the log, independent of how its chunk stores it.
#[derive(Clone, Copy)]
pub(super) struct RecordData {
    pub(super) key: Key,
    pub(super) value: u64,
    pub(super) inserted_at: i64,
    pub(super) is_live: bool,
}

/// Selects which records a search returns, by their state.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    Live,
    Remembered,
    Any,
}

/// Splits a record number into its chunk number and its place within that chunk.
#[inline(always)]
fn split(record: u32) -> (u32, u32) {
    (record >> PLACE_BITS, record % MAX_CAPACITY)
}

/// Builds a record number from a chunk number and a place within that chunk.
#[inline(always)]
fn join(number: u32, place: u32) -> u32 {
    number << PLACE_BITS | place
}

impl Entry {
    #[inline(always)]
    fn new(generation: u64, record: u32) -> Entry {
        Entry(generation << 32 | u64::from(record))
    }

    /// Returns the low 32 bits of the chunk's generation; an entry does not store the rest.
    #[inline(always)]
    fn generation(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// Returns the entry's record number, as stored in the index. Does not check that the record still exists.
    #[inline(always)]
    pub(super) fn record(self) -> u32 {
        self.0 as u32
    }
}

impl Log {
    /// Creates an empty log with a window of 0, whose generations start after `random`. It allocates nothing from
    /// `heap` until the first push.
    pub(super) fn new(heap: &Heap, random: u32) -> Log {
        Log {
            head: Head::NONE,
            live_len: 0,
            // Unit tests start just below 2^32, so that they exercise the wraparound of an entry's 32-bit generation.
            generation: if cfg!(test) { u64::from(u32::MAX) - 100 } else { random.max(1).into() },
            tail_clock_range: (0, 0),
            tail: NONE,
            pending_thin: NONE,
            tree: Tree::new(heap),
            first_live: NONE,
            remembers_values: false,
            window: 0,
            spares: Spares::new(heap),
        }
    }

    /// Empties the log in constant time, and returns its old contents for gradual release by [`Log::free_some`]. The
    /// log keeps its settings and its generation counter, so old entries do not match new records.
    pub(super) fn take(&mut self) -> Log {
        let Log { generation, remembers_values, window, .. } = *self;
        replace(self, Log { generation, remembers_values, window, ..Log::new(self.spares.heap(), 0) })
    }

    // ------------------------------------------------------------------------------------------------ new records

    /// Sets the window, in nanoseconds from 0 to `MAX_WINDOW`. If the window changes, the next record starts a new
    /// chunk, because a chunk's time resolution is chosen for one window. Stored times are not changed.
    pub(super) fn set_window(&mut self, window: i64) {
        if replace(&mut self.window, window) != window {
            self.seal_tail();
        }
    }

    // ---------------------------------------------------------------------------------------------------- look up

    // ------------------------------------------------------------------------------------------- erase and remove

    // ----------------------------------------------------------------------------------------------------- memory
}
