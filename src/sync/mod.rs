//! Atomics, locks, clocks and the current CPU's number.
//!
//! The rest of the library imports these from here, and `clippy.toml` forbids the originals elsewhere. Under
//! `--cfg loom`, they are replaced by loom's versions, so that the models check the code that ships.
//!
//! | File | Purpose |
//! |---|---|
//! | `primitives.rs`, `loom_primitives.rs` | Atomics, locks and clocks, and loom's versions of them |
//! | `cpu.rs` | The number of the current CPU, which selects a shard |
//! | `linux.rs`, `portable.rs` | The system's CPU numbers and coarse clock |
//! | `membarrier.rs` | The asymmetric fence that lets a counter have an owner |
//! | `tsan.rs` | Annotations for a broker that is built with ThreadSanitizer |
//! | `signals.rs`, `fork.rs` | Signal masks for the library's threads, and detecting forks |
//! | `address_set.rs` | A record of the objects that a thread's unfinished calls are using |
#![allow(clippy::disallowed_types, reason = "all other files take them from here")]
#![allow(dead_code, reason = "each build uses a part")]

pub(crate) use address_set::AddressSet;
pub(crate) use std::sync::atomic::Ordering;
pub(crate) use std::time::Instant;

mod address_set;
#[cfg(not(loom))]
mod cpu;
pub(crate) mod fork;
#[cfg(not(loom))]
mod membarrier;
#[cfg_attr(loom, path = "loom_primitives.rs")]
mod primitives;
pub(crate) mod signals;
#[cfg(not(loom))]
#[cfg_attr(any(portable, miri), path = "portable.rs")]
#[cfg_attr(not(any(portable, miri)), path = "linux.rs")]
mod system;
pub(crate) mod tsan;

#[cfg(loom)]
pub(crate) use loom::thread_local;
pub(crate) use primitives::*;
#[cfg(not(loom))]
pub(crate) use std::thread_local;

/// Returns a reference to a static with this initial value. Under loom, each run of a model gets a new one.
macro_rules! process_wide {
    ($type:ident $fields:tt) => {{
        #[cfg(not(loom))]
        static VALUE: $type = $type $fields;
        #[cfg(loom)]
        loom::lazy_static! {
            static ref VALUE: $type = $type $fields;
        }
        &VALUE
    }};
}
pub(crate) use process_wide;

/// Identifies a running thread.
pub(crate) type ThreadNumber = std::num::NonZeroUsize;

/// An atomic count of references or bytes. This type and the next three remain the standard library's under loom,
/// because modelling them would only make the models slower.
pub(crate) type Tally = std::sync::atomic::AtomicUsize;

/// An atomic reference count whose two 32-bit halves count different kinds of references.
pub(crate) type References = std::sync::atomic::AtomicU64;

/// An atomic integer that only affects when something is done, and never the result.
pub(crate) type Hint = std::sync::atomic::AtomicI32;
pub(crate) type ShortHint = std::sync::atomic::AtomicU16;

/// A value that is set once. Loom does not model it, so a model must set it before starting its threads.
pub(crate) type OnceLock<T> = std::sync::OnceLock<T>;

/// Decrements a reference count, and returns whether that was the last reference. If so, all other threads' uses of the
/// object happen before this call returns.
#[inline]
pub(crate) fn drop_reference(references: &Tally) -> bool {
    tsan::release(references);
    let is_last = references.fetch_sub(1, Ordering::AcqRel) == 1;
    if is_last {
        tsan::acquire(references);
    }
    is_last
}

/// Returns the next number of a process-wide sequence that starts at 1.
pub(crate) fn next_number() -> u64 {
    static NEXT: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}
