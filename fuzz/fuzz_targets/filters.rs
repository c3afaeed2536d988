//! Parses the filter of a search, and applies it to a record.
#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../tests/robustness/fuzz/search.rs"]
#[expect(dead_code, reason = "each target uses a part of it")]
mod search;

fuzz_target!(|filter: &str| {
    search::filter(filter);
});
