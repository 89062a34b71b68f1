//! Tells ThreadSanitizer how this library synchronizes threads, if the broker is built with that sanitizer.
//!
//! The library is not instrumented, so the sanitizer sees its allocations and callbacks, but not its locks and atomics.

type Annotation = Option<unsafe extern "C" fn(address: *const ())>;

/// Returns a function of the sanitizer, or `None` if the process does not have it. This uses assembly, because stable
/// Rust has no other way to declare a weak symbol.
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"), not(any(test, miri))))]
macro_rules! weak {
    ($name:literal) => {{
        let address: *const ();
        // SAFETY: the instructions read an entry of the global offset table, which never changes. It is 0, or the
        // address of a function that `<sanitizer/tsan_interface.h>` declares with this type.
        unsafe {
            #[cfg(target_arch = "x86_64")]
            std::arch::asm!(concat!(".weak ", $name, "\n mov {0}, qword ptr [rip + ", $name, "@GOTPCREL]"),
                out(reg) address, options(pure, nomem, nostack, preserves_flags));
            #[cfg(target_arch = "aarch64")]
            std::arch::asm!(concat!(".weak ", $name, "\n adrp {0}, :got:", $name, "\n ldr {0}, [{0}, :got_lo12:", $name, "]"),
                out(reg) address, options(pure, nomem, nostack, preserves_flags));
            std::mem::transmute::<*const (), Annotation>(address)
        }
    }};
}

/// Annotations are disabled here. In particular, our own tests are instrumented, so annotations would hide their races.
#[cfg(not(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    not(any(test, miri))
)))]
macro_rules! weak {
    ($name:literal) => {
        Annotation::None
    };
}

#[inline(always)]
pub(crate) fn is_active() -> bool {
    weak!("__tsan_release").is_some()
}

/// Tells the sanitizer that this thread's earlier accesses happen before those that follow any later `acquire` of the
/// same object.
#[inline(always)]
pub(crate) fn release<T>(object: &T) {
    annotate(weak!("__tsan_release"), object);
}

#[inline(always)]
pub(crate) fn acquire<T>(object: &T) {
    annotate(weak!("__tsan_acquire"), object);
}

#[inline(always)]
fn annotate<T>(annotation: Annotation, object: &T) {
    if let Some(annotation) = annotation {
        // SAFETY: the sanitizer uses the address only as an identifier, and never dereferences it.
        unsafe { annotation(std::ptr::from_ref(object).cast()) };
    }
}
