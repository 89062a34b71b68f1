//! A store in memory that can misbehave.

use queuecore::cursor::{FETCH_STARTED, Fetch, Message, Store};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Fault {
    #[default]
    None,
    /// Fewer messages than it could return. This is allowed.
    Short,
    Fails,
    TooMany,
    Unordered,
    OutsideRange,
}

#[derive(Default)]
pub struct Contents {
    pub messages: BTreeMap<u64, Message>,
    pub fault: Fault,
    /// A message that the store cannot read.
    pub unreadable: Option<u64>,
    pub fetches: usize,
    /// The store reads at once, but keeps the result in `started`.
    pub is_async: bool,
    pub started: Option<Result<Vec<Message>, i32>>,
    /// The messages of all pages and those that the cursor discarded, since the test last cleared these.
    pub returned: Vec<Message>,
    pub discarded: Vec<Message>,
}

#[derive(Clone, Default)]
pub struct TestStore(pub Rc<RefCell<Contents>>);

impl TestStore {
    pub fn with(messages: impl IntoIterator<Item = Message>) -> TestStore {
        let store = TestStore::default();
        messages.into_iter().for_each(|message| store.add(message));
        store
    }

    pub fn add(&self, message: Message) {
        self.0.borrow_mut().messages.insert(message.sequence, message);
    }

    pub fn delete(&self, sequence: u64) {
        self.0.borrow_mut().messages.remove(&sequence);
    }

    pub fn set_fault(&self, fault: Fault) {
        self.0.borrow_mut().fault = fault;
    }

    pub fn take_returned(&self) -> Vec<Message> {
        std::mem::take(&mut self.0.borrow_mut().returned)
    }

    pub fn take_discarded(&self) -> Vec<Message> {
        std::mem::take(&mut self.0.borrow_mut().discarded)
    }
}

impl Store for TestStore {
    fn fetch(&mut self, fetch: &Fetch, page: &mut [Message]) -> Result<usize, i32> {
        let mut contents = self.0.borrow_mut();
        contents.fetches += 1;
        let (mut count, mut bytes) = (0, 0);
        for message in contents.messages.range(fetch.first..=fetch.last).map(|(_, message)| message) {
            bytes += u64::from(message.size_bytes);
            if count == page.len() || (count > 0 && bytes > fetch.max_bytes) {
                break;
            }
            if contents.unreadable == Some(message.sequence) {
                return Err(5);
            }
            page[count] = *message;
            count += 1;
        }
        match contents.fault {
            Fault::Short => count = count.div_ceil(3),
            Fault::Fails if !contents.is_async => return Err(1),
            Fault::Unordered => page[..count].reverse(),
            Fault::OutsideRange if count > 0 => page[count - 1].sequence = fetch.last + 1,
            _ => {}
        }
        if contents.is_async {
            let result = if contents.fault == Fault::Fails { Err(1) } else { Ok(page[..count].to_vec()) };
            assert_eq!(contents.started.replace(result), None, "two reads at once");
            return Ok(FETCH_STARTED);
        }
        contents.returned.extend(&page[..count]);
        Ok(if contents.fault == Fault::TooMany { page.len() + 1 } else { count })
    }

    fn discard(&mut self, message: &Message) {
        self.0.borrow_mut().discarded.push(*message);
    }
}
