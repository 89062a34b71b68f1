//! What SQLite's errors mean for the broker.

use queuecore::owning::PullError;
use rusqlite::{Error, ErrorCode, ffi};

/// Follows each error that means that the file is corrupt.
pub const SALVAGE_ADVICE: &str = "stop the broker, and copy its readable messages to a new directory with salvage.py \
    (see \"A corrupt store\" in examples/store/README.md)";

pub fn error(code: i32, message: &str) -> Error {
    Error::SqliteFailure(ffi::Error::new(code), Some(message.into()))
}

/// Whether a transaction may be retried after this error. `checkpoints` explains why that is safe.
pub fn is_temporary(error: &Error) -> bool {
    use ErrorCode::{CannotOpen, DatabaseBusy, DiskFull, SystemIoFailure};
    matches!(error.sqlite_error_code(), Some(CannotOpen | DatabaseBusy | DiskFull | SystemIoFailure))
}

pub fn is_busy(error: &(dyn std::error::Error + 'static)) -> bool {
    error.downcast_ref().and_then(Error::sqlite_error_code) == Some(ErrorCode::DatabaseBusy)
}

/// SQLite reports an I/O error during a read as corruption. This tells them apart, because a retry may fix the former.
/// The three error numbers are those that SQLite's `unixRead` treats that way.
pub fn with_io_errors<T>(query: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    errno::set_errno(errno::Errno(0));
    query().map_err(|failure| io_error_behind(&failure).unwrap_or(failure))
}

fn io_error_behind(failure: &Error) -> Option<Error> {
    let cause = errno::errno();
    let is_read_error = failure.sqlite_error_code() == Some(ErrorCode::DatabaseCorrupt)
        && matches!(cause.0, libc::EIO | libc::ENXIO | libc::ERANGE);
    is_read_error.then(|| {
        error(ffi::SQLITE_IOERR_READ, &format!("{cause}; check the disk if this I/O error persists"))
    })
}

/// Like `explain`, for an error that this thread has just got while opening the store.
pub fn explain_at_startup(error: &(dyn std::error::Error + 'static)) -> String {
    error.downcast_ref().and_then(io_error_behind).map_or_else(|| explain(error), |cause| cause.to_string())
}

/// Call it for every failed pull. A retry cannot read a corrupt page, and may silently skip its rows.
pub fn fail_if_corrupt(error: &PullError<Error>) -> crate::Result {
    match error {
        PullError::Store(error) if is_corrupt(error) => {
            Err(format!("the store cannot be read: {}", explain(error)).into())
        }
        _ => Ok(()),
    }
}

fn is_corrupt(error: &(dyn std::error::Error + 'static)) -> bool {
    error.downcast_ref().is_some_and(|error| match error {
        Error::SqliteFailure(failure, _) => {
            matches!(failure.code, ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase)
        }
        // A row that the broker did not write that way
        Error::QueryReturnedNoRows
        | Error::InvalidColumnType(..)
        | Error::FromSqlConversionFailure(..)
        | Error::IntegralValueOutOfRange(..) => true,
        _ => false,
    })
}

/// Describes an error. If it comes from a corrupt file, the text also says what to do.
pub fn explain(error: &(dyn std::error::Error + 'static)) -> String {
    if is_corrupt(error) { format!("{error}; {SALVAGE_ADVICE}") } else { error.to_string() }
}
