//! Warns about requests for features of other brokers. Refusing them would break the clients that can do without.

use crate::log;
use crate::stomp::Frame;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// Each header has its own rate limit, so that a frequent one does not hide the others.
#[derive(Default)]
pub struct IgnoredHeaders(Mutex<HashMap<String, log::Throttled>>);

impl IgnoredHeaders {
    pub fn warn_about(&self, frame: &Frame, destination: &str) {
        for (name, value) in &frame.headers {
            if let Some(effect) = effect_of(name, value.trim_ascii()) {
                let mut warnings = self.0.lock().unwrap_or_else(PoisonError::into_inner);
                let warning = warnings.entry(name.clone()).or_default();
                warning.warn(format_args!("the header {name} of a frame for {destination:?} {effect}"));
            }
        }
    }
}

/// It matches only whole names, which bounds the size of the map.
fn effect_of(name: &str, value: &str) -> Option<&'static str> {
    let is_set = !matches!(value, "" | "0");
    Some(match name {
        "expires" if is_set => "is ignored: messages do not expire",
        "expiration" | "x-message-ttl" if !value.is_empty() => "is ignored: messages do not expire",
        "AMQ_SCHEDULED_DELAY"
        | "AMQ_SCHEDULED_TIME"
        | "AMQ_SCHEDULED_PERIOD"
        | "AMQ_SCHEDULED_REPEAT"
        | "AMQ_SCHEDULED_CRON"
        | "_AMQ_SCHED_DELIVERY"
        | "x-delay"
            if is_set =>
        {
            "is ignored: messages are delivered once, without a delay"
        }
        "reply-to" if value.starts_with("/temp-") => {
            "names a temporary destination, to which nobody can reply; use /queue/NAME"
        }
        "destination" if value.bytes().any(|byte| matches!(byte, b',' | b'*' | b'>' | b'#')) => {
            "is taken literally: there are no wildcard or composite destinations"
        }
        _ => return None,
    })
}
