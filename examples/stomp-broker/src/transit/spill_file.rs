//! A temporary file for the parts that exceed their budget. It has no name, so nothing is left after a crash.
//!
//! Invariants:
//! 1. One thread does all of the I/O, in the order of the requests. So a slow disk does not block the other connections,
//!    and a block is not reused before its last read, even if that has been cancelled.
//! 2. The file grows only while it is smaller than the free space, which leaves the store room to make progress.

use super::PART_BYTES;
use crate::{Result, log};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::mpsc::{Sender, channel};
use std::{io, thread};
use tokio::sync::oneshot;

const BLOCK_BYTES: u64 = PART_BYTES as u64;

type Request = Box<dyn FnOnce(&mut Blocks) + Send>;

/// The thread ends when this and all of its blocks have been dropped.
#[derive(Clone)]
pub struct SpillFile(Sender<Request>);

impl SpillFile {
    pub fn start(directory: PathBuf) -> Result<SpillFile> {
        let mut blocks = Blocks { directory, ..Blocks::default() };
        // Clients can later use up the file descriptors. But the broker also has to start on a full disk.
        _ = blocks.file();
        let (requests, inbox) = channel::<Request>();
        let serve = move || inbox.iter().for_each(|request| request(&mut blocks));
        thread::Builder::new().name("spill-file".into()).spawn(serve)?;
        Ok(SpillFile(requests))
    }

    pub async fn write(&self, bytes: Bytes) -> Result<Block> {
        let file = self.clone();
        // The thread creates the `Block`, so that it is freed even if this call has been cancelled.
        self.call(move |blocks| blocks.write(&bytes).map(|offset| Block { file, offset })).await
    }

    async fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Blocks) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let (done, result) = oneshot::channel();
        _ = self.0.send(Box::new(move |blocks| {
            let result =
                work(blocks).map_err(|error| format!("cannot buffer a large frame on disk: {error}"));
            _ = done.send(result.inspect_err(|error| blocks.failures.warn(format_args!("{error}"))));
        }));
        Ok(result.await??)
    }
}

pub struct Block {
    file: SpillFile,
    offset: u64,
}

impl Block {
    pub async fn read(&self) -> Result<Bytes> {
        let (offset, mut bytes) = (self.offset, vec![0; PART_BYTES]);
        self.file
            .call(move |blocks| blocks.file()?.read_exact_at(&mut bytes, offset).map(|()| bytes.into()))
            .await
    }
}

impl Drop for Block {
    fn drop(&mut self) {
        let offset = self.offset;
        _ = self.file.0.send(Box::new(move |blocks| blocks.free(offset)));
    }
}

#[derive(Default)]
struct Blocks {
    directory: PathBuf,
    file: Option<File>,
    end: u64,
    /// The offsets of the unused blocks. The lowest is reused first, so that the file can shrink.
    unused: BTreeSet<u64>,
    failures: log::Throttled,
}

impl Blocks {
    fn file(&mut self) -> io::Result<&File> {
        let file = self.file.take().map_or_else(|| tempfile::tempfile_in(&self.directory), Ok)?;
        Ok(self.file.insert(file))
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<u64> {
        let offset = self.unused.pop_first().map_or_else(|| self.grow(), Ok)?;
        self.file()?.write_all_at(bytes, offset).map(|()| offset).inspect_err(|_| self.free(offset))
    }

    fn grow(&mut self) -> io::Result<u64> {
        let space = rustix::fs::fstatvfs(self.file()?)?;
        if space.f_bavail.saturating_mul(space.f_frsize) < self.end + 2 * BLOCK_BYTES {
            return Err(io::Error::other("the store needs the remaining space"));
        }
        self.end += BLOCK_BYTES;
        Ok(self.end - BLOCK_BYTES)
    }

    fn free(&mut self, offset: u64) {
        self.unused.insert(offset);
        let old_end = self.end;
        while self.end > 0 && self.unused.remove(&(self.end - BLOCK_BYTES)) {
            self.end -= BLOCK_BYTES;
        }
        if let Some(file) = self.file.as_ref().filter(|_| self.end < old_end) {
            _ = file.set_len(self.end); // if this fails, the space is still reused
        }
    }
}
