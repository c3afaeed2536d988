use std::path::Path;

use klamm_model::RecordBatch;

use klamm_model::record_batch::{BatchBuilder, Marker};
use klamm_model::{ProducerEpoch, ProducerId, Timestamp};

use super::*;
use crate::testing::*;
use crate::{Disk, LogConfig};

fn at(offset: i64) -> Offset {
    Offset::new(offset)
}

fn export(log: &mut Log, range: Range<i64>) -> Result<Export, ExportError> {
    let ticket = log.begin_export(at(range.start)..at(range.end))?;
    let mut seen = Vec::new();
    let export = ticket
        .open()?
        .run(|batch| seen.push(batch.base_offset().get()))?;
    assert_eq!(seen, offsets(&export));
    Ok(export)
}

/// A log of more than three segments, with records of about 170 bytes.
fn long() -> World {
    let mut world = World::new(small_config());
    append_many(&mut world.log, 30);
    assert!(world.log.segment_count() > 3);
    world
}

fn offsets(export: &Export) -> Vec<i64> {
    let mut bytes = export.read(0..export.size_bytes()).unwrap();
    let mut offsets = Vec::new();
    while !bytes.is_empty() {
        let batch = RecordBatch::parse(&mut bytes).unwrap();
        offsets.push(batch.base_offset().get());
    }
    offsets
}

#[test]
fn an_export_holds_the_batches_of_its_range_wherever_segments_begin() {
    let mut world = long();
    for range in [0..30, 0..1, 5..25, 29..30, 11..13] {
        let export = export(&mut world.log, range.clone()).unwrap();
        assert_eq!(export.range(), at(range.start)..at(range.end));
        let expected: Vec<_> = range.collect();
        assert_eq!(offsets(&export), expected);
    }
}

#[test]
fn a_reader_continues_with_the_batch_at_which_it_has_paused() {
    let mut world = long();
    let ticket = world.log.begin_export(at(3)..at(28)).unwrap();
    let mut reader = ticket.open().unwrap();
    let mut seen = Vec::new();
    let mut pauses = vec![27, 12, 11, 11, 3];
    let mut each = |batch: RecordBatch| {
        let offset = batch.base_offset().get();
        if pauses.pop_if(|pause| *pause == offset).is_some() {
            return ControlFlow::Break(());
        }
        seen.push(offset);
        ControlFlow::Continue(())
    };
    while reader.read_on(&mut each).unwrap().is_break() {}
    assert!(pauses.is_empty());
    assert_eq!(seen, Vec::from_iter(3..28));
}

#[test]
fn the_export_of_a_segment_is_its_file() {
    let mut world = long();
    let end = world.log.closed_segment_end(at(0), at(30)).unwrap();
    let export = export(&mut world.log, 0..end.get()).unwrap();
    let bytes = export.read(0..export.size_bytes()).unwrap();
    assert_eq!(bytes, world.bytes_of("00000000000000000000.log"));
}

#[test]
fn bytes_are_read_from_wherever_they_lie() {
    let mut world = long();
    let export = export(&mut world.log, 3..28).unwrap();
    let all = export.read(0..export.size_bytes()).unwrap();
    let size = export.size_bytes();
    for start in (0..size).step_by(97) {
        for length in [0, 1, 150, 1700, size] {
            let end = size.min(start + length);
            let expected = &all[start as usize..end as usize];
            assert_eq!(export.read(start..end).unwrap(), expected);
        }
    }
}

#[test]
fn a_range_outside_of_the_log_is_not_exported() {
    let mut world = long();
    let refused = |log: &mut Log, range: Range<i64>| {
        let error = export(log, range).unwrap_err();
        assert!(matches!(error, ExportError::NotThere { .. }), "{error}");
    };
    refused(&mut world.log, 0..31);
    refused(&mut world.log, 4..4);
    drop(world.log.delete_records(at(20), at(30)).unwrap());
    refused(&mut world.log, 0..5);
    export(&mut world.log, 20..30).unwrap();
}

#[test]
fn a_range_ends_where_a_batch_does() {
    let mut world = World::new(LogConfig::default());
    append(&mut world.log, vec![batch(1, &["a", "b"])]).unwrap();
    let error = export(&mut world.log, 0..1).unwrap_err();
    assert!(matches!(error, ExportError::NotThere { .. }), "{error}");
}

#[test]
fn an_export_ends_with_a_batch_of_its_segment_and_has_about_the_wanted_size() {
    let mut world = World::new(LogConfig {
        index_interval_bytes: 200,
        ..LogConfig::default()
    });
    append_many(&mut world.log, 60);
    let mut end = |from, upper, bytes_max| {
        let end = world.log.try_export_end(at(from), at(upper), bytes_max);
        let Attempt::Done(end) = end.unwrap() else {
            panic!("it was written just now");
        };
        end.get()
    };
    assert_eq!(end(0, 60, 1 << 20), 60);
    assert_eq!(end(0, 40, 1 << 20), 40);
    let part = end(10, 60, 2000);
    assert!((15..30).contains(&part), "{part}");
    assert_eq!(end(10, part, 2000), part);
    assert_eq!(end(58, 60, 1), 59, "an export contains at least one batch");
    let all = world.log.size_bytes();
    assert_eq!(world.log.size_bytes_after(at(0)), all);
    assert_eq!(world.log.size_bytes_after(at(60)), 0);
    assert!((all / 3..all * 2 / 3).contains(&world.log.size_bytes_after(at(30))));
}

#[test]
fn small_segments_of_about_the_same_time_are_exported_together() {
    let mut world = World::new(small_config());
    for time in [1_000, 2_000, 61_000, 62_000, 63_000] {
        append(&mut world.log, vec![batch(time, &["a"])]).unwrap();
        world.log.roll(NOW).unwrap();
    }
    let end = |after, bound| world.log.joined_segments_end(at(after), at(bound));
    assert_eq!(end(0, 5), Some(at(3)), "the next one is a minute later");
    assert_eq!(end(0, 2), Some(at(2)));
    assert_eq!(end(3, 5), Some(at(5)));
    assert_eq!(end(5, 5), None);
    for (bytes_max, expected) in [(1 << 20, 3), (150, 2)] {
        let end = world.log.try_export_end(at(0), at(5), bytes_max).unwrap();
        assert!(matches!(end, Attempt::Done(end) if end == at(expected)));
    }

    let full = long().log;
    assert_eq!(
        full.joined_segments_end(at(0), at(30)),
        full.closed_segment_end(at(0), at(30))
    );
}

#[test]
fn a_batch_whose_first_records_were_deleted_is_exported_whole() {
    let mut world = World::new(LogConfig::default());
    append(&mut world.log, vec![batch(1, &["a"])]).unwrap();
    append(&mut world.log, vec![batch(1, &["b", "c", "d"])]).unwrap();
    drop(world.log.delete_records(at(2), at(4)).unwrap());
    assert_eq!(offsets(&export(&mut world.log, 2..4).unwrap()), [1]);
}

#[test]
fn damaged_records_are_not_exported() {
    let mut world = long();
    let path = Path::new(ROOT).join("orders-0/00000000000000000000.log");
    let file = world.disk.open(&path, OpenMode::Existing).unwrap();
    file.write_at(&mut [std::io::IoSlice::new(b"?")], 300)
        .unwrap();
    let error = export(&mut world.log, 0..30).unwrap_err();
    let ExportError::Damaged(damage) = error else {
        panic!("{error}");
    };
    assert_eq!((damage.file, damage.first_offset), (path, at(1)));
    assert_eq!(offsets(&export(&mut world.log, 20..22).unwrap()), [20, 21]);
}

#[test]
fn open_files_are_read_although_the_log_has_deleted_them() {
    let mut world = long();
    let opened = world.log.begin_export(at(0)..at(30)).unwrap().open();
    let ticket = world.log.delete_records(at(30), at(30)).unwrap();
    ticket.unwrap().run().unwrap();
    let export = opened.unwrap().run(|_| {}).unwrap();
    assert_eq!(offsets(&export).len(), 30);
}

#[test]
fn a_failed_read_affects_only_the_export() {
    let mut world = long().reopen_clean();
    let ticket = world.log.begin_export(at(0)..at(30)).unwrap();
    world.disk.evict();
    let path = Path::new(ROOT).join("orders-0/00000000000000000000.log");
    assert!(world.disk.fail_reads(&path, 0..100));
    let error = ticket.open().unwrap().run(|_| {}).unwrap_err();
    assert!(matches!(error, ExportError::Unreadable(_)), "{error}");
    assert!(world.log.offline().is_none());
}

#[test]
fn an_export_lists_all_aborted_transactions_that_overlap_it() {
    let mut world = World::new(LogConfig::default());
    let of = |producer| {
        let builder = BatchBuilder::new().producer(ProducerId(producer), ProducerEpoch(0), 0);
        fill(builder.transactional(), 0, &["x"])
    };
    let end = |producer, aborts| {
        let marker = Marker {
            aborts,
            coordinator_epoch: 0,
        };
        marker.batch(ProducerId(producer), ProducerEpoch(0), Timestamp(0))
    };
    // Producer 1 writes 0, 2 writes 1, 3 writes 2. Their markers are at 3, 4 and 5.
    let batches = vec![
        of(1),
        of(2),
        of(3),
        end(1, true),
        end(2, false),
        end(3, true),
    ];
    append(&mut world.log, batches).unwrap();
    let mut aborted = |range| {
        let export = export(&mut world.log, range).unwrap();
        let aborted = export.aborted().iter();
        aborted
            .map(|transaction| transaction.producer_id.0)
            .collect::<Vec<_>>()
    };
    assert_eq!(aborted(0..2), [1]);
    assert_eq!(aborted(1..4), [1, 3]);
    assert_eq!(aborted(4..6), [3]);
}
