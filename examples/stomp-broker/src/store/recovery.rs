//! Makes everything durable that SQLite has recovered, before the broker confirms or delivers any of it.
//!
//! After a crash, SQLite accepts every complete commit that it can read from its log. That includes one that is only in
//! the page cache, because the process died before its flush or the flush failed. Flushing again is not enough: Linux
//! marks pages as clean when their flush fails, so they have to be written again first.

use super::sqlite_file::SqliteFile;
use crate::Result;
use rusqlite::Connection;
use std::fs::File;
use std::io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
use std::path::Path;

pub fn make_durable(connection: &Connection, directory: &Path, database: &Path) -> Result {
    rewrite_log(connection)?;
    flush_directories(directory)?;
    database.parent().filter(|linked| *linked != directory).map(flush_directories).transpose()?;
    Ok(SqliteFile::database_of(connection)?.flush()?) // it may have just been copied from a backup
}

/// Overwrites the log with its own contents. Unlike a checkpoint, that needs no free space and waits for no reader.
///
/// The log has a header of 32 bytes, followed by frames: 24 bytes and a page. A frame is current if it repeats the salt
/// in the header. See "The Write-Ahead Log" in <https://sqlite.org/fileformat2.html>.
fn rewrite_log(connection: &Connection) -> rusqlite::Result<()> {
    let log = SqliteFile::log_of(connection)?;
    let page_bytes: usize = connection.pragma_query_value(None, "page_size", |row| row.get(0))?;
    let (mut header, mut frame) = ([0; 32], vec![0; 24 + page_bytes]);
    if !log.read(0, &mut header)? || header[0] == 0 {
        return log.flush(); // it is empty, as after a clean shutdown
    }

    connection.execute_batch("BEGIN IMMEDIATE")?; // keeps other processes from writing to the log meanwhile
    SqliteFile::database_of(connection)?.discard_log_index()?;
    if log.read(0, &mut header)? {
        log.write(0, &header)?;
    }
    let mut offset = header.len() as i64;
    while log.read(offset, &mut frame)? && frame[8..16] == header[16..24] {
        log.write(offset, &frame)?;
        offset += frame.len() as i64;
    }
    log.flush()?;
    connection.execute_batch("ROLLBACK")
}

/// Flushes a directory and all of its parents, since any of them may be new. SQLite flushes only the first, and ignores
/// errors.
fn flush_directories(innermost: &Path) -> Result {
    for directory in innermost.canonicalize()?.ancestors() {
        // A directory that the broker may not read is not one that it has created. Some file systems cannot flush any.
        if let Err(error) = File::open(directory).and_then(|directory| directory.sync_all())
            && !matches!(error.kind(), PermissionDenied | InvalidInput | ReadOnlyFilesystem | Unsupported)
        {
            return Err(format!("cannot flush {}: {error}", directory.display()).into());
        }
    }
    Ok(())
}
