//! The system's heap in a process that locks its memory, or has few addresses left. Both concern all threads, so
//! this file has a single test.
#![cfg(not(any(miri, portable)))]
#![allow(clippy::unwrap_used, reason = "a test")]

use allocator_api2::vec::Vec as HeapVec;
use queuecore::Heap;

const MIB: usize = 1 << 20;
/// Whole pages, of any size.
const BLOCK: usize = 64 << 10;

#[test]
fn the_heap_takes_only_what_it_needs() {
    the_last_addresses_can_be_used();
    locked_memory_follows_the_blocks();
}

fn allocate(heap: &Heap, size: usize) -> Option<HeapVec<u8, Heap>> {
    let mut block = HeapVec::new_in(heap.clone());
    block.try_reserve_exact(size).ok().map(|()| block)
}

/// A line of /proc/self/status, in bytes.
fn status(name: &str) -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let kib = status.split_whitespace().skip_while(|word| *word != name).nth(1);
    kib.unwrap().parse::<usize>().unwrap() * 1024
}

fn is_resident(page: *const u8) -> bool {
    let mut state = 0;
    // SAFETY: it writes one byte for one page.
    unsafe { libc::mincore(page.cast_mut().cast(), 1, &mut state) == 0 && state & 1 != 0 }
}

fn the_last_addresses_can_be_used() {
    let heap = Heap::system().unwrap();
    let mut before = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    let rlim_cur = (status("VmSize:") + 100 * MIB) as u64;
    // SAFETY: both calls get a valid struct.
    unsafe {
        assert_eq!(libc::getrlimit(libc::RLIMIT_AS, &mut before), 0);
        assert_eq!(libc::setrlimit(libc::RLIMIT_AS, &libc::rlimit { rlim_cur, ..before }), 0);
    }
    let blocks: Vec<_> = (0..90 * MIB / BLOCK).map_while(|_| allocate(&heap, BLOCK)).collect();
    // SAFETY: as above.
    assert_eq!(unsafe { libc::setrlimit(libc::RLIMIT_AS, &before) }, 0);
    assert_eq!(blocks.len() * BLOCK / MIB, 90);
}

fn locked_memory_follows_the_blocks() {
    let heap = Heap::system().unwrap();
    // Only a large heap maps its blocks.
    let large = allocate(&heap, 4 * MIB).unwrap();
    // SAFETY: locking changes no contents.
    let can_lock = unsafe {
        libc::syscall(libc::SYS_mlock2, large.as_ptr(), 4 * MIB, libc::MLOCK_ONFAULT) == 0
            && libc::munlockall() == 0
            && libc::mlockall(libc::MCL_FUTURE) == 0
    };
    if !can_lock {
        return eprintln!("skipped: this process may not lock 4 MiB");
    }
    let [first, second, third] = [1, 2, 3].map(|byte| {
        let mut block = allocate(&heap, BLOCK).unwrap();
        block.resize(BLOCK, byte);
        block
    });
    let (freed, unused) = (second.as_ptr(), third.as_ptr().wrapping_add(BLOCK));
    let locked = status("VmLck:");
    drop(second);
    let (resident, still_locked) = ([first.as_ptr(), freed, unused].map(is_resident), status("VmLck:"));
    // SAFETY: as above.
    unsafe { libc::munlockall() };
    assert_eq!(resident, [true, false, false]);
    assert!(locked >= 3 * BLOCK && still_locked >= locked, "the next block must be locked too");
    assert_eq!((first[BLOCK - 1], third[0]), (1, 3));
}
