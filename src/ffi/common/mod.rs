//! The declarations that all parts of the C API share.

mod allocator;
mod errors;
mod version;

pub use allocator::qc_allocator;
pub(super) use errors::fail;
pub use errors::qc_status;
