//! The settings of the relay.

use super::*;

const CLUSTER: (&str, &str) = ("klamm.seed.brokers", "127.0.0.1:9192");
const RACK: (&str, &str) = ("broker.rack", "a");
const ARCHIVE: (&str, &str) = ("klamm.archive.url", "s3://archive/prefix");
const ALL: (&str, &str) = ("klamm.relay", "all");

#[test]
fn the_relay_uses_the_archives_store_unless_it_has_its_own() {
    let config = load(&[CLUSTER, RACK, ARCHIVE, ALL]).unwrap();
    assert_eq!(config.relay.place, config.archive.place);
    let config = load(&[
        CLUSTER,
        RACK,
        ARCHIVE,
        ALL,
        ("klamm.relay.url", "dir:shared"),
    ])
    .unwrap();
    assert_eq!(
        config.relay.place,
        Some(ArchivePlace::Directory("shared".into()))
    );
}

#[test]
fn the_buffer_shrinks_with_the_memory() {
    let buffer = |memory: usize| {
        load(&[("klamm.memory.bytes", &memory.to_string())])
            .unwrap()
            .relay
            .buffer_bytes
    };
    assert_eq!(
        [8 << 30, 2 << 30, 256 << 20].map(buffer),
        [128 << 20, 128 << 20, 16 << 20]
    );
}

#[test]
fn settings_that_cannot_work_are_refused_with_the_reason() {
    let check = |pairs: &[(&str, &str)], reason: &str| {
        let error = load(pairs).unwrap_err();
        assert!(error.contains(reason), "{error}");
    };
    check(&[CLUSTER, ARCHIVE, ALL], "set broker.rack");
    check(&[RACK, ARCHIVE, ALL], "needs a cluster");
    check(&[CLUSTER, RACK, ALL], "set klamm.relay.url");
    check(&[("klamm.relay.url", "bucket")], "klamm.relay.url=bucket");
    check(&[("klamm.relay.window.ms", "1000")], "must be longer");
    check(&[("klamm.relay.buffer.bytes", "1000000")], "four times");
}
