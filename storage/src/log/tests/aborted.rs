//! Aborted transactions stay known on a full disk and after crashes.

use klamm_model::record_batch::{BatchBuilder, Marker};

use super::*;

const PRODUCER: (ProducerId, ProducerEpoch) = (ProducerId(5), ProducerEpoch(0));

/// The first offsets of the aborted transactions.
fn aborted(log: &mut Log) -> Vec<i64> {
    let end = log.log_end_offset();
    let aborted = log.aborted_transactions(Offset::ZERO, end).unwrap();
    let first = aborted.into_iter();
    first
        .map(|transaction| transaction.first_offset.get())
        .collect()
}

/// A log with an open transaction, which begins at offset 1.
fn begun() -> World {
    let mut world = World::new(small_config());
    append(&mut world.log, vec![batch(0, &["plain"])]).unwrap();
    begin(&mut world.log, 0);
    world
}

fn begin(log: &mut Log, sequence: i32) {
    let data = BatchBuilder::new().producer(PRODUCER.0, PRODUCER.1, sequence);
    append(log, vec![fill(data.transactional(), 0, &["x"])]).unwrap();
}

fn abort(log: &mut Log) -> Result<AppendOutcome, AppendError> {
    let marker = Marker {
        aborts: true,
        coordinator_epoch: 3,
    };
    let marker = marker.batch(PRODUCER.0, PRODUCER.1, Timestamp(0));
    append(log, vec![marker])
}

/// The transaction was aborted when only the segment had room.
fn aborted_on_a_full_disk() -> World {
    let mut world = begun();
    world.log.reserve(500).unwrap();
    world.disk.set_capacity(Some(world.disk.used_bytes()));
    abort(&mut world.log).unwrap();
    assert_eq!(aborted(&mut world.log), [1]);
    world
}

#[test]
fn a_full_disk_does_not_refuse_the_end_of_a_transaction() {
    let mut world = aborted_on_a_full_disk();
    world.disk.set_capacity(None);
    append_many(&mut world.log, 30);
    assert!(world.log.segment_count() > 1);
    let mut world = world.reopen_clean();
    assert_eq!(aborted(&mut world.log), [1]);
}

#[test]
fn a_log_whose_indexes_found_no_room_opens_on_the_full_disk() {
    let mut world = aborted_on_a_full_disk();
    append_many(&mut world.log, 2);
    world.disk.restart(Crash::Kill);
    world.disk.set_capacity(None);
    let dir = open_dir(&world.disk).unwrap();
    world.disk.set_capacity(Some(world.disk.used_bytes()));
    let mut log = dir
        .open_log(&partition(), TOPIC_ID, small_config(), NOW)
        .unwrap();
    assert_eq!(aborted(&mut log), [1]);
    assert_eq!(log.log_end_offset(), Offset::new(5));
}

#[test]
fn closed_segments_with_aborted_transactions_keep_no_file_open() {
    let mut world = begun();
    let mut open_files = Vec::new();
    for sequence in 1..5 {
        abort(&mut world.log).unwrap();
        world.log.roll(NOW).unwrap();
        begin(&mut world.log, sequence);
        world.log.sync().unwrap();
        open_files.push(world.disk.open_files());
    }
    assert_eq!(open_files, [open_files[0]; 4]);
    assert_eq!(aborted(&mut world.log), [1, 3, 5, 7]);
}

/// Recovery reads only the batches after the last snapshot, which is taken when a segment is
/// closed.
#[test]
fn an_aborted_transaction_is_known_after_a_crash_whenever_the_disk_was_full() {
    for (nth, later) in (1..8).flat_map(|nth| (1..12).map(move |later| (nth, later))) {
        let mut world = begun();
        let fail = |disk: &MemDisk, after| disk.fail_at(disk.operations() + after, Fault::NoSpace);
        fail(&world.disk, nth);
        if let Err(error) = abort(&mut world.log) {
            assert!(matches!(error, AppendError::NoSpace(_)), "{nth}: {error}");
            abort(&mut world.log).unwrap();
        }
        world.disk.clear_faults();
        fail(&world.disk, later);
        if let Err(error) = world.log.roll(NOW) {
            assert!(matches!(error, AppendError::NoSpace(_)), "{later}: {error}");
        }
        let mut world = world.reopen_after(Crash::Kill);
        assert_eq!(aborted(&mut world.log), [1], "{nth}, {later}");
    }
}

/// A segment with enough aborted transactions for several sectors of its index. Each has one record.
fn with_aborts(seed: u64) -> World {
    let config = LogConfig {
        segment_bytes: 1 << 20,
        ..small_config()
    };
    let mut world = World::open(MemDisk::new(seed), config);
    lead(&mut world.log, 1).unwrap();
    world.log.sync().unwrap();
    for sequence in 0..40 {
        begin(&mut world.log, sequence);
        abort(&mut world.log).unwrap();
    }
    assert_eq!(world.log.segment_count(), 1);
    world
}

/// Checks that the transactions of all surviving markers are known as aborted, and no others.
fn check_after_power_loss(world: World, seed: u64) {
    let mut world = world.reopen_after(Crash::PowerLoss);
    let markers = world.log.log_end_offset().get() / 2;
    let expected: Vec<_> = (0..markers).map(|nth| 2 * nth).collect();
    assert_eq!(aborted(&mut world.log), expected, "seed {seed}");
}

#[test]
fn a_start_after_a_kill_makes_aborted_transactions_durable() {
    for seed in 0..60 {
        let mut world = with_aborts(seed).reopen_after(Crash::Kill);
        for sequence in 40..42 {
            world.log.roll(NOW).unwrap();
            begin(&mut world.log, sequence);
            abort(&mut world.log).unwrap();
        }
        world.log.sync().unwrap();
        world.write_checkpoints();
        check_after_power_loss(world, seed);
    }
}

/// The records and the snapshot after them can reach the disk without the index.
#[test]
fn a_power_loss_before_the_sync_of_a_snapshot_hides_no_aborted_transaction() {
    for seed in 0..300 {
        let mut world = with_aborts(seed);
        let path = world.log.segments[0].path();
        let records = world.log.disk().open(&path, crate::disk::OpenMode::Create);
        records.unwrap().sync_data().unwrap();
        world.log.roll(NOW).unwrap();
        check_after_power_loss(world, seed);
    }
}
