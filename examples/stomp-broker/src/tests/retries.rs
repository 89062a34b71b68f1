//! A commit that reports an error may have been applied, so the store has to tolerate any retry.

use super::*;
use crate::store::{Insert, MessageId, Position, Row, Store, disk_size};
use common::{Random, rounds};
use queuecore::Heap;
use queuecore::dedup::Deduplicator;
use queuecore::usage::Usage;

#[test]
fn repeated_and_split_commits_apply_each_change_exactly_once() -> Result {
    const COUNT: u64 = 40;
    let queue = open(&TempDir::new()?, "")?.0.broker().any_queue_id()?;
    let budget = Usage::new(Default::default(), &Heap::default())?;
    let mut deduplicator = Deduplicator::new(DEADLINE, [1; 16], &Default::default(), &Heap::default())?;
    let mut write = |key| deduplicator.arrive(Some(key), 0, ()).and_then(|it| deduplicator.begin_write(it));
    let insert = |sequence: u64| Insert {
        id: MessageId::new(0, sequence),
        content: vec![0; sequence as usize].into(),
        write: write([sequence as u8; 16]).unwrap().unwrap(),
        new_queue_name: (sequence == 1).then(|| "/queue/a".into()),
        queue,
        _budget: budget.try_acquire_owned(0).unwrap(),
    };
    let inserts = Vec::from_iter((1..=COUNT).map(insert));
    let row = |insert: &Insert| Row { id: insert.id, disk_bytes: disk_size(insert.content.len()) };
    let rows = Vec::from_iter(inserts.iter().map(row));

    for seed in 0..10 * rounds() {
        let (data, mut random) = (TempDir::new()?, Random::new(seed));
        let mut store = Store::open(&options(&data, ""))?;
        let (mut durable, end) = (Position::default(), Position { inserts: COUNT, deletes: COUNT / 2 });
        while durable != end {
            let next = Position {
                inserts: end.inserts.min(durable.inserts + random.below(8)),
                deletes: end.deletes.min(durable.inserts).min(durable.deletes + random.below(8)),
            };
            let batch = &inserts[durable.inserts as usize..next.inserts as usize];
            store.commit(durable, batch, &rows[durable.deletes as usize..next.deletes as usize])?;
            if random.one_in(2) {
                durable = next; // otherwise, the writer has seen an error
            }
        }
        let (totals, mut keys) = (store.totals()?, Vec::new());
        store.load_keys(|row| Ok(keys.extend(row.records.iter().map(|record| u64::from(record.key[0])))))?;
        let kept = &rows[end.deletes as usize..];
        assert_eq!(totals.position, end, "seed {seed}");
        assert_eq!(totals.disk_bytes, kept.iter().map(|row| row.disk_bytes).sum::<u64>(), "seed {seed}");
        assert_eq!(keys, Vec::from_iter(1..=COUNT), "seed {seed}");
        let backlogs = Vec::from_iter(store.queues()?.iter().filter_map(|queue| queue.backlog));
        assert_eq!(backlogs, [(kept[0].id, kept[kept.len() - 1].id)], "seed {seed}");
    }
    Ok(())
}
