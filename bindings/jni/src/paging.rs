//! The paging rules of the agent of 0.2.1, whose jar may load this library. They are frozen; today's agent calls none.

use jni::EnvUnowned;
use jni::errors::{Error, ThrowRuntimeExAndDefault};
use jni::objects::JClass;
use jni::sys::{jboolean, jint, jlong};

const PAGE_BYTES: u64 = 1 << 20;

/// A broker that miscounts can have a negative usage.
fn unsigned(number: jlong) -> u64 {
    number.try_into().unwrap_or(0)
}

/// The sum of all shares. A limit of 0 means none.
fn budget(limit: u64) -> u64 {
    (if limit == 0 { u64::MAX } else { limit }) / 10
}

fn share(limit: u64, queues: u64) -> u64 {
    budget(limit) / queues.max(1)
}

/// The bytes that a queue which holds `held` bytes may read, whether memory is free or not.
fn guaranteed_bytes(limit: u64, queues: u64, usage: u64, held: u64) -> u64 {
    let share = share(limit, queues);
    let has_free_memory = usage < limit;
    let rest_of_share = if has_free_memory || held <= share / 2 { share - held.min(share / 2) } else { 0 };
    let unspent = (limit + budget(limit)).saturating_sub(usage);
    // No acknowledgement will free memory for a queue that holds nothing, so it gets one message at least.
    rest_of_share.min(PAGE_BYTES).min(unspent).max(u64::from(held == 0 || has_free_memory))
}

natives! {
    /// Returns the percentage of the broker's limit up to which a queue may cache a page of new messages.
    fn Java_org_queuecore_activemq_internal_Rules_cacheMark(has_consumers: jboolean) -> jint {
        if has_consumers { 90 } else { 70 }
    }

    /// Returns one queue's share of the broker's limit, in bytes.
    fn Java_org_queuecore_activemq_internal_Rules_share(limit: jlong, queues: jlong) -> jlong {
        share(unsigned(limit), unsigned(queues)) as jlong
    }

    /// Returns the bytes that a queue may read, whether memory is free or not.
    fn Java_org_queuecore_activemq_internal_Rules_guaranteedBytes(
        limit: jlong, queues: jlong, usage: jlong, held: jlong
    ) -> jlong {
        guaranteed_bytes(unsigned(limit), unsigned(queues), unsigned(usage), unsigned(held)) as jlong
    }
}
