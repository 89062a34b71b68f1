//! The native methods of `org.queuecore.activemq.internal.Rules`: the cursor's rules, for a broker with its own cursors.

use jni::EnvUnowned;
use jni::errors::{Error, ThrowRuntimeExAndDefault};
use jni::objects::JClass;
use jni::sys::{jboolean, jint, jlong};
use queuecore::cursor::policy::{Demand, Parent};

/// A broker that miscounts can have a negative usage.
fn unsigned(number: jlong) -> u64 {
    number.try_into().unwrap_or(0)
}

/// The bytes that a queue which holds `held` bytes may read, whether memory is free or not.
fn guaranteed_bytes(limit: u64, queues: u64, usage: u64, held: u64) -> u64 {
    let parent = Parent::new(limit, queues);
    let has_free_memory = usage < limit;
    let mut queue = Demand::default();
    // ActiveMQ reads as long as one byte is free. Half a share keeps that from being one read per acknowledgement.
    queue.held_bytes = if has_free_memory { held.min(parent.share() / 2) } else { held };
    let unspent = (limit + parent.budget()).saturating_sub(usage);
    // No acknowledgement will free memory for a queue that holds nothing, so it gets one message at least.
    parent.read_from_budget(&queue).min(unspent).max(u64::from(held == 0 || has_free_memory))
}

natives! {
    /// Returns the percentage of the broker's limit up to which a queue may cache a page of new messages.
    fn Java_org_queuecore_activemq_internal_Rules_cacheMark(has_consumers: jboolean) -> jint {
        let mut queue = Demand::default();
        queue.has_consumers = has_consumers;
        queue.cached_bytes = queue.page_bytes - 1;
        // With so many queues that no share raises the mark.
        Parent::new(queue.page_bytes, u64::MAX).cache_mark(&queue) as jint
    }

    /// Returns one queue's share of the broker's limit, in bytes.
    fn Java_org_queuecore_activemq_internal_Rules_share(limit: jlong, queues: jlong) -> jlong {
        Parent::new(unsigned(limit), unsigned(queues)).share() as jlong
    }

    /// Returns the bytes that a queue may read, whether memory is free or not.
    fn Java_org_queuecore_activemq_internal_Rules_guaranteedBytes(
        limit: jlong, queues: jlong, usage: jlong, held: jlong
    ) -> jlong {
        guaranteed_bytes(unsigned(limit), unsigned(queues), unsigned(usage), unsigned(held)) as jlong
    }
}
