//! The status codes, and the text of a thread's last error.

use crate::error::Error;
use crate::ffi::read_pool::QC_FETCH_IN_POOL;
use std::cell::{Cell, RefCell};
use std::ffi::{CStr, c_char};
use std::io::Write;

/// The result of a call.
#[repr(C)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum qc_status {
    QC_OK = 0,
    /// The call violates the API's contract: for example NULL, a destroyed object, an object of another type, a removed
    /// queue, a reservation from another tracker, or two threads at once. Detected only where the check is cheap.
    QC_ERR_MISUSE = 1,
    /// An argument is out of range, or a receipt cannot be loaded.
    QC_ERR_INVALID = 2,
    /// The allocator returned no memory.
    QC_ERR_NO_MEMORY = 3,
    /// A limit is reached, either your own or a built-in one, or a tracker's free bytes are set aside for a waiting
    /// reservation.
    QC_ERR_FULL = 4,
    /// The message or request does not exist, or is no longer in the state that the call requires.
    QC_ERR_NOT_FOUND = 5,
    /// A wait has timed out.
    QC_ERR_TIMEOUT = 6,
    /// The tracker or a parent is stopped, the tracker was destroyed, or its queue was removed. In C++, it can also
    /// mean that a read pool has stopped or has discarded the read.
    QC_ERR_STOPPED = 7,
    /// The store failed, left out messages or returned an invalid page, messages that it had skipped are about to arrive
    /// out of order, or the broker keeps reporting removals late.
    QC_ERR_STORE = 8,
    /// A bug in queuecore. Destroy the object; "Panics" at the top of this file says what still works.
    QC_ERR_INTERNAL = 9,
}
use qc_status::*;

impl From<Error> for qc_status {
    fn from(error: Error) -> qc_status {
        match error {
            Error::Misuse(..) => QC_ERR_MISUSE,
            Error::Invalid { .. } | Error::BadReceipt { .. } => QC_ERR_INVALID,
            Error::NoMemory => QC_ERR_NO_MEMORY,
            Error::Full { .. } => QC_ERR_FULL,
            Error::NotFound { .. } => QC_ERR_NOT_FOUND,
            Error::Timeout => QC_ERR_TIMEOUT,
            Error::Stopped => QC_ERR_STOPPED,
            Error::Store(_)
            | Error::BadPage(_)
            | Error::ReadFailed(_)
            | Error::Missing { .. }
            | Error::OutOfOrder { .. }
            | Error::LateRemovals => QC_ERR_STORE,
            Error::Internal => QC_ERR_INTERNAL,
        }
    }
}

/// Returns the name of a status, such as "QC_ERR_FULL". Any thread may call it.
#[unsafe(no_mangle)]
pub extern "C" fn qc_status_string(status: i32) -> *const c_char {
    let name = match status {
        0 => c"QC_OK",
        1 => c"QC_ERR_MISUSE",
        2 => c"QC_ERR_INVALID",
        3 => c"QC_ERR_NO_MEMORY",
        4 => c"QC_ERR_FULL",
        5 => c"QC_ERR_NOT_FOUND",
        6 => c"QC_ERR_TIMEOUT",
        7 => c"QC_ERR_STOPPED",
        8 => c"QC_ERR_STORE",
        9 => c"QC_ERR_INTERNAL",
        _ => c"unknown status",
    };
    name.as_ptr()
}

thread_local! {
    static LAST_ERROR: Cell<Option<Error>> = const { Cell::new(None) };
    static LAST_TEXT: RefCell<[u8; 512]> = const { RefCell::new([0; 512]) };
}

/// Remembers an error for `qc_last_error`, and returns its status.
#[cold]
pub(crate) fn fail(error: Error) -> qc_status {
    // An exiting thread may have lost its thread-local storage. The caller then gets the status without a text.
    _ = LAST_ERROR.try_with(|last| last.set(Some(error)));
    error.into()
}

/// Returns a text that explains why this thread's last failed call has failed and what to do, or "" if none has failed.
/// The text is valid until this thread calls qc_last_error() again. Any thread may call it.
#[unsafe(no_mangle)]
pub extern "C" fn qc_last_error() -> *const c_char {
    let Ok(Some(error)) = LAST_ERROR.try_with(Cell::get) else { return c"".as_ptr() };
    let text = LAST_TEXT.try_with(|text| {
        let mut text = text.borrow_mut();
        let end = text.len() - 1;
        let mut rest = &mut text[..end];
        // A text that is too long is cut off. The last byte is always 0.
        _ = match error {
            Error::Store(code @ QC_FETCH_IN_POOL) => write!(
                rest,
                "the store failed with code {code}, which is QC_FETCH_IN_POOL; call qc_group_set_read_pool() for this \
                 queue, and return that code only from qc_store.fetch"
            ),
            // A positive code is usually a real error, such as EIO, but may be a row count or `true`.
            Error::Store(1..) => {
                write!(rest, "{error}. If that code is not an error, your callback must return 0 instead")
            }
            // In C, a read pool never causes the next two errors, so their text can be more specific than Rust's.
            Error::Stopped => write!(
                rest,
                "the tracker or one of its parents is stopped, the tracker was destroyed, or its queue was removed; \
                 if you have stopped a tracker and are not shutting down, start it again. Otherwise, give up the request"
            ),
            Error::Timeout => write!(
                rest,
                "the timeout has expired before memory became available; retry, and if this persists, check that \
                 every message releases all of its bytes, and that timeout_ns is in nanoseconds"
            ),
            _ => write!(rest, "{error}"),
        };
        let used = end - rest.len();
        text[used] = 0;
        text.as_ptr().cast()
    });
    text.unwrap_or(CStr::as_ptr(c""))
}
