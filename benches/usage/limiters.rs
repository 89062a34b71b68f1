//! The contenders of `semaphore.rs`. Each value is a producer's handle to the memory of its queue.

use queuecore::usage::{Options, Reservation, Usage};
use queuecore::{Heap, Shared};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub trait Limiter: Clone + Send + Sync + 'static {
    /// Releases its bytes when it is dropped.
    type Permit: Send;
    fn take(&self, bytes: u32) -> impl Future<Output = Self::Permit> + Send;
}

pub fn tracker(limit: u64, parent: Option<&Shared<Usage>>) -> Shared<Usage> {
    Usage::new(Options { limit, parent: parent.cloned(), ..Options::default() }, &Heap::default())
        .expect("memory")
}

pub fn semaphore(limit: u64) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(limit as usize))
}

#[derive(Clone)]
pub struct Acquire(pub Shared<Usage>);

impl Limiter for Acquire {
    type Permit = Reservation<'static>;
    async fn take(&self, bytes: u32) -> Self::Permit {
        self.0.acquire_owned(bytes.into()).await.expect("memory")
    }
}

#[derive(Clone)]
pub struct Admit(pub Shared<Usage>);

impl Limiter for Admit {
    type Permit = Reservation<'static>;
    async fn take(&self, bytes: u32) -> Self::Permit {
        self.0.admit_owned(bytes.into()).await.expect("memory")
    }
}

impl Limiter for Arc<Semaphore> {
    type Permit = OwnedSemaphorePermit;
    async fn take(&self, bytes: u32) -> Self::Permit {
        self.clone().acquire_many_owned(bytes).await.expect("permits")
    }
}

/// Two levels, acquired in order.
impl<First: Limiter, Second: Limiter> Limiter for (First, Second) {
    type Permit = (First::Permit, Second::Permit);
    async fn take(&self, bytes: u32) -> Self::Permit {
        (self.0.take(bytes).await, self.1.take(bytes).await)
    }
}

/// Counts the bytes of a queue without a limit, for which a semaphore would be needless work.
#[derive(Clone, Default)]
pub struct Gauge(Arc<crossbeam_utils::CachePadded<AtomicU64>>);

pub struct Counted {
    gauge: Gauge,
    bytes: u64,
}

impl Limiter for Gauge {
    type Permit = Counted;
    async fn take(&self, bytes: u32) -> Counted {
        self.0.fetch_add(bytes.into(), Relaxed);
        Counted { gauge: self.clone(), bytes: bytes.into() }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.gauge.0.fetch_sub(self.bytes, Relaxed);
    }
}
