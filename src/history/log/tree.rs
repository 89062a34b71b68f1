//! The chunks in the order of insertion: an AVL tree whose nodes keep their numbers.
//!
//! Each node knows whether a chunk at or below it has live records, and the earliest time that cleanup waits
//! for there. So a search skips any number of other chunks in a few steps. The log comes here a few times per
//! chunk; to reach a record it needs only the number.

use super::chunk::Chunk;
use super::{NEVER, NONE, PLACE_BITS};
use crate::error::Result;
use crate::history::index::prefetch;
use crate::history::pool::{Element, Pool};
use crate::memory::Heap;

const MAX_CHUNKS: u32 = 1 << (32 - PLACE_BITS);
const OLDER: usize = 0;
const NEWER: usize = 1;

/// What a search can ask of a chunk, or of all chunks of a subtree.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(C, packed)]
pub(super) struct Summary {
    /// The time of the first remembered record; of a subtree, the earliest of these.
    pub(super) oldest: i64,
    pub(super) has_live: bool,
}

impl Summary {
    const EMPTY: Summary = Summary { oldest: NEVER, has_live: false };

    fn combine(self, other: Summary) -> Summary {
        Summary { oldest: self.oldest.min(other.oldest), has_live: self.has_live | other.has_live }
    }
}

#[repr(C)]
pub(super) struct Node {
    /// Counts the chunks that were opened. The tree is sorted by it.
    pub(super) generation: u64,
    pub(super) chunk: Chunk,
    parent: u32,
    children: [u32; 2],
    own: Summary,
    subtree: Summary,
    height: u8,
}

impl Element for Node {
    fn free() -> Node {
        Node {
            generation: 0,
            chunk: Chunk::empty(),
            parent: NONE,
            children: [NONE; 2],
            own: Summary::EMPTY,
            subtree: Summary::EMPTY,
            height: 1,
        }
    }
}

pub(super) struct Tree {
    pub(super) nodes: Pool<Node, 32>,
    root: u32,
    last: u32,
}

impl Tree {
    pub(super) fn new(heap: &Heap) -> Tree {
        Tree { nodes: Pool::new(heap.clone()), root: NONE, last: NONE }
    }

    /// The summary of all chunks.
    pub(super) fn summary(&self) -> Summary {
        self.subtree(self.root).1
    }

    /// The first chunk after a generation that is wanted. A subtree must be wanted if, and only if, one of
    /// its chunks is.
    pub(super) fn first(&self, after: u64, is_wanted: impl Fn(Summary) -> bool) -> Option<u32> {
        self.first_in_subtree(self.root, after, &is_wanted)
    }

    fn first_in_subtree(&self, top: u32, after: u64, is_wanted: &impl Fn(Summary) -> bool) -> Option<u32> {
        let node = self.nodes.get(top).filter(|node| is_wanted(node.subtree))?;
        // A change to the chunk that is found reads both children of its ancestors.
        self.nodes.get(node.children[NEWER]).inspect(|newer| prefetch(&newer.subtree));
        if node.generation > after {
            let older = self.first_in_subtree(node.children[OLDER], after, is_wanted);
            if older.is_some() || is_wanted(node.own) {
                return older.or(Some(top));
            }
        }
        self.first_in_subtree(node.children[NEWER], after, is_wanted)
    }

    /// Adds a chunk for live records after all others, and returns its number.
    pub(super) fn push(&mut self, generation: u64, chunk: Chunk) -> Result<u32> {
        let own = Summary { oldest: NEVER, has_live: true };
        let number =
            self.nodes.add(Node { generation, chunk, own, subtree: own, ..Node::free() }, MAX_CHUNKS)?;
        let last = std::mem::replace(&mut self.last, number);
        self.link(last, NEWER, number);
        self.repair(last);
        Ok(number)
    }

    /// Changes the summary of a chunk, if there is one with this number.
    pub(super) fn update(&mut self, number: u32, change: impl FnOnce(&mut Summary)) {
        let Some(node) = self.nodes.get_mut(number) else { return };
        let before = node.own;
        change(&mut node.own);
        if node.own != before {
            self.repair(number);
        }
    }

    /// Removes a chunk. Its number can be used again.
    pub(super) fn remove(&mut self, number: u32) -> Chunk {
        let [older, newer] = self.nodes[number].children;
        if older == NONE || newer == NONE {
            self.unlink(number);
        } else {
            // The next chunk has one child at most. It leaves its own place, and takes that of this one.
            let successor = self.outermost(newer, OLDER);
            self.unlink(successor);
            let Node { children, subtree, height, .. } = self.nodes[number];
            (self.nodes[successor].subtree, self.nodes[successor].height) = (subtree, height);
            self.replace(number, successor);
            self.link(successor, OLDER, children[OLDER]);
            self.link(successor, NEWER, children[NEWER]);
            self.repair(successor);
        }
        if number == self.last {
            self.last = self.outermost(self.root, NEWER);
        }
        self.nodes.remove(number).chunk
    }

    fn outermost(&self, mut number: u32, side: usize) -> u32 {
        while let Some(node) = self.nodes.get(number)
            && node.children[side] != NONE
        {
            number = node.children[side];
        }
        number
    }

    /// Makes a subtree the child of a node, or the root if the parent is `NONE`.
    fn link(&mut self, parent: u32, side: usize, child: u32) {
        *self.nodes.get_mut(parent).map_or(&mut self.root, |parent| &mut parent.children[side]) = child;
        if let Some(child) = self.nodes.get_mut(child) {
            child.parent = parent;
        }
    }

    /// Takes a node with at most one child out of the tree.
    fn unlink(&mut self, number: u32) {
        let Node { parent, children: [older, newer], .. } = self.nodes[number];
        self.replace(number, if older == NONE { newer } else { older });
        self.repair(parent);
    }

    /// Puts a subtree in the place of another one.
    fn replace(&mut self, old: u32, new: u32) {
        let parent = self.nodes[old].parent;
        let side = usize::from(self.nodes.get(parent).is_some_and(|parent| parent.children[NEWER] == old));
        self.link(parent, side, new);
    }

    /// Balances a node that has changed, and its ancestors as far as the change concerns them.
    fn repair(&mut self, mut number: u32) {
        while let Some(&Node { parent, height, subtree, .. }) = self.nodes.get(number) {
            let top = self.balance(number);
            if self.subtree(top) == (height, subtree) {
                break;
            }
            number = parent;
        }
    }

    /// Restores the summary and the balance of a node whose children have changed. Returns the new top.
    #[inline(always)]
    fn balance(&mut self, top: u32) -> u32 {
        let heights = self.summarize(top);
        if heights[OLDER].abs_diff(heights[NEWER]) < 2 {
            return top;
        }
        let side = usize::from(heights[NEWER] > heights[OLDER]);
        let child = self.nodes[top].children[side];
        let heights = self.summarize(child);
        if heights[1 - side] > heights[side] {
            self.rotate(child, 1 - side);
        }
        self.rotate(top, side)
    }

    /// Lifts a child above its parent, and returns it.
    fn rotate(&mut self, parent: u32, side: usize) -> u32 {
        let child = self.nodes[parent].children[side];
        self.replace(parent, child);
        self.link(parent, side, self.nodes[child].children[1 - side]);
        self.link(child, 1 - side, parent);
        self.summarize(parent);
        self.summarize(child);
        child
    }

    /// Computes what a node knows of its subtree. Returns the heights of its children.
    #[inline(always)]
    fn summarize(&mut self, number: u32) -> [u8; 2] {
        let [older, newer] = self.nodes[number].children;
        let (older, newer) = (self.subtree(older), self.subtree(newer));
        let node = &mut self.nodes[number];
        node.height = older.0.max(newer.0) + 1;
        node.subtree = node.own.combine(older.1).combine(newer.1);
        [older.0, newer.0]
    }

    /// The height and the summary of a subtree.
    #[inline(always)]
    fn subtree(&self, top: u32) -> (u8, Summary) {
        self.nodes.get(top).map_or((0, Summary::EMPTY), |node| (node.height, node.subtree))
    }
}
