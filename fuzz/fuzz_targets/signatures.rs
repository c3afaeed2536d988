//! Checks a signature for AWS. The input has a line each for `Authorization`, date, path and body.
#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../tests/robustness/fuzz/ingest.rs"]
#[expect(dead_code, reason = "each target uses a part of it")]
mod ingest;

fuzz_target!(|bytes: &[u8]| {
    let mut lines = bytes.splitn(4, |byte| *byte == b'\n');
    let parts = std::array::from_fn(|_| lines.next().unwrap_or_default());
    assert!(!ingest::signature(parts));
});
