//! The sum of what a tracker's groups could evict for a low-watermark notification.

use super::tracker;
use crate::usage::{EvictionOffer, GroupOffer, Watch};

#[test]
fn a_dropped_group_leaves_no_offer_behind() {
    let broker = tracker(1000, None);
    let watch = Watch::new(&broker, |_, _| {}).unwrap();
    let offer = |idle_bytes| EvictionOffer { idle_bytes, ..EvictionOffer::default() };
    let (mut staying, mut leaving) = (GroupOffer::new(&watch).unwrap(), GroupOffer::new(&watch).unwrap());
    leaving.replace(offer(300));
    assert_eq!(staying.replace(offer(20)), offer(320));
    drop(leaving);
    assert_eq!(staying.replace(offer(20)), offer(20));
}
