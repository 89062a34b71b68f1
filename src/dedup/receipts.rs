//! The stored form of IDs, for commits, snapshots and replicas. `docs/reference.md` specifies the format. Brokers store
//! it, so every later version must still read format 1.

use super::{NO_KEY, Write};
use crate::error::{Error, Result};
use crate::history::{Key, key_from_bytes};
use siphasher::sip128::{Hasher128, SipHasher24};
use std::hash::Hasher;
use std::time::SystemTime;

const MAGIC: [u8; 2] = *b"QD";
const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 24;
const CHECKSUM_BYTES: usize = 8;
const KEY_BYTES: usize = size_of::<Key>();
const KEY_AND_VALUE_BYTES: usize = KEY_BYTES + size_of::<u64>();

/// Returns the receipt for the writes of one transaction. Commit it in that same transaction, keep it for at least the
/// window, and pass it to [`load`](super::Deduplicator::load) after a restart or at a replica. Any thread may call
/// this.
///
/// A receipt has 32 bytes, and 16 more for each message with an ID, or 24 if any has a value. It is empty if no message
/// has an ID. It records the present time, from which the window counts after a restart, so make a new one whenever you
/// retry or split the transaction.
///
/// # Errors
/// [`Error::Misuse`] if the writes come from deduplicators with different secrets.
pub fn receipt<'a>(writes: impl IntoIterator<Item = &'a Write, IntoIter: Clone>) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let ids = writes.into_iter().map(|write| (write.key, write.value, write.fingerprint));
    encode_writes(ids, &mut bytes)?;
    Ok(bytes)
}

/// The destination to which a receipt is written.
pub(crate) trait Sink {
    /// Announces the size of a receipt before any of it is written.
    fn prepare(&mut self, size: usize) -> Result<()>;
    fn put(&mut self, bytes: &[u8]);
}

impl Sink for Vec<u8> {
    fn prepare(&mut self, size: usize) -> Result<()> {
        self.try_reserve_exact(size).map_err(|_| Error::NoMemory)
    }

    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Writes the receipt for the key, value and fingerprint of each write.
pub(crate) fn encode_writes(
    writes: impl Iterator<Item = (Key, u64, u64)> + Clone,
    out: &mut impl Sink,
) -> Result<()> {
    let Some((.., fingerprint)) = writes.clone().next() else { return Ok(()) };
    if writes.clone().any(|write| write.2 != fingerprint) {
        return Err(Error::Misuse("the writes", "come from deduplicators with different secrets"));
    }
    let ids = writes.filter(|write| write.0 != NO_KEY).map(|(key, value, _)| (key, value));
    encode(fingerprint, wall_clock(), ids, out)
}

/// Writes a receipt for these keys and values, unless there are none.
pub(super) fn encode(
    fingerprint: u64,
    time: i64,
    ids: impl Iterator<Item = (Key, u64)> + Clone,
    out: &mut impl Sink,
) -> Result<()> {
    let (count, values) = ids.clone().fold((0, 0), |(count, values), id| (count + 1, values | id.1));
    if count == 0 {
        return Ok(());
    }
    let width = if values == 0 { KEY_BYTES } else { KEY_AND_VALUE_BYTES };
    let count_field = u32::try_from(count).map_err(|_| Error::Full {
        limit: "the maximum number of IDs in a receipt",
        value: u32::MAX.into(),
    })?;
    out.prepare(HEADER_BYTES + count * width + CHECKSUM_BYTES)?;

    let mut checksum = SipHasher24::new();
    let mut put = |bytes: &[u8]| {
        checksum.write(bytes);
        out.put(bytes);
    };
    put(&[MAGIC[0], MAGIC[1], FORMAT, width as u8]);
    put(&count_field.to_le_bytes());
    put(&time.to_le_bytes());
    put(&fingerprint.to_le_bytes());
    for (key, value) in ids {
        put(&key);
        if width == KEY_AND_VALUE_BYTES {
            put(&value.to_le_bytes());
        }
    }
    out.put(&checksum.finish128().as_bytes()[..CHECKSUM_BYTES]);
    Ok(())
}

/// Returns how many IDs certainly fit into a receipt of this size.
pub(super) fn ids_within(bytes: usize) -> usize {
    bytes.saturating_sub(HEADER_BYTES + CHECKSUM_BYTES) / KEY_AND_VALUE_BYTES
}

/// The IDs of a receipt, in either of its two layouts.
#[derive(Clone, Copy)]
pub(super) enum Ids<'a> {
    Keys(&'a [Key]),
    KeysAndValues(&'a [[u8; KEY_AND_VALUE_BYTES]]),
}

/// Returns the key and the value of an ID.
pub(super) fn split(id: &[u8; KEY_AND_VALUE_BYTES]) -> (&Key, u64) {
    (&id.as_chunks().0[0], u64::from_le_bytes(id.as_chunks().0[2]))
}

/// An intact receipt.
pub(super) struct Receipt<'a> {
    /// Nanoseconds since 1970.
    pub(super) time: i64,
    pub(super) ids: Ids<'a>,
}

/// Removes the first receipt from `bytes`, and returns it. The error completes the sentence "the receipt ...".
pub(super) fn decode<'a>(
    bytes: &mut &'a [u8],
    fingerprint: u64,
) -> std::result::Result<Receipt<'a>, &'static str> {
    const CUT_SHORT: &str = "is cut short, or its length is corrupt";
    const CORRUPT: &str = "is corrupt";
    if !bytes.starts_with(&MAGIC[..MAGIC.len().min(bytes.len())]) {
        return Err("is corrupt, or is not a receipt");
    }
    let Some(&[[_, _, format, width, ref count @ ..], time, own_fingerprint]) =
        bytes.as_chunks::<8>().0.first_chunk()
    else {
        return Err(CUT_SHORT);
    };
    if format != FORMAT {
        return Err("is corrupt, or has the format of a later version");
    }
    let width = usize::from(width);
    if width != KEY_BYTES && width != KEY_AND_VALUE_BYTES {
        return Err(CORRUPT);
    }
    let id_bytes = (u32::from_le_bytes(*count) as usize).saturating_mul(width);
    let (covered, rest) = bytes.split_at_checked(id_bytes.saturating_add(HEADER_BYTES)).ok_or(CUT_SHORT)?;
    let (checksum, rest) = rest.split_first_chunk::<CHECKSUM_BYTES>().ok_or(CUT_SHORT)?;
    if !key_from_bytes(covered, &[0; 16]).starts_with(checksum) {
        return Err(CORRUPT);
    }
    if u64::from_le_bytes(own_fingerprint) != fingerprint {
        return Err("was made with another secret");
    }
    *bytes = rest;
    let ids = &covered[HEADER_BYTES..];
    let ids =
        if width == KEY_BYTES { Ids::Keys(ids.as_chunks().0) } else { Ids::KeysAndValues(ids.as_chunks().0) };
    Ok(Receipt { time: i64::from_le_bytes(time), ids })
}

/// Identifies a secret without revealing it. With a lost secret, no retry would match, and nothing else would show
/// that.
pub(super) fn fingerprint(secret: &Key) -> u64 {
    u128::from_le_bytes(key_from_bytes(b"queuecore receipt", secret)) as u64
}

/// Returns the nanoseconds since 1970. Receipts use the wall clock, because the monotonic one restarts at a reboot.
pub(super) fn wall_clock() -> i64 {
    let elapsed = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    elapsed.as_nanos().try_into().unwrap_or(i64::MAX)
}
