//! Logs whose older records are in an archive.

use super::*;

const LATER: Timestamp = Timestamp(NOW.0 + 1_000_000_000);

#[test]
fn a_tombstone_stays_because_the_archive_may_have_its_key() {
    for (is_compacted_with_archive, expected) in [(false, &[2, 3][..]), (true, &[1, 2, 3])] {
        let log = &mut World::new(LogConfig {
            is_compacted_with_archive,
            ..LogConfig::default()
        })
        .log;
        append(
            log,
            vec![keyed(
                1000,
                &[("a", Some("1")), ("a", None), ("b", Some("2"))],
            )],
        )
        .unwrap();
        close_segment(log);
        compact(log, &RULE, NOW);
        write(log, &["c"], 1);
        close_segment(log);
        compact(log, &RULE, LATER);
        assert_eq!(offsets(log), expected);
    }
}

#[test]
fn a_compacted_range_is_exported_with_its_gaps() {
    let log = &mut World::new(LogConfig::default()).log;
    write(log, &["a", "b", "a", "c", "a"], 1);
    close_segment(log);
    compact(log, &RULE, NOW);
    for (start, end, expected) in [(0, 5, &[1, 3, 4][..]), (2, 4, &[3]), (0, 1, &[])] {
        let ticket = log
            .begin_export(Offset::new(start)..Offset::new(end))
            .unwrap();
        let mut seen = Vec::new();
        ticket
            .open()
            .unwrap()
            .run(|batch| seen.push(batch.base_offset().get()))
            .unwrap();
        assert_eq!(seen, expected);
    }
}

#[test]
fn batches_outside_a_log_lose_old_values_and_later_their_tombstones() {
    let mut batches = [
        ("a", Some("1")),
        ("b", Some("1")),
        ("a", Some("2")),
        ("b", None),
        ("c", Some("1")),
    ]
    .map(|record| keyed(1000, &[record]))
    .to_vec();
    batches
        .iter_mut()
        .zip(0..)
        .for_each(|(batch, offset)| batch.stamp(Offset::new(offset), LeaderEpoch(0)));
    for (now, expected) in [(NOW, &[2, 3, 4][..]), (NOW, &[2, 3, 4]), (LATER, &[2, 4])] {
        let mut compaction = BatchCompaction::new(&CONFIG, Offset::ZERO, Vec::new(), (now, 1000));
        assert!(batches.iter().all(|batch| compaction.map(batch)));
        batches = batches
            .into_iter()
            .filter_map(|batch| compaction.filter(batch, false))
            .collect();
        assert_eq!(
            Vec::from_iter(batches.iter().map(|batch| batch.base_offset().get())),
            expected
        );
    }
}
