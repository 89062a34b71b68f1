//! The C functions that report why a group's pages are short.
//!
//! Causes are numbers instead of the fields of a struct, so that an exporter also reports those of a later library
//! without being recompiled.

use super::arguments::Output;
use super::common::qc_status;
use super::group::{QueueStore, for_any_thread, qc_group, qc_queue_id, queue_id, read_group};
use super::handles::call;
use crate::error::Error;
use crate::group::{Group, ReadCause};
use std::ffi::{c_char, c_int};

/// The queue has not completed a read yet. Only qc_group_get_last_read_cause() reports this value.
pub const QC_READ_CAUSE_NONE: c_int = 0;
/// The page reached `page_messages`, `page_bytes`, or with `lazy_dispatch`, the pull's credit. A page is also full
/// if its messages have outgrown the bytes that were reserved for it, based on the size of earlier messages.
pub const QC_READ_CAUSE_FULL_PAGE: c_int = 1;
/// The read reached the end of the backlog, or a message that is cached or uncommitted. A queue also assumes this for a
/// page with room to spare, until a later page shows another reason.
pub const QC_READ_CAUSE_END_OF_BACKLOG: c_int = 2;
/// The page filled the queue's quota, which is its share of the memory for caches under memory pressure.
pub const QC_READ_CAUSE_QUOTA: c_int = 3;
/// The group's tracker, or one above it, had too little free memory for a larger page.
pub const QC_READ_CAUSE_MEMORY: c_int = 4;
/// The queue's own limit had no room for a larger page.
pub const QC_READ_CAUSE_QUEUE_LIMIT: c_int = 5;
/// The read only filled gaps between other messages. They were left by messages that were requeued after their
/// bodies were released, or that were evicted.
pub const QC_READ_CAUSE_REREAD: c_int = 6;
/// The read failed, or its page was reduced after a failure in order to isolate an unreadable message.
pub const QC_READ_CAUSE_READ_FAILURE: c_int = 7;
/// The store stopped before the end of the range, although the page had room for more messages.
///
/// A store does not say why it stops, so a queue reports this only after a page has begun with a row that would have
/// fit into the previous one. Until then, such pages usually count as the end of the backlog.
pub const QC_READ_CAUSE_STORE_STOPPED: c_int = 8;
/// The read fetched new messages that were not cached, although their queue had consumers that kept up, because the
/// group's tracker or one above it was nearly full. This cause applies only if the read fetches that whole backlog; the
/// reads of a longer burst have the usual causes.
pub const QC_READ_CAUSE_NOT_CACHED: c_int = 9;

fn number_of(cause: ReadCause) -> c_int {
    match cause {
        ReadCause::FullPage => QC_READ_CAUSE_FULL_PAGE,
        ReadCause::EndOfBacklog => QC_READ_CAUSE_END_OF_BACKLOG,
        ReadCause::Quota => QC_READ_CAUSE_QUOTA,
        ReadCause::Memory => QC_READ_CAUSE_MEMORY,
        ReadCause::QueueLimit => QC_READ_CAUSE_QUEUE_LIMIT,
        ReadCause::Reread => QC_READ_CAUSE_REREAD,
        ReadCause::ReadFailure => QC_READ_CAUSE_READ_FAILURE,
        ReadCause::StoreStopped => QC_READ_CAUSE_STORE_STOPPED,
        ReadCause::NotCached => QC_READ_CAUSE_NOT_CACHED,
    }
}

fn cause_of(number: c_int) -> Option<ReadCause> {
    ReadCause::ALL.iter().copied().find(|cause| number_of(*cause) == number)
}

/// Returns the name of a read cause for metric labels and logs, such as "end_of_backlog", or NULL for
/// QC_READ_CAUSE_NONE and any number that the loaded library does not know. The string is static, and the same in every
/// version. Any thread may call it at any time.
///
/// Later versions may add causes, which then take over some reads from the existing ones. Causes are numbered from 1
/// without gaps, so to list all of them, count up until this function returns NULL.
#[unsafe(no_mangle)]
pub extern "C" fn qc_read_cause_name(cause: c_int) -> *const c_char {
    cause_of(cause).map_or(std::ptr::null(), |cause| cause.c_name().as_ptr())
}

/// Sets *count to the number of the group's completed store reads that had this cause, which is a QC_READ_CAUSE_ value.
///
/// Each read counts under exactly one cause: the bound that actually ended its page. The counts include queues that
/// have been removed, and never decrease. They add up to qc_group_stats.fetches, minus the reads that are in progress
/// or whose queue was removed before they completed.
///
/// A store does not say why it stops, so the cause of a page with room to spare is an estimate. A queue counts its
/// first such page as the end of the backlog or as not cached. The next page reveals the real cause, and the queue
/// assumes that cause the next time. The estimate is least reliable in three cases.
///
/// A store that stops early is often missed if message sizes vary widely. It is always missed by a queue that only
/// rereads requeued messages, has every page evicted, or loses the head of its backlog to expiry before every read.
///
/// If the last rows of a backlog were deleted, its final page can count as QC_READ_CAUSE_QUOTA, QC_READ_CAUSE_MEMORY or
/// QC_READ_CAUSE_QUEUE_LIMIT.
///
/// A correct store can count as QC_READ_CAUSE_STORE_STOPPED if you delete the large message that ended a page, and call
/// qc_group_remove_message() only after the next read.
///
/// count must not be NULL. The call fails with QC_ERR_INVALID if qc_read_cause_name() returns NULL for the cause.
///
/// It runs no callbacks. Any thread may call it at any time, even from a callback; see qc_group for the common errors.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_group_get_read_cause_count(
    group: *const qc_group,
    cause: c_int,
    count: *mut u64,
) -> qc_status {
    call(|| {
        // SAFETY: the header requires each pointer to be valid or NULL, and both functions reject NULL.
        let (monitor, count) = unsafe { (&for_any_thread(group)?.monitor, Output::new("count", count)?) };
        let expected = "a cause for which qc_read_cause_name() returns a name";
        let cause =
            cause_of(cause).ok_or(Error::Invalid { argument: "cause", value: cause.into(), expected })?;
        Ok(count.write(monitor.read_causes().get(cause)))
    })
}

/// Sets *cause to the QC_READ_CAUSE_ value that says why the queue's last completed store read did not load more
/// messages, or to QC_READ_CAUSE_NONE if none has completed. A later library may report a cause that this header lacks.
///
/// cause must not be NULL.
///
/// It runs no callbacks. Only the group's thread may call it; see qc_group for that rule and the common errors.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_group_get_last_read_cause(
    group: *mut qc_group,
    queue: qc_queue_id,
    cause: *mut c_int,
) -> qc_status {
    let get = |group: &Group<QueueStore>| {
        // SAFETY: the header requires `cause` to be valid or NULL, and `Output::new` rejects NULL.
        let cause = unsafe { Output::new("cause", cause)? };
        Ok(cause.write(group.last_read_cause(queue_id(queue)?)?.map_or(QC_READ_CAUSE_NONE, number_of)))
    };
    // SAFETY: the header requires `group` to be NULL, or alive and not in use by another thread.
    unsafe { read_group(group, get) }
}
