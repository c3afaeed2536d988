//! The payloads of records. Each one repeats its partition and value up to its size, so that bytes
//! of other records are noticed without a checksum.

use crate::history::event::{Partition, Value};

/// The last byte of each repetition.
const END: u8 = b';';

/// The payload of a record: `size` bytes, or as many as are needed for one complete repetition.
pub fn payload(partition: &Partition, value: Value, size: usize) -> Vec<u8> {
    let once = once(partition, value);
    let size = size.max(once.len());
    once.iter().copied().cycle().take(size).collect()
}

fn once(partition: &Partition, value: Value) -> Vec<u8> {
    let Partition { topic, index } = partition;
    format!("{topic}/{index}/{value};").into_bytes()
}

/// The value in a payload; `None` if it belongs to another partition or is damaged.
pub fn value(partition: &Partition, payload: &[u8]) -> Option<Value> {
    let length = payload.iter().position(|byte| *byte == END)?;
    let text = std::str::from_utf8(&payload[..length]).ok()?;
    let mut parts = text.rsplit('/');
    let number = parts.next()?.parse().ok()?;
    let producer = parts.next()?.parse().ok()?;
    let found = Value { producer, number };
    let expected = once(partition, found);
    let mut pairs = payload.iter().zip(expected.iter().cycle());
    pairs.all(|(is, should)| is == should).then_some(found)
}

#[test]
fn a_payload_is_accepted_only_undamaged_and_in_its_partition() {
    let here = Partition::new("a/b", 7);
    let sent = Value {
        producer: 3,
        number: 12,
    };
    for size in [0, 10, 64, 1000] {
        let mut bytes = payload(&here, sent, size);
        assert_eq!(value(&here, &bytes), Some(sent));
        assert_eq!(value(&Partition::new("a/b", 6), &bytes), None);
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        assert_eq!(value(&here, &bytes), None);
    }
    assert_eq!(value(&here, b""), None);
    assert_eq!(value(&here, b"a/b/7/3/-1;"), None);
}
