//! Values in the order of their tickets, which finds the oldest one whose [`Keys`] meet a condition in O(log n).
//!
//! It is a treap in which each node has the merged keys of its subtree. Callers allocate and free the nodes, so the host's
//! allocator never runs under the lock of a treap.

use super::keys::Keys;
use crate::error::{Error, Result};
use crate::memory::Heap;
use allocator_api2::boxed::Box;
use std::hash::BuildHasher;

pub(in crate::usage) struct Treap<T>(Option<Box<Node<T>, Heap>>);

#[repr(C)] // What a search reads comes first.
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

    /// A node's priority is above those of its children. Since it looks random, the treap is balanced.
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

    /// The oldest node whose keys meet a condition. Merged keys must meet it if one of their nodes does.
    pub fn oldest(&self, condition: impl Fn(&Keys) -> bool + Copy) -> Option<&Node<T>> {
        self.oldest_from(0, condition)
    }

    /// The same among the nodes from a ticket on.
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

    /// Changes the subtree whose root has a ticket, which is empty if there is none. Then merges the keys above it again.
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

    /// The nodes that are older than a ticket, and the others.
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

/// Keeps removed nodes until it is dropped. It links them to each other, so it never allocates.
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
    /// The default would recurse once per node.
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
