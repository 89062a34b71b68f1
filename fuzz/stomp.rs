//! Fuzzes the codec of the STOMP broker.
#![no_main]

#[allow(dead_code, unused_imports, reason = "only the broker sends replies")]
#[path = "../examples/stomp-broker/src/stomp/mod.rs"]
mod stomp;

libfuzzer_sys::fuzz_target!(|input: &[u8]| stomp::tests::check_any_input(input));
