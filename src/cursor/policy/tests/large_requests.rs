use crate::cursor::policy::large_requests::{bytes_to_free_first, is_large};

#[test]
fn windows_do_not_shrink_for_a_request_that_fits_beside_all_pages() {
    assert_eq!([0, 5_000, 5_001].map(|bytes| is_large(bytes, 100_000)), [false, false, true]);
}

/// `REPAYMENT_DIVISOR`
#[test]
fn each_acknowledgement_still_repays_some_debt() {
    assert_eq!([1, 2, 800].map(|bytes| bytes_to_free_first(bytes, 0)), [0, 1, 700]);
}

#[test]
fn an_overdraft_is_settled_first() {
    assert_eq!([400, 800, 900].map(|overdraft| bytes_to_free_first(800, overdraft)), [350, 0, 0]);
}
