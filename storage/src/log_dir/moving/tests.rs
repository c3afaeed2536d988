//! Moves a log between two log directories. At each disk operation in turn, the machine crashes,
//! the disk is full, or the disk fails.

use std::path::Path;

use klamm_model::Term;
use klamm_model::raft::HardState;

use super::*;
use crate::copy::tests::{LogObservation, compact, eventful, said};
use crate::log_dir::LogDirOptions;
use crate::testing::*;
use crate::{Crash, Fault, Log, LogDirIdentity, MemDisk, OpenLogError, Pace};

const OTHER: &str = "/other";

/// The two log directories of a broker.
struct Dirs {
    old: LogDir,
    new: LogDir,
}

fn open_other(disk: &MemDisk) -> Result<LogDir, LogDirError> {
    let options = LogDirOptions {
        identity: LogDirIdentity {
            directory_id: TopicId::from_bytes([8; 16]),
            ..options().identity
        },
        ..options()
    };
    remove_leftovers(LogDir::open(
        Arc::new(disk.clone()),
        Path::new(OTHER),
        options,
    )?)
}

impl Dirs {
    fn open(disk: &MemDisk) -> Result<Self, LogDirError> {
        let dirs = Self {
            old: open_dir(disk)?,
            new: open_other(disk)?,
        };
        if dirs.has(&dirs.old) && dirs.has(&dirs.new) {
            let is_settled = dirs.new.finish_move(&partition(), &dirs.old)?
                || dirs.old.finish_move(&partition(), &dirs.new)?;
            assert!(is_settled, "a partition is in two log directories");
        }
        Ok(dirs)
    }

    fn has(&self, dir: &LogDir) -> bool {
        !dir.partitions().is_empty()
    }

    /// The log directory that has the partition.
    fn place(&self) -> &LogDir {
        let is_moved = self.has(&self.new);
        assert_ne!(is_moved, self.has(&self.old), "exactly one has it");
        if is_moved { &self.new } else { &self.old }
    }

    fn open_log(&self) -> Result<Log, OpenLogError> {
        let place = self.place();
        place.open_log(&partition(), TOPIC_ID, small_config(), NOW)
    }
}

fn left(log: &Log) -> LeftLog {
    LeftLog::new(log, log.log_end_offset()).unwrap()
}

/// Moves the log from one directory to the other.
fn try_move(from: &LogDir, to: &LogDir, log: &mut Log) -> Result<(), TakeOverError> {
    let mut moved = to.begin_move(&partition(), TOPIC_ID, from)?;
    let mut copied = log.files().map_err(MoveError::from);
    for _ in 0..2 {
        let done = copied.and_then(|files| moved.copy(&files, &mut UnlimitedPace));
        if let Err(error) = done {
            moved.discard();
            return Err(error.into());
        }
        copied = log.files().map_err(MoveError::from);
    }
    let ticket = to.take_over(moved, &left(log), from)?;
    // The next start removes files that cannot be removed now.
    ticket.run().ok();
    Ok(())
}

fn voted(term: u64) -> HardState {
    HardState {
        term: Term::new(term),
        vote: 3,
        commit: klamm_model::LogIndex(5),
    }
}

/// A log with every kind of content, partly unsynced, and a vote. The other directory is empty.
fn template() -> (MemDisk, LogObservation) {
    let mut world = eventful(small_config());
    compact(&mut world.log);
    lead(&mut world.log, 6).unwrap();
    append_many(&mut world.log, 20);
    world.log.save_hard_state(voted(7)).unwrap();
    world.log.sync().unwrap();
    world.log.journal().sync().unwrap();
    world.write_checkpoints();
    let expected = said(&mut world.log);
    drop(open_other(&world.disk).unwrap());
    drop((world.log, world.dir));
    (world.disk, expected)
}

/// Opens the directories as a start does, and moves the log to the other one. Returns whether that
/// succeeded.
fn start_and_move(disk: &MemDisk) -> bool {
    let Ok(dirs) = Dirs::open(disk) else {
        return false;
    };
    let Ok(mut log) = dirs.open_log() else {
        return false;
    };
    let (from, to) = match dirs.has(&dirs.new) {
        true => (&dirs.new, &dirs.old),
        false => (&dirs.old, &dirs.new),
    };
    try_move(from, to, &mut log).is_ok()
}

fn operations(template: &MemDisk) -> u64 {
    let disk = template.fork();
    disk.restart(Crash::Kill);
    let before = disk.operations();
    assert!(start_and_move(&disk));
    disk.operations() - before
}

/// Checks that one directory has the complete log and its vote, and keeps what is added to them.
/// Returns whether it is the new directory.
fn check(disk: &MemDisk, expected: &LogObservation, what: &str) -> bool {
    let dirs = Dirs::open(disk).unwrap_or_else(|error| panic!("{what}: {error}"));
    let mut log = dirs.open_log();
    let log = log
        .as_mut()
        .unwrap_or_else(|error| panic!("{what}: {error}"));
    assert_eq!(said(log), *expected, "{what}");
    assert_eq!(log.hard_state(), voted(7), "{what}");
    let is_moved = dirs.has(&dirs.new);
    go_on(disk, dirs, log, what);
    is_moved
}

/// Adds a vote and records, and checks that they survive a power loss.
fn go_on(disk: &MemDisk, dirs: Dirs, log: &mut Log, what: &str) {
    lead(log, 8).unwrap();
    append_many(log, 5);
    log.save_hard_state(voted(9)).unwrap();
    log.sync().unwrap();
    log.journal().sync().unwrap();
    let expected = said(log);
    drop(dirs);
    disk.restart(Crash::PowerLoss);
    let dirs = Dirs::open(disk).unwrap_or_else(|error| panic!("{what}: {error}"));
    let mut log = dirs.open_log().unwrap();
    assert_eq!(said(&mut log), expected, "{what}");
    assert_eq!(log.hard_state(), voted(9), "{what}");
    for dir in [&dirs.old, &dirs.new] {
        let mut groups = dir.journal().groups();
        // An orphan keeps its vote until the broker finds the partition in the other directory.
        groups.retain(|group| !dir.is_incomplete(*group));
        assert_eq!(groups.len(), usize::from(dirs.has(dir)), "{what}");
    }
    let is_leftover = |path: &std::path::PathBuf| {
        let path = path.display().to_string();
        path.contains("-copy/") || path.contains("-delete/") || path.contains("-stray/")
    };
    let leftovers: Vec<_> = disk.files().into_iter().filter(is_leftover).collect();
    assert!(leftovers.is_empty(), "{what}: {leftovers:?}");
}

#[test]
fn a_log_moves_with_all_its_files_and_back() {
    let (disk, expected) = template();
    disk.restart(Crash::Kill);
    assert!(start_and_move(&disk));
    assert!(check(&disk.fork(), &expected, "there"));
    disk.restart(Crash::PowerLoss);
    assert!(start_and_move(&disk));
    assert!(!check(&disk, &expected, "back"));
}

#[test]
fn a_crash_at_any_operation_leaves_the_log_in_one_place() {
    let (template, expected) = template();
    let took = operations(&template);
    assert!(took > 100, "{took}");
    let mut moved = 0;
    for at in 1..=took {
        for crash in [Crash::Kill, Crash::PowerLoss] {
            let disk = template.fork();
            disk.restart(Crash::Kill);
            disk.crash_at(disk.operations() + at);
            let is_done = start_and_move(&disk);
            disk.restart(crash);
            let what = format!("{crash:?} at {at} of {took}");
            let is_moved = check(&disk, &expected, &what);
            assert!(is_moved || !is_done, "{what}");
            moved += u64::from(is_moved);
        }
    }
    assert!(moved > 4 && moved < took, "{moved} of {took}");
}

#[test]
fn a_crash_while_a_move_is_completed_is_harmless() {
    let (template, expected) = template();
    let took = operations(&template);
    for at in took - 25..=took {
        for again in 1..30 {
            let disk = template.fork();
            disk.restart(Crash::Kill);
            disk.crash_at(disk.operations() + at);
            start_and_move(&disk);
            disk.restart(Crash::Kill);
            disk.crash_at(disk.operations() + again);
            drop(Dirs::open(&disk));
            disk.restart(Crash::PowerLoss);
            check(&disk, &expected, &format!("at {at}, then {again}"));
        }
    }
}

#[test]
fn a_full_or_failing_disk_at_any_operation_loses_nothing() {
    let (template, expected) = template();
    let took = operations(&template);
    let mut stayed = 0;
    let mut undecided = 0;
    for fault in [Fault::NoSpace, Fault::Io] {
        for at in 1..=took {
            let disk = template.fork();
            disk.restart(Crash::Kill);
            let dirs = Dirs::open(&disk).unwrap();
            let mut log = dirs.open_log().unwrap();
            disk.fail_at(disk.operations() + at, fault);
            let result = try_move(&dirs.old, &dirs.new, &mut log);
            disk.clear_faults();
            drop(log);
            let what = format!("{fault:?} at {at}: {result:?}");
            match result {
                Err(TakeOverError::StaysThere(_)) => {
                    stayed += 1;
                    assert!(dirs.has(&dirs.old) && !dirs.has(&dirs.new), "{what}");
                    let mut log = dirs.open_log().unwrap();
                    assert_eq!(said(&mut log), expected, "{what}");
                    go_on(&disk, dirs, &mut log, &what);
                    continue;
                }
                Err(TakeOverError::Undecided(_)) => undecided += 1,
                Ok(()) => {}
            }
            drop(dirs);
            disk.restart(Crash::PowerLoss);
            check(&disk, &expected, &what);
        }
    }
    assert!(stayed > 50 && undecided > 0, "{stayed} {undecided}");
}

/// Ends a copy after some bytes.
struct ByteLimit(u64);

impl Pace for ByteLimit {
    fn moved(&mut self, bytes: u64) -> bool {
        self.0 = self.0.saturating_sub(bytes);
        self.0 > 0
    }
}

#[test]
fn segments_that_change_during_the_copy_are_copied_again() {
    let mut world = eventful(small_config());
    let new = open_other(&world.disk).unwrap();
    let mut moved = new.begin_move(&partition(), TOPIC_ID, &world.dir).unwrap();
    moved
        .copy(&world.log.files().unwrap(), &mut UnlimitedPace)
        .unwrap();
    assert_eq!(moved.missing_bytes(&world.log.files().unwrap()), 0);
    // Truncate within the copied part, and append new entries of the same length.
    let index = world.log.last_index();
    world.log.truncate_from(LogIndex(index.0 - 2)).unwrap();
    lead(&mut world.log, 5).unwrap();
    append_many(&mut world.log, 30);
    let files = world.log.files().unwrap();
    assert!(moved.missing_bytes(&files) > 3000);
    let missing = moved.missing_bytes(&files);
    moved.copy(&files, &mut ByteLimit(1000)).unwrap();
    assert!((1..missing).contains(&moved.missing_bytes(&files)));
    compact(&mut world.log);
    moved
        .copy(&world.log.files().unwrap(), &mut UnlimitedPace)
        .unwrap();
    assert_eq!(
        moved.progress().end_offset(),
        world.log.log_end_offset(),
        "everything was copied"
    );
    assert_eq!(moved.progress().size_bytes(), world.log.size_bytes());
    // These entries are not synced in the old directory.
    append_many(&mut world.log, 3);
    let expected = said(&mut world.log);
    let ticket = new.take_over(moved, &left(&world.log), &world.dir);
    ticket.unwrap().run().unwrap();
    let mut log = new
        .open_log(&partition(), TOPIC_ID, small_config(), NOW)
        .unwrap();
    assert_eq!(said(&mut log), expected);
    drop((world, new));
}

#[test]
fn two_equal_copies_made_by_hand_are_both_kept() {
    let (disk, _) = template();
    disk.restart(Crash::Kill);
    let dirs = Dirs::open(&disk).unwrap();
    let other = dirs
        .new
        .open_log(&partition(), TOPIC_ID, small_config(), NOW);
    drop(other.unwrap());
    assert!(!dirs.new.finish_move(&partition(), &dirs.old).unwrap());
    assert!(!dirs.old.finish_move(&partition(), &dirs.new).unwrap());
}

#[test]
fn an_interrupted_move_is_known_after_a_restart() {
    let (disk, _) = template();
    disk.restart(Crash::Kill);
    let dirs = Dirs::open(&disk).unwrap();
    drop(dirs.new.begin_move(&partition(), TOPIC_ID, &dirs.old));
    drop(dirs);
    let dirs = Dirs::open(&disk).unwrap();
    assert_eq!(dirs.new.interrupted_moves(), [partition()]);
    drop(dirs);
    assert!(
        Dirs::open(&disk)
            .unwrap()
            .new
            .interrupted_moves()
            .is_empty()
    );
}

#[test]
fn an_incomplete_log_stays_incomplete_in_its_new_directory() {
    let (disk, _) = template();
    let group = group_of(&partition(), TOPIC_ID);
    open_dir(&disk).unwrap().mark_incomplete(&[group]).unwrap();
    assert!(start_and_move(&disk));
    disk.restart(Crash::PowerLoss);
    let dirs = Dirs::open(&disk).unwrap();
    assert!(dirs.has(&dirs.new));
    assert!(dirs.open_log().unwrap().is_incomplete());
}
