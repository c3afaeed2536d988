//! The partition's archive: the leader writes objects there, and replicas delete archived records
//! from their disks.
//!
//! The real code decides what to do next, agrees on the archive state, and determines what may be
//! deleted from a disk. Simulated are the [`store`], uploads that take time and can succeed without
//! anybody noticing ([`tending`]), and retention of the whole log ([`removing`]). The invariants
//! are in [`watch`].
//!
//! `KLAMM_CLUSTER_SEEDS=10000 cargo test --workspace --test simulation cluster::archive` runs that many seeds.

mod agreed;
mod removing;
mod store;
mod tending;
mod watch;

use std::ops::Range;

use klamm_model::Offset;
use klamm_simulation::{Seeds, Tally, Trace, any_fails, run_twice};

use super::world::{RunResult, Sabotage, World};
use agreed::AgreedStates;
use store::Store;
use tending::Upload;

/// Number of seeds in a normal run.
const SEEDS: Seeds = Seeds {
    ordinary: 40,
    ..super::SEEDS
};

/// Random elections, and leaders that do not know yet that they have been deposed. A new leader
/// that does not know yet how far the archive extends must not delete records because of it
/// (KAFKA-20732). It must continue where the previous leader stopped, without a gap and without
/// writing any record twice (KAFKA-16511).
#[test]
fn no_record_is_deleted_before_it_is_archived_whichever_replica_leads() {
    let results = SEEDS.run(|seed, trace| run(seed, None, trace));
    let tally = Tally::sum(results.iter().map(|result| &result.tally));
    let sum = |count_of: fn(&ArchiveCounts) -> u64| {
        results
            .iter()
            .map(|result| count_of(&result.archived))
            .sum::<u64>()
    };
    let objects = sum(|archived| archived.objects);
    let removals = sum(|archived| archived.removals);
    let expiries = sum(|archived| archived.expiries);
    let placeholders = sum(|archived| archived.placeholders);
    println!(
        "archived clusters: {tally}; {objects} objects, {placeholders} of them in place of dropped records; \
         {removals} logs and {expiries} archives shortened"
    );
    let worlds = tally.runs();
    let is_little = objects < 3 * worlds
        || removals < worlds / 2
        || expiries < worlds / 5
        || placeholders < worlds / 20;
    assert!(worlds < 10 || !is_little, "little is archived, or removed");
}

#[test]
fn a_seed_gives_the_same_run_with_an_archive_twice() {
    run_twice(1, |seed, trace| run(seed, None, trace));
}

#[test]
fn retention_that_deletes_records_before_they_are_archived_is_noticed() {
    check_noticed(Sabotage::RetentionByPlan);
}

/// KAFKA-20732: a new leader deleted records that retention should have kept.
#[test]
fn retention_that_counts_archived_records_on_disk_twice_is_noticed() {
    check_noticed(Sabotage::LocalBytesCountTwice);
}

/// KAFKA-16511: after elections, archived segments overlapped and could never be deleted.
#[test]
fn objects_that_overlap_are_noticed() {
    check_noticed(Sabotage::ObjectsBeyondPlans);
}

/// KAFKA-15352: readers were referred to deleted segments.
#[test]
fn objects_deleted_before_the_group_has_agreed_are_noticed() {
    check_noticed(Sabotage::ObjectsGoFirst);
}

fn check_noticed(sabotage: Sabotage) {
    const WORLDS: u64 = 100;
    let noticed = any_fails(WORLDS, |seed, trace| run(seed, Some(sabotage), trace));
    assert!(noticed, "{sabotage:?} went unnoticed in {WORLDS} worlds");
}

fn run(seed: u64, sabotage: Option<Sabotage>, trace: &Trace) -> RunResult {
    World::new(seed, sabotage, trace).with_archive().run()
}

pub(super) struct Archive {
    store: Store,
    agreed: AgreedStates,
    uploads: Vec<Upload>,
    /// Number of archive operations per thousand steps.
    rate: u64,
    /// `retention.bytes`, which applies to archived and unarchived records together.
    retention_bytes: u64,
    /// The highest offset before which a client wanted to delete all records.
    deleted_before: Offset,
    /// Whether the topic prefers losing records to a full disk (`drop-oldest`).
    drops: bool,
    /// Records that a leader has deleted from its disk before they were archived.
    dropped: Vec<Range<Offset>>,
    counts: ArchiveCounts,
}

/// Counts of the archive's operations.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ArchiveCounts {
    /// Number of objects written.
    pub(super) objects: u64,
    /// Number of times that a log deleted archived records.
    pub(super) removals: u64,
    /// Number of times that retention deleted objects from the archive.
    pub(super) expiries: u64,
    /// Number of objects without records, in place of dropped ones.
    pub(super) placeholders: u64,
}

impl World<'_> {
    /// Enables the archive.
    pub(super) fn with_archive(mut self) -> Self {
        self.config.keeps_until_archived = true;
        self.config.segment_bytes = 1_024 + self.random.below(1_024) as u32;
        self.config.retention_bytes = self.random.below(4_000) as i64;
        // DeleteRecords must be agreed in the group first.
        self.shortens = false;
        self.archive = Some(Archive {
            store: Store::default(),
            agreed: AgreedStates::default(),
            uploads: Vec::new(),
            rate: 50 + self.random.below(200),
            retention_bytes: match self.random.one_in(3) {
                true => u64::MAX,
                false => self.random.below(8_000),
            },
            deleted_before: Offset::ZERO,
            drops: self.random.one_in(3),
            dropped: Vec::new(),
            counts: ArchiveCounts::default(),
        });
        self
    }

    fn archive(&mut self) -> &mut Archive {
        self.archive.as_mut().expect("the topic is archived")
    }
}

impl Archive {
    pub(super) fn ended(self) -> ArchiveCounts {
        let objects = self.store.count();
        ArchiveCounts {
            objects,
            ..self.counts
        }
    }
}
