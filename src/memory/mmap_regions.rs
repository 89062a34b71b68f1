//! Allocates large blocks from a few `mmap` mappings, and returns freed memory to the kernel, whereas glibc's `malloc`
//! would keep it. One mapping per block would also return the memory, but Linux limits a process to 65,530 mappings by
//! default, and rounds each one up to whole pages, which can be as large as 64 KiB.
//!
//! A region is one mapping that is divided into blocks of equal size. A memory page is returned to the kernel once no
//! allocated block overlaps it, and a region is unmapped when its last block is freed. Under `mlockall`, each page is
//! locked from its first access until it is returned.

use std::ffi::c_void;
use std::ops::Range;
use std::ptr::NonNull;

/// Blocks of exactly this size use transparent huge pages, which make random reads of large tables a third faster.
pub const HUGE_PAGE: usize = 2 << 20;
/// The alignment of every block in a region. Block sizes are rounded up to a multiple of this value.
pub(super) const BLOCK_ALIGN: usize = 4096;
/// A new region doubles the total capacity for its block size, but its size is clamped to `MIN_REGION..=MAX_REGION`.
const MIN_REGION: usize = 2 << 20;
const MAX_REGION: usize = 128 << 20;

/// The memory mappings (regions) from which one heap allocates its large blocks, sorted by address.
#[derive(Default)]
pub(super) struct Regions(Vec<Region>);

struct Region {
    mapping: NonNull<[u8]>,
    /// The address of the region's first block, which is page-aligned.
    start: NonNull<u8>,
    block_size: usize,
    capacity: usize,
    len: usize,
    /// A bitmap with one bit per block, which is set while the block is allocated.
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
        // If mapping fails, halve the capacity and retry: a smaller region may fit within the process's memory limits.
        let region = (0..=capacity.ilog2()).find_map(|shift| Region::map(block_size, capacity >> shift))?;
        let at = self.0.partition_point(|other| other.start < region.start);
        self.0.insert(at, region);
        self.0[at].allocate()
    }

    /// Frees `block` and returns true if it came from `allocate`. Returns false if it belongs to another allocator.
    ///
    /// # Safety
    /// The caller must not access the block after this call.
    pub(super) unsafe fn free(&mut self, block: NonNull<u8>) -> bool {
        let Some(at) = self.0.partition_point(|region| region.start <= block).checked_sub(1) else {
            return false;
        };
        let region = &mut self.0[at];
        let number = (block.addr().get() - region.start.addr().get()) / region.block_size;
        if number >= region.capacity {
            return false;
        }
        // SAFETY: `sysconf` only queries the page size, and has no preconditions.
        let pages = region.free(number, unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize);
        // SAFETY: `pages` lies within the region's mapping, and overlaps no allocated block.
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
        // Start with `PROT_NONE`, because under `mlockall` the kernel would populate an accessible mapping immediately.
        let (protection, flags) = (libc::PROT_NONE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: an anonymous mapping at an address that the kernel chooses affects no other memory.
        let address = unsafe { libc::mmap(std::ptr::null_mut(), size, protection, flags, -1, 0) };
        let first = NonNull::new(address.cast::<u8>()).filter(|_| address != libc::MAP_FAILED)?;
        // SAFETY: these calls affect only the new, unused mapping, whose size includes the alignment padding.
        let start = unsafe {
            // If transparent huge pages are always on, touching one block would also make its free neighbours resident.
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

    /// Allocates the first free block of this region. The region must not be full.
    fn allocate(&mut self) -> Option<NonNull<u8>> {
        let word = self.in_use.iter().position(|word| *word != u64::MAX)?;
        let bit = self.in_use[word].trailing_ones() as usize;
        self.in_use[word] |= 1 << bit;
        self.len += 1;
        // SAFETY: the region was not full, so its first free block lies within the mapping and is not in use.
        unsafe {
            let block = self.start.add((word * 64 + bit) * self.block_size);
            if self.block_size == HUGE_PAGE {
                // Fault in a normal page before `MADV_HUGEPAGE`, so that the kernel builds the huge page in the
                // background. Otherwise, the first access would stall for 0.2 ms or more to zero the huge page.
                block.write_volatile(0);
                libc::madvise(block.as_ptr().cast(), HUGE_PAGE, libc::MADV_HUGEPAGE);
            }
            Some(block)
        }
    }

    /// Marks a block as free, and returns those of its memory pages that are now unused, as byte offsets from `start`.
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
        // SAFETY: the region owns the mapping, and is dropped only when its last block is freed or its heap is
        // destroyed, so no block is still in use.
        unsafe { libc::munmap(self.mapping.as_ptr().cast(), self.mapping.len()) };
    }
}

/// Returns the physical memory of a range of pages to the kernel. Locked pages are locked again on their next access.
///
/// # Safety
/// The range must lie within a region's mapping, and its contents must no longer be needed.
unsafe fn release(first: *mut c_void, size: usize) {
    // SAFETY: the caller guarantees that the range is in a region's mapping, and that its contents can be discarded.
    unsafe {
        let is_locked = libc::madvise(first, size, libc::MADV_DONTNEED) != 0
            && std::io::Error::last_os_error().raw_os_error() == Some(libc::EINVAL);
        // Locked pages have to be unlocked, discarded and locked again, because `MADV_DONTNEED_LOCKED` requires Linux
        // 5.18. `mlock2` is a raw system call here, because its wrapper requires glibc 2.27.
        let lock_at_use = || libc::syscall(libc::SYS_mlock2, first, size, libc::MLOCK_ONFAULT) == 0;
        // Try locking before unlocking, so that the pages stay locked if the process may no longer lock memory.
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
        // SAFETY: the test never accesses the blocks that it frees.
        unsafe {
            assert!(!regions.free(NonNull::from(&0)) && !regions.free(NonNull::from(&mut 0)));
            assert!(blocks.into_iter().all(|block| regions.free(block)));
        }
        assert!(regions.0.is_empty());
    }
}
