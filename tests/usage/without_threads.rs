//! Futures in a process that cannot start a thread. The limit is for the whole process, so this is a program of its own.
#![cfg(all(feature = "async", target_os = "linux"))]
#![allow(clippy::unwrap_used, reason = "these are tests")]

use queuecore::Heap;
use queuecore::usage::{Options, Usage};

/// Leaves the address space too little room for the stack of a new thread.
fn forbid_threads() {
    let pages: u64 =
        std::fs::read_to_string("/proc/self/statm").unwrap().split(' ').next().unwrap().parse().unwrap();
    // SAFETY: neither call has a precondition beyond a valid pointer.
    unsafe {
        let bytes = pages * libc::sysconf(libc::_SC_PAGESIZE) as u64 + (1 << 20);
        assert_eq!(libc::setrlimit(libc::RLIMIT_AS, &libc::rlimit { rlim_cur: bytes, rlim_max: bytes }), 0);
    }
    assert!(std::thread::Builder::new().spawn(|| ()).is_err());
}

#[tokio::test]
async fn a_stalled_hold_ends_without_the_timer() {
    let usage = Usage::new(Options { limit: 100, ..Options::default() }, &Heap::default()).unwrap();
    let mut all = usage.try_acquire_owned(100).unwrap();
    let (large, small) = (tokio::spawn(usage.acquire_owned(80)), tokio::spawn(usage.acquire_owned(10)));
    tokio::task::yield_now().await;
    forbid_threads();
    all.shrink_to(50);
    drop(small.await.unwrap().unwrap());
    large.abort();
    assert!(large.await.is_err() && usage.bytes() == 50);
}
