//! The work that tickets take off the appending thread: index entries, snapshots, and space.

use super::*;

fn one_segment() -> World {
    World::new(LogConfig {
        index_interval_bytes: 200,
        snapshot_bytes: 1_000,
        ..LogConfig::default()
    })
}

fn snapshots(world: &World) -> Vec<i64> {
    let names = world.names();
    let stems = names
        .iter()
        .filter_map(|name| name.strip_suffix(".snapshot"));
    let on_disk: Vec<i64> = stems.map(|stem| stem.parse().unwrap()).collect();
    let listed: Vec<i64> = world
        .log
        .snapshots
        .iter()
        .map(|offset| offset.get())
        .collect();
    assert_eq!(on_disk, listed, "the log knows exactly its files");
    on_disk
}

fn sync_with_snapshot(world: &mut World) -> SyncTicket {
    append_many(&mut world.log, 10);
    world.log.begin_sync().unwrap().unwrap()
}

#[test]
fn the_ticket_of_a_sync_writes_indexes_snapshot_and_checksums() {
    let mut world = one_segment();
    for round in 1..=4 {
        let index_before = world.bytes_of("00000000000000000000.index");
        let names_before = world.names();
        let ticket = sync_with_snapshot(&mut world);
        assert_eq!(world.bytes_of("00000000000000000000.index"), index_before);
        assert_eq!(world.names(), names_before);
        world.log.sync_done(ticket.run()).unwrap();
        assert!(world.bytes_of("00000000000000000000.index").len() > index_before.len());
        let newest_two: Vec<i64> = (1.max(round - 1)..=round).map(|nth| 10 * nth).collect();
        assert_eq!(snapshots(&world), newest_two);
    }
    let disk = world.log.disk();
    let described_end = world.log.active_mut().verify_beginning(&*disk, true);
    assert_eq!(described_end.unwrap().get(), 40);
}

#[test]
fn a_sync_leaves_the_same_files_whenever_it_runs_around_a_truncation_or_a_roll() {
    let changes: [fn(&mut Log); 2] = [
        |log| log.truncate_from(LogIndex(log.last_index().0 - 5)).unwrap(),
        |log| log.roll(NOW).unwrap(),
    ];
    for change in changes {
        let [early, late] = [true, false].map(|runs_first| {
            let mut world = one_segment();
            for _ in 0..2 {
                let ticket = sync_with_snapshot(&mut world);
                world.log.sync_done(ticket.run()).unwrap();
            }
            let mut ticket = Some(sync_with_snapshot(&mut world));
            let done = ticket.take_if(|_| runs_first).map(SyncTicket::run);
            change(&mut world.log);
            append(&mut world.log, vec![batch(9_000, &["other", "records"])]).unwrap();
            append_many(&mut world.log, 10);
            let done = done.or_else(|| ticket.map(SyncTicket::run));
            world.log.sync_done(done.unwrap()).unwrap();
            world.log.sync().unwrap();
            assert!(snapshots(&world).len() >= 2);
            let index = |kind| world.bytes_of(&format!("00000000000000000000.{kind}"));
            ["index", "timeindex", "raftindex"].map(index)
        });
        assert_eq!(early, late);
    }
}

#[test]
fn appends_allocate_the_space_that_later_reservations_need() {
    let mut world = World::new(LogConfig::default());
    let value = "x".repeat(5_000);
    let used_bytes = |world: &World| world.disk.space(Path::new(ROOT)).unwrap().used_bytes;
    world.log.reserve(1).unwrap();
    let mut allocating_appends = 0;
    for _ in 0..200 {
        let before = used_bytes(&world);
        world.log.reserve(6_000).unwrap();
        let next = entries(&world.log, vec![batch(1, &[&value])]);
        let ticket = world.log.begin_append(next, NOW).unwrap();
        assert_eq!(used_bytes(&world), before);
        allocating_appends += usize::from(ticket.changes_file_system());
        world.log.append_done(ticket.run()).unwrap();
    }
    assert_eq!(allocating_appends, 5, "from 64 KiB to 2 MiB");
}
