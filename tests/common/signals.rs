//! Inspects the signal mask of the current thread.

pub fn blocks_sigterm() -> bool {
    // SAFETY: a signal set may be zeroed, and the first call only fills it.
    unsafe {
        let mut blocked = std::mem::zeroed();
        libc::pthread_sigmask(libc::SIG_BLOCK, std::ptr::null(), &mut blocked);
        libc::sigismember(&blocked, libc::SIGTERM) == 1
    }
}
