//! Reads a certificate in DER, and maps its name to a user.
#![no_main]

use std::sync::LazyLock;

use klamm_identity::mapping::MappingRules;
use libfuzzer_sys::fuzz_target;

#[path = "../../tests/robustness/fuzz/identity.rs"]
#[expect(dead_code, reason = "each target uses a part of it")]
mod identity;

static RULES: LazyLock<MappingRules> = LazyLock::new(|| {
    let rules = "RULE:^CN=(.*?),O=(.*)$/$1@$2/L,DEFAULT";
    MappingRules::parse(rules).expect("the rules are valid")
});

fuzz_target!(|bytes: &[u8]| {
    identity::certificate(bytes, &RULES);
});
