//! Finds the database behind any symbolic links, and keeps a second broker away from it. SQLite would let that one in.
//!
//! The locks are on separate files, because closing a second descriptor of the database would drop SQLite's own locks.

use crate::Result;
use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Returns the real path of the database, beside which SQLite keeps the log, and the locks. The database need not exist.
pub fn lock_database(directory: &Path) -> Result<(PathBuf, Vec<File>)> {
    let (path, own_lock) = (directory.join("queues.db"), directory.join("lock"));
    let mut locks = vec![lock(&own_lock, "this directory")?];
    let path = follow_links(path)?;
    let real_lock =
        if path.ends_with("queues.db") { path.with_file_name("lock") } else { with_suffix(&path, ".lock") };
    if real_lock.canonicalize().ok() != Some(own_lock.canonicalize()?) {
        locks.push(lock(&real_lock, &path.to_string_lossy())?);
    }
    Ok((path, locks))
}

/// Unlike `canonicalize`, this accepts a link whose target is missing.
fn follow_links(mut path: PathBuf) -> io::Result<PathBuf> {
    loop {
        let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
            return path.canonicalize();
        };
        match path.canonicalize() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => match path.read_link() {
                Ok(target) => path = directory.join(target),
                Err(_) => return Ok(directory.canonicalize()?.join(name)),
            },
            result => return result, // including the error for a loop of links
        }
    }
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
pub fn create_private(path: &Path) -> io::Result<File> {
    File::options().append(true).create(true).mode(0o600).open(path)
}
