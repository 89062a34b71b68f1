//! Finds the database behind any symbolic links, and keeps a second broker away from it. SQLite would let that one in.
//!
//! The locks are on separate files, because closing a second descriptor of the database would drop SQLite's own locks.

use crate::Result;
use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Creates the database if necessary. Returns its real path, beside which SQLite keeps the log, and the locks.
pub fn lock_database(directory: &Path) -> Result<(PathBuf, Vec<File>)> {
    let (path, own_lock) = (directory.join("queues.db"), directory.join("lock"));
    let mut locks = vec![lock(&own_lock, "this directory")?];
    if !path.exists() {
        create_private(&path)?; // SQLite gives the log and its index the same permissions
    }
    let path = path.canonicalize()?;
    let real_lock =
        if path.ends_with("queues.db") { path.with_file_name("lock") } else { with_suffix(&path, ".lock") };
    if real_lock.canonicalize().ok() != Some(own_lock.canonicalize()?) {
        locks.push(lock(&real_lock, &path.to_string_lossy())?);
    }
    Ok((path, locks))
}

pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    [path.as_os_str(), suffix.as_ref()].join("".as_ref()).into()
}

fn lock(path: &Path, subject: &str) -> Result<File> {
    let file = create_private(path)?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(format!("another broker is using {subject}").into()),
        result => Ok(result.map(|()| file)?),
    }
}

/// Opens a file for writing. If it is new, only its owner can read it.
fn create_private(path: &Path) -> io::Result<File> {
    File::options().append(true).create(true).mode(0o600).open(path)
}
