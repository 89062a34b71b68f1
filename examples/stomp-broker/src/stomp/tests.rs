//! Property tests of the codec. `make fuzz` runs `check_any_input` on a fuzzer's bytes.

use super::{Content, Decoder, Frame, Message, Version};
use bytes::BytesMut;

const MAX_HEAD_BYTES: usize = 300;

/// Returns the frames, and the error that has ended the stream. It detaches parts of the bodies, and joins them again.
fn decode<'a>(
    pieces: impl Iterator<Item = &'a [u8]>,
    max_head_bytes: usize,
    version: Version,
) -> (Vec<Frame>, Option<&'static str>) {
    let (mut decoder, mut input, mut frames) = (Decoder::new(max_head_bytes), BytesMut::new(), Vec::new());
    let mut body = Vec::new();
    for piece in pieces {
        input.extend_from_slice(piece);
        loop {
            match decoder.decode(&mut input, version) {
                Ok(Some(frame)) => {
                    assert_eq!(frame.detached_bytes, body.len());
                    body.extend_from_slice(&frame.body);
                    frames.push(Frame { detached_bytes: 0, body: std::mem::take(&mut body).into(), ..frame });
                }
                Ok(None) => break,
                Err(error) => return (frames, Some(error)),
            }
        }
        while let Some(part) = decoder.detach_part::<3>(&mut input) {
            body.extend(*part);
        }
    }
    (frames, None)
}

/// Any input gives the same result however it is split, and whatever is accepted can be delivered in every version.
pub fn check_any_input(input: &[u8]) {
    for sender in [Version::V1_0, Version::V1_2] {
        let whole = decode(input.chunks(input.len().max(1)), MAX_HEAD_BYTES, sender);
        for size in [1, 7] {
            assert_eq!(decode(input.chunks(size), MAX_HEAD_BYTES, sender), whole, "in pieces of {size}");
        }
        for receiver in Version::ALL {
            whole.0.iter().for_each(|send| check_delivery(send, receiver));
        }
    }
}

/// Parses a frame's headers as strictly as a client of that version may, without using the decoder.
fn parse_headers(head: &str, version: Version) -> Vec<(String, String)> {
    let unescape = |text: &str| match version {
        Version::V1_0 => text.to_owned(),
        _ => Vec::from_iter(text.split(r"\\").map(|part| {
            let part = part.replace(r"\n", "\n").replace(r"\c", ":");
            let part = if version == Version::V1_2 { part.replace(r"\r", "\r") } else { part };
            assert!(!part.contains('\\'), "{text:?} has an undefined escape");
            part
        }))
        .join(r"\"),
    };
    assert!(version == Version::V1_1 || !head.contains('\r'), "{head:?} has a carriage return");
    let headers = head.split('\n').skip(1).filter_map(|line| line.split_once(':'));
    headers.map(|(name, value)| (unescape(name), unescape(value))).collect()
}

fn check_delivery(send: &Frame, version: Version) {
    let (content, mut output) = (Content::of(send), Vec::new());
    let bytes = content.to_bytes(&[]);
    assert_eq!(content.len(), bytes.len());
    Message {
        destination: "/queue/a:b",
        subscription: Some("\\"),
        id: 7,
        is_redelivered: true,
        content: &bytes,
    }
    .encode(&mut output, version);
    let (head, rest) = output.split_at(output.windows(2).position(|pair| pair == b"\n\n").unwrap_or(0));
    let end: &[u8] = if version == Version::V1_0 { b"\0\n" } else { b"\0" };
    assert_eq!(rest, [b"\n\n", &send.body[..], end].concat());

    let length = send.body.len().to_string();
    let ours = [("destination", "/queue/a:b"), ("subscription", "\\"), ("message-id", "7"), ("ack", "7")];
    let ours = [&ours[..], &[("redelivered", "true"), ("content-length", &length)]].concat();
    let is_custom = |(name, _): &(String, String)| name != "receipt" && ours.iter().all(|our| our.0 != name);
    let (custom, mut others): (Vec<_>, Vec<_>) =
        parse_headers(&String::from_utf8_lossy(head), version).into_iter().partition(is_custom);
    others.sort_by_key(|(name, _)| ours.iter().position(|our| our.0 == name));
    assert_eq!(Vec::from_iter(others.iter().map(|(name, value)| (&**name, &**value))), ours, "{version:?}");

    let mut expected = Vec::from_iter(send.headers.iter().filter(|header| is_custom(header)).cloned());
    if version == Version::V1_0 {
        expected.retain(|(name, value)| name.trim() == name && !value.trim().is_empty());
        for (name, value) in &mut expected {
            let escape = |text: &str| text.replace('\n', r"\n").replace('\r', r"\r");
            (*name, *value) = (escape(name).replace(':', r"\c"), escape(value));
        }
    }
    assert_eq!(custom, expected, "{version:?}");
}

#[cfg(test)]
mod seeded {
    use super::*;
    use crate::stomp::decoder::{MAX_BODY_BYTES, MAX_HEADERS};
    use crate::tests::common::{Random, rounds};
    use Version::V1_2;

    fn text(random: &mut Random, min_length: u64) -> String {
        let alphabet = ['a', 'c', 'n', ' ', ':', '\\', '\n', '\r', 'ö'];
        (0..min_length + random.below(5)).map(|_| alphabet[random.below(9) as usize]).collect()
    }

    /// Appends a random valid frame to the stream, without using the encoder.
    fn add_frame(random: &mut Random, stream: &mut Vec<u8>) -> Frame {
        let mut headers = Vec::from_iter((0..random.below(5)).map(|_| (text(random, 1), text(random, 0))));
        let body = Vec::from_iter((0..random.below(12)).map(|_| b"x\0\n\r:"[random.below(5) as usize]));
        if body.contains(&0) || random.one_in(2) {
            headers.push(("content-length".into(), body.len().to_string()));
        }
        let escape = |text: &str| {
            text.replace('\\', r"\\").replace('\n', r"\n").replace('\r', r"\r").replace(':', r"\c")
        };
        let mut lines = vec![String::new(); random.below(3) as usize]; // heart-beats
        lines.push("SEND".into());
        lines.extend(headers.iter().map(|(name, value)| format!("{}:{}", escape(name), escape(value))));
        for line in lines.into_iter().chain([String::new()]) {
            stream.extend(line.bytes().chain(if random.one_in(3) { "\r\n" } else { "\n" }.bytes()));
        }
        stream.extend(body.iter().chain(&[0]));
        Frame { version: V1_2, command: "SEND".into(), headers, detached_bytes: 0, body: body.into() }
    }

    #[test]
    fn valid_frames_are_decoded_and_damaged_ones_do_not_depend_on_the_split() {
        let mut refused = 0;
        for seed in 0..5000 * rounds() {
            let (mut random, mut stream) = (Random::new(seed), Vec::new());
            let frames = Vec::from_iter((0..4).map(|_| add_frame(&mut random, &mut stream)));
            let pieces = stream.chunks(1 + random.below(100) as usize);
            assert_eq!(decode(pieces, MAX_HEAD_BYTES, V1_2), (frames, None), "seed {seed}");
            check_any_input(&stream);

            let position = random.below(stream.len() as u64) as usize;
            let damage = b"\0\n\r:\\9\xff"[random.below(7) as usize];
            let length = if random.one_in(10) { MAX_HEAD_BYTES - random.below(40) as usize } else { 1 };
            stream.splice(position..=position, vec![damage; length]);
            check_any_input(&stream);
            refused += u64::from(decode(stream.chunks(1), MAX_HEAD_BYTES, V1_2).1.is_some());
        }
        assert!(refused > 1000 * rounds(), "only {refused} damaged streams were refused");
    }

    /// Overwrites each byte with a delimiter once the decoder has seen it, so a second look would end the frame early.
    #[test]
    fn a_frame_that_arrives_one_byte_at_a_time_takes_linear_time() {
        for (start, length) in [("SEND\nkey:", 200), ("SEND\n\n", MAX_BODY_BYTES)] {
            let (mut decoder, mut input) = (Decoder::new(MAX_HEAD_BYTES), BytesMut::from(start));
            for _ in 0..length {
                input.extend_from_slice(b"x");
                assert_eq!(decoder.decode(&mut input, V1_2), Ok(None));
                *input.last_mut().unwrap() = 0;
            }
        }
        // Complete lines leave the input, so they cannot be parsed again either.
        let (mut decoder, mut input) = (Decoder::new(MAX_HEAD_BYTES), BytesMut::from("SEND\nkey:value\nne"));
        assert_eq!(decoder.decode(&mut input, V1_2), Ok(None));
        assert_eq!(input, "ne");
    }

    #[test]
    fn each_limit_is_exact() {
        let is_accepted = |frame: String, max_head_bytes| {
            decode(frame.as_bytes().chunks(999), max_head_bytes, V1_2).0.len() == 1
        };
        for extra in [0, 1] {
            let (value, body) = ("x".repeat(MAX_HEAD_BYTES - 9 + extra), "x".repeat(MAX_BODY_BYTES + extra));
            let accepted = [
                is_accepted(format!("\n\nSEND\nk:{value}\n\n\0"), MAX_HEAD_BYTES),
                is_accepted(format!("SEND\n{}\n\0", "k:\n".repeat(MAX_HEADERS + extra)), usize::MAX),
                is_accepted(format!("SEND\n\n{body}\0"), MAX_HEAD_BYTES),
                is_accepted(format!("SEND\ncontent-length:{}\n\n{body}\0", body.len()), MAX_HEAD_BYTES),
            ];
            assert_eq!(accepted, [extra == 0; 4], "{extra} beyond the limit");
        }
    }
}
