//! Reading and writing through the caller's pointers.

use crate::error::{Error, Result};
use std::ffi::c_void;
use std::mem::MaybeUninit;
use std::ptr::NonNull;

/// An output parameter that is not NULL. A call validates it before doing any work, and writes it only on success.
pub(super) struct Output<T>(NonNull<T>);

impl<T> Output<T> {
    /// # Safety
    /// The pointer is NULL, or valid for a write until the end of the call.
    pub(super) unsafe fn new(argument: &'static str, pointer: *mut T) -> Result<Output<T>> {
        NonNull::new(pointer).map(Output).ok_or(Error::Misuse(argument, "is NULL"))
    }

    pub(super) fn write(self, value: T) {
        // SAFETY: the caller of `new` has guaranteed that the pointer is valid for a write.
        unsafe { self.0.write(value) };
    }
}

/// # Safety
/// The pointer is NULL, or refers to a `T` until the end of the call.
pub(super) unsafe fn input<'a, T>(argument: &'static str, pointer: *const T) -> Result<&'a T> {
    // SAFETY: as the caller promises.
    unsafe { pointer.as_ref() }.ok_or(Error::Misuse(argument, "is NULL"))
}

/// Returns an input array as a slice. The pointer may be NULL if `count` is 0.
///
/// # Safety
/// The pointer is NULL, or refers to `count` elements until the end of the call.
pub(super) unsafe fn array<'a, T>(
    argument: &'static str,
    pointer: *const T,
    count: usize,
) -> Result<&'a [T]> {
    match (pointer.is_null(), count) {
        (_, 0) => Ok(&[]),
        (true, _) => Err(Error::Misuse(argument, "is NULL")),
        // SAFETY: as the caller promises.
        (false, _) => Ok(unsafe { std::slice::from_raw_parts(pointer, count) }),
    }
}

/// Returns an output array as a slice of uninitialized elements. The pointer may be NULL if `count` is 0.
///
/// # Safety
/// The pointer is NULL, or valid for writes of `count` elements until the end of the call.
pub(super) unsafe fn output_array<'a, T>(
    argument: &'static str,
    pointer: *mut T,
    count: usize,
) -> Result<&'a mut [MaybeUninit<T>]> {
    match (pointer.is_null(), count) {
        (_, 0) => Ok(&mut []),
        (true, _) => Err(Error::Misuse(argument, "is NULL")),
        // SAFETY: as the caller promises.
        (false, _) => Ok(unsafe { std::slice::from_raw_parts_mut(pointer.cast(), count) }),
    }
}

/// Wraps one of the broker's C functions and its `ctx` in a closure.
///
/// # Safety
/// Any thread may call the function with `ctx`, for as long as the result exists.
pub(super) unsafe fn closure(
    function: unsafe extern "C" fn(ctx: *mut c_void),
    ctx: *mut c_void,
) -> impl Fn() + Send + Sync + 'static {
    struct Context(*mut c_void);
    // SAFETY: as the caller promises.
    unsafe impl Send for Context {}
    // SAFETY: as above.
    unsafe impl Sync for Context {}

    let ctx = Context(ctx);
    move || {
        let Context(ctx) = &ctx;
        // SAFETY: as above.
        unsafe { function(*ctx) };
    }
}

/// A struct that begins with `struct_size`, the size that the caller was compiled with, and may grow at its end.
///
/// # Safety
/// The type is `repr(C)`, its first field is a `usize`, and all fields may be 0.
pub(super) unsafe trait Growing: Copy {
    /// The offset at which the last field ends. Compute it with `end_of!`.
    const END: usize;

    /// Asserts that the struct has no trailing padding. An older caller's `struct_size` would cover that padding, so a
    /// field that is later added there would be read from uninitialized bytes.
    const HAS_NO_PADDING_AT_END: () =
        assert!(Self::END == size_of::<Self>(), "the last field must end the struct");
}

/// Returns the offset at which a field of `Self` ends.
macro_rules! end_of {
    ($field:ident) => {
        std::mem::offset_of!(Self, $field) + $crate::ffi::arguments::size_of_field(|it: &Self| &it.$field)
    };
}
pub(super) use end_of;

pub(super) const fn size_of_field<T, F>(_: fn(&T) -> &F) -> usize {
    size_of::<F>()
}

/// Copies the caller's options. Fields that the caller's version of the struct lacks are 0, as are all fields for NULL.
///
/// # Safety
/// The pointer is NULL, or refers to a struct of the size in its first field.
pub(super) unsafe fn options<T: Growing>(pointer: *const T) -> Result<T> {
    // SAFETY: by `Growing`, all fields may be 0.
    let mut options = unsafe { std::mem::zeroed::<T>() };
    if pointer.is_null() {
        return Ok(options);
    }
    let size = struct_size(pointer)?;
    let known = size.min(size_of::<T>());
    // SAFETY: the caller's struct has `size` bytes, and `options` has room for `known`.
    unsafe { std::ptr::copy_nonoverlapping(pointer.cast::<u8>(), (&raw mut options).cast(), known) };
    // SAFETY: as above.
    let unknown = unsafe { std::slice::from_raw_parts(pointer.cast::<u8>().add(known), size - known) };
    if unknown.iter().any(|byte| *byte != 0) {
        return Err(Error::Misuse(
            "options",
            "sets an option that this version of the library does not have; zero-initialise the struct and set \
             struct_size to its sizeof, or upgrade the library",
        ));
    }
    Ok(options)
}

/// An output parameter for a `Growing` struct, of which only the caller's `struct_size` bytes are written.
pub(super) struct GrowingOutput<T> {
    pointer: *mut T,
    size: usize,
}

impl<T: Growing> GrowingOutput<T> {
    /// # Safety
    /// The pointer is NULL, or valid until the end of the call for a struct of the size in its first field.
    pub(super) unsafe fn new(pointer: *mut T) -> Result<GrowingOutput<T>> {
        if pointer.is_null() {
            return Err(Error::Misuse("out", "is NULL"));
        }
        Ok(GrowingOutput { pointer, size: struct_size(pointer)? })
    }

    /// Writes all fields but `struct_size`. Fields that this library does not know become 0.
    pub(super) fn write(self, value: &T) {
        let first = size_of::<usize>();
        let known = self.size.min(size_of::<T>());
        let to = self.pointer.cast::<u8>();
        // SAFETY: the caller of `new` has guaranteed that the struct has `size` bytes, and `struct_size` has checked
        // that `size` exceeds `first`.
        unsafe {
            std::ptr::copy_nonoverlapping(
                (&raw const *value).cast::<u8>().add(first),
                to.add(first),
                known - first,
            );
            to.add(known).write_bytes(0, self.size - known);
        }
    }
}

fn struct_size<T: Growing>(pointer: *const T) -> Result<usize> {
    let () = T::HAS_NO_PADDING_AT_END;
    // SAFETY: `options` and `GrowingOutput::new` require a struct that begins with its size, and have excluded NULL.
    let size = unsafe { pointer.cast::<usize>().read() };
    // No version of any struct has a size outside this range, so such a value means that the field was not set.
    if (size_of::<usize>() * 2..4096).contains(&size) {
        Ok(size)
    } else {
        let expected = "sizeof the struct, so set it before the call, even in a struct that receives results";
        Err(Error::Invalid { argument: "struct_size", value: size as i128, expected })
    }
}
