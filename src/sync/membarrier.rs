//! An asymmetric fence, which `usage/counter/single_thread.rs` builds on.
//!
//! A [`light_fence`] on one thread and a [`heavy_fence`] on another order memory accesses as two `SeqCst` fences would.
//! The light fence needs no instruction. The heavy fence is the system call `membarrier`, which interrupts every CPU
//! that runs a thread of this process.

pub(crate) use system::{heavy_fence, register_heavy_fence, thread_pointer};

#[inline(always)]
pub(crate) fn light_fence() {
    std::sync::atomic::compiler_fence(super::Ordering::SeqCst);
}

#[cfg(all(not(portable), any(target_arch = "x86_64", target_arch = "aarch64"), not(miri)))]
mod system {
    /// Returns a positive, even number that no other running thread has. Unlike `thread_number`, it needs no function
    /// call in a shared library.
    #[inline(always)]
    pub(crate) fn thread_pointer() -> i64 {
        let pointer;
        // SAFETY: the ABI keeps the address of the thread's control block here, and the instruction only reads it.
        unsafe {
            #[cfg(target_arch = "x86_64")]
            std::arch::asm!("mov {}, qword ptr fs:[0]", out(reg) pointer,
                options(pure, readonly, nostack, preserves_flags));
            #[cfg(target_arch = "aarch64")]
            std::arch::asm!("mrs {}, tpidr_el0", out(reg) pointer,
                options(pure, readonly, nostack, preserves_flags));
        }
        pointer
    }

    /// Returns whether `heavy_fence` is available. This takes several milliseconds if the process already has threads.
    /// A forked child inherits the registration.
    pub(crate) fn register_heavy_fence() -> bool {
        membarrier(libc::MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED)
    }

    /// Returns false if the kernel has refused the call, for example because of a new seccomp filter.
    #[must_use]
    pub(crate) fn heavy_fence() -> bool {
        membarrier(libc::MEMBARRIER_CMD_PRIVATE_EXPEDITED)
    }

    fn membarrier(command: libc::c_int) -> bool {
        // SAFETY: the call takes only integers, and touches no memory of the process.
        unsafe { libc::syscall(libc::SYS_membarrier, command, 0, 0) == 0 }
    }
}

/// Without a heavy fence, no counter gets an owner, so all threads can have the same number.
#[cfg(not(all(not(portable), any(target_arch = "x86_64", target_arch = "aarch64"), not(miri))))]
mod system {
    pub(crate) fn thread_pointer() -> i64 {
        2
    }

    pub(crate) fn register_heavy_fence() -> bool {
        false
    }

    pub(crate) fn heavy_fence() -> bool {
        false
    }
}
