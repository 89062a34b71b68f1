//! A slab, which stores elements under reusable numbers. It allocates them in segments, and frees a segment when it
//! becomes empty.
//!
//! One segment would be larger than all the rest of a small history. A slab therefore starts with a short array, and
//! moves its elements into the first segment when that array is full. In both forms, a new element gets the lowest free
//! number.

use crate::error::{Error, Result};
use crate::memory::{Heap, reserve};
use allocator_api2::{boxed::Box, vec::Vec};
use std::mem::{replace, take};
use std::ops::{Index, IndexMut};

/// The end of the list of segments with free numbers.
const END: u32 = u32::MAX;
/// The initial capacity of the short array.
const MIN_FEW: u32 = 2;
/// The maximum capacity of the short array.
const MAX_FEW: u32 = u8::BITS;

#[inline(always)]
fn count_step() {
    #[cfg(all(test, not(loom)))]
    super::tests::STEPS.with(|steps| steps.update(|steps| steps + 1));
}

pub(crate) trait Element: Sized {
    /// Returns the placeholder that is stored under a free number.
    fn free() -> Self;
}

/// A slab whose segments have `N` elements each. `N` must be 16, 32 or 256.
pub(crate) struct Slab<T, const N: usize> {
    segments: Vec<Segment<T, N>, Heap>,
    /// The first segment with a free number.
    first_free: u32,
    len: u32,
    /// A spare segment, so that repeatedly adding and removing one element does not allocate.
    spare: Option<Box<Elements<T, N>, Heap>>,
    /// The short array, which holds the elements until the first segment is allocated, and is empty afterwards.
    few: Vec<T, Heap>,
    /// One bit per number in use in `few`.
    few_used: u8,
}

/// An item of the segment table. It is kept to 16 bytes, because a large history has many segments.
enum Segment<T, const N: usize> {
    /// All numbers of this segment are free, and it has no allocation.
    Empty {
        next_free: u32,
    },
    Used(Box<Elements<T, N>, Heap>),
}

struct Elements<T, const N: usize> {
    elements: [T; N],
    /// One bit per free number.
    free: [u64; 4],
    next_free: u32,
}

impl<T: Element, const N: usize> Slab<T, N> {
    const ALL_FREE: [u64; 4] = if N == 256 { [u64::MAX; 4] } else { [(1 << N) - 1, 0, 0, 0] };

    pub(crate) fn new(heap: Heap) -> Self {
        let few = Vec::new_in(heap.clone());
        Slab { segments: Vec::new_in(heap), first_free: END, len: 0, spare: None, few, few_used: 0 }
    }

    /// Returns the element with this number, or a placeholder if the number is free. Returns `None` if no memory is
    /// allocated for the number.
    #[inline(always)]
    pub(crate) fn get(&self, number: u32) -> Option<&T> {
        count_step();
        match self.segments.get(number as usize / N) {
            Some(Segment::Used(segment)) => Some(&segment.elements[number as usize % N]),
            Some(Segment::Empty { .. }) => None,
            None => {
                std::hint::cold_path();
                self.few.get(number as usize)
            }
        }
    }

    #[inline(always)]
    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut T> {
        count_step();
        match self.segments.get_mut(number as usize / N) {
            Some(Segment::Used(segment)) => Some(&mut segment.elements[number as usize % N]),
            Some(Segment::Empty { .. }) => None,
            None => {
                std::hint::cold_path();
                self.few.get_mut(number as usize)
            }
        }
    }

    /// Stores an element, and returns its number, which is less than `limit`.
    pub(crate) fn add(&mut self, element: T, limit: u32) -> Result<u32> {
        if self.segments.is_empty() {
            if self.len < MAX_FEW {
                return self.add_to_few(element);
            }
            self.move_few_to_segment()?;
        }
        if self.first_free == END {
            let number = self.segments.len() as u32;
            if (number + 1) * N as u32 > limit {
                return Err(Error::Full {
                    limit: "the capacity of a deduplication table",
                    value: limit.into(),
                });
            }
            reserve(&mut self.segments, 1)?;
            self.segments.push(Segment::Empty { next_free: END });
            self.first_free = number;
        }
        let index = self.first_free as usize;
        if let Segment::Empty { next_free } = self.segments[index] {
            let mut segment = self.spare.take().map_or_else(|| self.new_segment(), Ok)?;
            segment.next_free = next_free;
            self.segments[index] = Segment::Used(segment);
        }
        let Segment::Used(segment) = &mut self.segments[index] else { return Err(Error::Internal) };
        let word = segment.free.iter().position(|word| *word != 0).unwrap_or(0);
        let place = word * 64 + segment.free[word].trailing_zeros() as usize;
        segment.free[word] &= segment.free[word] - 1;
        segment.elements[place] = element;
        let number = self.first_free * N as u32 + place as u32;
        if segment.free == [0; 4] {
            self.first_free = segment.next_free;
        }
        self.len += 1;
        Ok(number)
    }

    fn add_to_few(&mut self, element: T) -> Result<u32> {
        let number = self.few_used.trailing_ones();
        if number as usize == self.few.len() {
            let len = if self.few.is_empty() { MIN_FEW } else { MAX_FEW };
            self.few.try_reserve_exact((len - number) as usize).map_err(|_| Error::NoMemory)?;
            self.few.resize_with(len as usize, T::free);
        }
        self.few[number as usize] = element;
        self.few_used |= 1 << number;
        self.len += 1;
        Ok(number)
    }

    /// Moves the elements of `few` into the first segment. If the allocation fails, they stay where they are.
    #[cold]
    fn move_few_to_segment(&mut self) -> Result<()> {
        reserve(&mut self.segments, 1)?;
        let mut segment = self.new_segment()?;
        let mut few = replace(&mut self.few, Vec::new_in(self.segments.allocator().clone()));
        segment.elements[..few.len()].swap_with_slice(&mut few);
        segment.free[0] &= !u64::from(take(&mut self.few_used));
        self.segments.push(Segment::Used(segment));
        self.first_free = 0;
        Ok(())
    }

    /// This is not inlined, because it builds the segment in a large stack frame.
    #[inline(never)]
    fn new_segment(&self) -> Result<Box<Elements<T, N>, Heap>> {
        let elements =
            Elements { elements: std::array::from_fn(|_| T::free()), free: Self::ALL_FREE, next_free: END };
        Box::try_new_in(elements, self.segments.allocator().clone()).map_err(|_| Error::NoMemory)
    }

    /// Removes and returns an element, whose number can then be reused.
    pub(crate) fn remove(&mut self, number: u32) -> T {
        if let Some(element) = self.few.get_mut(number as usize) {
            self.few_used &= !(1 << number);
            self.len -= 1;
            return replace(element, T::free());
        }
        let (index, place) = (number / N as u32, number as usize % N);
        let Segment::Used(segment) = &mut self.segments[index as usize] else { return T::free() };
        if segment.free == [0; 4] {
            segment.next_free = self.first_free;
            self.first_free = index;
        }
        segment.free[place / 64] |= 1 << (place % 64);
        let element = replace(&mut segment.elements[place], T::free());
        self.len -= 1;
        if segment.free == Self::ALL_FREE {
            let empty = Segment::Empty { next_free: segment.next_free };
            if let Segment::Used(segment) = replace(&mut self.segments[index as usize], empty) {
                self.spare = Some(segment);
            }
        }
        element
    }

    /// Frees the memory that is kept for more elements.
    pub(crate) fn trim(&mut self) {
        self.spare = None;
        if self.len == 0 && self.segments.capacity() + self.few.capacity() > 0 {
            *self = Slab::new(self.segments.allocator().clone());
        }
    }

    /// Frees a segment, and returns whether there was one.
    pub(crate) fn free_one(&mut self) -> bool {
        self.segments.pop().is_some()
    }
}

impl<T: Element, const N: usize> Index<u32> for Slab<T, N> {
    type Output = T;

    #[inline(always)]
    fn index(&self, number: u32) -> &T {
        self.get(number).unwrap_or_else(|| unreachable!("the number is not in use"))
    }
}

impl<T: Element, const N: usize> IndexMut<u32> for Slab<T, N> {
    #[inline(always)]
    fn index_mut(&mut self, number: u32) -> &mut T {
        self.get_mut(number).unwrap_or_else(|| unreachable!("the number is not in use"))
    }
}

#[cfg(all(test, not(loom)))]
#[allow(clippy::unwrap_used, reason = "these are tests")]
mod tests {
    use super::*;

    impl Element for u32 {
        fn free() -> u32 {
            0
        }
    }

    /// The numbering matters, because the broker's handles contain these numbers.
    #[test]
    fn the_lowest_free_number_is_next_with_and_without_a_segment() {
        for len in 3..32 {
            let mut slab = Slab::<u32, 32>::new(Heap::default());
            for number in 0..len {
                assert_eq!(slab.add(100 + number, END), Ok(number));
            }
            for number in [0, len - 1, 1] {
                assert_eq!(slab.remove(number), 100 + number);
            }
            for number in [0, 1, len - 1, len] {
                assert_eq!(slab.add(100 + number, END), Ok(number));
            }
            for number in 0..=len {
                assert_eq!(slab[number], 100 + number);
            }
        }
    }

    #[test]
    fn trim_frees_all_memory_of_an_empty_slab() {
        let heap = Heap::system().unwrap();
        let mut slab = Slab::<u32, 32>::new(heap.clone());
        for len in 1..40 {
            (0..len).for_each(|_| _ = slab.add(1, END).unwrap());
            (0..len).for_each(|number| _ = slab.remove(number));
            slab.trim();
            assert_eq!(heap.bytes(), 0, "after {len} elements");
        }
    }
}
