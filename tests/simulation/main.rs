//! Simulations: the partitions of one broker through crashes, one partition on several brokers
//! ([`cluster`]), and whole clusters with clients ([`whole`]).
//!
//! This file contains the first: the real driver, replica and log, on a disk that loses, tears and
//! refuses writes. Clock and disk depend on a seed.
//!
//! `KLAMM_SEEDS=10000 cargo test --workspace --test simulation` runs that many seeds. If one fails, it is
//! printed, and `KLAMM_SEED=<seed>` runs it alone.

mod broker;
mod checker;
mod cluster;
mod disk;
mod heap;
mod oracle;
mod whole;
mod workload;
mod world;

use klamm_simulation::{Seeds, Tally, any_fails, run_twice};
use world::PlantedFault;

/// Number of seeds in a normal run.
const SEEDS: Seeds = Seeds {
    one: "KLAMM_SEED",
    many: "KLAMM_SEEDS",
    ordinary: 200,
};

#[test]
fn no_acknowledged_record_is_lost_with_any_seed() {
    let results = SEEDS.run(|seed, trace| world::run(seed, None, trace));
    println!("one broker: {}", Tally::sum(&results));
}

#[test]
fn a_seed_gives_the_same_run_twice() {
    let mut compacted = 0;
    for seed in 0..5 {
        let lines = run_twice(seed, |seed, trace| world::run(seed, None, trace));
        let swaps = lines.iter().filter(|line| line.contains("swapped"));
        compacted += swaps.count();
    }
    assert!(compacted > 0, "something is compacted");
}

#[test]
fn an_acknowledgement_before_the_write_is_noticed() {
    check_noticed(PlantedFault::AckBeforeWrite);
}

#[test]
fn an_acknowledgement_before_the_flush_is_noticed_when_strict() {
    check_noticed(PlantedFault::AckBeforeFlush);
}

#[test]
fn a_segment_that_was_never_synced_is_noticed() {
    check_noticed(PlantedFault::SegmentSyncIsALie);
}

#[test]
fn a_journal_that_was_never_synced_is_noticed() {
    check_noticed(PlantedFault::JournalSyncIsALie);
}

#[test]
fn a_failed_fsync_that_is_ignored_is_noticed() {
    check_noticed(PlantedFault::FailedSyncIsForgotten);
}

/// Checks that the simulation notices a planted fault. Otherwise its success would prove nothing.
fn check_noticed(planted: PlantedFault) {
    let worlds = SEEDS.ordinary;
    let noticed = any_fails(worlds, |seed, trace| {
        world::run(seed, Some(planted), trace);
    });
    assert!(noticed, "{planted:?} went unnoticed in {worlds} worlds");
}
