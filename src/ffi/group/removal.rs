//! The C functions for expiry and purging.

use super::{QueueStore, change, qc_group, qc_queue_id};
use crate::ffi::arguments::Output;
use crate::ffi::common::qc_status;
use crate::group::Group;

/// Removes a message from the queue after you have deleted it from the store, for example because it has expired.
///
/// The row of a committed message must be deleted first. The queue may forget such a removal, so a later read could
/// deliver the message, even if it is cached now. If a read in progress has already loaded the row, the queue drops it
/// from that page.
///
/// The message may be cached, in the backlog or in flight, and an unknown sequence number is not an error. A cached
/// body goes to qc_store.discard, even if its write is uncommitted. That write still requires qc_group_committed() or
/// qc_group_aborted(), but the queue treats the message as aborted in either case, so you may delete its row after this
/// call.
///
/// If the message is in flight and its body is still yours, the call writes its qc_message.user to *user, so free that
/// body when the consumer is done. Otherwise it writes 0, and a sent body goes to qc_store.discard like a cached one.
/// user must not be NULL. A later qc_group_ack() does not find the message. A removal does not count as an
/// acknowledgement, so that expiry cannot make a hung consumer look healthy.
///
/// It may run qc_store.discard of this queue, and tracker callbacks. Only the group's thread may call it; see qc_group
/// for that rule and the common errors.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_group_remove_message(
    group: *mut qc_group,
    queue: qc_queue_id,
    sequence: u64,
    user: *mut u64,
) -> qc_status {
    let remove = |group: &mut Group<QueueStore>, queue| {
        // SAFETY: the header requires each pointer to be valid or NULL.
        let user = unsafe { Output::new("user", user) }?;
        Ok(user.write(group.remove_message(queue, sequence)?.map_or(0, |message| message.user)))
    };
    // SAFETY: the header requires `group` to be NULL, or alive and not in use by another thread.
    unsafe { change(group, queue, remove) }
}

/// Removes all messages up to and including `sequence`, to expire them by age, to drop the oldest ones or to drop a log
/// segment.
///
/// Call it before you delete their rows. No later read asks for those, so the queue neither waits for the delete nor
/// scans what it leaves behind. The call discards the cached bodies, but takes the same time however many messages are
/// only in the store. `sequence` need not be a message. If it is above the newest one, it stands for that one, so the
/// call never hides a message that you push or open later.
///
/// A message in flight stays so, and qc_group_ack() works as usual. If you return it to the queue instead, it is
/// dropped, so you may delete its row with the others.
///
/// An uncommitted message is removed too, but its write still requires qc_group_committed() or qc_group_aborted().
/// Delete its row once that write has ended, or it will reappear after a restart. A read in progress still requires
/// qc_group_fetched(), unless a pool runs it, and the queue drops the removed messages from its page.
///
/// It may run qc_store.discard of this queue, and tracker callbacks. Only the group's thread may call it; see qc_group
/// for that rule and the common errors.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_group_remove_through(
    group: *mut qc_group,
    queue: qc_queue_id,
    sequence: u64,
) -> qc_status {
    // SAFETY: as the caller promises.
    unsafe { change(group, queue, |group, queue| group.remove_through(queue, sequence)) }
}

/// Purges a queue: removes all messages that are neither in flight nor uncommitted, and discards their cached bodies.
///
/// Call it before you delete from the store, or it would also hide the messages that were committed during that delete.
/// Note the last committed sequence number and the messages that are in flight or uncommitted, call this, delete only
/// the other rows up to that number, and then confirm the purge. The noted messages survive, so reads must still find
/// their rows. A read in progress still requires qc_group_fetched(), unless a pool runs it, and its page is discarded.
///
/// The queue never delivers a purged message, however long its row stays in the store, unless the broker restarts or
/// recreates the queue. It remembers those behind an uncommitted write like a run of aborted messages. Until their rows
/// are deleted, a read can still deliver them in the two cases that qc_group_aborted() describes.
///
/// It may run qc_store.discard of this queue, and tracker callbacks. Only the group's thread may call it; see qc_group
/// for that rule and the common errors.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_group_clear(group: *mut qc_group, queue: qc_queue_id) -> qc_status {
    // SAFETY: as the caller promises.
    unsafe { change(group, queue, Group::clear) }
}

/// Gives up the messages at which a queue has stopped, so that it delivers the later ones.
///
/// A queue stops at messages that its store has provably left out of a page. It reads the gap again, and then fails a
/// pull with QC_ERR_STORE about once per 100 ticks, until the rows reappear or you report them with
/// qc_group_remove_message(). Call this instead once you know that the rows are permanently lost, typically on an
/// operator's command. A store that expires rows by itself needs the option qc_queue_options.store_expires_rows.
///
/// The call covers only as many messages as qc_group_get_queue_missing_messages() reports now, and does nothing if that
/// is 0. The queue reads the gap once more, so it still delivers the rows that you have restored, but if your sequence
/// numbers have gaps, it may already have passed them. If a later page lacks others, it stops again. The call does not
/// delete rows, so a restart recovers any that still exist.
///
/// It may run qc_store.discard of this queue, and tracker callbacks. Only the group's thread may call it; see qc_group
/// for that rule and the common errors.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn qc_group_skip_missing(group: *mut qc_group, queue: qc_queue_id) -> qc_status {
    // SAFETY: as the caller promises.
    unsafe { change(group, queue, Group::skip_missing) }
}
