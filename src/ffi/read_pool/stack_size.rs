//! Starts a thread with the stack size that C programs expect.
//!
//! `std::thread` creates a pthread key and never deletes it, so a broker that reloads the library as part of a plugin
//! would eventually run out of keys and abort.

use crate::read_pool::start_and_join::Thread;
use std::ffi::c_void;
use std::io;
use std::mem::{ManuallyDrop, zeroed};
use std::ptr::null_mut;

/// The usual size with glibc. Database clients can need far more than musl's default.
const MIN_STACK_BYTES: usize = 8 << 20;

pub struct PosixThread(libc::pthread_t);

// SAFETY: a `pthread_t` is a pointer on some platforms, but any thread may join or detach it.
unsafe impl Send for PosixThread {}

impl Thread for PosixThread {
    fn spawn(name: String, work: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        let start: Start = (name + "\0", Box::new(work));
        // SAFETY: the C types may be zeroed, and each is initialized before it is read. Either the new thread takes
        // over `start`, or this function frees it.
        unsafe {
            let (mut id, mut attributes, mut stack_bytes) = zeroed();
            check(libc::pthread_attr_init(&mut attributes))?;
            libc::pthread_attr_getstacksize(&attributes, &mut stack_bytes);
            libc::pthread_attr_setstacksize(&mut attributes, MIN_STACK_BYTES.max(stack_bytes));
            let start = Box::into_raw(Box::new(start));
            let code = libc::pthread_create(&mut id, &attributes, run, start.cast());
            libc::pthread_attr_destroy(&mut attributes);
            check(code).map(|()| PosixThread(id)).inspect_err(|_| drop(Box::from_raw(start)))
        }
    }

    fn join(self) {
        // SAFETY: the thread is joinable, and this call consumes its only handle.
        unsafe { libc::pthread_join(ManuallyDrop::new(self).0, null_mut()) };
    }
}

impl Drop for PosixThread {
    fn drop(&mut self) {
        // SAFETY: as in `join`.
        unsafe { libc::pthread_detach(self.0) };
    }
}

fn check(code: i32) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(code)) }
}

/// A thread's name, which ends with a zero byte, and its work.
type Start = (String, Box<dyn FnOnce() + Send>);

/// A panic cannot leave a C function, so it aborts the process. Without this thread, reads would hang.
extern "C" fn run(start: *mut c_void) -> *mut c_void {
    // SAFETY: `spawn` has given a box of this type to this thread.
    let (_name, work) = *unsafe { Box::from_raw(start.cast::<Start>()) };
    #[cfg(target_os = "linux")]
    // SAFETY: the name ends with a zero byte.
    unsafe {
        libc::prctl(libc::PR_SET_NAME, _name.as_ptr());
    }
    work();
    null_mut()
}
