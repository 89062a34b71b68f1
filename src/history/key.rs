//! Keys from message IDs of any length. Hosts store them, so the result must never change.

use super::Key;
use siphasher::sip128::SipHasher24;

/// Makes a key from an ID of any length: its SipHash-2-4 with 128 bits, in the byte order of the reference
/// implementation. The result is the same in all versions and on all processors.
///
/// `secret` is 16 random bytes that clients never see, so that they cannot find two IDs with one key. Keep it
/// as long as the keys.
///
/// ```
/// use queuecore::history::key_from_bytes;
/// # let secret = [7; 16];
/// assert_ne!(key_from_bytes(b"order-1", &secret), key_from_bytes(b"order-2", &secret));
/// ```
pub fn key_from_bytes(id: &[u8], secret: &[u8; 16]) -> Key {
    SipHasher24::new_with_key(secret).hash(id).as_bytes()
}
