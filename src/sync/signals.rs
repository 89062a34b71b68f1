//! Keeps the library's threads from receiving the broker's signals.

/// The threads that `spawn` starts inherit a mask that blocks the asynchronous signals, so they can never receive one
/// that the broker expects in `sigwait`, a `signalfd` or an interrupted `poll`.
#[cfg(all(unix, not(miri)))]
pub(crate) fn without_signals<T>(spawn: impl FnOnce() -> T) -> T {
    use libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGPROF, SIGSEGV, SIGSYS, SIGTRAP};
    // SAFETY: a signal set may be zeroed, and each is initialized before it is read.
    unsafe {
        let (mut blocked, mut previous) = std::mem::zeroed();
        libc::sigfillset(&mut blocked);
        // Crash handlers and profilers need these.
        for signal in [SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGPROF, SIGSEGV, SIGSYS, SIGTRAP] {
            libc::sigdelset(&mut blocked, signal);
        }
        libc::pthread_sigmask(libc::SIG_BLOCK, &blocked, &mut previous);
        let thread = spawn();
        libc::pthread_sigmask(libc::SIG_SETMASK, &previous, std::ptr::null_mut());
        thread
    }
}

#[cfg(not(all(unix, not(miri))))]
pub(crate) fn without_signals<T>(spawn: impl FnOnce() -> T) -> T {
    spawn()
}
