//! Direct access to a file that a SQLite connection has open, which rusqlite does not wrap. Opening the file a second
//! time would be wrong, because closing any descriptor of a file releases all POSIX locks that the process has on it.

use super::errors::error;
use rusqlite::{Connection, Result, ffi};
use std::ptr;

/// Invariant: `file` is open, and `methods` are its own. SQLite closes the database and its log only with the
/// connection, since the broker never changes the journal mode again.
pub struct SqliteFile<'a> {
    file: *mut ffi::sqlite3_file,
    methods: &'a ffi::sqlite3_io_methods,
    name: &'static str,
}

impl<'a> SqliteFile<'a> {
    pub fn database_of(connection: &'a Connection) -> Result<Self> {
        Self::find(connection, ffi::SQLITE_FCNTL_FILE_POINTER, "database")
    }

    pub fn log_of(connection: &'a Connection) -> Result<Self> {
        Self::find(connection, ffi::SQLITE_FCNTL_JOURNAL_POINTER, "log")
    }

    fn find(connection: &'a Connection, operation: i32, name: &'static str) -> Result<Self> {
        connection.pragma_query(None, "schema_version", |_| Ok(()))?; // SQLite opens the log at the first read
        let mut file: *mut ffi::sqlite3_file = ptr::null_mut();
        // SAFETY: both operations store a pointer to a file of the connection, whose methods are null unless it is open.
        let methods = unsafe {
            control_file(connection, operation, &mut file)
                .map_err(|code| error(code, "cannot find the file"))?;
            file.as_ref().and_then(|file| file.pMethods.as_ref())
        };
        let methods =
            methods.ok_or_else(|| error(ffi::SQLITE_MISUSE, "the database has no write-ahead log"))?;
        Ok(SqliteFile { file, methods, name })
    }

    pub fn size(&self) -> Result<i64> {
        let mut bytes = 0;
        // SAFETY: the file is open.
        let status = self.methods.xFileSize.map(|size| unsafe { size(self.file, &raw mut bytes) });
        self.check(status, "measure").map(|()| bytes)
    }

    /// Fills `bytes`, which hold at most a frame. Returns false if the file ends first.
    pub fn read(&self, offset: i64, bytes: &mut [u8]) -> Result<bool> {
        let (start, length) = (bytes.as_mut_ptr().cast(), bytes.len() as i32);
        // SAFETY: the file is open, and the buffer has that length.
        match self.methods.xRead.map(|read| unsafe { read(self.file, start, length, offset) }) {
            Some(ffi::SQLITE_IOERR_SHORT_READ) => Ok(false),
            status => self.check(status, "read").map(|()| true),
        }
    }

    pub fn write(&self, offset: i64, bytes: &[u8]) -> Result<()> {
        let (start, length) = (bytes.as_ptr().cast(), bytes.len() as i32);
        // SAFETY: the file is open, and the buffer has that length.
        self.check(
            self.methods.xWrite.map(|write| unsafe { write(self.file, start, length, offset) }),
            "write",
        )
    }

    pub fn flush(&self) -> Result<()> {
        // SAFETY: the file is open.
        self.check(self.methods.xSync.map(|sync| unsafe { sync(self.file, ffi::SQLITE_SYNC_FULL) }), "flush")
    }

    /// Call it on the database. It makes the next transaction of any process rebuild the index of the log, so that the
    /// next checkpoint copies the whole log. The index records how far checkpoints have come, even if their pages never
    /// reached the disk, and it lives as long as any process has the database open.
    ///
    /// The index starts with two copies of a header, and SQLite rebuilds it if they differ:
    /// <https://sqlite.org/walformat.html>.
    pub fn discard_log_index(&self) -> Result<()> {
        const HEADER_BYTES: usize = 48;
        const REGION_BYTES: i32 = 32_768;
        let mut index = ptr::null_mut();
        // SAFETY: the file is open, and SQLite maps its index in regions of this size.
        let status =
            self.methods.xShmMap.map(|map| unsafe { map(self.file, 0, REGION_BYTES, 0, &raw mut index) });
        self.check(status, "map the index of")?;
        if !index.is_null() {
            // SAFETY: the region is writable shared memory, to which Rust has no reference. SQLite expects the header to
            // change while it reads it.
            unsafe { index.cast::<[u8; HEADER_BYTES]>().add(1).write_volatile([0; HEADER_BYTES]) };
        }
        Ok(())
    }

    fn check(&self, status: Option<i32>, action: &str) -> Result<()> {
        match status.unwrap_or(ffi::SQLITE_MISUSE) {
            ffi::SQLITE_OK => Ok(()),
            code => {
                Err(error(code, &format!("cannot {action} the {}: {}", self.name, ffi::code_to_str(code))))
            }
        }
    }
}

/// Calls `sqlite3_file_control`, and returns SQLite's code if that fails.
///
/// # Safety
/// `T` must be the type that `operation` expects.
pub unsafe fn control_file<T>(connection: &Connection, operation: i32, argument: &mut T) -> Result<(), i32> {
    let argument = (&raw mut *argument).cast();
    // SAFETY: the handle is valid while `connection` is borrowed, and the caller vouches for the argument.
    match unsafe { ffi::sqlite3_file_control(connection.handle(), c"main".as_ptr(), operation, argument) } {
        ffi::SQLITE_OK => Ok(()),
        code => Err(code),
    }
}
