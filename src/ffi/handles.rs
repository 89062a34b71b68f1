//! The object behind a C handle such as `qc_history *`, and the checks around every call.
//!
//! Each object begins with a state, and with a tag that identifies its type and that `destroy` sets to 0. A call
//! therefore detects most misuse: NULL, a destroyed object, an object of another type, two threads at once, or a call
//! from inside a callback. The detection is not guaranteed, because freed memory can contain anything.

use super::common::{fail, qc_status};
use crate::error::{Error, Result};
use crate::memory::Heap;
use crate::sync::{AtomicU32, Ordering::*};
use allocator_api2::boxed::Box;
use std::cell::UnsafeCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A type that C programs know by name only, and the Rust type behind it.
pub(super) trait Opaque: 'static {
    type Value;
    /// The data that other threads may read during a call, such as statistics.
    type Published: Default;
    /// Identifies the type, so it must be unique.
    const TAG: u32;
    /// Updates the statistics at the end of a call.
    fn publish(value: &Self::Value, published: &Self::Published);
}

// The fields that every call reads come first, so that they share a cache line.
#[repr(C, align(64))]
pub(super) struct Object<O: Opaque> {
    tag: AtomicU32,
    state: AtomicU32,
    published: O::Published,
    value: UnsafeCell<O::Value>,
    heap: Heap,
}

/// The value of `Object::state` between calls.
const IDLE: u32 = 0;
/// A call with exclusive access is in progress.
const BUSY: u32 = 1;
/// A call has panicked.
const BROKEN: u32 = 2;

const IN_USE: &str = "is in use by another thread, or by the caller of this callback; use it from one thread at a \
                      time, and from a callback, post a task instead";

/// Creates an object, and returns the pointer for the caller.
#[inline(always)]
pub(super) fn create<O: Opaque>(value: O::Value, heap: &Heap) -> Result<*mut O> {
    // Allocate first, so that the object is built in place instead of being copied there.
    let memory = Box::try_new_uninit_in(heap.clone()).map_err(|_| Error::NoMemory)?;
    let object = Object::<O> {
        tag: AtomicU32::new(O::TAG),
        state: AtomicU32::new(IDLE),
        published: O::Published::default(),
        value: UnsafeCell::new(value),
        heap: heap.clone(),
    };
    let mut object = Box::write(memory, object);
    let Object { value, published, .. } = &mut *object;
    O::publish(value.get_mut(), published);
    Ok(Box::into_raw_with_allocator(object).0.cast())
}

/// Finds the object behind a pointer.
///
/// # Safety
/// The pointer is NULL, or `create` returned it and `destroy` has not been called.
#[inline(always)]
unsafe fn find<'a, O: Opaque>(argument: &'static str, pointer: *const O) -> Result<&'a Object<O>> {
    // SAFETY: the caller guarantees the pointer, and the tag shows that it refers to this type of object.
    unsafe {
        check_tag(argument, pointer, |tag| tag == O::TAG)?;
        Ok(&*pointer.cast::<Object<O>>())
    }
}

/// Checks that a pointer refers to a live object of the expected type.
///
/// # Safety
/// The pointer is NULL, or refers to an object that begins with a tag. If it does not, the tag usually shows that.
#[inline(always)]
pub(super) unsafe fn check_tag<T>(
    argument: &'static str,
    pointer: *const T,
    is_expected: impl FnOnce(u32) -> bool,
) -> Result<()> {
    if pointer.is_null() {
        return Err(misuse(
            argument,
            "is NULL; create it first, and in C++, do not use an object that was moved from, or a \
             reservation that was refused or is empty",
        ));
    }
    if !pointer.addr().is_multiple_of(64) {
        return Err(misuse(
            argument,
            "is not a pointer from this library; pass the one that its create function wrote",
        ));
    }
    // SAFETY: the caller guarantees that the object begins with a tag, and the pointer is aligned.
    if is_expected(unsafe { &*pointer.cast::<AtomicU32>() }.load(Relaxed)) {
        Ok(())
    } else {
        Err(misuse(
            argument,
            "was destroyed, or is an object of another type; check its lifetime and any casts",
        ))
    }
}

/// This is a separate, cold function so that the compiler keeps it off the path of valid calls.
#[cold]
fn misuse(argument: &'static str, problem: &'static str) -> Error {
    Error::Misuse(argument, problem)
}

/// Runs a call that needs no exclusive access to an object, and converts its error or panic to a status.
#[inline(always)]
pub(super) fn call(body: impl FnOnce() -> Result<()>) -> qc_status {
    match catch_unwind(AssertUnwindSafe(body)) {
        Ok(Ok(())) => qc_status::QC_OK,
        Ok(Err(error)) => fail(error),
        Err(_) => fail(Error::Internal),
    }
}

/// Runs a call on an object that only one thread may use at a time.
///
/// # Safety
/// See `find`. No other thread uses the object meanwhile, except to read its statistics.
#[inline(always)]
pub(super) unsafe fn call_alone<O: Opaque>(
    argument: &'static str,
    pointer: *mut O,
    body: impl FnOnce(&mut O::Value) -> Result<()>,
) -> qc_status {
    // SAFETY: as the caller promises.
    unsafe { call_and_publish(argument, pointer, true, body) }
}

/// Runs a read-only call like `call_alone`, but does not publish the statistics afterwards.
///
/// # Safety
/// See `call_alone`.
#[inline(always)]
pub(super) unsafe fn read_alone<O: Opaque>(
    argument: &'static str,
    pointer: *mut O,
    body: impl FnOnce(&O::Value) -> Result<()>,
) -> qc_status {
    // SAFETY: as the caller promises.
    unsafe { call_and_publish(argument, pointer, false, |value| body(value)) }
}

/// # Safety
/// See `call_alone`.
#[inline(always)]
unsafe fn call_and_publish<O: Opaque>(
    argument: &'static str,
    pointer: *mut O,
    is_change: bool,
    body: impl FnOnce(&mut O::Value) -> Result<()>,
) -> qc_status {
    // SAFETY: as the caller promises.
    let object = match unsafe { find(argument, pointer) } {
        Ok(object) => object,
        Err(error) => return fail(error),
    };
    // Use a load and a store, because an atomic exchange would cost more than the rest of this function.
    match object.state.load(Relaxed) {
        IDLE => object.state.store(BUSY, Relaxed),
        BROKEN => return fail(Error::Internal),
        _ => return fail(misuse(argument, IN_USE)),
    }
    // SAFETY: the caller guarantees that no other thread uses the object, and no outer call on this thread does,
    // because the state was `IDLE`.
    let value = unsafe { &mut *object.value.get() };
    let result = catch_unwind(AssertUnwindSafe(|| match body(value) {
        Ok(()) => qc_status::QC_OK,
        Err(error) => fail(error),
    }));
    let Ok(status) = result else {
        object.state.store(BROKEN, Relaxed);
        return fail(Error::Internal);
    };
    if is_change {
        // SAFETY: as above; the exclusive reference is gone.
        O::publish(unsafe { &*object.value.get() }, &object.published);
    }
    object.state.store(IDLE, Relaxed);
    status
}

/// Finds an object that all threads may use at the same time.
///
/// # Safety
/// See `find`. The reference ends before any of the broker's code runs that may destroy the object.
#[inline(always)]
pub(super) unsafe fn shared<'a, O: Opaque<Value: Sync>>(
    argument: &'static str,
    pointer: *const O,
) -> Result<&'a O::Value> {
    // SAFETY: as the caller promises.
    let object = unsafe { find(argument, pointer) }?;
    // SAFETY: nobody has an exclusive reference, as `call_alone` is not used for such objects.
    Ok(unsafe { &*object.value.get() })
}

/// Returns the statistics of an object. Any thread may call it, also while another thread uses the object.
///
/// # Safety
/// See `find`.
pub(super) unsafe fn published<'a, O: Opaque>(
    argument: &'static str,
    pointer: *const O,
) -> Result<&'a O::Published> {
    // SAFETY: as the caller promises.
    unsafe { find(argument, pointer) }.map(|object| &object.published)
}

/// Returns the memory that an object uses. Any thread may call it.
///
/// # Safety
/// See `find`.
pub(super) unsafe fn bytes<O: Opaque>(argument: &'static str, pointer: *const O) -> Result<u64> {
    // SAFETY: as the caller promises.
    unsafe { find(argument, pointer) }.map(|object| object.heap.bytes())
}

/// Destroys an object, and ignores NULL. After any other misuse, it destroys nothing, and sets `qc_last_error`.
///
/// # Safety
/// See `find`. Nobody uses the pointer any more.
pub(super) unsafe fn destroy<O: Opaque>(argument: &'static str, pointer: *mut O) {
    if pointer.is_null() {
        return;
    }
    // SAFETY: as the caller promises.
    let heap = unsafe { find(argument, pointer) }.and_then(|object| {
        if object.state.load(Relaxed) == BUSY {
            return Err(Error::Misuse(argument, IN_USE));
        }
        object.tag.store(0, Relaxed);
        Ok(object.heap.clone())
    });
    match heap {
        Ok(heap) => {
            // SAFETY: `create` got the pointer from a box in this heap. The tag was still there, so nobody
            // has destroyed it.
            let object = unsafe { Box::from_raw_in(pointer.cast::<Object<O>>(), heap) };
            // The value of a broken object may panic again.
            call(|| Ok(drop(object)));
        }
        Err(error) => _ = fail(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sync::AtomicU64;
    use qc_status::*;

    struct Number(());

    impl Opaque for Number {
        type Value = u64;
        type Published = AtomicU64;
        const TAG: u32 = 1;
        fn publish(value: &u64, published: &AtomicU64) {
            published.store(*value, Relaxed);
        }
    }

    struct Other(());

    impl Opaque for Other {
        type Value = u64;
        type Published = ();
        const TAG: u32 = 2;
        fn publish(_: &u64, (): &()) {}
    }

    fn number() -> *mut Number {
        create(7, &Heap::default()).expect("memory")
    }

    fn set(pointer: *mut Number, to: u64) -> qc_status {
        // SAFETY: the tests use their objects from one thread, or break the rule that is tested.
        unsafe { call_alone("number", pointer, |value| Ok(*value = to)) }
    }

    #[test]
    fn wrong_pointers_are_misuse() {
        let number = number();
        assert_eq!(set(std::ptr::null_mut(), 1), QC_ERR_MISUSE);
        assert_eq!(set(number.wrapping_byte_add(1), 1), QC_ERR_MISUSE);
        // SAFETY: the object exists; its type is wrong.
        let other = unsafe { call_alone("other", number.cast::<Other>(), |_| Ok(())) };
        assert_eq!(other, QC_ERR_MISUSE);
        // SAFETY: destroyed once, used no more.
        unsafe { destroy("number", number) };
    }

    #[test]
    fn a_call_inside_a_call_is_misuse_but_statistics_can_be_read() {
        let number = number();
        // SAFETY: the inner calls are refused before they touch the value.
        let outer = unsafe {
            call_alone("number", number, |value| {
                *value = 8;
                assert_eq!(set(number, 9), QC_ERR_MISUSE);
                destroy("number", number);
                assert_eq!(published("number", number).map(|published| published.load(Relaxed)), Ok(7));
                Ok(())
            })
        };
        assert_eq!(outer, QC_OK);
        // SAFETY: the object still exists, since `destroy` was refused.
        unsafe {
            assert_eq!(published("number", number).map(|published| published.load(Relaxed)), Ok(8));
            destroy("number", number);
        }
    }

    #[test]
    fn after_a_panic_only_destroy_works() {
        let number = number();
        // SAFETY: one thread, an object that exists.
        assert_eq!(unsafe { call_alone("number", number, |_| panic!("a bug")) }, QC_ERR_INTERNAL);
        assert_eq!(set(number, 1), QC_ERR_INTERNAL);
        // SAFETY: destroyed once, used no more.
        unsafe { destroy("number", number) };
    }
}
