//! Reads of bytes that are not in memory: they return a ticket or block, but never touch a missing
//! page. The simulated disk panics if they do.

use super::*;
use crate::OpenLogError;

const BATCHES: i64 = 30;

/// A log of several segments that an earlier process wrote, with nothing in memory.
fn cold() -> World {
    let mut world = World::new(small_config());
    append_many(&mut world.log, BATCHES as usize);
    let mut world = world.reopen_clean();
    assert!(world.log.segment_count() > 2);
    lead(&mut world.log, 2).unwrap();
    world.disk.evict();
    world
}

/// Repeats a read until it succeeds, running the tickets. Returns the number of tickets too.
fn persist<T>(
    log: &mut Log,
    mut attempt: impl FnMut(&mut Log) -> Result<Attempt<T>, ReadError>,
) -> Result<(T, usize), ReadError> {
    for tickets in 0..20 {
        match attempt(log)? {
            Attempt::Done(done) => return Ok((done, tickets)),
            Attempt::Cold(ticket) => log.populated(ticket.run())?,
        }
    }
    panic!("populated bytes are requested again")
}

fn persist_read(log: &mut Log, from: i64, max_bytes: usize) -> Result<(i64, usize), ReadError> {
    let from = Offset::new(from);
    let upper = log.log_end_offset();
    let (read, tickets) = persist(log, |log| log.try_read(from, upper, max_bytes, true))?;
    assert!(read.base_offset <= from && from < read.next_offset);
    Ok((read.next_offset.get(), tickets))
}

fn first_segment(world: &World) -> std::path::PathBuf {
    let directory = Path::new(ROOT).join("orders-0");
    let files = world.disk.files().into_iter();
    let mut logs = files.filter(|path| {
        path.starts_with(&directory) && path.extension().is_some_and(|end| end == "log")
    });
    logs.next().unwrap()
}

#[test]
fn a_batch_that_does_not_fit_into_a_read_is_not_verified() {
    let mut world = World::new(LogConfig::default());
    let value = "x".repeat(300_000);
    // The last batch is verified when the log is opened.
    for _ in 0..4 {
        append(&mut world.log, vec![batch(1, &[&value])]).unwrap();
    }
    let mut log = world.reopen_clean().log;
    let end = log.log_end_offset();
    for from in [0, 1, 2].map(Offset::new) {
        for max_bytes in [1_000, 200_000] {
            let (read, _) =
                persist(&mut log, |log| log.try_read(from, end, max_bytes, false)).unwrap();
            assert!(read.records.is_empty());
        }
    }
    let verified = log.segments[0].verified();
    for position in [100, 400_000, 700_000] {
        assert!(!verified.contains(position, position + 1), "{position}");
    }
}

#[test]
fn cold_records_give_a_ticket_and_can_be_read_after_it() {
    let mut world = cold();
    let end = Offset::new(BATCHES);
    let Ok(Attempt::Cold(ticket)) = world.log.try_read(Offset::ZERO, end, 500, true) else {
        panic!("nothing is in memory");
    };
    let written = world.log.segments[0].length();
    assert_eq!(
        ticket.size_bytes() as u64,
        written,
        "of a small segment, all"
    );
    assert!(matches!(
        world.log.try_read(Offset::ZERO, end, 500, true),
        Ok(Attempt::Cold(_))
    ));
    world.log.populated(ticket.run()).unwrap();
    let Ok(Attempt::Done(read)) = world.log.try_read(Offset::ZERO, end, 500, true) else {
        panic!("the bytes were populated");
    };
    assert_eq!(read.base_offset, Offset::ZERO);
    assert!(!read.records.is_empty() && read.records.len() <= 500);
}

#[test]
fn the_size_of_a_ticket_is_proportional_to_the_read() {
    let mut world = World::new(LogConfig::default());
    let value = "x".repeat(10_000);
    for _ in 0..200 {
        append(&mut world.log, vec![batch(1, &[&value])]).unwrap();
    }
    let mut world = world.reopen_clean();
    for max_bytes in [1, 100_000, 600_000] {
        world.disk.evict();
        let from = Offset::new(20);
        let mut tickets = 0;
        let mut bytes = 0;
        while let Attempt::Cold(ticket) = world
            .log
            .try_read(from, Offset::new(200), max_bytes, true)
            .unwrap()
        {
            tickets += 1;
            bytes += ticket.size_bytes();
            world.log.populated(ticket.run()).unwrap();
        }
        assert_eq!(tickets, 2, "the index, and the records");
        let least = max_bytes + 200_000;
        assert!(bytes <= max_bytes.max(256 << 10) + least, "{bytes}");
    }
}

#[test]
fn every_record_is_reached_wherever_the_reader_begins_and_however_little_is_in_memory() {
    let mut world = cold();
    for from in 0..BATCHES {
        for max_bytes in [1, 400, 100_000] {
            world.disk.evict();
            let (next, tickets) = persist_read(&mut world.log, from, max_bytes).unwrap();
            assert!(
                next > from && (1..=2).contains(&tickets),
                "{from} {tickets}"
            );
        }
    }
    world.disk.evict();
    assert_eq!(read_all(&mut world.log).len() as i64, BATCHES);
}

#[test]
fn recently_written_records_give_no_ticket() {
    let mut world = cold();
    append_many(&mut world.log, 10);
    for from in BATCHES..BATCHES + 10 {
        assert_eq!(
            persist_read(&mut world.log, from, 1).unwrap(),
            (from + 1, 0)
        );
    }
}

#[test]
#[should_panic(expected = "what is touched is in memory")]
fn residency_of_recently_written_records_is_not_checked() {
    let mut world = cold();
    append_many(&mut world.log, 1);
    world.disk.evict();
    let _ = persist_read(&mut world.log, BATCHES, 1);
}

#[test]
fn unreadable_records_are_an_error_for_their_reader_only() {
    let mut world = cold();
    let path = first_segment(&world);
    assert!(world.disk.fail_reads(&path, 0..1));
    let error = persist_read(&mut world.log, 0, 1).unwrap_err();
    assert!(matches!(error, ReadError::Unreadable(_)), "{error}");
    assert!(error.to_string().contains(".log"), "{error}");
    let waits = world.log.read(Offset::ZERO, Offset::new(9), 1, true);
    assert!(matches!(waits, Err(ReadError::Unreadable(_))));
    assert!(world.log.offline().is_none() && world.log.damages().is_empty());
    let next = world.log.segments[1].base_offset().get();
    assert!(persist_read(&mut world.log, next, 1).is_ok());
    append_many(&mut world.log, 1);
    assert!(persist_read(&mut world.log, BATCHES, 1).is_ok());
}

#[test]
fn an_unreadable_index_is_an_error_too() {
    let mut world = cold();
    let path = first_segment(&world).with_extension("index");
    assert!(world.disk.fail_reads(&path, 0..1));
    let error = persist_read(&mut world.log, 5, 1).unwrap_err();
    assert!(error.to_string().contains(".index"), "{error}");
}

#[test]
fn lookups_by_timestamp_do_not_block_either() {
    let mut world = cold();
    let end = world.log.log_end_offset();
    for number in 0..BATCHES {
        world.disk.evict();
        let time = Timestamp(1000 + number);
        let (found, tickets) = persist(&mut world.log, |log| {
            log.try_offset_for_timestamp(time, end)
        })
        .unwrap();
        assert_eq!(found.unwrap().offset.get(), number);
        assert!(tickets > 0);
        world.disk.evict();
        let waited = world.log.offset_for_timestamp(time, end).unwrap();
        assert_eq!(waited, found);
    }
    world.disk.evict();
    let (newest, tickets) = persist(&mut world.log, |log| log.try_max_timestamp(end)).unwrap();
    assert_eq!(newest.unwrap().offset.get(), BATCHES - 1);
    assert!(tickets > 0);
    world.disk.fail_reads(&first_segment(&world), 0..1);
    let lost = persist(&mut world.log, |log| {
        log.try_offset_for_timestamp(Timestamp(1000), end)
    });
    assert!(matches!(lost, Err(ReadError::Unreadable(_))));
}

#[test]
fn a_lookup_by_timestamp_loads_nothing_of_the_segments_before() {
    let mut world = World::new(small_config());
    append_many(&mut world.log, 200);
    let mut world = world.reopen_clean();
    assert!(world.log.segment_count() > 16);
    world.disk.evict();
    let end = world.log.log_end_offset();
    let (found, tickets) = persist(&mut world.log, |log| {
        log.try_offset_for_timestamp(Timestamp(1180), end)
    })
    .unwrap();
    assert_eq!(found.unwrap().offset.get(), 180);
    assert_eq!(tickets, 3, "the two indexes, and the records");
}

#[test]
fn damage_is_found_and_skipped_where_nothing_is_in_memory() {
    let mut world = cold();
    let path = first_segment(&world);
    assert!(world.disk.damage(&path, 200, 1));
    let mut lost = 0;
    let mut next = 0;
    while next < BATCHES {
        world.disk.evict();
        match persist_read(&mut world.log, next, 1) {
            Ok((after, _)) => next = after,
            Err(ReadError::Corrupt(damage)) => {
                lost += 1;
                next = damage.next_offset.get();
            }
            Err(error) => panic!("{error}"),
        }
    }
    assert_eq!(lost, 1);
}

#[test]
fn a_ticket_for_records_removed_meanwhile_does_not_count_as_a_disk_failure() {
    let mut world = cold();
    let path = first_segment(&world);
    let ticket = |log: &mut Log| match log.try_read(Offset::ZERO, Offset::new(9), 1, true) {
        Ok(Attempt::Cold(ticket)) => ticket,
        other => panic!("{other:?}"),
    };
    let cut = ticket(&mut world.log);
    let deleted = ticket(&mut world.log);
    world.disk.fail_reads(&path, 0..1);
    let populated = deleted.run();
    assert!(world.log.populated(populated).is_err());
    let last = world.log.last_index();
    world.log.truncate_from(last).unwrap();
    let populated = cut.run();
    world.log.populated(populated).unwrap();

    world.disk.evict();
    let third = world.log.segments[2].base_offset();
    let Ok(Attempt::Cold(ticket)) = world.log.try_read(third, third.plus(1), 1, true) else {
        panic!("nothing is in memory");
    };
    let end = world.log.log_end_offset();
    let files = world.log.delete_records(end, end).unwrap().unwrap();
    files.run().unwrap();
    world.log.populated(ticket.run()).unwrap();
    let read = world.log.try_read(third, third.plus(1), 1, true);
    assert!(matches!(read, Err(ReadError::OffsetOutOfRange { .. })));
}

#[test]
fn a_log_with_an_unreadable_end_is_not_opened_and_nothing_is_lost() {
    let mut world = World::new(small_config());
    append_many(&mut world.log, 12);
    let disk = world.disk.clone();
    disk.restart(Crash::Kill);
    let path = first_segment(&world);
    let bytes = crate::disk::read_small(&disk, &path, 1 << 20).unwrap();
    assert!(disk.fail_reads(&path, 0..1));
    let dir = open_dir(&disk).unwrap();
    let open = || dir.open_log(&partition(), TOPIC_ID, small_config(), NOW);
    assert!(matches!(open(), Err(OpenLogError::Disk(_))));
    // The disk works again.
    let file = disk.open(&path, crate::disk::OpenMode::Existing).unwrap();
    file.write_at(&mut [std::io::IoSlice::new(&bytes)], 0)
        .unwrap();
    assert_eq!(read_all(&mut open().unwrap()).len(), 12);
}

/// A log whose first batch this process has written, and the disk has changed some time later.
fn changed_by_the_disk(position: u64) -> World {
    let mut world = World::new(small_config());
    append_many(&mut world.log, BATCHES as usize);
    world.log.sync().unwrap();
    (0..8).for_each(|_| world.dir.age_writes());
    assert!(world.disk.damage(&first_segment(&world), position, 4));
    world.disk.evict();
    world
}

#[test]
fn batches_that_this_process_has_written_are_verified_when_they_come_from_the_disk() {
    const IN_LEADER_EPOCH: u64 = 15;
    const IN_RECORDS: u64 = 70;
    for position in [IN_LEADER_EPOCH, IN_RECORDS] {
        let mut world = changed_by_the_disk(position);
        let without_waiting = persist_read(&mut world.log, 0, usize::MAX);
        assert!(
            matches!(without_waiting, Err(ReadError::Corrupt(_))),
            "{position}"
        );

        let mut world = changed_by_the_disk(position);
        let end = world.log.log_end_offset();
        let waiting = world.log.read(Offset::ZERO, end, usize::MAX, true);
        assert!(matches!(waiting, Err(ReadError::Corrupt(_))), "{position}");

        let mut world = changed_by_the_disk(position);
        let first = world.log.first_index();
        let for_follower = world.log.read_entries(first, 5, usize::MAX).unwrap();
        let has_first = |(entry, bytes): &(crate::EntryInfo, bytes::Bytes)| {
            entry.base_offset == Offset::ZERO && !bytes.is_empty()
        };
        assert!(!for_follower.iter().any(has_first), "{position}");
        assert_eq!(world.log.damages().len(), 1, "{position}");
    }
}

/// A log of batches of 10 KB that an earlier process wrote. They are in memory, but not verified.
fn restarted(damaged_position: Option<u64>) -> World {
    let mut world = World::new(LogConfig::default());
    let value = "x".repeat(10_000);
    for _ in 0..200 {
        append(&mut world.log, vec![batch(1, &[&value])]).unwrap();
    }
    let world = world.reopen_clean();
    if let Some(position) = damaged_position {
        assert!(world.disk.damage(&first_segment(&world), position, 1));
    }
    world
}

#[test]
fn many_unverified_batches_are_verified_by_one_ticket_and_only_once() {
    let mut world = restarted(None);
    let log = &mut world.log;
    assert_eq!(persist_read(log, 100, 30_000).unwrap(), (102, 0), "a few");
    assert_eq!(persist_read(log, 0, 500_000).unwrap(), (49, 1));
    assert_eq!(persist_read(log, 49, 500_000).unwrap(), (98, 1));
    assert_eq!(persist_read(log, 7, 800_000).unwrap(), (86, 0));
    assert_eq!(persist_read(log, 120, usize::MAX).unwrap(), (200, 1));
}

/// Like [`restarted`], with this many batches of 300 KB.
fn restarted_with_large_batches(count: usize) -> World {
    let mut world = World::new(LogConfig::default());
    let value = "x".repeat(300_000);
    for _ in 0..count {
        append(&mut world.log, vec![batch(1, &[&value])]).unwrap();
    }
    world.reopen_clean()
}

#[test]
fn a_reader_needs_one_ticket_however_many_others_have_read_more() {
    const OTHERS: i64 = 40;
    let mut world = restarted_with_large_batches(3 * OTHERS as usize + 1);
    let log = &mut world.log;
    for from in (0..OTHERS).map(|other| 3 * other) {
        assert_eq!(persist_read(log, from, 600_000).unwrap(), (from + 1, 1));
    }
    let last = 3 * OTHERS;
    assert_eq!(persist_read(log, last, 100_000).unwrap(), (last + 1, 1));
}

#[test]
fn large_entries_for_a_follower_are_all_verified_by_tickets() {
    let mut world = restarted_with_large_batches(90);
    let log = &mut world.log;
    let mut tickets = 0;
    for first in (log.first_index().0..=log.last_index().0).map(LogIndex) {
        let read = persist(log, |log| log.try_read_entries(first, 256, 256 << 10));
        tickets += read.unwrap().1;
    }
    assert_eq!(tickets, 4, "one for 8 MiB");
}

#[test]
fn a_ticket_does_not_verify_damage_and_is_not_repeated_for_it() {
    let batch_bytes = restarted(None).log.size_bytes() / 200;
    const IN_BASE_OFFSET: u64 = 7;
    const IN_LEADER_EPOCH: u64 = 15;
    const IN_RECORDS: u64 = 5_000;
    for position in [IN_BASE_OFFSET, IN_LEADER_EPOCH, IN_RECORDS] {
        let mut world = restarted(Some(20 * batch_bytes + position));
        let log = &mut world.log;
        assert_eq!(
            persist_read(log, 0, 500_000).unwrap(),
            (20, 1),
            "{position}"
        );
        let damaged = persist_read(log, 20, 500_000);
        assert!(matches!(damaged, Err(ReadError::Corrupt(_))), "{position}");
        assert_eq!(persist_read(log, 21, 500_000).unwrap().0, 70, "{position}");
    }
}

#[test]
fn entries_for_a_follower_are_the_same_without_blocking() {
    let mut world = cold();
    let last = world.log.last_index();
    for first in (world.log.first_index().0..=last.0).map(LogIndex) {
        let expected = world.log.read_entries(first, 5, 600).unwrap();
        world.disk.evict();
        let read = persist(&mut world.log, |log| log.try_read_entries(first, 5, 600));
        let (entries, _) = read.unwrap();
        assert!(
            !entries.is_empty() && expected.starts_with(&entries),
            "{first}"
        );
    }
}
