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

use super::search_keys::Keys;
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

    /// Recomputes the merged keys, and returns whether they have changed.
    #[inline]
    fn merge_keys(&mut self) -> bool {
        let with =
            |keys: Keys, child: &Treap<T>| child.0.as_ref().map_or(keys, |child| keys.merge(child.merged));
        let merged = with(with(self.keys, &self.older), &self.newer);
        std::mem::replace(&mut self.merged, merged) != merged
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
        let mut node = self.0.as_deref().filter(|node| condition(&node.merged))?;
        loop {
            node = match node.older.0.as_deref() {
                Some(older) if condition(&older.merged) => older,
                _ if condition(&node.keys) => return Some(node),
                _ => node.newer.0.as_deref()?,
            };
        }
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
        let (mut tree, mut next_newer) = (self, None);
        while let Some(node) = tree.0.as_deref() {
            match node.ticket.cmp(&ticket) {
                std::cmp::Ordering::Less => tree = &node.newer,
                std::cmp::Ordering::Equal => return Some(node),
                std::cmp::Ordering::Greater => (tree, next_newer) = (&node.older, Some(node)),
            }
        }
        next_newer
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
                // A new request is nearly always the newest one, in which case there is nothing to split off.
                let tree = Treap(root.take());
                (new.older, new.newer) = match tree.first_from(new.ticket) {
                    None => (tree, Treap::EMPTY),
                    Some(_) => tree.split(new.ticket),
                };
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
        .0
    }

    pub fn remove(&mut self, ticket: u64) -> Option<Box<Node<T>, Heap>> {
        self.at(ticket, |subtree| {
            let mut node = subtree.0.take()?;
            *subtree = node.older.take().join(node.newer.take());
            Some(node)
        })
        .0
    }

    /// Calls `change` on the subtree whose root has this ticket, or on an empty one if there is no such node. It then
    /// updates the merged keys of the ancestors, up to the first one whose keys stay the same. Returns the result of
    /// `change`, and whether the merged keys of this subtree may have changed.
    fn at<R>(&mut self, ticket: u64, change: impl FnOnce(&mut Treap<T>) -> R) -> (R, bool) {
        let Some(node) = self.0.as_deref_mut().filter(|node| node.ticket != ticket) else {
            return (change(self), true);
        };
        let (result, has_changed) = node.side(ticket).at(ticket, change);
        (result, has_changed && node.merge_keys())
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
