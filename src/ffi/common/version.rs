//! The version of the loaded library.

/// Returns the version of the loaded library, as major << 16 | minor << 8 | patch. Compare it with QC_VERSION, the
/// version that you compiled with. Any thread may call it.
#[unsafe(no_mangle)]
pub extern "C" fn qc_version() -> u32 {
    const fn number(text: &str) -> u32 {
        let (mut number, mut at) = (0, 0);
        while at < text.len() {
            number = number * 10 + (text.as_bytes()[at] - b'0') as u32;
            at += 1;
        }
        number
    }
    const VERSION: u32 = number(env!("CARGO_PKG_VERSION_MAJOR")) << 16
        | number(env!("CARGO_PKG_VERSION_MINOR")) << 8
        | number(env!("CARGO_PKG_VERSION_PATCH"));
    VERSION
}
