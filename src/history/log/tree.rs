//! The tree that keeps the chunks in insertion order, and finds the next one with live or expired records.
//!
//! A large log has tens of thousands of chunks, and any number of them may lie between two live records or before an
//! expired one. Walking a list of chunks would pause the broker.
//!
//! The chunks therefore form an augmented AVL tree, ordered by generation. As in a segment tree, each node stores an
//! aggregate of its subtree, the [`Summary`], so a search skips every subtree without a match. Unlike a segment tree
//! over a fixed array, this tree has a chunk in every node, and rebalances as chunks are appended or removed. Searches
//! and updates take O(log chunks) steps, and the height is at most 31 at the limit of 2^22 chunks.
//!
//! The nodes are stored in a [`Slab`], where a node's index is its chunk number. Looking up a record therefore needs no
//! tree search, and with in-order traffic the log searches or updates the tree only a few times per chunk.
//!
//! # Invariants
//! 1. An in-order traversal visits the chunks by ascending generation, and ends at `last`.
//! 2. The heights of a node's two subtrees differ by at most one.
//! 3. A node's `subtree` summary combines its `own` summary with the `subtree` summaries of its children.
//! 4. A node keeps its number until it is removed, because record numbers contain it. Rebalancing only changes links.

use super::chunk::Chunk;
use super::{NEVER, NONE, PLACE_BITS};
use crate::error::Result;
use crate::history::index::prefetch;
use crate::history::slab::{Element, Slab};
use crate::memory::Heap;

/// The limit on chunks in a log: a chunk number must fit into a 32-bit record number together with the place.
const MAX_CHUNKS: u32 = 1 << (32 - PLACE_BITS);
/// The index in `Node::children` of the left child, whose subtree holds older chunks.
const OLDER: usize = 0;
/// The index in `Node::children` of the right child, whose subtree holds newer chunks.
const NEWER: usize = 1;

/// The properties by which a tree search selects chunks, either for one chunk or aggregated over a subtree.
// Packing reduces a summary from 16 bytes to 9, so that a node with two of them fits in 72 bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(C, packed)]
pub(super) struct Summary {
    /// The insertion time of the chunk's first remembered record, or the minimum of those times in a subtree. A chunk
    /// reports `NEVER` if it has no remembered record, or if it is the head, whose time is cached in `Log::head`.
    pub(super) oldest: i64,
    /// Whether the chunk, or any chunk in the subtree, has live records. The tail always reports true, so that
    /// appending a record needs no tree update.
    pub(super) has_live: bool,
}

impl Summary {
    const EMPTY: Summary = Summary { oldest: NEVER, has_live: false };

    fn combine(self, other: Summary) -> Summary {
        Summary { oldest: self.oldest.min(other.oldest), has_live: self.has_live | other.has_live }
    }
}

/// A chunk with its position in the tree. The links are chunk numbers, or `NONE` for a missing parent or child.
#[repr(C)]
pub(super) struct Node {
    /// The chunk's sequence number, which is the tree's sort key. Unused nodes have generation 0.
    pub(super) generation: u64,
    pub(super) chunk: Chunk,
    parent: u32,
    children: [u32; 2],
    /// The summary of this node's chunk alone.
    own: Summary,
    /// The combined summary of this node's chunk and all its descendants.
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

/// Owns all chunks of a log, and finds them by chunk number or by searching their summaries in insertion order.
pub(super) struct Tree {
    /// The nodes, indexed by chunk number. For a number that is not in use, `get` returns either `None` or a
    /// placeholder node with an empty chunk. For `NONE`, it always returns `None`.
    pub(super) nodes: Slab<Node, 32>,
    root: u32,
    /// The number of the newest chunk, below which `push` attaches the next one, or `NONE` if the tree is empty.
    last: u32,
}

impl Tree {
    /// Creates an empty tree, which allocates nothing from `heap` until the first `push`.
    pub(super) fn new(heap: &Heap) -> Tree {
        Tree { nodes: Slab::new(heap.clone()), root: NONE, last: NONE }
    }

    /// Returns the combined summary of all chunks, in constant time.
    pub(super) fn summary(&self) -> Summary {
        self.subtree(self.root).1
    }

    /// Returns the number of the oldest chunk whose generation is greater than `after` and whose summary satisfies
    /// `is_wanted`, or `None`. Pass 0 as `after` to search all chunks.
    ///
    /// `is_wanted` must accept a subtree's summary exactly if it accepts at least one chunk in that subtree. Otherwise,
    /// the search may miss a chunk or take more than logarithmic time.
    pub(super) fn first(&self, after: u64, is_wanted: impl Fn(Summary) -> bool) -> Option<u32> {
        self.first_in_subtree(self.root, after, &is_wanted)
    }

    /// Performs the search of [`Tree::first`] within the subtree rooted at node `top`.
    fn first_in_subtree(&self, top: u32, after: u64, is_wanted: &impl Fn(Summary) -> bool) -> Option<u32> {
        let node = self.nodes.get(top).filter(|node| is_wanted(node.subtree))?;
        // The caller often updates the chunk that is found, which reads both children of its ancestors. Prefetch the
        // newer child, because the search itself may not visit it.
        self.nodes.get(node.children[NEWER]).inspect(|newer| prefetch(&newer.subtree));
        if node.generation > after {
            let older = self.first_in_subtree(node.children[OLDER], after, is_wanted);
            if older.is_some() || is_wanted(node.own) {
                return older.or(Some(top));
            }
        }
        self.first_in_subtree(node.children[NEWER], after, is_wanted)
    }

    /// Appends a chunk as the log's new tail, and returns its chunk number. `generation` must exceed all generations in
    /// the tree. The chunk's summary initially reports live records and no remembered ones.
    ///
    /// # Errors
    /// `Error::Full` if the tree already has `MAX_CHUNKS` chunks, or `Error::NoMemory`. The chunk is then dropped, and
    /// the tree is unchanged.
    pub(super) fn push(&mut self, generation: u64, chunk: Chunk) -> Result<u32> {
        let own = Summary { oldest: NEVER, has_live: true };
        let number =
            self.nodes.add(Node { generation, chunk, own, subtree: own, ..Node::free() }, MAX_CHUNKS)?;
        let last = std::mem::replace(&mut self.last, number);
        self.link(last, NEWER, number);
        self.repair(last);
        Ok(number)
    }

    /// Applies `change` to the summary of chunk `number`, and propagates any difference to its ancestors. `number` must
    /// be in the tree or be `NONE`, in which case nothing happens.
    pub(super) fn update(&mut self, number: u32, change: impl FnOnce(&mut Summary)) {
        let Some(node) = self.nodes.get_mut(number) else { return };
        let before = node.own;
        change(&mut node.own);
        if node.own != before {
            self.repair(number);
        }
    }

    /// Removes chunk `number`, which must be in the tree, and returns it. A later `push` may reuse the number.
    pub(super) fn remove(&mut self, number: u32) -> Chunk {
        let [older, newer] = self.nodes[number].children;
        if older == NONE || newer == NONE {
            self.unlink(number);
        } else {
            // Replace a node that has two children with its in-order successor, which has at most one. The successor
            // inherits the old summary and height, so that `repair` can tell whether the ancestors need updating.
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

    /// Returns the oldest (`side` is `OLDER`) or newest (`NEWER`) node of the subtree rooted at `number`, or `NONE` if
    /// the subtree is empty.
    fn outermost(&self, mut number: u32, side: usize) -> u32 {
        while let Some(node) = self.nodes.get(number)
            && node.children[side] != NONE
        {
            number = node.children[side];
        }
        number
    }

    /// Attaches `child`, which may be `NONE`, on the given side of `parent`, or as the root if `parent` is `NONE`.
    /// Heights and summaries are not updated.
    fn link(&mut self, parent: u32, side: usize, child: u32) {
        *self.nodes.get_mut(parent).map_or(&mut self.root, |parent| &mut parent.children[side]) = child;
        if let Some(child) = self.nodes.get_mut(child) {
            child.parent = parent;
        }
    }

    /// Detaches a node that has at most one child, and rebalances the tree. The node stays allocated in the slab.
    fn unlink(&mut self, number: u32) {
        let Node { parent, children: [older, newer], .. } = self.nodes[number];
        self.replace(number, if older == NONE { newer } else { older });
        self.repair(parent);
    }

    /// Attaches the subtree `new` to the parent of `old`, instead of `old`. Heights and summaries are not updated.
    fn replace(&mut self, old: u32, new: u32) {
        let parent = self.nodes[old].parent;
        let side = usize::from(self.nodes.get(parent).is_some_and(|parent| parent.children[NEWER] == old));
        self.link(parent, side, new);
    }

    /// Restores heights, summaries and balance from node `number` towards the root. Stops at the first subtree whose
    /// height and summary are unchanged, because its ancestors depend on nothing else.
    fn repair(&mut self, mut number: u32) {
        while let Some(&Node { parent, height, subtree, .. }) = self.nodes.get(number) {
            let top = self.balance(number);
            if self.subtree(top) == (height, subtree) {
                break;
            }
            number = parent;
        }
    }

    /// Recomputes the height and summary of node `top`, and applies a single or double AVL rotation if the node is
    /// unbalanced. Returns the root of the resulting subtree.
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

    /// Rotates the child on the given side of `parent` into the parent's position, and returns that child.
    fn rotate(&mut self, parent: u32, side: usize) -> u32 {
        let child = self.nodes[parent].children[side];
        self.replace(parent, child);
        self.link(parent, side, self.nodes[child].children[1 - side]);
        self.link(child, 1 - side, parent);
        self.summarize(parent);
        self.summarize(child);
        child
    }

    /// Recomputes a node's height and subtree summary from its children, and returns the heights of the children.
    #[inline(always)]
    fn summarize(&mut self, number: u32) -> [u8; 2] {
        let [older, newer] = self.nodes[number].children;
        let (older, newer) = (self.subtree(older), self.subtree(newer));
        let node = &mut self.nodes[number];
        node.height = older.0.max(newer.0) + 1;
        node.subtree = node.own.combine(older.1).combine(newer.1);
        [older.0, newer.0]
    }

    /// Returns the stored height and summary of the subtree rooted at `top`. `NONE` counts as an empty subtree.
    #[inline(always)]
    fn subtree(&self, top: u32) -> (u8, Summary) {
        self.nodes.get(top).map_or((0, Summary::EMPTY), |node| (node.height, node.subtree))
    }
}
