//! Allocates the database file's disk space before each commit.
//!
//! SQLite commits to its log, and extends the database file only at a later checkpoint. If the disk is full by then, the
//! log can never be reused, and even deletes fail. Extending the file first makes the insert fail instead.

use super::errors::error;
use super::sqlite_file::{SqliteFile, control_file};
use crate::log;
use rusqlite::{Connection, Result, ffi};

pub const PAGE_BYTES: u64 = 16_384;
const CHUNK_BYTES: i64 = 1 << 20;

pub fn used_bytes(connection: &Connection) -> Result<i64> {
    let pages: i64 = connection.prepare_cached("PRAGMA page_count")?.query_one([], |row| row.get(0))?;
    Ok(pages * PAGE_BYTES as i64)
}

/// Call it at startup, because a power loss can undo an allocation. It takes no spare space, which the log may need.
/// Returns whether a checkpoint has room.
pub fn allocate_recovered_pages(connection: &Connection) -> bool {
    if let Err(error) = allocate(connection, PAGE_BYTES as i32) {
        log::write(format_args!("warning: {error}; checkpoints will fail until the disk has room"));
        return false;
    }
    true
}

/// Call it before the commit, with `used_bytes` from the start of the transaction.
pub fn allocate_new_pages(connection: &Connection, old_bytes: i64) -> Result<()> {
    if used_bytes(connection)? > old_bytes { allocate(connection, CHUNK_BYTES as i32) } else { Ok(()) }
}

fn allocate(connection: &Connection, chunk_bytes: i32) -> Result<()> {
    let mut bytes = used_bytes(connection)?;
    set_chunk_size(connection, chunk_bytes)?;
    // SAFETY: this operation takes a pointer to a 64-bit integer.
    unsafe { control_file(connection, ffi::SQLITE_FCNTL_SIZE_HINT, &mut bytes) }
        // SQLite reports a lack of space as a failed write here.
        .map_err(|code| if code == ffi::SQLITE_IOERR_WRITE { ffi::SQLITE_FULL } else { code })
        .map_err(|code| error(code, "cannot allocate space for the database file"))
}

/// Call it before a checkpoint, which resizes the file to whole chunks without allocating them. That must not extend a
/// shorter file, such as a restored backup, because later commits would take the hole for allocated space.
pub fn keep_only_allocated_space(connection: &Connection) -> Result<()> {
    let whole_chunks = SqliteFile::database_of(connection)?.size()? / CHUNK_BYTES;
    let fits = used_bytes(connection)? <= whole_chunks * CHUNK_BYTES;
    set_chunk_size(connection, if fits { CHUNK_BYTES as i32 } else { 0 })
}

fn set_chunk_size(connection: &Connection, mut bytes: i32) -> Result<()> {
    // SAFETY: this operation takes a pointer to an `int`.
    unsafe { control_file(connection, ffi::SQLITE_FCNTL_CHUNK_SIZE, &mut bytes) }
        .map_err(|code| error(code, "cannot set the chunk size"))
}
