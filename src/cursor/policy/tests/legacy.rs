//! Pins the results of the public functions in `policy/legacy.rs`, which must not change between releases.

use super::*;

#[test]
fn read_from_free_and_read_from_budget_return_the_same_sizes_as_in_earlier_releases() {
    // The columns are the usage, the bytes in flight, the wanted bytes, and the expected results of the two functions.
    let rows = [
        (0, 0, Some(10), 5_000, 1_000),
        (88_000, 500, Some(10), 2_000, 500),
        (95_000, 501, Some(10), 1_000, 0),
        (95_000, 501, Some(4_000), 4_000, 0),
        (95_000, 0, None, 3_000, 1_000),
        (99_900, 800, Some(4_000), 100, 0),
        (99_901, 800, Some(4_000), 0, 0),
        (99_000, 90_000, Some(4_000), 1_000, 0),
        (u64::MAX, 0, Some(10), 0, 1_000),
    ];
    for row @ (usage, held_bytes, wanted_bytes, free, budget) in rows {
        let queue = Demand { held_bytes, wanted_bytes, ..queue() };
        assert_eq!(PARENT.read_from_free(usage, &queue), free, "the size must match the row {row:?}");
        assert_eq!(PARENT.read_from_budget(&queue), budget, "the size must match the row {row:?}");
    }
}
