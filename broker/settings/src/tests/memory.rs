//! The limits that follow from the memory budget.

use super::*;

const MIB: usize = 1 << 20;

fn with_memory(bytes: usize, pairs: &[(&str, &str)]) -> BrokerConfig {
    let bytes = bytes.to_string();
    load(&[&[("klamm.memory.bytes", bytes.as_str())], pairs].concat()).unwrap()
}

/// Checks the limits of requests, responses, keys and devices, in MiB.
#[track_caller]
fn check(config: &BrokerConfig, expected: [usize; 4]) {
    let limits = [
        config.network.queued_max_request_bytes,
        config.network.queued_max_response_bytes,
        config.cleaner.dedupe_buffer_bytes,
        config.ingest.buffer_bytes,
    ];
    assert_eq!(limits, expected.map(|mebibytes| mebibytes * MIB));
}

#[test]
fn defaults_shrink_with_the_memory() {
    check(&with_memory(65_536 * MIB, &[]), [1024, 512, 128, 64]);
    check(&with_memory(2_048 * MIB, &[]), [512, 256, 128, 64]);
    check(&with_memory(128 * MIB, &[]), [32, 16, 8, 32]);
    check(&with_memory(0, &[]), [16, 8, 4, 32]);
}

#[test]
fn sizes_that_are_set_apply_whatever_the_memory_is() {
    let size = (200 * MIB).to_string();
    let names = [
        "queued.max.request.bytes",
        "klamm.queued.max.response.bytes",
        "log.cleaner.dedupe.buffer.size",
        "klamm.ingest.buffer.bytes",
    ];
    let pairs = names.map(|name| (name, size.as_str()));
    check(&with_memory(128 * MIB, &pairs), [200; 4]);
}

#[test]
fn transfers_to_and_from_the_archive_shrink_but_never_stop() {
    let check = |mebibytes, expected: [usize; 3]| {
        let memory = MemoryBudget::new(mebibytes * MIB);
        let counts = [
            memory.archive_uploads(),
            memory.pieces_per_upload(),
            memory.archive_downloads(),
        ];
        assert_eq!(counts, expected, "{mebibytes} MiB");
    };
    check(65_536, [4, 4, 32]);
    check(2_048, [4, 2, 8]);
    check(128, [1, 1, 2]);
}
