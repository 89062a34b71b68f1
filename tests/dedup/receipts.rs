//! The stored format, and what its reader does with anything else.

use super::common::{Random, rounds, sampled};
use super::*;
use queuecore::Error;
use queuecore::dedup::receipt;
use queuecore::history::key_from_bytes;

/// Receipts of format 1 for the numbers 1 and 2, made at `clock::START` with `SECRET`. Never change them, because
/// brokers have stored such bytes.
const WITHOUT_VALUES: &str = "\
    5144 01 10 02000000 0000b49376e2fa18 cb1e719d0bf1f7ae \
    01000000000000000000000000000000 \
    02000000000000000000000000000000 \
    47633e1a7681a5ed";
const WITH_THEIR_VALUES: &str = "\
    5144 01 18 02000000 0000b49376e2fa18 cb1e719d0bf1f7ae \
    01000000000000000000000000000000 0100000000000000 \
    02000000000000000000000000000000 0200000000000000 \
    37d6dbb2be851b32";

fn bytes_of(hex: &str) -> Vec<u8> {
    let digits = hex.replace(' ', "");
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

/// Appends the checksum, so that arbitrary input gets past it.
pub fn with_checksum(bytes: &[u8]) -> Vec<u8> {
    [bytes, &key_from_bytes(bytes, &[0; 16])[..8]].concat()
}

/// Builds intact receipts from arbitrary times and IDs, which a fuzzer would hardly find by itself.
#[cfg(fuzzing)]
pub fn with_header(bytes: &[u8]) -> Vec<u8> {
    let header = bytes_of(WITH_THEIR_VALUES);
    let receipt =
        |part: &[u8; 56]| with_checksum(&[&header[..8], &part[..8], &header[16..24], &part[8..]].concat());
    bytes.as_chunks().0.iter().flat_map(receipt).collect()
}

/// Checks that any input is either loaded, and can then be saved and freed, or is refused without a change.
pub fn check_load(bytes: &[u8]) {
    let mut dedup = new(WITH_VALUES);
    let before = dedup.stats();
    match dedup.load(bytes) {
        Ok(count) => {
            let remembered = dedup.stats().remembered;
            assert!(remembered <= count && count <= bytes.len() as u64 / 16);
            assert_eq!(new(WITH_VALUES).load(&recovery::snapshot(&dedup)), Ok(remembered));
            clock::advance(WINDOW * 2);
            dedup.tick();
            assert_eq!(dedup.stats().remembered, 0);
        }
        Err(Error::BadReceipt { offset, .. }) => {
            assert_eq!(dedup.stats(), before);
            assert!(
                dedup.load(&bytes[..offset as usize]).is_ok(),
                "the receipts before the offset are intact"
            );
        }
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn the_library_writes_format_1() {
    let mut dedup = new(Options::default());
    let mut writes = [1, 0, 2].map(|number| begin(&mut dedup, number).unwrap());
    assert_eq!(receipt(&writes), Ok(bytes_of(WITH_THEIR_VALUES)));
    writes.iter_mut().for_each(|write| write.value = 0);
    assert_eq!(receipt(&writes), Ok(bytes_of(WITHOUT_VALUES)));
    assert_eq!(receipt(&writes[1..2]), Ok(Vec::new()));
}

#[test]
fn format_1_keeps_loading() {
    for (hex, value) in [(WITHOUT_VALUES, 0), (WITH_THEIR_VALUES, 2)] {
        let mut dedup = new(WITH_VALUES);
        assert_eq!(dedup.load(&bytes_of(hex)), Ok(2));
        assert_eq!(publish(&mut dedup, 2), Outcome::Duplicate(value));
    }
}

#[test]
fn every_flipped_bit_and_every_cut_is_refused_and_changes_nothing() {
    let (first, mut dedup) = (bytes_of(WITHOUT_VALUES), new(Options::default()));
    let bytes = [first.clone(), bytes_of(WITH_THEIR_VALUES)].concat();
    for bit in 0..bytes.len() * 8 {
        let (at, mut flipped) = (bit / 8, bytes.clone());
        flipped[at] ^= 1 << (bit % 8);
        let start = if at < first.len() { 0 } else { first.len() };
        for damaged in [&flipped[..], &bytes[..at.max(start + 1)]] {
            let result = dedup.load(damaged);
            assert!(
                matches!(result, Err(Error::BadReceipt { offset, .. }) if offset == start as u64),
                "{bit}: {result:?}"
            );
        }
    }
    assert_eq!(dedup.stats().remembered, 0);
}

#[test]
fn an_error_says_what_is_wrong_with_a_receipt() {
    let good = bytes_of(WITHOUT_VALUES);
    let changed =
        |at: usize| Vec::from_iter(good.iter().enumerate().map(|(i, byte)| byte + u8::from(i == at)));
    let message = |secret, bytes: &[u8]| {
        let mut dedup = Dedup::new(WINDOW, secret, &Options::default(), &Heap::default()).unwrap();
        dedup.load(bytes).unwrap_err().to_string()
    };
    for (text, start) in [
        (message([8; 16], &good), "the receipt at byte 0 was made with another secret; nothing was loaded"),
        (
            message(SECRET, &changed(2)),
            "the receipt at byte 0 is corrupt, or has the format of a later version;",
        ),
        (message(SECRET, &changed(30)), "the receipt at byte 0 is corrupt;"),
        (message(SECRET, &[&good, &good[..40]].concat()), "the receipt at byte 64 is cut short"),
        (message(SECRET, &key(1)), "the receipt at byte 0 is corrupt, or is not a receipt;"),
    ] {
        assert!(text.starts_with(start), "{text}");
    }
}

#[test]
fn one_receipt_cannot_mix_secrets() {
    let mut other = Dedup::new(WINDOW, [8; 16], &Options::default(), &Heap::default()).unwrap();
    let writes = [begin(&mut new(Options::default()), 1).unwrap(), begin(&mut other, 2).unwrap()];
    assert!(matches!(receipt(&writes), Err(Error::Misuse(..))));
}

#[test]
fn receipts_with_random_fields_and_a_valid_checksum_do_no_harm() {
    for seed in 0..sampled(20_000) * rounds() {
        let (mut random, mut bytes) = (Random::new(seed), Vec::new());
        for _ in 0..=random.below(3) {
            let mut one = bytes_of(if random.one_in(2) { WITHOUT_VALUES } else { WITH_THEIR_VALUES });
            one.truncate(one.len() - 8);
            for _ in 0..random.below(4) {
                let at = random.below(one.len() as u64) as usize;
                one[at] = [0, 0x7f, 0x80, 0xff, random.below(256) as u8][random.below(5) as usize];
            }
            bytes.extend(with_checksum(&one));
        }
        std::thread::spawn(move || check_load(&bytes)).join().unwrap(); // a new thread's clock is at the receipts' time
    }
}
