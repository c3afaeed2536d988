//! Flips single bits. Every flip must be found or harmless, and all other records must remain
//! readable.

use super::*;

/// A log of several segments, synced and checkpointed, with two records per batch.
fn synced() -> World {
    let mut world = World::new(small_config());
    for number in 0..12 {
        let a = value(2 * number);
        let b = value(2 * number + 1);
        append(&mut world.log, vec![batch(number as i64, &[&a, &b])]).unwrap();
    }
    world.log.sync().unwrap();
    world.write_checkpoints();
    world
}

fn expected() -> Vec<(i64, String)> {
    (0..24)
        .map(|number| (number, value(number as usize)))
        .collect()
}

/// Checks that all readable records are correct, and that only one batch is unreadable.
fn check(world: &mut World, what: &str) {
    let (records, holes) = read_around(&mut world.log);
    let expected = expected();
    for record in &records {
        assert_eq!(*record, expected[record.0 as usize], "{what}");
    }
    let lost = 24 - records.len();
    let in_holes: i64 = holes.iter().map(|(first, next)| next - first).sum();
    assert_eq!(lost as i64, in_holes, "{what}: {holes:?}");
    assert!(lost <= 2, "{what}: one flip takes one batch: {holes:?}");
    assert_eq!(world.log.log_end_offset(), Offset::new(24), "{what}");
    assert_eq!(world.log.damages().len(), holes.len(), "{what}");
}

fn log_files(world: &World) -> Vec<(std::path::PathBuf, u64)> {
    let directory = Path::new(ROOT).join("orders-0");
    let entries = world.disk.list(&directory).unwrap().into_iter();
    entries
        .filter(|entry| entry.name.ends_with(".log"))
        .map(|entry| (directory.join(entry.name), entry.length))
        .collect()
}

#[test]
fn every_flipped_bit_of_a_log_is_found_after_a_kill_and_skipped_by_reads() {
    let world = synced();
    let mut found = 0;
    for (path, length) in log_files(&world) {
        for position in 0..length {
            // Covers all bytes of the headers and some of the records.
            if position % 333 > 70 && position % 13 != 0 {
                continue;
            }
            let disk = world.disk.fork();
            disk.restart(Crash::Kill);
            assert!(disk.damage(&path, position, 1 << (position % 8)));
            let mut world = World::open(disk, small_config());
            let what = format!("{} at {position}", path.display());
            check(&mut world, &what);
            found += world.log.damages().len();
            append_many(&mut world.log, 3);
            let mut world = world.reopen_after(Crash::Kill);
            assert_eq!(world.log.log_end_offset(), Offset::new(27), "{what}");
            assert!(read_all(&mut world.log).len() >= 25, "{what}");
        }
    }
    assert!(found > 100);
}

#[test]
fn every_flipped_bit_of_a_log_is_found_after_a_clean_close() {
    let mut world = synced();
    world.log.close().unwrap();
    let checkpoint = world.checkpoint();
    let disk = world.disk.clone();
    let files = log_files(&world);
    world.dir.close(&[(partition(), checkpoint)]).unwrap();
    for (path, length) in files {
        for position in (0..length).step_by(7) {
            let disk = disk.fork();
            disk.restart(Crash::Kill);
            disk.damage(&path, position, 0x80);
            let mut world = World::open(disk, small_config());
            assert_eq!(world.dir.boot().kind, crate::BootKind::Clean);
            let what = format!("{} at {position}", path.display());
            check(&mut world, &what);
            assert_eq!(world.log.damages().len(), 1, "{what}");
            assert_eq!(world.log.last_index(), LogIndex(13), "{what}");
        }
    }
}

#[test]
fn every_flipped_bit_of_an_index_is_harmless() {
    let mut world = synced();
    world.log.close().unwrap();
    let checkpoint = world.checkpoint();
    let disk = world.disk.clone();
    let directory = Path::new(ROOT).join("orders-0");
    let files = world.disk.list(&directory).unwrap();
    world.dir.close(&[(partition(), checkpoint)]).unwrap();
    for file in files.iter().filter(|file| file.name.ends_with("index")) {
        for position in 0..file.length {
            let disk = disk.fork();
            disk.restart(Crash::Kill);
            disk.damage(&directory.join(&file.name), position, 1 << (position % 8));
            let mut world = World::open(disk, small_config());
            let what = format!("{} at {position}", file.name);
            assert_eq!(read_all(&mut world.log), expected(), "{what}");
            for offset in 0..24 {
                let result = world
                    .log
                    .read(Offset::new(offset), Offset::new(24), 1, true)
                    .unwrap();
                assert!(result.base_offset.get() <= offset, "{what}");
                assert!(result.next_offset.get() > offset, "{what}");
            }
            assert!(world.log.damages().is_empty(), "{what}");
        }
    }
}

#[test]
fn a_file_that_became_shorter_is_damaged_not_unfinished() {
    let world = synced();
    let (path, length) = log_files(&world).pop().unwrap();
    for cut in [1, 100, length] {
        let disk = world.disk.fork();
        disk.restart(Crash::Kill);
        let file = disk.open(&path, disk::OpenMode::Existing).unwrap();
        file.truncate(length - cut).unwrap();
        let mut world = World::open(disk, small_config());
        assert_eq!(world.log.log_end_offset(), Offset::new(24));
        let (records, holes) = read_around(&mut world.log);
        assert_eq!(records[..], expected()[..records.len()]);
        assert_eq!(holes.last().unwrap().1, 24, "cut {cut}");
        append_many(&mut world.log, 1);
        assert_eq!(read_all(&mut world.log).last().unwrap().0, 24);
    }
}

#[test]
fn a_truncation_removes_a_damaged_last_entry() {
    let world = synced();
    let last_index = world.log.last_index();
    let (path, length) = log_files(&world).pop().unwrap();
    let batch_bytes = batch(0, &[&value(0), &value(1)]).header().size_bytes() as u64;
    for cut in [1, batch_bytes] {
        let disk = world.disk.fork();
        disk.restart(Crash::Kill);
        let file = disk.open(&path, disk::OpenMode::Existing).unwrap();
        file.truncate(length - cut).unwrap();
        let mut world = World::open(disk, small_config());
        assert_eq!(world.log.damages().len(), 1);
        world.log.truncate_from(last_index).unwrap();
        assert_eq!(world.log.log_end_offset(), Offset::new(22), "cut {cut}");
        assert!(world.log.damages().is_empty());
    }
}

#[test]
fn a_missing_index_is_rebuilt() {
    let world = synced();
    let directory = Path::new(ROOT).join("orders-0");
    let before: Vec<_> = world.names();
    let contents: Vec<_> = before.iter().map(|name| world.bytes_of(name)).collect();
    for suffix in ["00.index", "00.timeindex", "00.raftindex"] {
        let disk = world.disk.fork();
        disk.restart(Crash::Kill);
        let name = before.iter().find(|name| name.ends_with(suffix)).unwrap();
        disk.remove_file(&directory.join(name)).unwrap();
        let mut world = World::open(disk, small_config());
        assert_eq!(read_all(&mut world.log), expected());
        let at = before.iter().position(|known| known == name).unwrap();
        assert_eq!(world.bytes_of(name), contents[at], "{name}");
    }
}

#[test]
fn damage_after_a_kill_is_told_from_an_unfinished_write_even_if_nothing_was_synced() {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 10);
    let (path, length) = log_files(&world).pop().unwrap();
    let size = length / 10;
    for position in 0..length {
        let disk = world.disk.fork();
        disk.restart(Crash::Kill);
        disk.damage(&path, position, 1);
        let mut world = World::open(disk, LogConfig::default());
        let (records, holes) = read_around(&mut world.log);
        let hit = (position / size) as i64;
        // Damage to the last batch looks like an unfinished write.
        let expected = if hit == 9 {
            vec![]
        } else {
            vec![(hit, hit + 1)]
        };
        assert_eq!((holes, records.len()), (expected, 9), "at {position}");
    }
    for cut in 1..size {
        let disk = world.disk.fork();
        disk.restart(Crash::Kill);
        let file = disk.open(&path, disk::OpenMode::Existing).unwrap();
        file.truncate(length - cut).unwrap();
        let mut world = World::open(disk, LogConfig::default());
        assert_eq!(offsets(&mut world.log), (0..9).collect::<Vec<_>>());
        assert!(world.log.damages().is_empty());
    }
}

#[test]
fn a_log_whose_files_all_vanished_is_damaged_not_new() {
    let world = synced();
    let directory = Path::new(ROOT).join("orders-0");
    for name in world.names() {
        if name != "partition.metadata" {
            world.disk.remove_file(&directory.join(name)).unwrap();
        }
    }
    let mut world = world.reopen_after(Crash::Kill);
    assert_eq!(world.log.log_end_offset(), Offset::new(24));
    assert_eq!(read_around(&mut world.log), (vec![], vec![(0, 24)]));
}

/// No checksum covers the base offset. After other damage, a batch may have any.
#[test]
fn an_offset_that_no_segment_can_hold_is_damage() {
    let mut world = World::new(LogConfig::default());
    for number in 0..3 {
        append(&mut world.log, vec![batch(number, &["value"])]).unwrap();
    }
    let length = world.log.size_bytes() / 3;
    let (path, _) = log_files(&world).remove(0);
    let disk = world.disk.fork();
    disk.restart(Crash::Kill);
    assert!(disk.damage(&path, length + 70, 1));
    assert!(disk.damage(&path, 2 * length + 2, 1));
    let mut world = World::open(disk, LogConfig::default());
    let (records, _) = read_around(&mut world.log);
    assert_eq!(records, [(0, "value".to_owned())]);
    append(&mut world.log, vec![batch(9, &["more"])]).unwrap();
}

/// Runs a check of the whole log, and returns the damaged offsets.
fn check_all(log: &mut Log) -> Vec<(i64, i64)> {
    let mut check = crate::LogCheck::of(Offset::ZERO..log.log_end_offset());
    while let Some(ticket) = log.next_check(&check) {
        assert!(log.checked(&mut check, ticket.run()));
    }
    let damages = log.damages().into_iter();
    damages
        .map(|damage| (damage.first_offset.get(), damage.next_offset.get()))
        .collect()
}

/// The batches that an intact log has in the place of some damage.
fn intact_batches(intact: &mut Log, damage: &Damage) -> bytes::Bytes {
    let read = intact.read(damage.first_offset, damage.next_offset, usize::MAX, true);
    read.unwrap().records
}

#[test]
fn a_check_finds_every_flip_in_verified_batches_and_a_patch_repairs_it() {
    let mut intact = synced();
    assert_eq!(check_all(&mut intact.log), []);
    for (path, length) in log_files(&intact) {
        for position in (0..length).step_by(7) {
            let what = format!("{} at {position}", path.display());
            // This log has written its batches, so its readers do not verify them.
            let mut world = synced();
            assert!(world.disk.damage(&path, position, 1 << (position % 8)));
            let found = check_all(&mut world.log);
            assert!(
                matches!(found[..], [(first, next)] if next == first + 2),
                "{what}: {found:?}"
            );
            assert_eq!(
                check_all(&mut world.log),
                found,
                "{what}: it is known already"
            );
            check(&mut world, &what);

            let damage = world.log.damages().remove(0);
            let batches = intact_batches(&mut intact.log, &damage);
            let ticket = world.log.begin_patch(&damage, batches).unwrap();
            world.log.patched(ticket.run().unwrap()).unwrap();
            assert_eq!(read_all(&mut world.log), expected(), "{what}");
            let mut world = world.reopen_after(Crash::PowerLoss);
            assert_eq!(check_all(&mut world.log), [], "{what}");
        }
    }
}

#[test]
fn a_check_finds_a_segment_that_is_missing_or_short() {
    for length in [None, Some(0), Some(100)] {
        let mut world = synced();
        let (path, _) = log_files(&world).remove(0);
        let end = world.log.segment_end(Offset::ZERO).get();
        match length {
            None => world.disk.remove_file(&path).unwrap(),
            Some(length) => {
                let file = world.disk.open(&path, crate::disk::OpenMode::Existing);
                file.unwrap().truncate(length).unwrap();
            }
        }
        assert_eq!(check_all(&mut world.log), [(0, end)], "{length:?}");
    }
}

#[test]
fn a_patch_with_other_batches_is_refused() {
    let mut world = synced();
    let (path, _) = log_files(&world).remove(0);
    assert!(world.disk.damage(&path, 100, 1));
    check_all(&mut world.log);
    let damage = world.log.damages().remove(0);
    let right = intact_batches(&mut synced().log, &damage);
    let changed = |position: usize| {
        let mut bytes = right.to_vec();
        bytes[position] ^= 1;
        bytes::Bytes::from(bytes)
    };
    const BASE_OFFSET: usize = 7;
    const LEADER_EPOCH: usize = 15;
    let wrong = [
        changed(BASE_OFFSET),
        changed(LEADER_EPOCH),
        changed(100),
        right.slice(..100),
        bytes::Bytes::new(),
    ];
    for batches in wrong {
        let refused = world.log.begin_patch(&damage, batches);
        assert!(matches!(refused, Err(crate::PatchError::DoesNotFit)));
    }
}
