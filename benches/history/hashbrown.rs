//! A hand-written history on hashbrown, with a FIFO of keys by age and a flag for live messages. See engines.hpp.
#![allow(missing_docs, clippy::missing_safety_doc, clippy::undocumented_unsafe_blocks)]

use hashbrown::HashMap;
use std::collections::VecDeque;

type Key = [u8; 16];

pub struct History {
    map: HashMap<Key, bool, foldhash::fast::RandomState>,
    by_age: VecDeque<(Key, i64)>,
    window: i64,
}

#[unsafe(no_mangle)]
pub extern "C" fn hashbrown_new(window: i64) -> *mut History {
    Box::into_raw(Box::new(History { map: HashMap::default(), by_age: VecDeque::new(), window }))
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn hashbrown_free(history: *mut History) {
    drop(unsafe { Box::from_raw(history) });
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn hashbrown_insert(history: &mut History, key: &Key, now: i64) -> bool {
    for _ in 0..4 {
        let Some((oldest, inserted_at)) = history.by_age.front() else { break };
        if now - inserted_at < history.window {
            break;
        }
        history.map.remove(oldest);
        history.by_age.pop_front();
    }
    history.by_age.push_back((*key, now));
    history.map.insert(*key, true).is_none()
}

#[unsafe(no_mangle)]
pub unsafe extern "C" fn hashbrown_erase(history: &mut History, key: &Key) {
    if let Some(is_live) = history.map.get_mut(key) {
        *is_live = false;
    }
}
