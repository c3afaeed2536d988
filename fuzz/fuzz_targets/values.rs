//! Decodes a value for a search. The input is a schema, the byte 0xff, and the value. For
//! `__consumer_offsets`, the first part is the key.
#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../tests/robustness/fuzz/search.rs"]
#[expect(dead_code, reason = "each target uses a part of it")]
mod search;

fuzz_target!(|bytes: &[u8]| {
    let mut parts = bytes.splitn(2, |byte| *byte == 0xff);
    let first = parts.next().unwrap_or_default();
    let value = parts.next().unwrap_or_default();
    for topic in ["t", "__consumer_offsets"] {
        search::value(topic, &String::from_utf8_lossy(first), first, value);
    }
});
