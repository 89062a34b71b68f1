//! A body that counts its lives, and a store.

use queuecore::owning::{self, Store};
use queuecore::usage::{Options, Usage};
use queuecore::{Heap, Shared};
use std::collections::BTreeSet;
use std::sync::Arc;

pub const MESSAGE_BYTES: usize = 100;

pub type Group = owning::Group<Journal>;
pub type Page = owning::Page<Body, DiskError>;

#[derive(PartialEq, Debug)]
pub struct DiskError;

pub struct Body {
    pub sequence: u64,
    _life: Arc<()>,
}

/// Each body has a clone of the inner pointer.
#[derive(Clone, Default)]
#[allow(clippy::redundant_allocation, reason = "clones of this must not count as bodies")]
pub struct Lives(Arc<Arc<()>>);

impl Lives {
    pub fn body(&self, sequence: u64) -> Body {
        Body { sequence, _life: Arc::clone(&*self.0) }
    }

    pub fn count(&self) -> usize {
        Arc::strong_count(&*self.0) - 1
    }
}

pub struct Journal {
    pub rows: BTreeSet<u64>,
    pub lives: Lives,
    pub on_read: Read,
    pub deferred: Vec<Page>,
}

pub type Read = fn(&mut Journal, &mut Page) -> Result<(), DiskError>;

impl Journal {
    pub fn new(lives: &Lives) -> Journal {
        Journal { rows: BTreeSet::new(), lives: lives.clone(), on_read: Journal::fill, deferred: Vec::new() }
    }

    pub fn fill(&mut self, page: &mut Page) -> Result<(), DiskError> {
        for &sequence in self.rows.range(page.range()) {
            if !page.add(sequence, MESSAGE_BYTES, self.lives.body(sequence)) {
                break;
            }
        }
        Ok(())
    }

    pub fn defer(&mut self, page: &mut Page) -> Result<(), DiskError> {
        let mut page = page.defer();
        self.fill(&mut page)?;
        Ok(self.deferred.push(page))
    }
}

impl Store for Journal {
    type Body = Body;
    type Error = DiskError;

    fn read(&mut self, page: &mut Page) -> Result<(), DiskError> {
        (self.on_read)(self, page)
    }
}

pub fn tracker(limit: u64) -> Shared<Usage> {
    Usage::new(Options { limit, ..Options::default() }, &Heap::default()).unwrap()
}
