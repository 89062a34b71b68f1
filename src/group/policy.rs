//! The broker's choice of how a group divides memory among its queues.
//!
//! Programs depend on a policy's decisions, so a released policy keeps them, except where one is a fault. An
//! improvement becomes a new value of [`PagingPolicy`]. The digests in `tests/trace` pin each policy.

use super::Group;
use super::call::Evictions;
use crate::cursor::Store;
use crate::error::{Error, Result};

/// How a group divides memory among its queues when memory is short.
///
/// From 70 % of a limit, the queues that have consumers and a backlog or a large cache divide a quarter of that limit
/// into *quotas*. A quota bounds the size of the queue's pages, and is what evictions leave in its cache. The
/// guarantees of a group are the same with every policy.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[non_exhaustive]
pub enum PagingPolicy {
    /// Every queue gets the same quota, whether its consumers are fast, slow or hung. This is the default.
    #[default]
    EqualQuotas,
    /// A queue's quota grows with the square root of its recent acknowledgements, and a page may use four quotas while
    /// there is memory to spare.
    ///
    /// This is the recommended policy, because busy queues keep large pages beside thousands of slow or hung consumers.
    /// In exchange, more rows are evicted before their delivery and read again.
    WeightedQuotas,
}

impl<S: Store> Group<S> {
    /// Chooses how the group divides memory among its queues. Call it before you add the first queue.
    ///
    /// We recommend [`PagingPolicy::WeightedQuotas`], which usually needs far fewer store reads under memory pressure
    /// than the default. Groups with different policies may share a tracker, but choose the same one for all of them if
    /// you can: to protect the queues with equal quotas, weighted pages are then limited to one quota.
    ///
    /// It runs no callbacks; see [`Group`] for the threading rules.
    ///
    /// # Errors
    /// [`Error::Misuse`] if `policy` differs from the current one and a queue was ever added to the group. The policy
    /// is then unchanged.
    pub fn set_policy(&mut self, policy: PagingPolicy) -> Result<()> {
        self.call(Evictions::Forbidden, |group| {
            if policy == group.policy {
                return Ok(());
            }
            if group.has_added_queue {
                let problem = "cannot change after adding a queue; set it right after creating the group";
                return Err(Error::Misuse("the paging policy", problem));
            }
            group.count_policy(false);
            group.policy = policy;
            group.count_policy(true);
            Ok(group.inbox.set_policy(policy))
        })
    }

    /// Adds this group to its parents' counts of groups with equal quotas if it is one, or takes it out again.
    pub(super) fn count_policy(&self, is_added: bool) {
        if self.policy == PagingPolicy::EqualQuotas {
            self.index.parent().count_equal_group(is_added);
        }
    }
}
