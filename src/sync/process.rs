//! Keeps the library's threads from receiving the broker's signals, and detects forks.

use super::{Ordering::Relaxed, Tally};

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

/// Counts the forks that have led to this process since the first call. Unlike a process ID, the count needs no system
/// call, and differs from the parent's even in a new PID namespace.
pub(crate) fn forks() -> usize {
    static FORKS: Tally = Tally::new(0);
    #[cfg(all(unix, not(miri)))]
    {
        extern "C" fn count_fork() {
            FORKS.fetch_add(1, Relaxed); // the child has only one thread so far
        }
        static HANDLER: std::sync::Once = std::sync::Once::new();
        // SAFETY: the handler only changes an atomic. The C library removes it if this library is unloaded.
        HANDLER.call_once(|| _ = unsafe { libc::pthread_atfork(None, None, Some(count_fork)) });
    }
    FORKS.load(Relaxed)
}
