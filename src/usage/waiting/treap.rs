//! The search tree that holds a tracker's requests, ordered by ticket (a request's sequence number) and thus by age.
//!
//! Small requests may overtake large ones, so a release has to find the oldest request that fits. With a linked list,
//! that would scan thousands of blocked producers under the tracker's lock. This is an augmented tree instead, like an
//! interval tree: each node also stores the merged [`Keys`] of its subtree, so a search by one key takes O(log n)
//! expected time. Callers allocate and free the nodes, so that the broker's allocator never runs under the lock.
//!
//! # Invariants
//! 1. The tree is a treap: a binary search tree by `ticket`, and a max-heap by `priority`.
//! 2. A node's `merged` combines its own keys with those of all its descendants.

use super::keys::Keys;
use crate::error::{Error, Result};
use crate::memory::Heap;
use allocator_api2::boxed::Box;
use std::hash::BuildHasher;

pub(in crate::usage) struct Treap<T>(Option<Box<Node<T>, Heap>>);

#[repr(C)] // Keeps the fields that a search reads together, at the start of the node.
pub(in crate::usage) struct Node<T> {
    pub ticket: u64,
    older: Treap<T>,
    newer: Treap<T>,
    merged: Keys,
    pub keys: Keys,
    pub value: T,
}

impl<T> Node<T> {
    pub fn new(ticket: u64, keys: Keys, value: T, heap: &Heap) -> Result<Box<Node<T>, Heap>> {
        let node = Node { ticket, older: Treap::EMPTY, newer: Treap::EMPTY, merged: keys, keys, value };
        Box::try_new_in(node, heap.clone()).map_err(|_| Error::NoMemory)
    }

    /// Returns the node's heap priority. Hashing the ticket makes the priority pseudo-random, which keeps the tree
    /// balanced.
    fn priority(&self) -> u64 {
        foldhash::quality::FixedState::default().hash_one(self.ticket)
    }

    fn side(&mut self, ticket: u64) -> &mut Treap<T> {
        if ticket < self.ticket { &mut self.older } else { &mut self.newer }
    }

    fn merge_keys(&mut self) {
        self.merged = self.keys.merge(self.older.merged()).merge(self.newer.merged());
    }
}

impl<T> Default for Treap<T> {
    fn default() -> Self {
        Treap::EMPTY
    }
}

impl<T> Treap<T> {
    pub const EMPTY: Treap<T> = Treap(None);

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The merged keys of all nodes.
    pub fn merged(&self) -> Keys {
        self.0.as_ref().map_or(Keys::NONE, |node| node.merged)
    }

    /// Returns the oldest node whose keys meet `condition`. The condition must also hold for any merged keys that
    /// include a matching node, or the search would skip that subtree.
    pub fn oldest(&self, condition: impl Fn(&Keys) -> bool + Copy) -> Option<&Node<T>> {
        self.oldest_from(0, condition)
    }

    /// Like `oldest`, but ignores nodes whose ticket is less than `ticket`.
    pub fn oldest_from(&self, ticket: u64, condition: impl Fn(&Keys) -> bool + Copy) -> Option<&Node<T>> {
        let node = self.0.as_deref().filter(|node| condition(&node.merged))?;
        if node.ticket >= ticket {
            if let Some(older) = node.older.oldest_from(ticket, condition) {
                return Some(older);
            }
            if condition(&node.keys) {
                return Some(node);
            }
        }
        node.newer.oldest_from(ticket, condition)
    }

    pub fn newest(&self, condition: impl Fn(&Keys) -> bool + Copy) -> Option<&Node<T>> {
        let node = self.0.as_deref().filter(|node| condition(&node.merged))?;
        let own = || condition(&node.keys).then_some(node);
        node.newer.newest(condition).or_else(own).or_else(|| node.older.newest(condition))
    }

    /// The node with this ticket, or else the next newer one.
    pub fn first_from(&self, ticket: u64) -> Option<&Node<T>> {
        let node = self.0.as_deref()?;
        match node.ticket.cmp(&ticket) {
            std::cmp::Ordering::Less => node.newer.first_from(ticket),
            std::cmp::Ordering::Equal => Some(node),
            std::cmp::Ordering::Greater => node.older.first_from(ticket).or(Some(node)),
        }
    }

    pub fn get(&self, ticket: u64) -> Option<&Node<T>> {
        self.first_from(ticket).filter(|node| node.ticket == ticket)
    }

    pub fn insert(&mut self, mut new: Box<Node<T>, Heap>) {
        match &mut self.0 {
            Some(node) if node.priority() > new.priority() => {
                node.merged = node.merged.merge(new.keys);
                node.side(new.ticket).insert(new);
            }
            root => {
                (new.older, new.newer) = Treap(root.take()).split(new.ticket);
                new.merge_keys();
                *root = Some(new);
            }
        }
    }

    /// Changes the keys of a node, and returns the old ones.
    pub fn change_keys(&mut self, ticket: u64, change: impl FnOnce(&mut Keys)) -> Option<Keys> {
        self.at(ticket, |subtree| {
            let node = subtree.0.as_deref_mut()?;
            let old = node.keys;
            change(&mut node.keys);
            node.merge_keys();
            Some(old)
        })
    }

    pub fn remove(&mut self, ticket: u64) -> Option<Box<Node<T>, Heap>> {
        self.at(ticket, |subtree| {
            let mut node = subtree.0.take()?;
            *subtree = node.older.take().join(node.newer.take());
            Some(node)
        })
    }

    /// Calls `change` on the subtree whose root has this ticket, or on an empty one if there is no such node. It then
    /// updates the merged keys of the ancestors.
    fn at<R>(&mut self, ticket: u64, change: impl FnOnce(&mut Treap<T>) -> R) -> R {
        let Some(node) = self.0.as_deref_mut().filter(|node| node.ticket != ticket) else {
            return change(self);
        };
        let side = node.side(ticket);
        let before = side.merged();
        let result = side.at(ticket, change);
        if side.merged() != before {
            node.merge_keys();
        }
        result
    }

    fn take(&mut self) -> Treap<T> {
        Treap(self.0.take())
    }

    fn with_root(mut node: Box<Node<T>, Heap>) -> Treap<T> {
        node.merge_keys();
        Treap(Some(node))
    }

    /// Splits the tree into the nodes that are older than `ticket`, and the rest.
    fn split(self, ticket: u64) -> (Treap<T>, Treap<T>) {
        let Some(mut node) = self.0 else { return (Treap::EMPTY, Treap::EMPTY) };
        let (older, newer) = node.side(ticket).take().split(ticket);
        if ticket < node.ticket {
            node.older = newer;
            (older, Treap::with_root(node))
        } else {
            node.newer = older;
            (Treap::with_root(node), newer)
        }
    }

    fn join(self, newer: Treap<T>) -> Treap<T> {
        match (self.0, newer.0) {
            (None, node) | (node, None) => Treap(node),
            (Some(mut old), Some(new)) if old.priority() > new.priority() => {
                old.newer = old.newer.take().join(Treap(Some(new)));
                Treap::with_root(old)
            }
            (old, Some(mut new)) => {
                new.older = Treap(old).join(new.older.take());
                Treap::with_root(new)
            }
        }
    }
}

/// A list of removed nodes, which are freed when the list is dropped. The list links the nodes to each other, so it
/// never allocates.
pub(in crate::usage) struct Removed<T>(Treap<T>);

impl<T> Default for Removed<T> {
    fn default() -> Self {
        Removed(Treap::EMPTY)
    }
}

impl<T> Removed<T> {
    pub fn push(&mut self, mut node: Box<Node<T>, Heap>) {
        node.older = self.0.take();
        self.0 = Treap(Some(node));
    }
}

impl<T> Drop for Removed<T> {
    /// Frees the nodes in a loop, because the generated destructor would recurse once per node.
    fn drop(&mut self) {
        while let Treap(Some(mut node)) = self.0.take() {
            self.0 = node.older.take();
        }
    }
}

#[cfg(all(test, not(loom)))]
impl<T> Treap<T> {
    pub fn depth(&self) -> usize {
        self.0.as_ref().map_or(0, |node| 1 + node.older.depth().max(node.newer.depth()))
    }
}
