//! Reads a keystore (JKS, PKCS#12 or PEM) and, if the bytes are text, lists of users and keys.
#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../tests/robustness/fuzz/identity.rs"]
#[expect(dead_code, reason = "each target uses a part of it")]
mod identity;

fuzz_target!(|bytes: &[u8]| {
    identity::key_store(bytes);
    if let Ok(text) = std::str::from_utf8(bytes) {
        identity::users(text);
    }
});
