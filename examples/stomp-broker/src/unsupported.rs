//! Refuses requests for features of other brokers, because confirming one and ignoring it would give a wrong result.

use crate::Result;
use crate::stomp::Frame;

/// Of a repeated header, only the first counts.
pub fn check_headers(frame: &Frame) -> Result {
    for (name, value) in &frame.headers {
        if let Some(feature) = requested_feature(&frame.command, name, value.trim_ascii())
            && !value.trim_ascii().is_empty()
            && frame.header(name).map(str::trim_ascii) == Some(value.trim_ascii())
        {
            return Err(
                format!("the header {name} asks for {feature}, which this broker does not support").into()
            );
        }
    }
    Ok(())
}

/// Other brokers take `>` and `#` as wildcards only if they are a whole segment of the name.
pub fn check_destination(destination: &str) -> Result {
    let feature = if destination.contains(',') {
        "composite"
    } else if destination.contains('*') || destination.split(['/', '.']).any(|part| matches!(part, ">" | "#"))
    {
        "wildcard"
    } else {
        return Ok(());
    };
    Err(format!("{feature} destinations are not supported; name one queue").into())
}

/// Knows the headers of ActiveMQ, Artemis and RabbitMQ. Some clients send them with values that ask for nothing.
fn requested_feature(command: &str, name: &str, value: &str) -> Option<&'static str> {
    let number = || value.parse::<f64>().ok();
    let is_on = || !value.eq_ignore_ascii_case("false") && !number().is_some_and(|number| number <= 0.0);
    // In a SEND, any value other than `true` could belong to a header of the application.
    let is_true = || value.eq_ignore_ascii_case("true") || (command == "SUBSCRIBE" && is_on());
    Some(match (command, name) {
        (_, "transaction") => "transactions",

        ("SEND", "expires") if is_on() => "expiry",
        ("SEND", "expiration") => "expiry", // in RabbitMQ, 0 expires a message that no consumer is waiting for
        ("SEND", "x-delay" | "_AMQ_SCHED_DELIVERY") if is_on() => "scheduled delivery",
        ("SEND", _) if name.starts_with("AMQ_SCHEDULED_") && is_on() => "scheduled delivery",
        ("SEND", "priority") if is_on() && number().is_some_and(|level| level != 4.0) => "priorities", // JMS defaults to 4
        ("SEND", "reply-to") if value.starts_with("/temp-") => "a temporary destination",
        ("SEND", "JMSXGroupID" | "_AMQ_GROUP_ID") => "message groups",
        ("SEND", "_AMQ_LVQ_NAME") => "a last-value queue",
        ("SEND", "_AMQ_DUPL_ID" | "x-deduplication-header") => {
            "deduplication by a header other than deduplication-id"
        }

        ("SUBSCRIBE", "selector") => "selectors",
        ("SUBSCRIBE", "no-local" | "activemq.noLocal") if is_on() => "filtering by producer",
        ("SUBSCRIBE", "x-stream-offset") => "a stream",
        ("SUBSCRIBE", "browser") if is_on() => "browsing",
        ("SUBSCRIBE", "activemq.exclusive") if is_on() => "an exclusive consumer",
        ("SUBSCRIBE", "activemq.priority" | "x-priority") if number().is_some_and(|level| level != 0.0) => {
            "consumer priorities"
        }

        // These describe the queue, which either command can create.
        ("SEND" | "SUBSCRIBE", _) => match name {
            "x-message-ttl" | "x-expires" => "expiry",
            "x-max-length" | "x-max-length-bytes" => "a length limit",
            "x-dead-letter-exchange" | "x-dead-letter-routing-key" => "a dead-letter queue",
            "x-delivery-limit" if number() != Some(-1.0) => "a delivery limit",
            "x-max-priority" if is_on() => "priorities",
            "x-single-active-consumer" | "exclusive" if is_true() => "an exclusive consumer",
            "auto-delete" if is_true() => "a temporary destination",
            "x-queue-type" if value == "stream" => "a stream",
            "destination-type" | "subscription-type" if value == "MULTICAST" => "topics",
            _ => return None,
        },
        _ => return None,
    })
}
