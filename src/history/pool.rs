//! Elements with numbers, in segments that are freed when they are empty. Free numbers are used again.

use crate::error::{Error, Result};
use crate::memory::{Heap, reserve};
use allocator_api2::{boxed::Box, vec::Vec};
use std::mem::replace;
use std::ops::{Index, IndexMut};

/// The end of the list of segments with free numbers.
const END: u32 = u32::MAX;

#[inline(always)]
fn count_step() {
    #[cfg(all(test, not(loom)))]
    super::tests::STEPS.with(|steps| steps.update(|steps| steps + 1));
}

pub(super) trait Element: Sized {
    /// What a free number stands for.
    const FREE: Self;
}

/// A segment has `N` elements: 256, or a power of 2 below 64.
pub(super) struct Pool<T, const N: usize> {
    segments: Vec<Segment<T, N>, Heap>,
    /// The first segment with a free number.
    first_free: u32,
    len: u32,
    /// An empty segment, so that an element that comes and goes allocates nothing.
    spare: Option<Box<Elements<T, N>, Heap>>,
}

/// Two words, since a large history has many of them.
enum Segment<T, const N: usize> {
    /// All numbers are free, and there is no memory for them.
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

impl<T: Element, const N: usize> Pool<T, N> {
    const ALL_FREE: [u64; 4] = if N == 256 { [u64::MAX; 4] } else { [(1 << N) - 1, 0, 0, 0] };

    pub(super) fn new(heap: Heap) -> Self {
        Pool { segments: Vec::new_in(heap), first_free: END, len: 0, spare: None }
    }

    /// The element with a number that is or was in use. `None` if its segment has no memory.
    #[inline(always)]
    pub(super) fn get(&self, number: u32) -> Option<&T> {
        count_step();
        match self.segments.get(number as usize / N)? {
            Segment::Used(segment) => Some(&segment.elements[number as usize % N]),
            Segment::Empty { .. } => None,
        }
    }

    #[inline(always)]
    pub(super) fn get_mut(&mut self, number: u32) -> Option<&mut T> {
        count_step();
        match self.segments.get_mut(number as usize / N)? {
            Segment::Used(segment) => Some(&mut segment.elements[number as usize % N]),
            Segment::Empty { .. } => None,
        }
    }

    /// Stores an element, and returns its number, which is less than `limit`.
    pub(super) fn add(&mut self, element: T, limit: u32) -> Result<u32> {
        if self.first_free == END {
            let number = self.segments.len() as u32;
            if (number + 1) * N as u32 > limit {
                return Err(Error::Full { limit: "the largest number of chunks", value: limit.into() });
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

    /// Not inlined, since it takes much of the stack.
    #[inline(never)]
    fn new_segment(&self) -> Result<Box<Elements<T, N>, Heap>> {
        let elements = Elements { elements: [const { T::FREE }; N], free: Self::ALL_FREE, next_free: END };
        Box::try_new_in(elements, self.segments.allocator().clone()).map_err(|_| Error::NoMemory)
    }

    /// Takes an element out. Its number can be used again.
    pub(super) fn remove(&mut self, number: u32) -> T {
        let (index, place) = (number / N as u32, number as usize % N);
        let Segment::Used(segment) = &mut self.segments[index as usize] else { return T::FREE };
        if segment.free == [0; 4] {
            segment.next_free = self.first_free;
            self.first_free = index;
        }
        segment.free[place / 64] |= 1 << (place % 64);
        let element = replace(&mut segment.elements[place], T::FREE);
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
    pub(super) fn trim(&mut self) {
        self.spare = None;
        if self.len == 0 && !self.segments.is_empty() {
            *self = Pool::new(self.segments.allocator().clone());
        }
    }

    /// Frees a segment, and returns whether there was one.
    pub(super) fn free_one(&mut self) -> bool {
        self.segments.pop().is_some()
    }
}

impl<T: Element, const N: usize> Index<u32> for Pool<T, N> {
    type Output = T;

    #[inline(always)]
    fn index(&self, number: u32) -> &T {
        self.get(number).unwrap_or_else(|| unreachable!("the number is not in use"))
    }
}

impl<T: Element, const N: usize> IndexMut<u32> for Pool<T, N> {
    #[inline(always)]
    fn index_mut(&mut self, number: u32) -> &mut T {
        self.get_mut(number).unwrap_or_else(|| unreachable!("the number is not in use"))
    }
}
