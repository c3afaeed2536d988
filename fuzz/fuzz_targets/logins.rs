//! Logs in with two messages, separated by an empty line. The first byte selects the mechanism, or
//! HTTP.
#![no_main]

use std::cell::OnceCell;

use libfuzzer_sys::fuzz_target;

#[path = "../../tests/robustness/fuzz/identity.rs"]
#[expect(dead_code, reason = "each target uses a part of it")]
mod identity;

thread_local! {
    static LOGINS: OnceCell<identity::Logins> = const { OnceCell::new() };
}

fuzz_target!(|bytes: &[u8]| {
    let Some((choice, bytes)) = bytes.split_first() else {
        return;
    };
    LOGINS.with(|logins| {
        let logins = logins.get_or_init(identity::Logins::new);
        let Some(mechanism) = identity::MECHANISMS.get(usize::from(*choice)) else {
            logins.log_in_over_http(bytes);
            return;
        };
        let separator = bytes.windows(2).position(|pair| pair == b"\n\n");
        let end = separator.unwrap_or(bytes.len());
        let second = bytes.get(end + 2..).unwrap_or_default();
        logins.log_in(*mechanism, &[&bytes[..end], second]);
    });
});
