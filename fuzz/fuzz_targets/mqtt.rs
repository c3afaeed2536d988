//! Reads the packets of an MQTT client.
#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../tests/robustness/fuzz/ingest.rs"]
#[expect(dead_code, reason = "each target uses a part of it")]
mod ingest;

fuzz_target!(|bytes: &[u8]| {
    ingest::mqtt(bytes);
});
