//! Tells the ThreadSanitizer of a host how this library orders threads.
//!
//! The library is not instrumented, so the sanitizer sees its allocations and callbacks, but not its locks and atomics.

type Annotation = Option<unsafe extern "C" fn(address: *const ())>;

/// A function of the sanitizer, if the process has it. Stable Rust has weak symbols only in assembly.
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"), not(any(test, miri))))]
macro_rules! weak {
    ($name:literal) => {{
        let address: *const ();
        // SAFETY: the instructions read an entry of the global offset table, which never changes. It is 0, or the address of
        // a function that `<sanitizer/tsan_interface.h>` declares with this type.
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

/// Our own tests are instrumented, and annotations would hide their faults.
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

/// What this thread has done happens before what a thread does after a later `acquire` of the same object.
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
        // SAFETY: the sanitizer uses the address only as a name.
        unsafe { annotation(std::ptr::from_ref(object).cast()) };
    }
}
