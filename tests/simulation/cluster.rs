//! One partition on several brokers: the real drivers, replicas and logs. Each broker has a
//! simulated disk that loses unsynced data, and the network delays, reorders and loses messages.
//!
//! `KLAMM_CLUSTER_SEEDS=10000 cargo test --workspace --test simulation cluster` runs that many seeds, and
//! `KLAMM_CLUSTER_SEED` a single one.

mod archive;
mod copying;
mod ledger;
mod node;
mod segments;
mod world;

use klamm_simulation::{Seeds, Tally, Trace, any_fails, run_twice};
use world::{RunResult, Sabotage, World};

/// Number of seeds in a normal run.
const SEEDS: Seeds = Seeds {
    one: "KLAMM_CLUSTER_SEED",
    many: "KLAMM_CLUSTER_SEEDS",
    ordinary: 200,
};

#[test]
fn acknowledged_records_survive_and_replicas_become_equal() {
    let results = SEEDS.run(|seed, trace| run(seed, None, trace));
    let sum = |count_of: fn(&RunResult) -> u64| results.iter().map(count_of).sum::<u64>();
    let records = sum(|result| result.records);
    let changes = sum(|result| result.changes);
    let tally = Tally::sum(results.iter().map(|result| &result.tally));
    println!("clusters: {tally}; {records} records acknowledged, {changes} changes of members");
    let worlds = tally.runs();
    assert!(
        worlds < 10 || records > 20 * worlds,
        "little was acknowledged: {records}"
    );
    let sleeps = sum(|result| result.sleeps);
    assert!(worlds < 10 || sleeps > 2 * worlds, "little sleep: {sleeps}");
    assert!(worlds < 10 || changes > worlds, "few changes: {changes}");
    let copies = sum(|result| result.copies);
    assert!(worlds < 10 || copies > worlds / 10, "few copies: {copies}");
}

#[test]
fn a_seed_gives_the_same_cluster_run_twice() {
    for seed in 0..3 {
        run_twice(seed, |seed, trace| run(seed, None, trace));
    }
}

#[test]
fn a_replica_that_votes_after_losing_acknowledged_records_is_noticed() {
    check_noticed(Sabotage::NoVoteBar);
}

#[test]
fn a_segment_of_a_replica_that_was_never_synced_is_noticed() {
    check_noticed(Sabotage::SegmentSyncIsALie);
}

#[test]
fn a_journal_of_a_replica_that_was_never_synced_is_noticed() {
    check_noticed(Sabotage::JournalSyncIsALie);
}

#[test]
fn an_acknowledgement_by_the_leader_alone_is_noticed() {
    check_noticed(Sabotage::AckByLeaderAlone);
}

fn check_noticed(sabotage: Sabotage) {
    const WORLDS: u64 = 500;
    let noticed = any_fails(WORLDS, |seed, trace| run(seed, Some(sabotage), trace));
    assert!(noticed, "{sabotage:?} went unnoticed in {WORLDS} worlds");
}

fn run(seed: u64, sabotage: Option<Sabotage>, trace: &Trace) -> RunResult {
    World::new(seed, sabotage, trace).run()
}
