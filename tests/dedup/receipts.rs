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

/// The parts of two snapshots that commit cc2efb0d has saved, without and with `remember_values`. It had stored the
/// numbers 1 and 2 at `clock::START`, and the number 3 half a window later. Never change these either.
const SNAPSHOT_WITHOUT_VALUES: [&str; 2] = [
    WITHOUT_VALUES,
    "5144 01 10 01000000 008806feeae2fa18 cb1e719d0bf1f7ae \
     03000000000000000000000000000000 \
     4133f9326a133f8a",
];
const SNAPSHOT_WITH_VALUES: [&str; 2] = [
    WITH_THEIR_VALUES,
    "5144 01 18 01000000 008806feeae2fa18 cb1e719d0bf1f7ae \
     03000000000000000000000000000000 0300000000000000 \
     6ce4c1cbc7e92d1e",
];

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
fn a_released_snapshot_keeps_its_ids_their_values_and_their_ages() {
    clock::advance(WINDOW / 2);
    let snapshots = [(SNAPSHOT_WITHOUT_VALUES, [0, 0, 0]), (SNAPSHOT_WITH_VALUES, [1, 2, 3])];
    for (parts, values) in snapshots {
        let (mut in_parts, mut at_once) = (new(WITH_VALUES), new(WITH_VALUES));
        assert_eq!(parts.map(|part| in_parts.load(&bytes_of(part))), [Ok(2), Ok(1)]);
        assert_eq!(at_once.load(&bytes_of(&parts.concat())), Ok(3));
        for dedup in [&mut in_parts, &mut at_once] {
            assert_eq!([1, 2, 3].map(|number| publish(dedup, number)), values.map(Outcome::Duplicate));
        }
    }
    clock::advance(WINDOW * 3 / 4);
    for (parts, values) in snapshots {
        let mut dedup = new(WITH_VALUES);
        assert_eq!(dedup.load(&bytes_of(&parts.concat())), Ok(1));
        assert_eq!(publish(&mut dedup, 1), Outcome::Stored(1));
        assert_eq!(publish(&mut dedup, 3), Outcome::Duplicate(values[2]));
    }
}

/// Stored receipts contain these keys, so any other result would let a retry through after an upgrade. They come from
/// commit cc2efb0d with `SECRET`, by default and with `id_alone`.
#[test]
fn a_retry_gets_the_key_that_a_released_library_has_stored() {
    let long = Vec::from_iter((0..=255).cycle().take(1000));
    let messages: [([&[u8]; 4], _); 6] = [
        (
            [b"orders", b"shop", b"42", b"body"],
            "670284e6aa29fddb0314e1ea98d17b87 35316726ee12fff060fc618b9fdbc480",
        ),
        (
            [b"orders", b"", b"42", b"body"],
            "ab724b9031eed8adc80a923f9aa9fbd3 0f1bf321ae85883b2e36f035d520a756",
        ),
        (
            [b"orders", b"shop", b"42", b""],
            "30dc3b773ecab7d1f099f09de436d1a0 35316726ee12fff060fc618b9fdbc480",
        ),
        ([b"", b"shop", b"42", b"body"], "ad11fc4912e847d10a44df7080a83a33 aea2da7763158f0f28460244d3455897"),
        ([b"", b"", b"\0", b""], "17bd7f4a145f4056f9b965791e0b08e5 e77fa6959c5a983b50acad3c11e26df4"),
        (
            [&long[..17], &long[..64], &long[..255], &long],
            "ca6d91dd5f0e39621bdd87cac6e470a1 32afc5670063885deb6cb80c36b18274",
        ),
    ];
    let deduplicators = [false, true].map(|id_alone| new(Options { id_alone, ..Options::default() }));
    for ([queue, producer, id, body], hex) in messages {
        for (dedup, stored) in deduplicators.iter().zip(hex.split(' ')) {
            assert_eq!(dedup.key_of(queue, producer, id, body).map(Vec::from), Some(bytes_of(stored)));
            assert_eq!(dedup.key_of(queue, producer, b"", body), None);
        }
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
