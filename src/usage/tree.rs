//! Values in the order of their tickets, which finds the oldest one whose [`Keys`] meet a condition in O(log n).
//!
//! It is a treap in which each node has the merged keys of its subtree. Callers allocate and free the nodes, so the host's
//! allocator never runs under the lock of a tree.

use super::keys::Keys;
use crate::error::{Error, Result};
use crate::memory::Heap;
use allocator_api2::boxed::Box;
use std::hash::BuildHasher;

pub(super) struct Tree<T>(Option<Box<Node<T>, Heap>>);

#[repr(C)] // What a search reads comes first.
pub(super) struct Node<T> {
    pub(super) ticket: u64,
    older: Tree<T>,
    newer: Tree<T>,
    merged: Keys,
    pub(super) keys: Keys,
    pub(super) value: T,
}

impl<T> Node<T> {
    pub(super) fn new(ticket: u64, keys: Keys, value: T, heap: &Heap) -> Result<Box<Node<T>, Heap>> {
        let node = Node { ticket, older: Tree::EMPTY, newer: Tree::EMPTY, merged: keys, keys, value };
        Box::try_new_in(node, heap.clone()).map_err(|_| Error::NoMemory)
    }

    /// A node's priority is above those of its children. Since it looks random, the tree is balanced.
    fn priority(&self) -> u64 {
        foldhash::quality::FixedState::default().hash_one(self.ticket)
    }

    fn side(&mut self, ticket: u64) -> &mut Tree<T> {
        if ticket < self.ticket { &mut self.older } else { &mut self.newer }
    }

    fn merge_keys(&mut self) {
        self.merged = self.keys.merge(self.older.merged()).merge(self.newer.merged());
    }
}

impl<T> Default for Tree<T> {
    fn default() -> Self {
        Tree::EMPTY
    }
}

impl<T> Tree<T> {
    pub(super) const EMPTY: Tree<T> = Tree(None);

    /// The merged keys of all nodes.
    pub(super) fn merged(&self) -> Keys {
        self.0.as_ref().map_or(Keys::NONE, |node| node.merged)
    }

    /// The oldest node whose keys meet a condition. Merged keys must meet it if one of their nodes does.
    pub(super) fn oldest(&self, condition: impl Fn(&Keys) -> bool + Copy) -> Option<&Node<T>> {
        self.oldest_from(0, condition)
    }

    /// The same among the nodes from a ticket on.
    pub(super) fn oldest_from(
        &self,
        ticket: u64,
        condition: impl Fn(&Keys) -> bool + Copy,
    ) -> Option<&Node<T>> {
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

    pub(super) fn newest(&self, condition: impl Fn(&Keys) -> bool + Copy) -> Option<&Node<T>> {
        let node = self.0.as_deref().filter(|node| condition(&node.merged))?;
        let own = || condition(&node.keys).then_some(node);
        node.newer.newest(condition).or_else(own).or_else(|| node.older.newest(condition))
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

    pub(super) fn insert(&mut self, mut new: Box<Node<T>, Heap>) {
        match &mut self.0 {
            Some(node) if node.priority() > new.priority() => {
                node.merged = node.merged.merge(new.keys);
                node.side(new.ticket).insert(new);
            }
            root => {
                (new.older, new.newer) = Tree(root.take()).split(new.ticket);
                new.merge_keys();
                *root = Some(new);
            }
        }
    }

    /// Changes the keys of a node, and returns the old ones.
    pub(super) fn change_keys(&mut self, ticket: u64, change: impl FnOnce(&mut Keys)) -> Option<Keys> {
        self.at(ticket, |subtree| {
            let node = subtree.0.as_deref_mut()?;
            let old = node.keys;
            change(&mut node.keys);
            node.merge_keys();
            Some(old)
        })
    }

    pub(super) fn remove(&mut self, ticket: u64) -> Option<Box<Node<T>, Heap>> {
        self.at(ticket, |subtree| {
            let mut node = subtree.0.take()?;
            *subtree = node.older.take().join(node.newer.take());
            Some(node)
        })
    }

    /// Changes the subtree whose root has a ticket, which is empty if there is none. Then merges the keys above it again.
    fn at<R>(&mut self, ticket: u64, change: impl FnOnce(&mut Tree<T>) -> R) -> R {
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

    fn take(&mut self) -> Tree<T> {
        Tree(self.0.take())
    }

    fn with_root(mut node: Box<Node<T>, Heap>) -> Tree<T> {
        node.merge_keys();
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
