//! The sizes for which the manual promises that 128 MiB are enough. These tests take minutes.

use super::{compact, start, write_table};
use crate::broker::Broker;
use crate::support::TempDir;

const BUDGET_MIB: usize = 128;
/// A container's limit also counts the program's code, the kernel's memory, and unwritten pages.
const HEAP_MIB_MAX: f64 = 64.0;

/// `work` returns the peak of the heap.
fn check(what: &str, work: impl FnOnce(&Broker) -> f64) {
    let dir = TempDir::new();
    let broker = start(&dir, BUDGET_MIB);
    let peak = work(&broker);
    println!("{what}: the heap's peak is {peak:.0} MiB");
    assert!(peak < HEAP_MIB_MAX);
    broker.assert_no_errors();
}

#[test]
fn seven_million_keys_are_compacted() {
    check("compaction", |broker| compact(broker, 7_000_000));
}

#[test]
fn a_table_of_300_megabytes_is_written() {
    for format in ["files", "iceberg"] {
        check(format, |broker| write_table(broker, format, 300));
    }
}
