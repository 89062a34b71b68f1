//! Threads mix all calls of trackers and cursors. Then the sums must be right, and everything must drain.

use super::common::{Random, rounds, sampled, unless_miri};
use super::{join, tracker, wait_until};
use queuecore::cursor::{Cursor, DeferReady, FETCH_STARTED, Fetch, Message, Options, Pull, Store};
use queuecore::usage::{Submitted, Usage};
use queuecore::{Error, Heap, Result, Shared};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

const LIMIT: u64 = 10_000;
const STEPS: u64 = unless_miri(2000, 50);

/// A tracker, and a record of the test's calls on it.
struct Level {
    usage: Shared<Usage>,
    counted: AtomicU64,
    open_requests: AtomicI64,
    last_ticket: AtomicU64,
}

impl Level {
    fn new(parent: Option<&Level>) -> Arc<Level> {
        let usage = tracker(LIMIT, parent.map(|parent| &parent.usage));
        Arc::new(Level { usage, counted: 0.into(), open_requests: 0.into(), last_ticket: 0.into() })
    }

    fn record(&self, bytes: u64, result: Result<()>) {
        match result {
            Ok(()) => _ = self.counted.fetch_add(bytes, SeqCst),
            Err(error) => assert!(matches!(error, Error::Full { .. } | Error::Stopped | Error::Timeout)),
        }
    }

    fn free(&self) {
        self.usage.decrease(self.counted.swap(0, SeqCst)).unwrap();
    }

    /// Waits for a percentage if `bytes` is 0. The callback makes a random call too.
    fn ask(self: &Arc<Self>, bytes: u64, random: &mut Random) {
        let (level, seed) = (self.clone(), random.below(u64::MAX));
        let callback = move |result| {
            level.record(bytes, result);
            level.call_without_waiting(&mut Random::new(seed));
            level.open_requests.fetch_sub(1, SeqCst);
        };
        self.open_requests.fetch_add(1, SeqCst);
        let answer = match bytes {
            0 => self.usage.notify_below(1 + random.below(100) as i32, callback.clone()),
            _ => self.usage.reserve_async(bytes, callback.clone()),
        };
        match answer {
            Ok(Submitted::Waiting(ticket)) => self.last_ticket.store(ticket, SeqCst),
            _ => callback(answer.map(drop)),
        }
    }

    fn call_without_waiting(self: &Arc<Self>, random: &mut Random) {
        let (usage, bytes) = (&self.usage, random.below(LIMIT) >> random.below(6));
        match random.below(16) {
            0 => self.record(bytes, usage.increase(bytes)),
            1..4 => self.record(bytes, usage.try_reserve(bytes)),
            4..7 => self.ask(bytes, random),
            7 => self.ask(0, random),
            8 => usage.set_limit(LIMIT / 2 * random.below(4)).unwrap(),
            9 => usage.set_percent_step(random.below(20) as u32).unwrap(),
            10 => tracker(0, Some(usage)).set_bytes(bytes as i64).unwrap(),
            11 => _ = (usage.percent(), usage.is_full(), usage.is_below(50), usage.stats()),
            _ => self.free(),
        }
    }

    fn call(self: &Arc<Self>, random: &mut Random, has_timer: bool) {
        let (usage, bytes) = (&self.usage, random.below(LIMIT / 2));
        let timeout = Some(Duration::from_micros(random.below(50)));
        match random.below(40) {
            0..3 => self.record(bytes, usage.reserve(bytes, timeout)),
            3 => self.record(0, usage.wait_for_space(timeout)),
            4..7 => {
                let is_cancelled = usage.cancel(self.last_ticket.load(SeqCst)).is_ok();
                self.open_requests.fetch_sub(is_cancelled.into(), SeqCst);
            }
            7 => {
                usage.stop();
                usage.start();
            }
            8 => {
                let level = self.clone();
                usage.listen(move |_, percent| _ = (percent > 100).then(|| level.free())).unwrap();
            }
            9 => usage.stop_listening(),
            10 => {
                let child = tracker(0, Some(usage));
                self.record(0, child.reserve_async(bytes, drop).map(drop));
                self.free();
                child.close();
            }
            11..14 if has_timer => usage.tick(),
            _ => self.call_without_waiting(random),
        }
    }
}

/// The committed messages that are not acknowledged.
#[derive(Default)]
struct Disk {
    messages: BTreeMap<u64, Message>,
    started_read: Option<Vec<Message>>,
}

struct DiskStore(Arc<Mutex<Disk>>);

impl Store for DiskStore {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> std::result::Result<usize, i32> {
        let mut disk = self.0.lock().unwrap();
        let (mut count, mut bytes) = (0, 0);
        for (_, message) in disk.messages.range(fetch.first..=fetch.last).take(page.len()) {
            bytes += u64::from(message.size_bytes);
            if count == 0 || bytes <= fetch.max_bytes {
                page[count] = *message;
                count += 1;
            }
        }
        disk.started_read = fetch.first.is_multiple_of(4).then(|| page[..count].to_vec());
        Ok(if disk.started_read.is_some() { FETCH_STARTED } else { count })
    }
}

/// What one thread owns. The consumer pulls only when the cursor has said so, and so a lost `on_ready` is a hang.
struct Queue {
    level: Arc<Level>,
    cursor: Cursor<DiskStore>,
    disk: Arc<Mutex<Disk>>,
    may_pull: Arc<AtomicBool>,
    in_flight: Vec<u64>,
    uncommitted_write: Option<Message>,
    last_sequence: u64,
    random: Random<'static>,
}

impl Queue {
    fn new(parent: &Level, seed: u64) -> Queue {
        let (level, disk) = (Level::new(Some(parent)), Arc::default());
        let store = DiskStore(Arc::clone(&disk));
        let mut cursor =
            Cursor::new(level.usage.clone(), store, Options::default(), &Heap::default()).unwrap();
        let may_pull = Arc::new(AtomicBool::new(true));
        let flag = may_pull.clone();
        cursor.on_ready(move || flag.store(true, SeqCst)).unwrap();
        Queue {
            level,
            cursor,
            disk,
            may_pull,
            in_flight: Vec::new(),
            uncommitted_write: None,
            last_sequence: 0,
            random: Random::new(seed),
        }
    }

    fn push(&mut self) {
        self.finish_write();
        self.last_sequence += 1;
        let bytes = 1 + self.random.below(LIMIT / 20);
        let message =
            Message { sequence: self.last_sequence, size_bytes: bytes as u32, ..Message::default() };
        match self.random.one_in(2).then(|| self.level.usage.try_acquire(bytes)) {
            Some(Ok(reservation)) => {
                self.cursor.push_reserved(message, &mut Some(reservation), true).unwrap()
            }
            _ => self.cursor.push(message, true).unwrap(),
        };
        self.uncommitted_write = Some(message);
    }

    fn finish_write(&mut self) {
        let Some(message) = self.uncommitted_write.take() else { return };
        if self.random.one_in(10) {
            return self.cursor.aborted(message.sequence).unwrap();
        }
        self.disk.lock().unwrap().messages.insert(message.sequence, message);
        self.cursor.committed(message.sequence).unwrap();
    }

    fn finish_read(&mut self) {
        let Some(page) = self.disk.lock().unwrap().started_read.take() else { return };
        self.cursor.fetched(if self.random.one_in(10) { Err(1) } else { Ok(&page) }).unwrap();
    }

    fn pull(&mut self, max: usize) {
        if self.may_pull.swap(false, SeqCst) || max == 0 {
            match self.cursor.pull(max, |message| self.in_flight.push(message.sequence)) {
                Ok(Pull::Nothing(_)) if max > 0 => {}
                Ok(_) | Err(Error::Stopped | Error::Store { .. }) => self.may_pull.store(true, SeqCst),
                Err(error) => panic!("{error}"),
            }
        }
    }

    fn ack(&mut self, most: usize) {
        for sequence in self.in_flight.drain(..most.min(self.in_flight.len())) {
            assert!(self.disk.lock().unwrap().messages.remove(&sequence).is_some(), "{sequence} came back");
            self.cursor.ack(sequence).unwrap();
        }
    }

    fn call(&mut self) {
        let _deferred = self.random.one_in(8).then(DeferReady::begin);
        let amount = self.random.below(8);
        match self.random.below(24) {
            0..6 => self.push(),
            6 => self.finish_write(),
            7..10 => self.finish_read(),
            10..12 => self.ack(amount as usize),
            12 => {
                self.in_flight.pop().into_iter().for_each(|sequence| self.cursor.requeue(sequence).unwrap())
            }
            13 => _ = self.cursor.evict(amount * LIMIT / 10),
            14 => self.cursor.set_hard_limit(amount < 4),
            15 => {
                let (lazy_dispatch, bypass_cache) = (self.random.one_in(2), self.random.one_in(2));
                let page_messages = 1 << amount;
                self.cursor
                    .configure(Options { page_messages, lazy_dispatch, bypass_cache, ..Options::default() })
                    .unwrap();
            }
            16 => {
                let Some((expired, _)) = self.disk.lock().unwrap().messages.pop_first() else { return };
                self.in_flight.retain(|sequence| *sequence != expired);
                self.cursor.remove(expired);
            }
            17 if amount == 0 => {
                self.disk.lock().unwrap().messages.retain(|sequence, _| self.in_flight.contains(sequence));
                self.cursor.clear();
            }
            _ => self.pull(amount as usize),
        }
    }

    fn drain(&mut self, levels: &[Arc<Level>]) {
        self.finish_write();
        wait_until(|| {
            levels.iter().for_each(|level| level.free());
            self.finish_read();
            self.pull(100);
            self.ack(usize::MAX);
            self.disk.lock().unwrap().messages.is_empty()
        });
        self.pause();
    }

    /// Afterwards the cursor counts nothing but its messages.
    fn pause(&mut self) {
        self.finish_read();
        self.pull(0);
        // A pull may leave abandoned bytes, which the next call other than a pull releases.
        self.cursor.configure(Options::default()).unwrap();
    }
}

fn in_parallel(queues: [Queue; 4], work: impl Fn(&mut Queue) + Clone + Send + 'static) -> [Queue; 4] {
    let start = |mut queue| {
        let work = work.clone();
        thread::spawn(move || {
            work(&mut queue);
            queue
        })
    };
    queues.map(start).map(join)
}

fn check_sums(levels: &[Arc<Level>], queues: &[Queue]) {
    for level in levels {
        let is_this = |usage: &Shared<Usage>| std::ptr::eq::<Usage>(&**usage, &*level.usage);
        let children = levels.iter().filter(|child| child.usage.parent().is_some_and(is_this));
        let in_children: i64 = children.map(|child| child.usage.bytes()).sum();
        let queue = queues.iter().find(|queue| is_this(&queue.level.usage));
        let own = level.counted.load(SeqCst) + queue.map_or(0, |queue| queue.cursor.stats().bytes);
        assert_eq!(level.usage.bytes(), own as i64 + in_children);
    }
}

#[test]
fn the_sums_are_right_and_everything_drains() {
    for seed in 0..unless_miri(sampled(20), 2) * rounds() {
        println!("seed {seed}");
        let broker = Level::new(None);
        let group = Level::new(Some(&broker));
        let queues = [0, 1, 2, 3].map(|at| Queue::new(if at < 2 { &broker } else { &group }, 4 * seed + at));
        let levels: Vec<_> = queues.iter().map(|queue| queue.level.clone()).chain([group, broker]).collect();

        let shared = levels.clone();
        let mut queues = in_parallel(queues, move |queue| {
            for _ in 0..STEPS {
                queue.call();
                shared[queue.random.below(shared.len() as u64) as usize]
                    .call(&mut queue.random, seed % 2 == 0);
            }
        });
        // Not always, since a pause would hide a lost `on_ready`.
        if seed % 3 == 0 {
            queues.iter_mut().for_each(Queue::pause);
            check_sums(&levels, &queues);
        }

        let shared = levels.clone();
        let queues = in_parallel(queues, move |queue| queue.drain(&shared));
        check_sums(&levels, &queues);
        while let Some(level) = levels.iter().find(|level| level.counted.load(SeqCst) > 0) {
            level.free();
        }
        for level in &levels {
            let stats = level.usage.stats();
            assert_eq!((stats.bytes, stats.waiting, level.open_requests.load(SeqCst)), (0, 0, 0));
            level.usage.close();
        }
    }
}
