//! The broker's state: queues, clients and subscriptions. It lives behind one mutex, and after `open` no call blocks or
//! touches a socket. Each file of this module adds the methods for one topic.

mod clients;
mod consumers;
mod deduplication;
mod delivery;
mod disk_quota;
mod outbox;
mod producers;
mod queues;

pub use clients::ClientId;
pub use consumers::{AckMode, Verdict};
pub use disk_quota::DiskQuota;
pub use outbox::Signals;

use crate::options::Options;
use crate::store::{Commit, Commits, Position, Store, Writer};
use crate::{Result, log};
use clients::Clients;
use consumers::Subscriptions;
use deduplication::Deduplication;
use queues::Queues;

pub struct Broker {
    queues: Queues,
    clients: Clients,
    subscriptions: Subscriptions,
    deduplication: Deduplication,
    disk: DiskQuota,
    writer: Writer,
    /// The writer has committed all changes before this position.
    durable: Position,
    read_failures: log::Throttled,
}

impl Broker {
    /// Recovers the queues, the deduplication history and the disk usage, without reading any message.
    pub fn open(options: &Options, disk: DiskQuota) -> Result<(Broker, Commits)> {
        let store = Store::open(options)?;
        let totals = store.totals()?;
        let queues = Queues::recover(options, &store, totals.last_sequence)?;
        let deduplication = Deduplication::recover(options, &store, totals.secret)?;
        disk.recover(totals.disk_bytes)?;
        let (writer, commits) = Writer::start(store, totals.position)?;
        let broker = Broker {
            queues,
            clients: Clients::default(),
            subscriptions: Subscriptions::new(options),
            deduplication,
            disk,
            writer,
            durable: totals.position,
            read_failures: log::Throttled::default(),
        };
        Ok((broker, commits))
    }

    /// Makes the messages of a commit deliverable, and sends the receipts that were waiting for it.
    pub fn finish(&mut self, commit: Commit) -> Result {
        commit.inserts.into_iter().try_for_each(|insert| self.finish_insert(insert))?;
        self.durable = commit.durable;
        self.clients.release_replies(self.durable);
        Ok(())
    }

    pub fn is_flushed(&self) -> bool {
        self.durable == self.writer.submitted()
    }

    /// Call it every 10 to 100 ms.
    pub fn tick(&mut self) {
        self.queues.group.tick();
        self.deduplication.tick();
    }

    #[cfg(test)]
    pub fn stats(&self) -> queuecore::owning::DetailedGroupStats {
        self.queues.group.detailed_stats()
    }
}
