//! A new leader's entries replace those of a deposed leader. Whenever the machine crashes, no entry
//! of the deposed leader may be found among the new ones.

use super::*;
use crate::StagedProducers;

/// Entries as the log lists them: index, term and end offset.
type EntryList = Vec<(u64, u64, i64)>;

/// The first entry of the deposed leader: its no-op.
const CUT: LogIndex = LogIndex(5);

/// A log with three batches of term 1, and two of term 2, whose leader is deposed.
fn of_two_terms(seed: u64) -> World {
    let mut world = World::open(MemDisk::new(seed), LogConfig::default());
    lead(&mut world.log, 1).unwrap();
    append_many(&mut world.log, 3);
    lead(&mut world.log, 2).unwrap();
    append_many(&mut world.log, 2);
    world.log.sync().unwrap();
    world
}

fn listed(log: &mut Log) -> EntryList {
    let entries = log.entries(LogIndex(1), 100).unwrap();
    let listed = entries
        .iter()
        .map(|entry| (entry.index.0, entry.term.get(), entry.next_offset.get()));
    listed.collect()
}

/// Truncating changes several files. The journal must not contain entries beyond the remaining
/// records, and the segments must not contain batches that the journal does not cover.
#[test]
fn a_crash_during_a_truncation_leaves_a_prefix_of_the_log() {
    let before = {
        let mut world = of_two_terms(0);
        (listed(&mut world.log), read_all(&mut world.log))
    };
    for (nth, seed) in (1..=12).flat_map(|nth| (0..5).map(move |seed| (nth, seed))) {
        for crash in [Crash::Kill, Crash::PowerLoss] {
            let mut world = of_two_terms(seed);
            let now = world.disk.operations();
            world.disk.crash_at(now + nth);
            let _ = world.log.truncate_from(CUT);
            let mut world = world.reopen_after(crash);
            let what = format!("{crash:?} at {nth}, seed {seed}");
            let entries = listed(&mut world.log);
            let records = read_all(&mut world.log);
            assert!(before.0.starts_with(&entries), "{what}: {entries:?}");
            assert!(before.1.starts_with(&records), "{what}: {records:?}");
            assert!(entries.len() >= 4, "{what}: {entries:?}");
        }
    }
}

/// The new leader may first send entries that it had before it led. These are batches, which need
/// no journal record. Nevertheless the journal must have forgotten the truncated entries before.
#[test]
fn entries_synced_after_a_truncation_survive_a_power_loss() {
    for seed in 0..30 {
        let mut world = of_two_terms(seed);
        world.log.truncate_from(CUT).unwrap();
        append(&mut world.log, vec![batch(9, &["taken by term 1"])]).unwrap();
        world.log.sync().unwrap();
        let expected = (listed(&mut world.log), read_all(&mut world.log));
        assert_eq!(world.log.last_term(), Term::new(1));
        let mut world = world.reopen_after(Crash::PowerLoss);
        let found = (listed(&mut world.log), read_all(&mut world.log));
        assert_eq!(found, expected, "seed {seed}");
    }
}

/// Otherwise a leader that has truncated a batch and leads again would consider the batch a
/// duplicate, and acknowledge a record that does not exist.
#[test]
fn a_truncated_batch_can_be_sent_again() {
    let mut world = World::new(LogConfig::default());
    let sent = |sequence| produced(7, 0, sequence, &["x"]);
    append(&mut world.log, vec![sent(0), sent(1)]).unwrap();
    let check = |log: &Log, sequence| {
        StagedProducers::new().check(log.producers(), sent(sequence).header())
    };
    let again = check(&world.log, 1);
    assert!(matches!(again, Ok(crate::ProducerCheck::Duplicate(_))));
    world.log.truncate_from(LogIndex(3)).unwrap();
    let anew = check(&world.log, 1);
    assert!(matches!(anew, Ok(crate::ProducerCheck::Accept)), "{anew:?}");
    let before = check(&world.log, 0);
    assert!(matches!(before, Ok(crate::ProducerCheck::Duplicate(_))));
}

/// Truncating rebuilds the indexes, and one of their files may not exist yet.
#[test]
fn a_log_can_be_truncated_on_a_full_disk() {
    let mut world = World::new(LogConfig {
        // A single block, so that no allocated space is freed by truncating.
        segment_bytes: 4096,
        ..LogConfig::default()
    });
    append_many(&mut world.log, 3);
    world.disk.set_capacity(Some(world.disk.used_bytes()));
    let last = world.log.last_index();
    world.log.truncate_from(last).unwrap();
    world.disk.set_capacity(None);
    append_many(&mut world.log, 2);
    world.log.sync().unwrap();
    let mut world = world.reopen_after(Crash::PowerLoss);
    assert_eq!(offsets(&mut world.log), [0, 1, 2, 3]);
}
