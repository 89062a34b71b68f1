//! Fills a page, and loads a large message only if it fits. Otherwise, the row that ends a page would be loaded,
//! discarded and loaded again, which can double the bytes that a backlog takes to read.

use super::{MessageId, errors, memory_size};
use bytes::Bytes;
use queuecore::owning::Page;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OptionalExtension, ffi};

/// SQLite loads all columns of a result, but finds a length without loading the blob. A small message is part of the
/// result, because it can waste little of a page, and a second query for each would cost more.
const SELECT: &str = "SELECT id, iif(length(content) > ?, length(content), content) FROM messages
    WHERE id BETWEEN ? AND ? ORDER BY id";

pub fn read_page(
    connection: &Connection,
    queue_number: u64,
    page: &mut Page<Bytes, rusqlite::Error>,
) -> rusqlite::Result<()> {
    let [first, last] =
        [*page.range().start(), *page.range().end()].map(|sequence| MessageId::new(queue_number, sequence).0);
    let (mut previous, mut used, max_bytes) = (None, 0, page.max_bytes());
    let mut select = connection.prepare_cached(SELECT)?;
    let mut rows = select.query((max_bytes / 16, first, last))?;
    while let Some(row) = rows.next()? {
        let id = MessageId(row.get(0)?);
        // The page accepts its first message whatever the size, and reports a row that is out of order.
        let may_stop = previous.replace(id.0).is_some_and(|previous| previous < id.0);
        let content = match row.get_ref(1)? {
            ValueRef::Integer(_) if may_stop && used + memory_size(row.get(1)?) as u64 > max_bytes => break,
            ValueRef::Integer(_) => load(connection, id)?,
            small => Bytes::copy_from_slice(small.as_blob()?),
        };
        used += memory_size(content.len()) as u64;
        if !page.add(id.sequence(), memory_size(content.len()), content) {
            break;
        }
    }
    Ok(())
}

/// The first query is still running, so this one has the same snapshot, and finds even a row that was deleted meanwhile.
fn load(connection: &Connection, id: MessageId) -> rusqlite::Result<Bytes> {
    let mut select = connection.prepare_cached("SELECT content FROM messages WHERE id = ?")?;
    let content = select.query_row([id.0], |row| Ok(Bytes::copy_from_slice(row.get_ref(0)?.as_blob()?)));
    content
        .optional()?
        .ok_or_else(|| errors::error(ffi::SQLITE_CORRUPT, "a message cannot be found by its ID"))
}
