//! Derives keys from message IDs of any length. Brokers store these keys, so the result must never change.

use super::Key;
use siphasher::sip128::SipHasher24;

/// Makes a key from an ID of any length: its SipHash-2-4 with 128 bits, in the byte order of the reference
/// implementation. The result is the same in all versions and on all CPU architectures.
///
/// `secret` is 16 random bytes that clients never see, so that they cannot find two IDs with one key. Keep it
/// as long as the keys.
///
/// If IDs are unique only per queue, first hash the queue's name, and use the result as the secret for its IDs. Repeat
/// that with the producer's name if they are unique only per producer. Do not deduplicate messages without an ID, or
/// they would all be duplicates of the first.
///
/// ```
/// use queuecore::history::key_from_bytes;
/// # let secret = [7; 16];
/// let key_of = |queue: &[u8], id: &[u8]| key_from_bytes(id, &key_from_bytes(queue, &secret));
/// assert_ne!(key_of(b"1", b"23"), key_of(b"12", b"3"));
/// ```
pub fn key_from_bytes(id: &[u8], secret: &[u8; 16]) -> Key {
    SipHasher24::new_with_key(secret).hash(id).as_bytes()
}
