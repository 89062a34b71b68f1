//! `qc_dedup`: the C functions of `crate::dedup`.

use super::arguments::{Growing, GrowingOutput, Output, array, end_of, input, options, output_array};
use super::common::{qc_allocator, qc_status};
use super::handles::{Opaque, bytes, call, call_alone, create, destroy, published, read_alone};
use super::history::{qc_key, qc_record};
use crate::dedup::{self, Deduplicator, NO_KEY, Options, Outcome, Position, Publish, Sink, Write};
use crate::error::{Error, Result};
use crate::history::{self, Entry};
use crate::sync::{AtomicU64, Ordering::*};
use std::ffi::c_void;
use std::hash::BuildHasher;
use std::mem::MaybeUninit;
use std::time::Duration;

/// Stores each message once per time window, and decides when its publish may be confirmed. One deduplicator serves all
/// queues, on one thread at a time. Every publish gets exactly one answer, and nothing else tells you whether to
/// confirm.
///
/// 1. When a message arrives, call qc_dedup_key_of() and qc_dedup_arrive().
/// 2. If the publish has needs_backpressure, wait until there is room for the message.
/// 3. Call qc_dedup_begin_write(). Only if that returns QC_OK, commit the message together with its qc_dedup_receipt(),
///    and then call qc_dedup_stored(), or qc_dedup_reject() if the write has failed.
/// 4. At the end of each event, confirm or reject publishes as qc_dedup_next_answer() says.
///
/// Also call qc_dedup_load() at startup, qc_dedup_close() when a connection closes, and qc_dedup_tick() from a timer.
pub struct qc_dedup(());

/// The options of a deduplicator, which needs none to be safe.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_dedup_options {
    pub struct_size: usize,
    /// The most IDs that may be remembered or being written, or 0 for no limit. Further new IDs are refused until old
    /// ones expire, so this also limits the rate to max_ids per window. To pause producers instead, delay the
    /// qc_dedup_begin_write() of messages that have an ID while the statistic room is 0.
    pub max_ids: u64,
    /// 1 makes qc_dedup_key_of() ignore the body, as Redis and NATS do. A retry is then recognized even if its body has
    /// changed, but a different message that reuses an ID is confirmed and dropped. Changing this option changes the
    /// keys, so the retries of earlier messages are then stored again.
    pub id_alone: u32,
    /// 1 keeps the value of each write for the answers to later duplicates, for 8 more bytes per ID.
    pub remember_values: u32,
    pub allocator: qc_allocator,
}

// SAFETY: the struct begins with its size, and 0 is valid for all fields.
unsafe impl Growing for qc_dedup_options {
    const END: usize = end_of!(allocator);
}

/// A publish that has arrived. Copy it freely. It stays safe to pass to its deduplicator even after its answer.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_dedup_publish {
    /// This field and the next belong to the library.
    pub serial: u64,
    pub slot: u32,
    /// 1 if the message may have to be written. Otherwise, do not make its producer wait. You may then skip
    /// qc_dedup_begin_write(), which would return QC_ERR_NOT_FOUND, and its answer comes all the same.
    pub needs_backpressure: i32,
}

/// A write that you must make, and then report with qc_dedup_stored() or qc_dedup_reject(). Copy it freely, also to
/// your writer's thread, but change only its value.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_dedup_write {
    /// A number of yours for the answer, such as the message's sequence number. It starts as 0. Set it before you make
    /// the receipt. Duplicates get it only with the option remember_values.
    pub value: u64,
    /// Pass this to qc_dedup_reject() if the write fails.
    pub publish: qc_dedup_publish,
    /// For a store that saves keys in a format of its own instead of receipts. It is all zeros if the message has no
    /// ID.
    pub key: qc_key,
    /// This field and the next belong to the library.
    pub fingerprint: u64,
    pub seal: u64,
}

/// The outcome of one publish, which tells you whether to confirm it.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_dedup_answer {
    /// The token that you passed to qc_dedup_arrive().
    pub token: u64,
    /// The connection that you passed with it.
    pub connection: u64,
    /// The value of the message's write. For a duplicate, it is that of the original with the option remember_values,
    /// and otherwise 0.
    pub value: u64,
    /// If this is 1, confirm the publish, because it or another copy has been stored. Otherwise reject it, unless its
    /// connection is closed.
    pub is_stored: i32,
    /// 1 if it was another copy that has been stored.
    pub is_duplicate: i32,
    /// 1 if the deduplicator itself has refused the publish, because it is at max_ids, or because 1,048,576 copies are
    /// already waiting for pending writes. The producer may retry later.
    pub is_refused: i32,
    /// 1 if you have closed the connection, so send nothing. The other flags are then 0.
    pub is_closed: i32,
}

/// The progress of a snapshot. Start with zeros, and leave its fields to the library.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_dedup_position {
    pub last: u64,
    pub remaining: u64,
    pub renewals: u64,
}

/// The statistics of a deduplicator.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct qc_dedup_stats {
    pub struct_size: usize,
    /// IDs of stored messages, including expired ones that have not been removed yet.
    pub remembered: u64,
    /// How many more IDs fit under max_ids, or UINT64_MAX without that limit.
    pub room: u64,
    /// Publishes whose answers you have not taken yet.
    pub unanswered: u64,
    /// Writes that have begun, and whose outcome you have not reported.
    pub pending_writes: u64,
    /// The age of the oldest of those, to within a few milliseconds, or 0 if there is none.
    pub oldest_write_age_ns: u64,
    /// Publishes that needed no write, because another copy was stored or being written.
    pub duplicates: u64,
    /// Publishes that were answered with is_refused.
    pub refused: u64,
    /// Stored messages whose IDs could not be remembered for lack of memory. Their retries are stored again.
    pub forgotten: u64,
    /// The memory in use.
    pub bytes: u64,
}

// SAFETY: as for `qc_dedup_options`.
unsafe impl Growing for qc_dedup_stats {
    const END: usize = end_of!(bytes);
}

#[derive(Default)]
pub(super) struct Published {
    remembered: AtomicU64,
    room: AtomicU64,
    unanswered: AtomicU64,
    pending_writes: AtomicU64,
    /// When the oldest pending write began, or a number beyond 32 bits if there is none. The reader computes the age,
    /// so that it keeps growing while the deduplicator's thread is stuck.
    oldest_write: AtomicU64,
    duplicates: AtomicU64,
    refused: AtomicU64,
    forgotten: AtomicU64,
}

impl Opaque for qc_dedup {
    type Value = Deduplicator<u64>;
    type Published = Published;
    const TAG: u32 = u32::from_le_bytes(*b"ddup");

    #[inline(always)]
    fn publish(dedup: &Deduplicator<u64>, to: &Published) {
        let stats = dedup.counts();
        to.remembered.store(stats.remembered, Relaxed);
        to.room.store(stats.room, Relaxed);
        to.unanswered.store(stats.unanswered, Relaxed);
        to.pending_writes.store(stats.pending_writes, Relaxed);
        // With `Release` and `Acquire`, the reader's clock cannot show an earlier time than this, which would wrap
        // around.
        to.oldest_write.store(dedup.oldest_write().map_or(u64::MAX, u64::from), Release);
        to.duplicates.store(stats.duplicates, Relaxed);
        to.refused.store(stats.refused, Relaxed);
        to.forgotten.store(stats.forgotten, Relaxed);
    }
}

impl From<Publish> for qc_dedup_publish {
    fn from(Publish { serial, slot, needs_backpressure }: Publish) -> qc_dedup_publish {
        qc_dedup_publish { serial, slot, needs_backpressure: needs_backpressure.into() }
    }
}

impl From<qc_dedup_publish> for Publish {
    fn from(qc_dedup_publish { serial, slot, needs_backpressure }: qc_dedup_publish) -> Publish {
        Publish { serial, slot, needs_backpressure: needs_backpressure != 0 }
    }
}

impl From<Write> for qc_dedup_write {
    fn from(Write { value, publish, key, fingerprint }: Write) -> qc_dedup_write {
        let write = qc_dedup_write {
            value,
            publish: publish.into(),
            key: qc_key { bytes: key },
            fingerprint,
            seal: 0,
        };
        qc_dedup_write { seal: write.expected_seal(), ..write }
    }
}

impl qc_dedup_write {
    /// C can fill in any struct. The seal reveals a write that `begin_write` has not returned, whose receipt would make
    /// a restarted broker drop a message that it has never stored.
    fn expected_seal(&self) -> u64 {
        let fields = (u128::from_le_bytes(self.key.bytes), self.publish.serial, self.fingerprint);
        foldhash::fast::FixedState::default().hash_one(fields) | 1
    }

    fn checked(&self) -> Result<Write> {
        if self.seal != self.expected_seal() {
            return Err(Error::Misuse(
                "the write",
                "did not come from a qc_dedup_begin_write() that returned QC_OK, or more than its value was changed",
            ));
        }
        let qc_dedup_write { value, publish, key, fingerprint, .. } = *self;
        Ok(Write { value, publish: publish.into(), key: key.bytes, fingerprint })
    }
}

/// The caller's buffer for a receipt.
struct Buffer<'a> {
    bytes: &'a mut [MaybeUninit<u8>],
    used: usize,
}

impl Sink for Buffer<'_> {
    fn prepare(&mut self, size: usize) -> Result<()> {
        if size > self.bytes.len() {
            let expected =
                "at least QC_DEDUP_RECEIPT_BYTES(count), or QC_DEDUP_RECEIPT_BYTES(1) for a snapshot";
            return Err(Error::Invalid { argument: "capacity", value: self.bytes.len() as i128, expected });
        }
        Ok(())
    }

    #[inline(always)]
    fn put(&mut self, bytes: &[u8]) {
        self.bytes[self.used..][..bytes.len()].write_copy_of_slice(bytes);
        self.used += bytes.len();
    }
}

/// Creates a deduplicator that remembers each message for window_ns after it has been stored. The window must be from 1
/// second to 400 days. Any thread may call it.
///
/// secret is 16 random bytes that clients never see, so that they cannot construct two messages with one key. Generate
/// it once with getrandom(), store it and share it among replicas, because keys and receipts depend on it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_create(
    window_ns: i64,
    secret: *const qc_key,
    options: *const qc_dedup_options,
    out: *mut *mut qc_dedup,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers.
    call(|| unsafe {
        let (secret, out) = (input("secret", secret)?, Output::new("out", out)?);
        let qc_dedup_options { max_ids, id_alone, remember_values, allocator, .. } = self::options(options)?;
        let options = Options { max_ids, id_alone: id_alone != 0, remember_values: remember_values != 0 };
        let window = window_ns.try_into().map_err(|_| dedup::invalid_window(window_ns.into()))?;
        let heap = allocator.heap()?;
        let dedup = Deduplicator::new(Duration::from_nanos(window), secret.bytes, &options, &heap)?;
        Ok(out.write(create(dedup, &heap)?))
    })
}

/// Destroys a deduplicator, in a time that grows with its size. Unanswered publishes never get an answer.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_destroy(dedup: *mut qc_dedup) {
    // SAFETY: the top of the header requires valid pointers.
    unsafe { destroy("dedup", dedup) };
}

/// Derives the key of a message. Two messages are copies of each other if their queue, producer, ID and body are equal,
/// so an ID that is reused by mistake cannot drop a different message. An empty ID gives a key of all zeros, which is
/// never a duplicate. A pointer may be NULL if its size is 0.
///
/// producer is a name that the producer keeps when it reconnects, and may be empty if IDs are unique within the queue.
/// Leave out of the body any header that changes in a retry, such as a timestamp.
///
/// The result is the same in all versions. Starting with the secret, it applies qc_key_from_bytes() to the queue, to
/// the producer unless that is empty, to the ID, and to the body unless the option id_alone is set. Each result is the
/// secret of the next step.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_key_of(
    dedup: *mut qc_dedup,
    queue: *const c_void,
    queue_size: usize,
    producer: *const c_void,
    producer_size: usize,
    id: *const c_void,
    id_size: usize,
    body: *const c_void,
    body_size: usize,
    out: *mut qc_key,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        read_alone("dedup", dedup, |dedup| {
            let (queue, id) = (array("queue", queue.cast(), queue_size)?, array("id", id.cast(), id_size)?);
            let producer = array("producer", producer.cast(), producer_size)?;
            let key = dedup.key_of(queue, producer, id, array("body", body.cast(), body_size)?);
            Ok(Output::new("out", out)?.write(qc_key { bytes: key.unwrap_or(NO_KEY) }))
        })
    }
}

/// Registers a publish, whose token comes back in exactly one answer. Call it as soon as the message arrives, and
/// before backpressure, because a long wait could outlast the window. Then pass *out to qc_dedup_begin_write().
///
/// key is from qc_dedup_key_of() or a derivation of your own. connection is any number that you later pass to
/// qc_dedup_close(). token is yours, for example a delivery tag or a pointer. If this call fails, which only misuse or
/// a lack of memory can cause, there is no answer, so reject the message yourself.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_arrive(
    dedup: *mut qc_dedup,
    key: *const qc_key,
    connection: u64,
    token: u64,
    out: *mut qc_dedup_publish,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("dedup", dedup, |dedup| {
            let (key, out) = (input("key", key)?, Output::new("out", out)?);
            Ok(out.write(dedup.arrive(Some(key.bytes), connection, token)?.into()))
        })
    }
}

/// Decides whether a message has to be written. Call it once the message has passed backpressure. After QC_OK, store
/// the message together with its receipt, and then call qc_dedup_stored() or qc_dedup_reject(), even if the connection
/// has closed meanwhile.
///
/// QC_ERR_NOT_FOUND is routine, and means only that there is nothing to write, so drop the message and release its
/// bytes. Neither confirm nor reject it yourself, because its answer does that. The publish may be a duplicate, but it
/// may also have been refused or closed, or wait for a write that will fail.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_begin_write(
    dedup: *mut qc_dedup,
    publish: qc_dedup_publish,
    out: *mut qc_dedup_write,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("dedup", dedup, |dedup| {
            let out = Output::new("out", out)?;
            let write = dedup.begin_write(publish.into())?;
            Ok(out.write(write.ok_or(Error::NotFound { argument: "write", value: 0 })?.into()))
        })
    }
}

/// Makes the receipt for the writes of one transaction, and sets *size to its length. Commit it in that same
/// transaction, keep it for at least the window, and pass it to qc_dedup_load() after a restart or at a replica. Any
/// thread may call it.
///
/// A capacity of QC_DEDUP_RECEIPT_BYTES(count) is always enough. The size is 0 if no message has an ID. The receipt
/// records the present time, from which the window counts after a restart, so make a new one whenever you retry or
/// split the transaction.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_receipt(
    writes: *const qc_dedup_write,
    count: usize,
    buffer: *mut c_void,
    capacity: usize,
    size: *mut usize,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers.
    call(|| unsafe {
        let (writes, size) = (array("writes", writes, count)?, Output::new("size", size)?);
        let mut buffer = Buffer { bytes: output_array("buffer", buffer.cast(), capacity)?, used: 0 };
        writes.iter().try_for_each(|write| write.checked().map(drop))?;
        dedup::encode_writes(
            writes.iter().map(|write| (write.key.bytes, write.value, write.fingerprint)),
            &mut buffer,
        )?;
        Ok(size.write(buffer.used))
    })
}

/// Reports that a message and its receipt are durable. This starts its window, and answers the publish and all of its
/// copies, including those that still wait at backpressure. It fails only for misuse, such as a second report.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_stored(dedup: *mut qc_dedup, write: *const qc_dedup_write) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe { call_alone("dedup", dedup, |dedup| dedup.stored(input("write", write)?.checked()?)) }
}

/// Rejects a publish whose write has failed, along with the copies that were waiting for that write, or one that you
/// turn down without a write. A retry is then accepted. If the publish already has an answer, that one stands.
///
/// Call it only if the message is certainly not in the store. A write that times out may still have committed, and the
/// producer's retry would be stored as well, so repeat such a write idempotently instead.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_reject(dedup: *mut qc_dedup, publish: qc_dedup_publish) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe { call_alone("dedup", dedup, |dedup| dedup.reject(publish)) }
}

/// Takes the next answer. If none is ready, it returns QC_ERR_NOT_FOUND, and leaves qc_last_error() as it was. Take
/// them all at the end of each event that has used the deduplicator.
///
/// Answers come in the order of their outcomes, so a duplicate's can overtake that of an earlier message. If your
/// protocol confirms in order or cumulatively, hold each answer until the connection's earlier ones have come.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_next_answer(dedup: *mut qc_dedup, out: *mut qc_dedup_answer) -> qc_status {
    let mut is_found = true;
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    let status = unsafe {
        call_alone("dedup", dedup, |dedup| {
            let out = Output::new("out", out)?;
            let Some(dedup::Answer { reply, connection, outcome }) = dedup.next_answer() else {
                is_found = false;
                return Ok(());
            };
            Ok(out.write(qc_dedup_answer {
                token: reply,
                connection,
                value: if let Outcome::Stored(value) | Outcome::Duplicate(value) = outcome {
                    value
                } else {
                    0
                },
                is_stored: outcome.is_stored().into(),
                is_duplicate: matches!(outcome, Outcome::Duplicate(_)).into(),
                is_refused: (outcome == Outcome::Refused).into(),
                is_closed: (outcome == Outcome::Closed).into(),
            }))
        })
    };
    // Every event ends like this, so it must not replace a real error in `qc_last_error`.
    if is_found { status } else { qc_status::QC_ERR_NOT_FOUND }
}

/// Reports that a connection has closed. All of its publishes whose answers you have not taken get is_closed, so you
/// may reuse its number at once. Those answers are ready now, except that a pending write still has to be reported
/// first.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_close(dedup: *mut qc_dedup, connection: u64) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe { call_alone("dedup", dedup, |dedup| Ok(dedup.close(connection))) }
}

/// Frees expired IDs, which light traffic would not do after a burst. Call it every 10 to 100 ms. It works for at most
/// about 3 % of the time since the previous call, and for at most about 3 ms.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_tick(dedup: *mut qc_dedup) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe { call_alone("dedup", dedup, |dedup| Ok(dedup.tick())) }
}

/// Remembers the IDs in one or more concatenated receipts for the rest of their windows. Unless it is NULL, *loaded
/// receives the number of those that have not expired. Call it at startup before you accept messages, and at a replica
/// whenever it has stored some. Loading an ID twice is harmless, and max_ids does not apply.
///
/// Pass receipts oldest first, and many at a time if you can. One that is dated in the future, because the wall clock
/// has been set back, counts as made with the next one in this call that is not, or else now.
///
/// QC_ERR_INVALID means that a receipt is corrupt, cut short or made with another secret. Nothing has been loaded then.
/// After QC_ERR_NO_MEMORY, some IDs may have been loaded, and you can repeat the call.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_load(
    dedup: *mut qc_dedup,
    receipts: *const c_void,
    size: usize,
    loaded: *mut u64,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("dedup", dedup, |dedup| {
            let count = dedup.load(array("receipts", receipts.cast(), size)?)?;
            Ok(Output::new("loaded", loaded).map_or((), |loaded| loaded.write(count)))
        })
    }
}

/// Remembers keys that you have saved in a format of your own, or as the records of a qc_history. Unless it is NULL,
/// *restored receives the number of those that have not expired. New programs use receipts and qc_dedup_load() instead.
///
/// Pass the records oldest first. Each inserted_at is in nanoseconds since 1970, and a time in the future counts as the
/// present. Records whose entry is not 0 are skipped, because their writes may not have finished, so clear it where you
/// know that the message is stored. After QC_ERR_NO_MEMORY, some keys may have been restored, and you can repeat the
/// call.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_restore(
    dedup: *mut qc_dedup,
    records: *const qc_record,
    count: usize,
    restored: *mut u64,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        call_alone("dedup", dedup, |dedup| {
            let count = dedup.restore_from(array("records", records, count)?, qc_record::fields)?;
            Ok(Output::new("restored", restored).map_or((), |restored| restored.write(count)))
        })
    }
}

/// Writes the next receipt of a snapshot, for a new replica or to compact a log of receipts, and sets *size to its
/// length, or to 0 at the end. The capacity bounds the work of one call, and 64 KiB take well under a millisecond.
/// Other calls may come in between. The snapshot has the IDs of all messages that were stored before the first call,
/// and never one whose write is unfinished.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_save(
    dedup: *mut qc_dedup,
    position: *mut qc_dedup_position,
    buffer: *mut c_void,
    capacity: usize,
    size: *mut usize,
) -> qc_status {
    // SAFETY: the top of the header requires valid pointers, and one thread at a time.
    unsafe {
        read_alone("dedup", dedup, |dedup| {
            let (qc_dedup_position { last, remaining, renewals }, size) =
                (*input("position", position)?, Output::new("size", size)?);
            let mut next = Position { last: history::Position(Entry::from_bits(last)), remaining, renewals };
            let mut buffer = Buffer { bytes: output_array("buffer", buffer.cast(), capacity)?, used: 0 };
            dedup.save_to(&mut next, capacity, &mut buffer)?;
            position.write(qc_dedup_position {
                last: next.last.0.map_or(0, Entry::to_bits),
                remaining: next.remaining,
                renewals: next.renewals,
            });
            Ok(size.write(buffer.used))
        })
    }
}

/// Writes the deduplicator's statistics to *out. Any thread may call it, even while another one is using the
/// deduplicator.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_dedup_get_stats(dedup: *const qc_dedup, out: *mut qc_dedup_stats) -> qc_status {
    // SAFETY: the top of the header requires valid pointers.
    call(|| unsafe {
        let stats = published("dedup", dedup)?;
        let oldest_write_age = dedup::write_age(stats.oldest_write.load(Acquire).try_into().ok());
        Ok(GrowingOutput::new(out)?.write(&qc_dedup_stats {
            struct_size: 0,
            remembered: stats.remembered.load(Relaxed),
            room: stats.room.load(Relaxed),
            unanswered: stats.unanswered.load(Relaxed),
            pending_writes: stats.pending_writes.load(Relaxed),
            oldest_write_age_ns: oldest_write_age.as_nanos() as u64,
            duplicates: stats.duplicates.load(Relaxed),
            refused: stats.refused.load(Relaxed),
            forgotten: stats.forgotten.load(Relaxed),
            bytes: bytes("dedup", dedup)?,
        }))
    })
}
