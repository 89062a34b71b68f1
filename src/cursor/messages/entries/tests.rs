//! Checks `Entries` against a model made of two sorted sets, and checks that it frees sparsely used chunks.

use super::*;
use crate::random::{Random, sampled};
use std::collections::BTreeSet;

fn message(sequence: u64) -> Message {
    Message { sequence, ..Message::default() }
}

#[test]
fn random_operations_neither_lose_nor_reorder_cached_and_in_flight_messages() {
    let (mut entries, mut random) = (Entries::new(&Heap::default()), Random::new(7));
    let (mut cached, mut in_flight) = (BTreeSet::new(), BTreeSet::new());
    // `last` is the newest sequence number, and `gap` is a range before it that `insert_page` has yet to fill.
    let (mut last, mut gap) = (0, 0..0);
    for step in 0..sampled(400_000) {
        let number = random.below(1 << 31);
        // Picks the set's first member at or after a random sequence number, or 0 if there is none.
        let pick = |set: &BTreeSet<u64>| set.range(number % (last + 1)..).next().copied().unwrap_or(0);
        let is_growing = (step / sampled(20_000)).is_multiple_of(2);
        match random.below(1_000) {
            0 => {
                let at = number % (last + 1);
                assert_eq!(
                    entries.first_from(at, Cached),
                    cached.range(at..).next().map_or(u64::MAX, |item| *item)
                );
                assert_eq!(
                    entries.last_before(at, InFlight),
                    in_flight.range(..at).next_back().copied().map(message)
                );
            }
            // Deliver all cached messages, and then skip a range of sequence numbers for later pages to fill.
            1..20 if gap.is_empty() => {
                in_flight.append(&mut cached);
                while entries.take(u64::MAX).is_some() {}
                gap = last + 1..last + 1 + number % 300;
                last = gap.end;
                entries.reserve(gap.end - 1).expect("allocation must succeed");
                entries.push(message(last));
                cached.insert(last);
            }
            20..40 if cached.first().is_none_or(|first| *first >= gap.end) => {
                let page: std::vec::Vec<_> = gap.by_ref().take(100).map(message).collect();
                entries.insert_page(&page).expect("allocation must succeed");
                cached.extend(page.iter().map(|item| item.sequence));
            }
            40..500 if is_growing => {
                last += 1 + number % 8 / 7;
                entries
                    .reserve(if gap.is_empty() { 0 } else { gap.end - 1 })
                    .expect("allocation must succeed");
                entries.push(message(last));
                cached.insert(last);
            }
            40..700 => {
                let end = if gap.is_empty() { u64::MAX } else { gap.start };
                let first = cached.first().copied().filter(|first| *first < end);
                in_flight.extend(first.and_then(|first| cached.take(&first)));
                assert_eq!(entries.take(end), first.map(message));
            }
            700..720 => {
                let item = in_flight.take(&pick(&in_flight));
                cached.extend(item);
                assert_eq!(
                    entries.set_state(item.unwrap_or(0), InFlight, Cached).copied(),
                    item.map(message)
                );
            }
            720..730 => {
                let item = pick(&cached);
                assert_eq!(entries.remove(item, InFlight), None);
                assert_eq!(entries.remove(item, Cached), cached.take(&item).map(message));
            }
            _ => {
                let item = pick(&in_flight);
                assert_eq!(entries.remove(item, Cached), None);
                assert_eq!(entries.remove(item, InFlight), in_flight.take(&item).map(message));
            }
        }
        assert_eq!(entries.front().map(|item| &item.sequence), cached.first());
        assert_eq!(entries.contains(number % (last + 1), Cached), cached.contains(&(number % (last + 1))));
        assert_eq!((entries.len(Cached), entries.len(InFlight)), (cached.len(), in_flight.len()));
    }
}

#[test]
fn scattered_unacknowledged_messages_do_not_each_keep_a_chunk_allocated() {
    let mut entries = Entries::new(&Heap::default());
    for item in 1..=100_000_u64 {
        entries.reserve(0).expect("allocation must succeed");
        entries.push(message(item));
        entries.take(u64::MAX);
        if item > 1_000 && item % 64 != 0 {
            entries.remove(item - 1_000, InFlight);
        }
    }
    assert!(
        entries.chunks.len() < 2 * entries.len(InFlight) / (CHUNK / 4),
        "sparse chunks must be merged, but {} chunks hold {} messages",
        entries.chunks.len(),
        entries.len(InFlight)
    );
}
