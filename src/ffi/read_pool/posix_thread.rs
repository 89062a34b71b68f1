//! Starts a thread with the stack size and signal mask that C programs expect.
//!
//! `std::thread` creates a pthread key and never deletes it, so a broker that reloads the library as part of a plugin
//! would eventually run out of keys and abort.

use libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGPROF, SIGSEGV, SIGSYS, SIGTRAP};
use std::ffi::{CStr, c_void};
use std::mem::zeroed;
use std::ptr::null_mut;

/// The usual size with glibc. Database clients can need far more than musl's default.
const STACK_BYTES: usize = 8 << 20;

pub struct Thread(libc::pthread_t);

// SAFETY: a `pthread_t` is a pointer on some platforms, but a shared reference gives no access to it.
unsafe impl Sync for Thread {}

impl Thread {
    /// Returns `None` if the system refuses another thread.
    ///
    /// The thread inherits a mask that blocks the asynchronous signals, so it can never receive one that the broker
    /// expects in `sigwait`, a `signalfd` or an interrupted `poll`.
    pub fn spawn<F: FnOnce() + Send + 'static>(name: &'static CStr, work: F) -> Option<Thread> {
        // SAFETY: the C types may be zeroed, and each is initialised before it is read. Either the new thread takes
        // over `start`, or this function frees it.
        unsafe {
            let (mut id, mut attributes, mut blocked, mut previous) = zeroed();
            if libc::pthread_attr_init(&mut attributes) != 0 {
                return None;
            }
            libc::pthread_attr_setstacksize(&mut attributes, STACK_BYTES);
            libc::sigfillset(&mut blocked);
            // Crash handlers and profilers need these.
            for signal in [SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGPROF, SIGSEGV, SIGSYS, SIGTRAP] {
                libc::sigdelset(&mut blocked, signal);
            }
            let start = Box::into_raw(Box::new((name, work)));
            libc::pthread_sigmask(libc::SIG_BLOCK, &blocked, &mut previous);
            let code = libc::pthread_create(&mut id, &attributes, run::<F>, start.cast());
            libc::pthread_sigmask(libc::SIG_SETMASK, &previous, null_mut());
            libc::pthread_attr_destroy(&mut attributes);
            if code != 0 {
                drop(Box::from_raw(start));
            }
            (code == 0).then_some(Thread(id))
        }
    }

    pub fn join(self) {
        // SAFETY: the thread is joinable, and this call consumes its only handle.
        unsafe { libc::pthread_join(self.0, null_mut()) };
    }
}

/// A panic cannot leave a C function, so it aborts the process. Without this thread, reads would hang.
extern "C" fn run<F: FnOnce()>(start: *mut c_void) -> *mut c_void {
    // SAFETY: `spawn` has given a box of this type to this thread.
    let (_name, work) = *unsafe { Box::from_raw(start.cast::<(&CStr, F)>()) };
    #[cfg(target_os = "linux")]
    // SAFETY: the name ends with a zero byte.
    unsafe {
        libc::prctl(libc::PR_SET_NAME, _name.as_ptr());
    }
    work();
    null_mut()
}
