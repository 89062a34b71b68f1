//! Detects that the process has forked, after which the library's threads no longer exist.

use super::{Ordering::Relaxed, Tally};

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
