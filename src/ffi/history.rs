//! `qc_history`: the C functions of `crate::history`.

use super::arguments::{Growing, GrowingOutput, Output, array, end_of, input, options, output_array};
use super::common::{fail, qc_allocator, qc_status};
use super::handles::{Opaque, bytes, call, call_alone, create, destroy, published, read_alone};
use crate::error::{Error, Result};
use crate::history::{Entry, History, Lookup, Options, Position, Presence, key_from_bytes};
use crate::sync::{AtomicU64, Ordering::Relaxed};
use std::ffi::c_void;

/// A map of live messages that remembers erased ones for a time window. To deduplicate publishes, use a qc_dedup, which
/// is built on this map and also handles pending writes, clocks and restarts.
pub struct qc_history(());

/// The identifier of a message. qc_key_from_bytes() makes one from an ID of any length.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_key {
    pub bytes: [u8; 16],
}

/// Identifies a live message; 0 means none. Once the message is erased, calls no longer find its entry. Any other
/// history refuses it too, except with a chance of one in 2^32. The number is reused only after the history has
/// allocated 2^32 more chunks, which usually hold 64 to 1,024 messages each.
pub type qc_entry = u64;

/// The options of qc_history_create(). Zero-initialise the struct, because 0 selects the default of each field.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_history_options {
    pub struct_size: usize,
    /// The maximum number of live messages, beyond which an insert fails with QC_ERR_FULL, or 0 for no limit.
    pub max_live: u64,
    /// The maximum number of remembered keys, beyond which the oldest are forgotten early, or 0 for no limit.
    pub max_remembered: u64,
    /// The seed of the hash function. The default of 0 takes a random one from getrandom(), because clients choose the
    /// keys and could otherwise cause collisions. Set it only for reproducible tests.
    pub hash_seed: u64,
    pub allocator: qc_allocator,
    /// If nonzero, a remembered key keeps its value, for 8 more bytes, so that a duplicate can identify its original.
    pub remember_values: u64,
}

// SAFETY: the struct begins with its size, and 0 is valid for all fields.
unsafe impl Growing for qc_history_options {
    const END: usize = end_of!(remember_values);
}
const _: () = qc_history_options::HAS_NO_PADDING_AT_END;

/// What a history knows of a key.
#[repr(C)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum qc_presence {
    QC_ABSENT = 0,
    QC_LIVE = 1,
    /// The message was erased, and its window has not ended.
    QC_REMEMBERED = 2,
}

/// The result of a lookup or an insert.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_lookup {
    /// The live message with this key, old or new; 0 if there is none.
    pub entry: qc_entry,
    /// The value of the live message, or with remember_values, of the remembered key. Otherwise, it is 0.
    pub value: u64,
    /// What the history knew before the call. qc_history_insert() has added the message if this is QC_ABSENT;
    /// otherwise it is a duplicate. QC_LIVE means that the original is still live. If you erase each key when its write
    /// commits, that write may yet fail, so do not confirm the duplicate until it has its outcome.
    pub before: qc_presence,
}

/// A message, live or remembered.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_record {
    pub key: qc_key,
    /// Your value; 0 if the message is remembered, unless remember_values is set.
    pub value: u64,
    /// The start of the message's window. It can be later than the time that you passed by up to a millionth of the
    /// window, or by more if the window had already ended at the insertion.
    pub inserted_at: i64,
    /// The entry of a live message, or 0 if the message was erased and is only remembered.
    pub entry: qc_entry,
}

/// A snapshot of a history's statistics, which qc_history_get_stats() fills in.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_history_stats {
    pub struct_size: usize,
    /// Live messages.
    pub live: u64,
    /// Erased messages whose keys have not been removed yet.
    pub remembered: u64,
    /// Keys that were removed before their window had ended, because of max_remembered.
    pub forgotten_early: u64,
    /// The memory in use, in bytes.
    pub bytes: u64,
    /// The most entries that one call has ever moved in memory.
    pub max_moved: u64,
    /// Inserts that were rejected as duplicates.
    pub duplicates: u64,
}

// SAFETY: as for `qc_history_options`.
unsafe impl Growing for qc_history_stats {
    const END: usize = end_of!(duplicates);
}
const _: () = qc_history_stats::HAS_NO_PADDING_AT_END;

#[derive(Default)]
pub(super) struct Published {
    live: AtomicU64,
    remembered: AtomicU64,
    forgotten_early: AtomicU64,
    max_moved: AtomicU64,
    duplicates: AtomicU64,
}

impl Opaque for qc_history {
    type Value = History;
    type Published = Published;
    const TAG: u32 = u32::from_le_bytes(*b"hist");

    #[inline(always)]
    fn publish(history: &History, to: &Published) {
        let stats = history.stats();
        to.live.store(stats.live, Relaxed);
        to.remembered.store(stats.remembered, Relaxed);
        to.forgotten_early.store(stats.forgotten_early, Relaxed);
        to.max_moved.store(stats.max_moved, Relaxed);
        to.duplicates.store(history.duplicates(), Relaxed);
    }
}

impl From<Lookup> for qc_lookup {
    #[inline(always)]
    fn from(lookup: Lookup) -> qc_lookup {
        let before = match lookup.before {
            Presence::Absent => qc_presence::QC_ABSENT,
            Presence::Live => qc_presence::QC_LIVE,
            Presence::Remembered => qc_presence::QC_REMEMBERED,
        };
        qc_lookup { entry: lookup.entry.map_or(0, Entry::to_bits), value: lookup.value, before }
    }
}

#[inline(always)]
fn entry_of(entry: qc_entry) -> Result<Entry> {
    Entry::from_bits(entry).ok_or(Error::NotFound { argument: "entry", value: 0 })
}

/// Derives a key from an ID of size bytes, and writes it to *out. The key is the ID's 128-bit SipHash-2-4, and is the
/// same in all versions and on all CPUs. secret is 16 random bytes that clients never see; keep it for as long as the
/// keys. Any thread may call it.
///
/// If IDs are unique only per queue, first hash the queue's name, and use the result as the secret for its IDs. Repeat
/// that with the producer's name if they are unique only per producer. Do not deduplicate messages without an ID, or
/// they would all be duplicates of the first.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_key_from_bytes(
    id: *const c_void,
    size: usize,
    secret: *const qc_key,
    out: *mut qc_key,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers.
    call(|| unsafe {
        let bytes = key_from_bytes(array("id", id.cast(), size)?, &input("secret", secret)?.bytes);
        Ok(Output::new("out", out)?.write(qc_key { bytes }))
    })
}

/// Creates a history that remembers keys for window_ns after their insertion, and writes it to *out. With a window of
/// 0, keys are known only while they are live. The window is capped at 2^55 ns (417 days). Any thread may call it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_create(
    window_ns: i64,
    options: *const qc_history_options,
    out: *mut *mut qc_history,
) -> qc_status {
    call(|| {
        // SAFETY: the top of the header requires valid pointers.
        let out = unsafe { Output::new("out", out) }?;
        // SAFETY: as above.
        let options: qc_history_options = unsafe { self::options(options) }?;
        let heap = options.allocator.heap()?;
        let qc_history_options { max_live, max_remembered, hash_seed, .. } = options;
        let new = if options.remember_values == 0 { History::new } else { History::with_remembered_values };
        let history = new(window_ns, &Options { max_live, max_remembered, hash_seed }, &heap)?;
        out.write(create(history, &heap)?);
        Ok(())
    })
}

/// Destroys a history, in a time that grows with its size. To spread that out, first call qc_history_clear(),
/// and then qc_history_gc() until there is no more to do.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_destroy(history: *mut qc_history) {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe { destroy("history", history) };
}

/// Inserts a message unless its key is a duplicate, which means that it is live or was inserted less than a window ago.
/// *out tells which was the case. value is any number or pointer of yours. The message's window starts at inserted_at
/// or now, whichever is earlier.
///
/// Fails with QC_ERR_FULL if the history has max_live live messages. Each call also removes a few expired keys, even if
/// it fails.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_insert(
    history: *mut qc_history,
    key: *const qc_key,
    value: u64,
    inserted_at: i64,
    now: i64,
    out: *mut qc_lookup,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("history", history, |history| {
            let (key, out) = (input("key", key)?, Output::new("out", out)?);
            out.write(history.insert(&key.bytes, value, inserted_at, now)?.into());
            Ok(())
        })
    }
}

/// Inserts a message like qc_history_insert(), except that a remembered key becomes live again. Use it at replicas and
/// during recovery.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_readmit(
    history: *mut qc_history,
    key: *const qc_key,
    value: u64,
    inserted_at: i64,
    now: i64,
    out: *mut qc_lookup,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("history", history, |history| {
            let (key, out) = (input("key", key)?, Output::new("out", out)?);
            out.write(history.readmit(&key.bytes, value, inserted_at, now)?.into());
            Ok(())
        })
    }
}

/// Ends a key's live phase. The key is then remembered until its window ends, or until the next cleanup if it has ended
/// already. A live key never expires, so erase or forget every one.
///
/// We recommend erasing a key when its message's write commits. A live key then means that a duplicate has to wait for
/// that write, and a remembered one that you can confirm the duplicate.
///
/// To detect a retry for as long as its original is queued, erase the key instead when the message is acknowledged,
/// expires, is dropped or is dead-lettered. You must then track pending writes separately, or a duplicate would wait
/// until its original has been consumed.
///
/// Fails with QC_ERR_NOT_FOUND if the key is not live, or the entry is from another history.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_erase(history: *mut qc_history, entry: qc_entry) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe { call_alone("history", history, |history| history.erase(entry_of(entry)?)) }
}

/// Removes a live message without remembering it. After a failed write, prefer qc_history_forget_key().
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_forget(history: *mut qc_history, entry: qc_entry) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe { call_alone("history", history, |history| history.forget(entry_of(entry)?)) }
}

/// Removes a key, live or remembered, so that a retry is accepted. Call it when a message's write has failed. It works
/// even if the key has been erased or purged meanwhile. If you have saved the key, delete it from your store too, or it
/// returns after a restart. *out receives what the history knew of the key.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_forget_key(
    history: *mut qc_history,
    key: *const qc_key,
    out: *mut qc_lookup,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("history", history, |history| {
            let (key, out) = (input("key", key)?, Output::new("out", out)?);
            Ok(out.write(history.forget_key(&key.bytes).into()))
        })
    }
}

/// Looks up a key, and writes the result to *out. If now is QC_NO_TIME, an expired key is found too, until a cleanup
/// has removed it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_find(
    history: *mut qc_history,
    key: *const qc_key,
    now: i64,
    out: *mut qc_lookup,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        read_alone("history", history, |history| {
            let (key, out) = (input("key", key)?, Output::new("out", out)?);
            out.write(history.find(&key.bytes, now).into());
            Ok(())
        })
    }
}

/// Starts to load the cache line that an insert or a lookup of this key needs, and changes nothing. Call it as
/// soon as you know the key, and do other work before the insert.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_prefetch(history: *mut qc_history, key: *const qc_key) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe { call_alone("history", history, |history| Ok(history.prefetch(&input("key", key)?.bytes))) }
}

/// Inserts messages in order, as qc_history_insert() does with an inserted_at of now. values may be NULL, which gives
/// every message the value 0. A batch takes about half the time of single calls, because its cache misses overlap.
///
/// The call stops at the first error. *done receives the number of messages that have succeeded, and only their results
/// are written.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_insert_batch(
    history: *mut qc_history,
    keys: *const qc_key,
    values: *const u64,
    count: usize,
    now: i64,
    out: *mut qc_lookup,
    done: *mut usize,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("history", history, |history| {
            let done = Output::new("done", done)?;
            // `qc_key` is `repr(C)` with the key as its only field.
            let keys = array("keys", keys.cast::<[u8; 16]>(), count)?;
            let values = if values.is_null() { &[] } else { array("values", values, count)? };
            let out = output_array("out", out, count)?;
            let mut written = 0;
            let result = history.insert_batch(keys, values, now, |lookup| {
                out[written].write(lookup.into());
                written += 1;
            });
            done.write(written);
            result
        })
    }
}

/// Erases messages in order, as qc_history_erase() does. The call stops at the first error, and *done receives the
/// number of messages that it has erased.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_erase_batch(
    history: *mut qc_history,
    entries: *const qc_entry,
    count: usize,
    done: *mut usize,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("history", history, |history| {
            let (entries, done) = (array("entries", entries, count)?, Output::new("done", done)?);
            let mut erased = 0;
            let result = entries.iter().try_for_each(|entry| {
                history.erase(entry_of(*entry)?)?;
                erased += 1;
                Ok(())
            });
            done.write(erased);
            result
        })
    }
}

/// Returns the live message that follows entry in insertion order, or 0 at the end. Pass 0 to get the first one. You
/// may make other calls during the iteration, and entry need not be live any more.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_next(history: *mut qc_history, entry: qc_entry) -> qc_entry {
    let mut next = 0;
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        read_alone("history", history, |history| {
            next = history.next(Entry::from_bits(entry)).map_or(0, Entry::to_bits);
            Ok(())
        });
    }
    next
}

/// Writes the record of a live message to *out. Fails with QC_ERR_NOT_FOUND if the entry is not live.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_get(
    history: *mut qc_history,
    entry: qc_entry,
    out: *mut qc_record,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        read_alone("history", history, |history| {
            let out = Output::new("out", out)?;
            out.write(history.get(entry_of(entry)?)?.into());
            Ok(())
        })
    }
}

/// Writes up to capacity records of live and remembered messages to out, in insertion order, and their number to
/// *count. Set *position to 0 before the first call; a *count of 0 marks the end. You may make other calls in between:
/// a message that exists throughout is returned exactly once.
///
/// The scan also returns messages that are inserted meanwhile, so under traffic it may never end. To take a snapshot,
/// add up live and remembered from qc_history_get_stats() before the first call, and stop after that many records,
/// because the messages that existed then come first. Do not call qc_history_readmit() or qc_history_restore() during
/// the scan, since they can move a remembered key to the end.
///
/// Leave the records of unfinished writes out of a snapshot or a replica. Otherwise, the retry of a message that was
/// never stored counts as a duplicate there. If you erase keys at the commit, those are the records whose entry is not
/// 0.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_scan(
    history: *mut qc_history,
    position: *mut u64,
    out: *mut qc_record,
    capacity: usize,
    count: *mut usize,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        read_alone("history", history, |history| {
            write_records(position, out, capacity, count, |at| history.scan(at))
        })
    }
}

/// Remembers the keys of records from qc_history_scan() for the rest of their windows, typically after a restart.
/// old_now is the current time on the clock of the records: the time of the scan, plus the time that has passed since.
///
/// Records of live messages become remembered too, so leave out those whose writes were unfinished.
/// qc_history_readmit() makes the others live again. Expired records are skipped. A key that is already live in this
/// history stays live, and one that is already remembered keeps the later window.
///
/// At max_remembered, the records of live messages are forgotten first, and then keys in the order in which they
/// entered this history. So restore before the first insert, or the newest keys are lost. After QC_ERR_NO_MEMORY, some
/// records may have been restored, and you can repeat the call.
///
/// For keys that you have saved yourself, set key, inserted_at and, with remember_values, value in a zeroed record.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_restore(
    history: *mut qc_history,
    records: *const qc_record,
    count: usize,
    old_now: i64,
    now: i64,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("history", history, |history| {
            let records = array("records", records, count)?;
            history.restore_from(records, qc_record::fields, old_now, now)
        })
    }
}

/// Erases up to capacity live messages, oldest first, as qc_history_erase() does, and writes their records to out and
/// their number to *count. Use it when a queue is purged.
///
/// Set *position to 0 before the first call; a *count of 0 marks the end. You may make other calls in between, and
/// messages that are inserted after the first call stay live.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_purge(
    history: *mut qc_history,
    position: *mut u64,
    out: *mut qc_record,
    capacity: usize,
    count: *mut usize,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("history", history, |history| {
            write_records(position, out, capacity, count, |at| history.purge(at))
        })
    }
}

/// Fills an array with the records of a scan or a purge.
///
/// # Safety
/// Each pointer is NULL or valid, and `out` has room for `capacity` records.
unsafe fn write_records(
    position: *mut u64,
    out: *mut qc_record,
    capacity: usize,
    count: *mut usize,
    mut next: impl FnMut(&mut Position) -> Option<crate::history::Record>,
) -> Result<()> {
    // SAFETY: as the caller promises.
    unsafe {
        let mut at = Position(Entry::from_bits(*input("position", position)?));
        let count = Output::new("count", count)?;
        let mut written = 0;
        for out in output_array("out", out, capacity)? {
            let Some(record) = next(&mut at) else { break };
            out.write(record.into());
            written += 1;
        }
        position.write(at.0.map_or(0, Entry::to_bits));
        count.write(written);
        Ok(())
    }
}

/// Visits up to max old records, and removes expired keys. *more becomes 1 if the cleanup is not finished, and you
/// should call again. removed and more may be NULL.
///
/// Call it from a timer on every history, because occasional inserts remove too few keys after a burst. Repeat the call
/// until *more is 0 or a few milliseconds have passed, since one call per tick falls behind too. If no message has
/// arrived since the last call, or for a nonzero window, it also frees the memory that is kept for the next burst.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_gc(
    history: *mut qc_history,
    now: i64,
    max: usize,
    removed: *mut usize,
    more: *mut i32,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("history", history, |history| {
            let cleaned = history.gc(now, max);
            removed.as_mut().into_iter().for_each(|removed| *removed = cleaned.removed);
            more.as_mut().into_iter().for_each(|more| *more = cleaned.more.into());
            Ok(())
        })
    }
}

/// Removes all messages, live and remembered. Large amounts of memory are freed a little at a time, by later
/// inserts and by qc_history_gc(). Delete your saved keys too, or they return after a restart.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_clear(history: *mut qc_history) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("history", history, |history| {
            history.clear();
            Ok(())
        })
    }
}

/// Changes the window, including that of the existing keys. Keys that have already been removed are not restored.
///
/// A key whose window had already ended at its insertion may have been stored with a later time. A longer window can
/// make such a key recent again, so set the window before you recover old messages.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_set_window(history: *mut qc_history, window_ns: i64) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe { call_alone("history", history, |history| history.set_window(window_ns)) }
}

/// Writes the history's statistics to *out. Any thread may call it, even while another one is using the history.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_history_get_stats(
    history: *const qc_history,
    out: *mut qc_history_stats,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers.
    let result = unsafe { published("history", history) }.and_then(|stats| {
        // SAFETY: as above.
        let bytes = unsafe { bytes("history", history) }?;
        // SAFETY: as above.
        unsafe { GrowingOutput::new(out) }?.write(&qc_history_stats {
            struct_size: 0,
            live: stats.live.load(Relaxed),
            remembered: stats.remembered.load(Relaxed),
            forgotten_early: stats.forgotten_early.load(Relaxed),
            bytes,
            max_moved: stats.max_moved.load(Relaxed),
            duplicates: stats.duplicates.load(Relaxed),
        });
        Ok(())
    });
    result.map_or_else(fail, |()| qc_status::QC_OK)
}

impl qc_record {
    /// Returns its key, value and time, and whether it was live.
    pub(super) fn fields(&self) -> (&crate::history::Key, u64, i64, bool) {
        (&self.key.bytes, self.value, self.inserted_at, self.entry != 0)
    }
}

impl From<crate::history::Record> for qc_record {
    fn from(record: crate::history::Record) -> qc_record {
        let crate::history::Record { key, value, inserted_at, entry } = record;
        qc_record { key: qc_key { bytes: key }, value, inserted_at, entry: entry.map_or(0, Entry::to_bits) }
    }
}
