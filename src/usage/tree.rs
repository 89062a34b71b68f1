//! Values in the order of their tickets, which finds the oldest one whose key is small enough in O(log n).
//!
//! It is a treap in which each node knows the smallest keys below it. Callers allocate and free the nodes, so the host's
//! allocator never runs under the lock of a tree.

use crate::error::{Error, Result};
use crate::memory::Heap;
use allocator_api2::boxed::Box;
use std::hash::BuildHasher;

/// A value has one key for each way to search for it.
pub(super) type Keys = [i64; 5];
/// A key that no search finds.
pub(super) const NO_KEY: i64 = i64::MAX;
pub(super) const NO_KEYS: Keys = [NO_KEY; 5];

pub(super) struct Tree<T>(Option<Box<Node<T>, Heap>>);

#[repr(C)] // What a search reads comes first.
pub(super) struct Node<T> {
    pub(super) ticket: u64,
    older: Tree<T>,
    newer: Tree<T>,
    smallest: Keys,
    pub(super) keys: Keys,
    pub(super) value: T,
}

impl<T> Node<T> {
    pub(super) fn new(ticket: u64, value: T, heap: &Heap) -> Result<Box<Node<T>, Heap>> {
        let node =
            Node { ticket, older: Tree::EMPTY, newer: Tree::EMPTY, smallest: NO_KEYS, keys: NO_KEYS, value };
        Box::try_new_in(node, heap.clone()).map_err(|_| Error::NoMemory)
    }

    /// A node's priority is above those of its children. Since it looks random, the tree is balanced.
    fn priority(&self) -> u64 {
        foldhash::quality::FixedState::default().hash_one(self.ticket)
    }

    fn side(&mut self, ticket: u64) -> &mut Tree<T> {
        if ticket < self.ticket { &mut self.older } else { &mut self.newer }
    }

    fn update_smallest(&mut self) {
        let (older, newer) = (self.older.smallest(), self.newer.smallest());
        self.smallest = std::array::from_fn(|key| self.keys[key].min(older[key]).min(newer[key]));
    }
}

impl<T> Default for Tree<T> {
    fn default() -> Self {
        Tree::EMPTY
    }
}

impl<T> Tree<T> {
    pub(super) const EMPTY: Tree<T> = Tree(None);

    pub(super) fn smallest(&self) -> Keys {
        self.0.as_ref().map_or(NO_KEYS, |node| node.smallest)
    }

    /// The oldest node that has at most this value for a key.
    pub(super) fn oldest(&self, key: usize, at_most: i64) -> Option<&Node<T>> {
        let node = self.0.as_deref().filter(|node| node.smallest[key] <= at_most)?;
        let own = || (node.keys[key] <= at_most).then_some(node);
        node.older.oldest(key, at_most).or_else(own).or_else(|| node.newer.oldest(key, at_most))
    }

    /// The node with this ticket, or else the next newer one.
    pub(super) fn first_from(&self, ticket: u64) -> Option<&Node<T>> {
        let node = self.0.as_deref()?;
        match node.ticket.cmp(&ticket) {
            std::cmp::Ordering::Less => node.newer.first_from(ticket),
            std::cmp::Ordering::Equal => Some(node),
            std::cmp::Ordering::Greater => node.older.first_from(ticket).or(Some(node)),
        }
    }

    pub(super) fn get(&self, ticket: u64) -> Option<&Node<T>> {
        self.first_from(ticket).filter(|node| node.ticket == ticket)
    }

    /// Adds a new node, which has no keys yet.
    pub(super) fn insert(&mut self, mut new: Box<Node<T>, Heap>) {
        match &mut self.0 {
            Some(node) if node.priority() > new.priority() => node.side(new.ticket).insert(new),
            root => {
                (new.older, new.newer) = Tree(root.take()).split(new.ticket);
                new.update_smallest();
                *root = Some(new);
            }
        }
    }

    /// Changes the keys of a node, and returns the old ones.
    pub(super) fn change_keys(&mut self, ticket: u64, change: impl FnOnce(&mut Keys)) -> Option<Keys> {
        let node = self.0.as_deref_mut()?;
        let old = if node.ticket == ticket {
            let old = node.keys;
            change(&mut node.keys);
            old
        } else {
            let side = node.side(ticket);
            let smallest = side.smallest();
            let old = side.change_keys(ticket, change)?;
            if side.smallest().iter().eq(&smallest) {
                return Some(old);
            }
            old
        };
        node.update_smallest();
        Some(old)
    }

    /// Takes out a node that has no keys any more.
    pub(super) fn remove(&mut self, ticket: u64) -> Option<Box<Node<T>, Heap>> {
        let Some(mut node) = self.0.take_if(|node| node.ticket == ticket) else {
            return self.0.as_mut()?.side(ticket).remove(ticket);
        };
        *self = node.older.take().join(node.newer.take());
        Some(node)
    }

    fn take(&mut self) -> Tree<T> {
        Tree(self.0.take())
    }

    fn with_root(mut node: Box<Node<T>, Heap>) -> Tree<T> {
        node.update_smallest();
        Tree(Some(node))
    }

    /// The nodes that are older than a ticket, and the others.
    fn split(self, ticket: u64) -> (Tree<T>, Tree<T>) {
        let Some(mut node) = self.0 else { return (Tree::EMPTY, Tree::EMPTY) };
        let (older, newer) = node.side(ticket).take().split(ticket);
        if ticket < node.ticket {
            node.older = newer;
            (older, Tree::with_root(node))
        } else {
            node.newer = older;
            (Tree::with_root(node), newer)
        }
    }

    fn join(self, newer: Tree<T>) -> Tree<T> {
        match (self.0, newer.0) {
            (None, node) | (node, None) => Tree(node),
            (Some(mut old), Some(new)) if old.priority() > new.priority() => {
                old.newer = old.newer.take().join(Tree(Some(new)));
                Tree::with_root(old)
            }
            (old, Some(mut new)) => {
                new.older = Tree(old).join(new.older.take());
                Tree::with_root(new)
            }
        }
    }
}

#[cfg(all(test, not(loom)))]
impl<T> Tree<T> {
    pub(super) fn depth(&self) -> usize {
        self.0.as_ref().map_or(0, |node| 1 + node.older.depth().max(node.newer.depth()))
    }
}
