//! Other operations on a log during a compaction.

use super::*;

fn world() -> World {
    let mut world = World::new(small_config());
    for round in 0..20 {
        let other = format!("once-{round}");
        write(&mut world.log, &["a", "b", &other], 2);
    }
    close_segment(&mut world.log);
    write(&mut world.log, &["c"], 1);
    world.log.sync().unwrap();
    world
}

#[test]
fn reads_continue_while_files_are_renamed() {
    let mut world = world();
    let before = read_keyed(&mut world.log);
    let end = world.log.log_end_offset();
    let held = world.log.read(Offset::ZERO, end, 1 << 20, true).unwrap();
    let held_bytes = held.records.to_vec();
    let mut compaction = begin(&mut world.log);
    while let Some(group) = compaction.next_group(&mut UnlimitedPace).unwrap() {
        let ticket = world.log.begin_swap(group).unwrap().unwrap();
        assert_eq!(newest(&read_keyed(&mut world.log)), newest(&before));
        let swapped = ticket.run();
        assert_eq!(newest(&read_keyed(&mut world.log)), newest(&before));
        world.log.swapped(swapped).unwrap();
    }
    assert_eq!(newest(&read_keyed(&mut world.log)), newest(&before));
    assert_eq!(held.records, held_bytes);
    is_sound(&mut world.log);
}

#[test]
fn indexes_stay_open_while_their_files_are_removed() {
    let mut world = World::new(LogConfig {
        index_interval_bytes: 10,
        ..small_config()
    });
    for time in 0..8 {
        let batch = keyed(time, &[("a", Some("b"))]);
        append(&mut world.log, vec![batch.clone(), batch]).unwrap();
        close_segment(&mut world.log);
    }
    let mut compaction = begin(&mut world.log);
    let group = compaction.next_group(&mut UnlimitedPace).unwrap().unwrap();
    let swapped = world.log.begin_swap(group).unwrap().unwrap().run();
    let names = world.names();
    for _ in 0..2 {
        for offset in (0..16).rev() {
            let from = Offset::new(offset);
            let read = world.log.read(from, Offset::new(16), 1, true).unwrap();
            assert_eq!(read.base_offset, from);
        }
    }
    assert_eq!(world.names(), names, "no file is created again");
    world.log.swapped(swapped).unwrap();
}

#[test]
fn appends_continue_while_files_are_renamed() {
    let mut world = world();
    let mut compaction = begin(&mut world.log);
    let group = compaction.next_group(&mut UnlimitedPace).unwrap().unwrap();
    let ticket = world.log.begin_swap(group).unwrap().unwrap();
    write(&mut world.log, &["a", "d"].repeat(20), 2);
    let swapped = ticket.run();
    write(&mut world.log, &["e"], 2);
    world.log.swapped(swapped).unwrap();
    is_sound(&mut world.log);
    let before = newest(&read_keyed(&mut world.log));
    let mut world = world.reopen_after(Crash::Kill);
    assert_eq!(newest(&read_keyed(&mut world.log)), before);
    is_sound(&mut world.log);
}

#[test]
fn lookups_by_time_find_records_of_a_copy() {
    let mut world = world();
    assert!(compact(&mut world.log, &RULE, NOW) > 0);
    let end = world.log.whole_from();
    let newest = world.log.max_timestamp(end).unwrap().unwrap();
    assert_eq!(newest.offset.plus(1), end);
    let found = world.log.offset_for_timestamp(newest.timestamp, end);
    assert_eq!(found.unwrap(), Some(newest));
}

#[test]
fn records_deleted_meanwhile_do_not_reappear() {
    let mut world = world();
    let mut compaction = begin(&mut world.log);
    let ticket = world
        .log
        .delete_records(Offset::new(30), Offset::new(30))
        .unwrap();
    ticket.unwrap().run().unwrap();
    let gone = compaction.next_group(&mut UnlimitedPace);
    assert!(matches!(gone, Err(CompactionError::Gone)), "{gone:?}");
    let left = offsets(&mut world.log);
    assert_eq!(left[0], 30);

    // Deletion after the copy is complete.
    let mut compaction = begin(&mut world.log);
    let group = compaction.next_group(&mut UnlimitedPace).unwrap().unwrap();
    let ticket = world
        .log
        .delete_records(Offset::new(50), Offset::new(50))
        .unwrap();
    assert!(world.log.begin_swap(group).unwrap().is_none());
    ticket.unwrap().run().unwrap();
    assert!(!world.names().iter().any(|name| name.ends_with(".cleaned")));
    assert_eq!(offsets(&mut world.log)[0], 50);

    // Deletion during the swap: the records disappear at once, and their files a little later.
    let mut compaction = begin(&mut world.log);
    let group = compaction.next_group(&mut UnlimitedPace).unwrap().unwrap();
    let swap = world.log.begin_swap(group).unwrap().unwrap();
    let end = world.log.log_end_offset();
    let ticket = world.log.delete_records(end, end).unwrap().unwrap();
    assert_eq!(ticket.segment_count(), 0);
    ticket.run().unwrap();
    world.log.swapped(swap.run()).unwrap();
    assert_eq!(offsets(&mut world.log), [0_i64; 0]);
    let ticket = world.log.apply_retention(NOW, end, true).unwrap().unwrap();
    assert!(ticket.segment_count() > 0);
    ticket.run().unwrap();
    let mut world = world.reopen_after(Crash::PowerLoss);
    assert_eq!(world.log.log_start_offset(), end);
    is_sound(&mut world.log);
}

#[test]
fn a_log_closed_meanwhile_is_complete() {
    let mut world = world();
    let before = newest(&read_keyed(&mut world.log));
    let mut compaction = begin(&mut world.log);
    let group = compaction.next_group(&mut UnlimitedPace).unwrap().unwrap();
    let ticket = world.log.begin_swap(group).unwrap().unwrap();
    world.log.close().unwrap();
    world.log.swapped(ticket.run()).unwrap();
    let checkpoint = world.checkpoint();
    world.dir.close(&[(partition(), checkpoint)]).unwrap();
    drop(world.dir);
    let mut world = World::open(world.disk, small_config());
    assert_eq!(newest(&read_keyed(&mut world.log)), before);
    is_sound(&mut world.log);
}

#[test]
fn a_stopped_compaction_leaves_nothing_behind() {
    struct Steps(u32);
    impl Pace for Steps {
        fn moved(&mut self, _bytes: u64) -> bool {
            self.0 -= 1;
            self.0 > 0
        }
    }
    let mut world = world();
    let before = read_keyed(&mut world.log);
    let mut steps = 1;
    loop {
        let mut compaction = begin(&mut world.log);
        let stopped = compaction.next_group(&mut Steps(steps));
        if let Ok(group) = stopped {
            assert!(group.is_some() && steps > 20);
            break;
        }
        assert!(matches!(stopped, Err(CompactionError::Stopped)));
        steps += 1;
        assert!(!world.names().iter().any(|name| name.ends_with(".cleaned")));
    }
    assert_eq!(read_keyed(&mut world.log), before);
}
