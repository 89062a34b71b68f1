//! Finds out what the producers at a tracker are waiting for: a reservation that waits or was refused, or a
//! low-watermark notification.
//!
//! Evictions for a request that cannot fit anyway would only make the same pages be read again and again. A request
//! therefore counts only while it is *within reach*: it lacks no more than all groups together could reclaim.

use super::super::inbox::{Event, Inbox};
use super::Memory;
use crate::error::Result;
use crate::memory::Shared;
use crate::sync::Ordering::Relaxed;
use crate::usage::{Usage, Watch};

/// A refused reservation counts as waiting for up to this many ticks.
const REFUSAL_TICKS: u32 = 100;
/// At this interval, the notifications complete that only paging holds up. Two reviews get to evict for them first.
const WAIVER_TICKS: u32 = 250;

/// The bytes that the producers at one tracker lack.
#[derive(Clone, Copy, Default)]
pub struct Need {
    /// Whether any producer lacks bytes, even beyond reach.
    pub is_short: bool,
    pub for_reservation: u64,
    /// Whether that reservation was refused instead of waiting.
    pub is_refusal: bool,
    pub for_watermark: u64,
}

/// A group's registration at one tracker, which posts an event whenever a producer begins to lack memory there.
pub struct Producers {
    watch: Watch,
    /// For how many ticks the tracker has been short.
    ticks: u32,
    /// For how many ticks a notification has been pending, or `None` without one.
    watermark_ticks: Option<u32>,
}

impl Producers {
    pub fn new(usage: &Shared<Usage>, inbox: &Shared<Inbox>, event: Event) -> Result<Producers> {
        let inbox = inbox.clone();
        Ok(Producers {
            watch: Watch::new(usage, move |_, _| inbox.post(event))?,
            ticks: 0,
            watermark_ticks: None,
        })
    }

    pub fn usage(&self) -> &Shared<Usage> {
        self.watch.usage()
    }

    /// Returns what producers lack, if that is at most `reach`. This takes the tracker's lock.
    pub fn ask(&mut self, reach: u64) -> Need {
        let (shortage, watermark) = match self.usage().limit() {
            0 => (None, None),
            _ => (self.watch.shortage(), self.usage().low_watermark().filter(|it| it.missing_bytes > 0)),
        };
        self.watermark_ticks = watermark.map(|_| self.watermark_ticks.unwrap_or(0));
        if shortage.is_none() && watermark.is_none() {
            self.ticks = 0;
            return Need::default();
        }
        let within_reach = shortage.and_then(|_| self.watch.shortage_within(reach));
        Need {
            is_short: true,
            for_reservation: within_reach.map_or(0, |it| it.missing_bytes),
            is_refusal: within_reach.is_some_and(|it| it.ticket.is_none()),
            for_watermark: watermark.map(|it| it.missing_bytes).filter(|it| *it <= reach).unwrap_or(0),
        }
    }

    /// Call it in each tick in which the tracker is short.
    pub fn tick(&mut self, reclaimable_bytes: u64) {
        self.ticks = self.ticks.wrapping_add(1);
        if self.ticks.is_multiple_of(REFUSAL_TICKS) {
            self.watch.forget_refusals();
        }
        self.watermark_ticks = self.watermark_ticks.map(|ticks| (ticks + 1) % WAIVER_TICKS);
        if self.watermark_ticks == Some(0) {
            self.usage().waive_low_watermarks(reclaimable_bytes);
        }
    }
}

impl Memory {
    /// Asks every parent what its producers lack.
    pub fn ask_producers(&mut self, is_tick: bool) {
        let own_reach = self.reclaimable_bytes();
        self.publish(own_reach);
        (self.has_shortage, self.has_producer, self.has_reservation) = (false, false, false);
        for level in &mut self.levels {
            let reach = level.account().reclaimable.load(Relaxed);
            let need = level.producers.ask(reach);
            let missing = need.for_reservation.max(need.for_watermark);
            // The other groups may have looked before this one published its bytes.
            if level.needed == 0 && missing > own_reach {
                level.wake_groups();
            }
            let free = level.usage().limit() as i64 - level.usage().used() as i64;
            level.needed = if missing > 0 { (free + missing as i64).max(1) } else { 0 };
            self.has_shortage |= need.is_short;
            self.has_producer |= missing > 0;
            self.has_reservation |= need.for_reservation > 0;
            if is_tick && need.is_short {
                level.producers.tick(reach);
            }
        }
    }

    pub(super) fn publish(&mut self, reclaimable_bytes: u64) {
        let change =
            reclaimable_bytes.wrapping_sub(std::mem::replace(&mut self.published_bytes, reclaimable_bytes));
        self.levels.iter().for_each(|level| _ = level.account().reclaimable.fetch_add(change, Relaxed));
    }
}
