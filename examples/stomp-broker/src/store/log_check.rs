//! Refuses a corrupt write-ahead log. SQLite takes the first invalid frame for the end of the log, and silently drops all
//! commits from there on. See "The Write-Ahead Log" in <https://sqlite.org/fileformat2.html>.
//!
//! A crash or a failed commit leaves invalid frames too, even with intact ones behind them. But each frame's checksum
//! continues from its predecessor's, and nothing is appended to a commit before its flush has succeeded. So an intact
//! commit frame with an intact successor proves that everything before it was once on disk.
//!
//! It also refuses a log whose database is missing or empty, because SQLite would delete that log. A crash cannot cause
//! this state, since the store flushes a new database and its directory before the first commit (`recovery`).

use super::allocation::PAGE_BYTES;
use super::errors::SALVAGE_ADVICE;
use super::files::with_suffix;
use crate::{Result, log};
use std::ffi::CString;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::mem::MaybeUninit;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

#[derive(PartialEq)]
enum State {
    WithoutCommits,
    Intact,
    Torn,
    Corrupt,
}

/// Returns whether the log has a torn end.
///
/// Call it before the first connection. SQLite has no locks on the log, so a second descriptor does no harm here.
pub fn check_log(path: &Path, database: &Path) -> Result<bool> {
    let name = path.display();
    let failure = |error| format!("cannot check {name}: {error}");
    let log = match File::options().read(true).write(true).open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        log => log.map_err(failure)?,
    };
    let (state, repaired_header) = examine(&log).map_err(failure)?;
    if state != State::WithoutCommits && is_missing_or_empty(database) {
        let condition = if state == State::Corrupt { "is corrupt, and" } else { "has commits, but" };
        Err(format!(
            "{name} {condition} its database is missing or empty. Put the database back if it was moved, or delete \
             this log to start afresh without its messages. Otherwise, treat the store as corrupt; {SALVAGE_ADVICE}"
        ))?;
    }
    if state == State::Corrupt {
        Err(format!("{name} is corrupt, and starting would lose confirmed messages; {SALVAGE_ADVICE}"))?;
    }
    if let Some(header) = repaired_header {
        log.write_all_at(&header, 0).map_err(failure)?; // the recovery flushes it
    }
    if state == State::Torn {
        log::write(format_args!(
            "warning: {name} ends with an unreadable commit. A power loss or a failed write can leave an unconfirmed \
             one; otherwise, confirmed messages may be lost; {}",
            keep_copy(path)
        ));
    }
    Ok(state == State::Torn)
}

/// SQLite also takes a file of one byte for an empty one. It reports any other error itself.
fn is_missing_or_empty(database: &Path) -> bool {
    database.metadata().map_or_else(|error| error.kind() == ErrorKind::NotFound, |file| file.len() <= 1)
}

/// Also returns the repaired header, if the log needs one.
fn examine(mut log: &File) -> io::Result<(State, Option<[u8; 32]>)> {
    let mut read = |bytes: &mut [u8]| match log.read_exact(bytes) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(false),
        result => result.map(|()| true),
    };
    let (mut header, mut state) = ([0; 32], State::WithoutCommits);
    if !read(&mut header)? {
        return Ok((state, None));
    }
    let mut previous = numbers(&header[24..]);
    let repaired = repair_counter(header);
    let has_header = repaired.is_some();
    let ([page_bytes], header_salt) = (numbers(&header[8..]), Some(numbers::<2>(&header[16..])));
    let mut salt = header_salt.filter(|_| has_header); // frames with another one are left from an earlier log
    let mut frame = vec![0; 24 + if has_header { page_bytes as usize } else { PAGE_BYTES as usize }];
    let (mut is_valid, mut follows_lost_commit) = (has_header, false);
    while read(&mut frame)? {
        let [[page, pages_after_commit], own_salt, stored] = [0, 8, 16].map(|at| numbers(&frame[at..]));
        let has_salt = salt.is_none_or(|salt| salt == own_salt);
        let has_checksum = || page != 0 && extend(extend(previous, &frame[..8]), &frame[24..]) == stored;
        let is_intact = has_salt && has_checksum();
        let is_current = has_salt || is_valid && has_checksum(); // the checksum does not cover the salt
        salt = salt.or(is_intact.then_some(own_salt));
        if is_intact && follows_lost_commit {
            return Ok((State::Corrupt, None));
        }
        is_valid &= is_intact;
        let is_commit = is_current && pages_after_commit != 0;
        if is_commit {
            state = if is_valid { State::Intact } else { State::Torn };
        }
        (follows_lost_commit, previous) = (is_commit && !is_valid && is_intact, stored);
    }
    Ok((state, repaired.filter(|repaired| *repaired != header)))
}

/// Returns the valid header, or `None` if anything other than its checkpoint counter is wrong.
///
/// When SQLite reuses the log, a partial write can leave the new counter in the old header. That looks like corruption,
/// but the first half of the checksum is off by just that difference, and the second half confirms it.
fn repair_counter(mut header: [u8; 32]) -> Option<[u8; 32]> {
    let stored: [u32; 2] = numbers(&header[24..]);
    let difference = stored[0].wrapping_sub(extend([0, 0], &header[..24])[0]);
    let counter = &mut header.as_chunks_mut().0[3];
    *counter = u32::from_ne_bytes(*counter).wrapping_add(difference).to_ne_bytes();
    let has_magic = matches!(numbers(&header), [0x377f_0682 | 0x377f_0683]);
    (has_magic && extend([0, 0], &header[..24]) == stored).then_some(header)
}

/// A failure is no error, because the broker has to start on a full disk.
fn keep_copy(path: &Path) -> String {
    if let Ok(false) = has_room_for_copy(path) {
        return "the disk has no room for a copy".into();
    }
    let copy = with_suffix(path, ".torn");
    _ = fs::remove_file(&copy);
    match write_copy(path, &copy).inspect_err(|_| _ = fs::remove_file(&copy)) {
        Ok(()) => format!("a copy is in {}", copy.display()),
        Err(error) => format!("copying it has failed: {error}"),
    }
}

/// The copy must leave room for a checkpoint of the whole log and for SQLite's index, or deletes would fail.
fn has_room_for_copy(path: &Path) -> io::Result<bool> {
    let (name, mut status) = (CString::new(path.as_os_str().as_encoded_bytes())?, MaybeUninit::uninit());
    // SAFETY: `name` ends with a zero, and `status` has room for the result.
    if unsafe { libc::statvfs(name.as_ptr(), status.as_mut_ptr()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the successful call has initialized it.
    let status = unsafe { status.assume_init() };
    let available = u128::from(status.f_bavail) * u128::from(status.f_frsize);
    Ok(available >= u128::from(2 * path.metadata()?.len() + (1 << 20)))
}

fn write_copy(from: &Path, to: &Path) -> io::Result<()> {
    let (mut log, copy) =
        (File::open(from)?, File::options().write(true).create_new(true).mode(0o600).open(to)?);
    let (mut block, mut size) = (vec![0; 1 << 20], 0);
    while let count @ 1.. = log.read(&mut block)? {
        copy.write_all_at(&block[..count], size)?;
        size += count as u64;
    }
    copy.sync_all()
}

fn numbers<const N: usize>(bytes: &[u8]) -> [u32; N] {
    std::array::from_fn(|index| u32::from_be_bytes(bytes.as_chunks().0[index]))
}

fn extend(checksum: [u32; 2], bytes: &[u8]) -> [u32; 2] {
    let words = bytes.as_chunks().0.iter().map(|word| u32::from_ne_bytes(*word));
    words.fold(checksum, |[older, newer], word| [newer, older.wrapping_add(newer).wrapping_add(word)])
}
