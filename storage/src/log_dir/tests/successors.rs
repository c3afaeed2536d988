//! A partition is deleted, and a new one gets its name. Nothing of the old log may reach the new one.

use super::*;

const NEW_ID: TopicId = TopicId::from_bytes([4; 16]);

/// Deletes the partition, and creates one of a new topic with the same name. Then `late` finishes work
/// for the old log, which must leave the files of the new one alone.
fn assert_successor_is_untouched(mut world: World, late: impl FnOnce(&mut Log)) {
    let _files = world.dir.delete_log(&partition(), TOPIC_ID).unwrap();
    let new = world
        .dir
        .open_log(&partition(), NEW_ID, small_config(), NOW);
    let mut old = std::mem::replace(&mut world.log, led(new.unwrap()));
    append_many(&mut world.log, 1);
    let names = world.names();
    late(&mut old);
    assert_eq!(world.names(), names);
}

#[test]
fn a_late_roll_of_a_deleted_log_adds_no_segment_to_its_successor() {
    let mut world = World::new(small_config());
    append_many(&mut world.log, 5);
    let too_large = entries(&world.log, vec![batch(1, &[&"x".repeat(1_000)])]);
    let ticket = world.log.begin_append(too_large, NOW).unwrap();
    assert_successor_is_untouched(world, |old| drop(old.append_done(ticket.run())));
}

#[test]
fn a_late_sync_of_a_deleted_log_adds_no_snapshot_to_its_successor() {
    let mut world = World::new(LogConfig {
        snapshot_bytes: 1,
        ..LogConfig::default()
    });
    append_many(&mut world.log, 3);
    let ticket = world.log.begin_sync().unwrap().unwrap();
    assert_successor_is_untouched(world, |old| drop(old.sync_done(ticket.run())));
}

#[test]
fn late_retention_of_a_deleted_log_removes_no_segment_of_its_successor() {
    let mut world = World::new(small_config());
    append_many(&mut world.log, 40);
    let before = Offset::new(25);
    let mut ticket = world.log.delete_records(before, before).unwrap().unwrap();
    ticket.make_durable().unwrap();
    assert_successor_is_untouched(world, |_| drop(ticket.run()));
}

/// A log directory whose checkpoint files still describe a deleted log with the offsets 5 to 20.
fn with_outdated_checkpoints() -> (MemDisk, LogDir) {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 20);
    let start = Offset::new(5);
    drop(world.log.delete_records(start, start).unwrap());
    world.log.sync().unwrap();
    world.write_checkpoints();
    let _files = world.dir.delete_log(&partition(), TOPIC_ID).unwrap();
    (world.disk, world.dir)
}

fn open_new(dir: &LogDir) -> Log {
    let log = dir.open_log(&partition(), NEW_ID, LogConfig::default(), NOW);
    log.unwrap()
}

#[test]
fn a_new_log_does_not_inherit_the_checkpoints_of_a_deleted_one() {
    for crash in [Crash::Kill, Crash::PowerLoss] {
        for records in [0, 8] {
            let (disk, dir) = with_outdated_checkpoints();
            let mut log = open_new(&dir);
            if records > 0 {
                lead(&mut log, 1).unwrap();
                append_many(&mut log, records);
                log.sync().unwrap();
            }
            // Twice, because a start does not write the checkpoint files either.
            for _ in 0..2 {
                disk.restart(crash);
                let mut log = open_new(&open_dir(&disk).unwrap());
                assert_eq!(log.log_start_offset(), Offset::ZERO, "{crash:?}");
                assert_eq!(log.log_end_offset().get(), records as i64, "{crash:?}");
                assert_eq!(read_all(&mut log).len(), records);
            }
        }
    }
}

#[test]
fn the_first_checkpoint_of_a_new_log_counts() {
    let (disk, dir) = with_outdated_checkpoints();
    let log = led(open_new(&dir));
    let mut world = World { disk, dir, log };
    append_many(&mut world.log, 8);
    world.log.sync().unwrap();
    world.write_checkpoints();
    world.disk.restart(Crash::Kill);
    let dir = open_dir(&world.disk).unwrap();
    open_new(&dir);
    assert_eq!(dir.checkpoint(&partition()), Some(world.checkpoint()));
}

#[test]
fn a_checkpoint_that_was_taken_before_the_deletion_is_not_inherited_either() {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 20);
    world.log.sync().unwrap();
    let rows = [(partition(), world.checkpoint())];
    let _files = world.dir.delete_log(&partition(), TOPIC_ID).unwrap();
    led(open_new(&world.dir)).sync().unwrap();
    world.dir.write_checkpoint_files(&rows).unwrap();
    world.disk.restart(Crash::Kill);
    let log = open_new(&open_dir(&world.disk).unwrap());
    assert_eq!(log.log_end_offset(), Offset::ZERO);
}

#[test]
fn a_new_log_is_marked_only_while_the_checkpoint_files_may_have_its_name() {
    let is_marked = |dir: &LogDir| dir.journal().copy_state(open_new(dir).group()).is_some();
    let (_disk, dir) = with_outdated_checkpoints();
    dir.write_checkpoints(&[]).unwrap();
    assert!(!is_marked(&dir));

    let (disk, _dir) = with_outdated_checkpoints();
    disk.restart(Crash::Kill);
    assert!(is_marked(&open_dir(&disk).unwrap()));
}
