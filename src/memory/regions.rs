//! Large blocks, cut from a few mappings. Their memory returns to the system when they are freed; glibc would
//! keep it. One mapping per block would do that too, but Linux allows a process only 65,530 of them, and each
//! takes whole pages, which can have 64 KiB.
//!
//! A region is one mapping with blocks of one size, side by side. A page is released when no block in use
//! touches it, and a region is unmapped with its last block. Under `mlockall`, each page is locked from its first
//! use until it is released.

use std::ffi::c_void;
use std::ops::Range;
use std::ptr::NonNull;

/// A block of exactly this size becomes a huge page, which makes random reads of large tables a third faster.
pub const HUGE_PAGE: usize = 2 << 20;
/// Blocks are aligned to this, and their sizes are rounded up to it.
pub(super) const BLOCK_ALIGN: usize = 4096;
/// A new region is as large as all others for its size of blocks together, within these bounds.
const MIN_REGION: usize = 2 << 20;
const MAX_REGION: usize = 128 << 20;

/// The regions of one heap, sorted by address.
#[derive(Default)]
pub(super) struct Regions(Vec<Region>);

struct Region {
    mapping: NonNull<[u8]>,
    /// The first block, at the beginning of a page.
    start: NonNull<u8>,
    block_size: usize,
    capacity: usize,
    len: usize,
    /// One bit per block.
    in_use: Vec<u64>,
}

impl Regions {
    pub(super) fn allocate(&mut self, size: usize) -> Option<NonNull<u8>> {
        let block_size = size.next_multiple_of(BLOCK_ALIGN);
        let mut bytes = 0;
        for region in self.0.iter_mut().filter(|region| region.block_size == block_size) {
            if region.len < region.capacity {
                return region.allocate();
            }
            bytes += region.capacity * block_size;
        }
        self.0.try_reserve(1).ok()?;
        let capacity = bytes.clamp(MIN_REGION, MAX_REGION).div_ceil(block_size);
        // Near a limit of the process, a smaller region may still fit.
        let region = (0..=capacity.ilog2()).find_map(|shift| Region::map(block_size, capacity >> shift))?;
        let at = self.0.partition_point(|other| other.start < region.start);
        self.0.insert(at, region);
        self.0[at].allocate()
    }

    /// Frees a block if it is from `allocate`, and returns whether it is.
    ///
    /// # Safety
    /// The block is not used any more.
    pub(super) unsafe fn free(&mut self, block: NonNull<u8>) -> bool {
        let Some(at) = self.0.partition_point(|region| region.start <= block).checked_sub(1) else {
            return false;
        };
        let region = &mut self.0[at];
        let number = (block.addr().get() - region.start.addr().get()) / region.block_size;
        if number >= region.capacity {
            return false;
        }
        // SAFETY: `sysconf` only reads.
        let pages = region.free(number, unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize);
        // SAFETY: the pages are in the mapping, and no block in use touches them.
        unsafe {
            let first = region.start.add(pages.start).as_ptr().cast();
            if region.block_size == HUGE_PAGE {
                libc::madvise(first, pages.len(), libc::MADV_NOHUGEPAGE);
            }
            release(first, pages.len());
        }
        if region.len == 0 {
            self.0.remove(at);
        }
        true
    }
}

impl Region {
    fn map(block_size: usize, capacity: usize) -> Option<Region> {
        let mut in_use = Vec::new();
        in_use.try_reserve_exact(capacity.div_ceil(64)).ok()?;
        in_use.resize(capacity.div_ceil(64), 0);
        let align = if block_size == HUGE_PAGE { HUGE_PAGE } else { BLOCK_ALIGN };
        let size = capacity * block_size + align - BLOCK_ALIGN;
        // Under `mlockall`, the system would fill all of an accessible mapping now.
        let (protection, flags) = (libc::PROT_NONE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: an anonymous mapping at an address that the kernel chooses affects no other memory.
        let address = unsafe { libc::mmap(std::ptr::null_mut(), size, protection, flags, -1, 0) };
        let first = NonNull::new(address.cast::<u8>()).filter(|_| address != libc::MAP_FAILED)?;
        // SAFETY: all is within the new mapping, which has room for the alignment.
        let start = unsafe {
            // A system that uses huge pages unasked would fill the free blocks with memory.
            libc::madvise(address, size, libc::MADV_NOHUGEPAGE);
            release(address, size);
            if libc::mprotect(address, size, libc::PROT_READ | libc::PROT_WRITE) != 0 {
                libc::munmap(address, size);
                return None;
            }
            first.add(first.align_offset(align))
        };
        Some(Region {
            mapping: NonNull::slice_from_raw_parts(first, size),
            start,
            block_size,
            capacity,
            len: 0,
            in_use,
        })
    }

    /// The first free block of a region that is not full.
    fn allocate(&mut self) -> Option<NonNull<u8>> {
        let word = self.in_use.iter().position(|word| *word != u64::MAX)?;
        let bit = self.in_use[word].trailing_ones() as usize;
        self.in_use[word] |= 1 << bit;
        self.len += 1;
        // SAFETY: the block is in the mapping, and nobody uses it yet.
        unsafe {
            let block = self.start.add((word * 64 + bit) * self.block_size);
            if self.block_size == HUGE_PAGE {
                // With a small page in use, the system makes the huge one later, in the background. To do so
                // at the next access takes 0.2 ms and more, since it fills the page with zeros.
                block.write_volatile(0);
                libc::madvise(block.as_ptr().cast(), HUGE_PAGE, libc::MADV_HUGEPAGE);
            }
            Some(block)
        }
    }

    /// Marks a block as free. Returns those of its pages that no other block needs, in bytes from `start`.
    fn free(&mut self, number: usize, page_size: usize) -> Range<usize> {
        self.in_use[number / 64] &= !(1 << (number % 64));
        self.len -= 1;
        let is_needed = |page: usize| {
            let end = ((page + 1) * page_size).div_ceil(self.block_size).min(self.capacity);
            (page * page_size / self.block_size..end)
                .any(|block| self.in_use[block / 64] >> (block % 64) & 1 != 0)
        };
        let (first, last) =
            (number * self.block_size / page_size, ((number + 1) * self.block_size - 1) / page_size);
        (first + usize::from(is_needed(first))) * page_size
            ..(last + usize::from(!is_needed(last))) * page_size
    }
}

impl Drop for Region {
    fn drop(&mut self) {
        // SAFETY: the region owns the mapping. It ends with its last block, or with its heap.
        unsafe { libc::munmap(self.mapping.as_ptr().cast(), self.mapping.len()) };
    }
}

/// Gives the memory of pages back to the system. Locked ones are locked again at their next use.
///
/// # Safety
/// The pages are in a region, and nothing needs their contents.
unsafe fn release(first: *mut c_void, size: usize) {
    // SAFETY: as the caller promises.
    unsafe {
        let is_locked = libc::madvise(first, size, libc::MADV_DONTNEED) != 0
            && std::io::Error::last_os_error().raw_os_error() == Some(libc::EINVAL);
        // `MADV_DONTNEED_LOCKED` would need Linux 5.18, and the function `mlock2` glibc 2.27.
        let lock_at_use = || libc::syscall(libc::SYS_mlock2, first, size, libc::MLOCK_ONFAULT) == 0;
        // Pages stay locked in a process that has lost the right to lock them again.
        if is_locked && lock_at_use() {
            libc::munlock(first, size);
            libc::madvise(first, size, libc::MADV_DONTNEED);
            lock_at_use();
        }
    }
}

#[cfg(all(test, not(loom), not(miri)))]
#[allow(clippy::unwrap_used, reason = "these are tests")]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const CHUNK: usize = 20 * 1024;

    #[test]
    fn exactly_the_pages_without_blocks_are_released() {
        for page_size in [4096, 16384, 65536] {
            let pages = |block: &usize| block * CHUNK / page_size..((block + 1) * CHUNK).div_ceil(page_size);
            let mut region = Region::map(CHUNK, 101).unwrap();
            let mut blocks: BTreeSet<usize> = (0..101).filter(|_| region.allocate().is_some()).collect();
            let mut resident: BTreeSet<usize> = blocks.iter().flat_map(pages).collect();
            for block in (0..101).map(|step| step * 37 % 101) {
                assert!(blocks.remove(&block));
                let released = region.free(block, page_size);
                resident.retain(|page| !released.contains(&(page * page_size)));
                assert_eq!(resident, blocks.iter().flat_map(pages).collect());
            }
        }
    }

    #[test]
    fn the_chunks_of_50_million_keys_take_few_regions() {
        let mut regions = Regions::default();
        let blocks: BTreeSet<_> = (0..50_000).map(|_| regions.allocate(CHUNK).unwrap()).collect();
        assert!(blocks.len() == 50_000 && regions.0.len() <= 14, "{} regions", regions.0.len());
        // SAFETY: nothing uses the blocks.
        unsafe {
            assert!(!regions.free(NonNull::from(&0)) && !regions.free(NonNull::from(&mut 0)));
            assert!(blocks.into_iter().all(|block| regions.free(block)));
        }
        assert!(regions.0.is_empty());
    }
}
