//! Circular doubly linked lists of slot numbers, whose links live in the slots. No operation allocates.

/// The sentinel for a missing slot.
const NONE: u32 = u32::MAX;

/// A slot can be in one list of each kind.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// A hash bucket of keys.
    Key,
    /// A hash bucket of connections.
    Connection,
    /// The list for the slot's state.
    State,
}

/// A slot's neighbours in its list of each kind. They mean nothing while it is in no such list.
#[derive(Clone, Copy, Default)]
pub(super) struct Links([(u32, u32); 3]);

impl Links {
    /// Returns whether the slot with these links, which is in a list of this kind, is the only one there.
    #[inline(always)]
    pub(super) fn is_alone(&self, kind: Kind, slot: u32) -> bool {
        self.0[kind as usize].1 == slot
    }
}

/// The slots that lists consist of.
pub(super) trait Slots {
    fn links(&mut self, slot: u32) -> &mut Links;
}

#[inline(always)]
fn neighbours(slots: &mut impl Slots, kind: Kind, slot: u32) -> &mut (u32, u32) {
    &mut slots.links(slot).0[kind as usize]
}

/// A list, represented by the number of its first slot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct List(u32);

impl List {
    pub(super) const EMPTY: List = List(NONE);

    #[inline(always)]
    pub(super) fn first(self) -> Option<u32> {
        (self.0 != NONE).then_some(self.0)
    }

    /// Returns the slot after one that is in this list. To remove slots while iterating, call it before each removal.
    #[inline(always)]
    pub(super) fn after(self, slots: &mut impl Slots, kind: Kind, slot: u32) -> Option<u32> {
        Some(neighbours(slots, kind, slot).1).filter(|next| *next != self.0)
    }

    #[inline(always)]
    pub(super) fn push_back(&mut self, slots: &mut impl Slots, kind: Kind, slot: u32) {
        let Some(first) = self.first() else {
            *neighbours(slots, kind, slot) = (slot, slot);
            self.0 = slot;
            return;
        };
        let last = std::mem::replace(&mut neighbours(slots, kind, first).0, slot);
        neighbours(slots, kind, last).1 = slot;
        *neighbours(slots, kind, slot) = (last, first);
    }

    #[inline(always)]
    pub(super) fn push_front(&mut self, slots: &mut impl Slots, kind: Kind, slot: u32) {
        self.push_back(slots, kind, slot);
        self.0 = slot;
    }

    /// Removes a slot that is in this list.
    #[inline(always)]
    pub(super) fn remove(&mut self, slots: &mut impl Slots, kind: Kind, slot: u32) {
        let (previous, next) = *neighbours(slots, kind, slot);
        if next == slot {
            *self = List::EMPTY;
            return;
        }
        neighbours(slots, kind, previous).1 = next;
        neighbours(slots, kind, next).0 = previous;
        if self.0 == slot {
            self.0 = next;
        }
    }
}
