use crate::cursor::policy::window_shrinking::{bytes_to_free_first, is_large};

#[test]
fn prefetch_windows_do_not_shrink_for_a_request_within_5_percent_of_the_limit() {
    assert_eq!([0, 5_000, 5_001].map(|bytes| is_large(bytes, 100_000)), [false, false, true]);
}

/// This test fails if `REPAYMENT_DIVISOR` changes.
#[test]
fn acknowledgements_keep_repaying_the_pool_while_prefetch_windows_shrink() {
    assert_eq!([1, 2, 800].map(|bytes| bytes_to_free_first(bytes, 0)), [0, 1, 700]);
}

#[test]
fn an_overdraft_is_repaid_before_bytes_are_freed_for_a_large_request() {
    assert_eq!([400, 800, 900].map(|overdraft| bytes_to_free_first(800, overdraft)), [350, 0, 0]);
}
