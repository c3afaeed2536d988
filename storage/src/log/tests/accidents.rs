//! Every derived file, every accident. A log answers as if nothing had happened, and two starts
//! later the file is as before.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::path::PathBuf;

use klamm_model::RecordBatch;
use klamm_model::record_batch::{BatchBuilder, Marker};

use super::*;
use crate::AbortedTransaction;
use crate::compaction::tests::compact;
use crate::disk::OpenMode;

const EPOCH: ProducerEpoch = ProducerEpoch(0);
const TIMES: std::ops::Range<i64> = 0..24;

/// Contents by file name.
type Files = BTreeMap<String, Vec<u8>>;

fn path_of(name: &str) -> PathBuf {
    Path::new(ROOT).join("orders-0").join(name)
}

fn derived_files(world: &World) -> Files {
    let is_derived = |name: &String| !name.ends_with(".log") && name != "partition.metadata";
    let names = world.names().into_iter().filter(is_derived);
    names
        .map(|name| (name.clone(), world.bytes_of(&name)))
        .collect()
}

fn overwrite(disk: &MemDisk, name: &str, bytes: &[u8]) {
    let file = disk.open(&path_of(name), OpenMode::Truncate).unwrap();
    file.write_at(&mut [IoSlice::new(bytes)], 0).unwrap();
    file.sync_data().unwrap();
}

/// Writes a log, and keeps the versions that its files had on the way.
struct Writer {
    world: World,
    sequences: BTreeMap<i64, i32>,
    earlier: Vec<Files>,
}

impl Writer {
    fn new() -> Self {
        Self {
            world: World::new(small_config()),
            sequences: BTreeMap::new(),
            earlier: Vec::new(),
        }
    }

    fn append(&mut self, batch: RecordBatch) {
        append(&mut self.world.log, vec![batch]).unwrap();
        self.world.log.sync().unwrap();
        self.earlier.push(derived_files(&self.world));
    }

    /// The timestamps rise, but not steadily.
    fn time(&self) -> Timestamp {
        let offset = self.world.log.log_end_offset().get();
        Timestamp(NOW.millis() + offset / 4 + offset * 7 % 5)
    }

    fn produce(&mut self, producer: i64, builder: BatchBuilder) {
        let sequence = self.sequences.entry(producer).or_default();
        let mut builder = builder.producer(ProducerId(producer), EPOCH, *sequence);
        *sequence += 1;
        let key = format!("{producer}-{}", *sequence % 3);
        builder.append(self.time(), Some(key.as_bytes()), Some(&[b'v'; 60]), &[]);
        self.append(builder.build());
    }

    fn end_transaction(&mut self, producer: i64, aborts: bool) {
        let marker = Marker {
            aborts,
            coordinator_epoch: 3,
        };
        self.append(marker.batch(ProducerId(producer), EPOCH, self.time()));
    }

    /// The transactions of producers 1 and 2 overlap, and those of 1 span segments.
    fn write_rounds(&mut self, rounds: usize, idempotent_producer: i64) {
        for round in 0..rounds {
            self.produce(1, BatchBuilder::new().transactional());
            self.produce(2, BatchBuilder::new().transactional());
            self.produce(idempotent_producer, BatchBuilder::new());
            self.end_transaction(2, round % 3 != 1);
            if round % 4 == 3 {
                self.end_transaction(1, round % 8 == 3);
            }
        }
    }

    fn restart(mut self) -> Self {
        self.world = self.world.reopen_clean();
        self.earlier.push(derived_files(&self.world));
        self
    }

    /// A log whose leader changed and wrote other batches at the same offsets. So an earlier
    /// version of a file is not always the beginning of the current one.
    fn with_history() -> Self {
        let mut writer = Self::new();
        writer.write_rounds(8, 3);
        let conflict = writer.world.log.last_index().next();
        let sequences = writer.sequences.clone();
        writer.write_rounds(6, 3);
        writer = writer.restart();
        writer.world.log.truncate_from(conflict).unwrap();
        writer.sequences = sequences;
        lead(&mut writer.world.log, 2).unwrap();
        writer.write_rounds(6, 4);
        writer
    }

    fn roll(&mut self) {
        self.world.log.roll(NOW).unwrap();
        self.world.log.sync().unwrap();
    }

    /// Adds a record that keeps its segment from being merged with others.
    fn fill_segment(&mut self) {
        let key = self.world.log.log_end_offset().to_string();
        let mut builder = BatchBuilder::new();
        builder.append(self.time(), Some(key.as_bytes()), Some(&[b'v'; 900]), &[]);
        self.append(builder.build());
        self.roll();
    }

    fn compact_at(&mut self, now: Timestamp) {
        assert!(compact(&mut self.world.log, &RULE, now) > 0);
    }

    fn stop(self, is_clean: bool) -> StoppedLog {
        let mut world = self.world;
        if is_clean {
            world.log.close().unwrap();
        }
        let files = derived_files(&world);
        let checkpoints = [(partition(), world.checkpoint())];
        match is_clean {
            true => world.dir.close(&checkpoints).unwrap(),
            false => world.write_checkpoints(),
        }
        StoppedLog {
            disk: world.disk,
            files,
            earlier: self.earlier,
        }
    }
}

struct StoppedLog {
    disk: MemDisk,
    files: Files,
    earlier: Vec<Files>,
}

#[derive(Debug)]
enum Accident {
    Deleted,
    Shortened { length: usize },
    FlippedBit { position: usize },
    Older { content: Vec<u8> },
}

impl StoppedLog {
    fn accidents(&self, name: &str) -> Vec<Accident> {
        let content = &self.files[name];
        let mut accidents = vec![Accident::Deleted];
        // Empties the file, and cuts off a byte or a whole entry of each size.
        let cuts = [content.len(), 1, 8, 12, 34].into_iter();
        let lengths = cuts.filter_map(|cut| content.len().checked_sub(cut));
        accidents.extend(lengths.map(|length| Accident::Shortened { length }));
        // Entries have even sizes, so this step reaches every field. Files with a checksum of their
        // own need fewer flips.
        let step = if name.ends_with("index") { 3 } else { 47 };
        let positions = (0..content.len()).step_by(step);
        accidents.extend(positions.map(|position| Accident::FlippedBit { position }));
        let versions = self.earlier.iter().filter_map(|files| files.get(name));
        let versions: BTreeSet<_> = versions.filter(|version| *version != content).collect();
        accidents.extend(versions.into_iter().map(|version| Accident::Older {
            content: version.clone(),
        }));
        accidents
    }

    /// A copy of the disk after the process has ended.
    fn fork(&self) -> MemDisk {
        let disk = self.disk.fork();
        disk.restart(Crash::Kill);
        disk
    }

    fn open_after(&self, name: &str, accident: &Accident) -> World {
        let disk = self.fork();
        match accident {
            Accident::Deleted => disk.remove_file(&path_of(name)).unwrap(),
            Accident::Shortened { length } => overwrite(&disk, name, &self.files[name][..*length]),
            Accident::FlippedBit { position } => {
                assert!(disk.damage(&path_of(name), *position as u64, 1 << (position % 4)));
            }
            Accident::Older { content } => overwrite(&disk, name, content),
        }
        World::open(disk, small_config())
    }

    fn without(&self, is_deleted: impl Fn(&str) -> bool) -> MemDisk {
        let disk = self.fork();
        for name in self.files.keys().filter(|name| is_deleted(name)) {
            disk.remove_file(&path_of(name)).unwrap();
        }
        disk
    }

    fn answers(&self) -> Answers {
        answers(&mut World::open(self.fork(), small_config()).log)
    }
}

/// Everything that clients and followers can learn from a log.
#[derive(Debug, PartialEq)]
struct Answers {
    /// The offset of the batch that a read from each offset returns.
    reads: Vec<Offset>,
    aborted: Vec<AbortedTransaction>,
    last_stable_offset: Offset,
    by_time: Vec<Option<TimestampOffset>>,
    newest: Vec<Option<TimestampOffset>>,
    entries: Vec<EntryInfo>,
    last_index: LogIndex,
    /// The sequence number by which each producer's duplicates are recognized.
    last_sequences: BTreeMap<ProducerId, i32>,
    epochs: Vec<crate::EpochEntry>,
    damages: Vec<Damage>,
}

fn answers(log: &mut Log) -> Answers {
    let start = log.log_start_offset();
    let end = log.log_end_offset();
    let offsets = (start.get()..end.get()).map(Offset::new);
    let times = TIMES.map(|millis| NOW.plus_millis(millis));
    let indexes = (log.first_index().0..=log.last_index().0).map(LogIndex);
    Answers {
        reads: (offsets.clone())
            .map(|offset| log.read(offset, end, 1, true).unwrap().base_offset)
            .collect(),
        // Compaction removes aborted records, so rows of its segments have no effect.
        aborted: (log.aborted_transactions(log.cleaned_to().unwrap_or(start), end)).unwrap(),
        last_stable_offset: log.last_stable_offset(end),
        by_time: times
            .map(|time| log.offset_for_timestamp(time, end).unwrap())
            .collect(),
        newest: (offsets.step_by(5))
            .map(|upper| log.max_timestamp(upper).unwrap())
            .collect(),
        entries: indexes
            .flat_map(|index| log.entries(index, 1).unwrap())
            .collect(),
        last_index: log.last_index(),
        last_sequences: (log.producers().iter())
            .map(|(id, entry)| (id, entry.last_sequence()))
            .collect(),
        epochs: log.leader_epochs().entries().to_vec(),
        damages: log.damages(),
    }
}

/// The indexes that are not empty, and the leader epochs. Snapshots are not written again.
fn rebuilt_files(world: &World) -> Files {
    let compacted_to = world.log.cleaned_to().unwrap_or(Offset::ZERO);
    let mut files = derived_files(world);
    files.retain(|name, content| match parse_name(name) {
        Some((_, "snapshot" | "checksums")) => false,
        Some((base, "txnindex")) if base < compacted_to => false,
        _ => !content.is_empty(),
    });
    files
}

fn check_every_accident(stopped: &StoppedLog) {
    let expected = stopped.answers();
    assert!(expected.aborted.len() > 2 && expected.damages.is_empty());
    let unharmed = World::open(stopped.fork(), small_config()).reopen_clean();
    let expected_files = rebuilt_files(&unharmed);
    for name in stopped.files.keys() {
        for accident in stopped.accidents(name) {
            let mut world = stopped.open_after(name, &accident);
            assert_eq!(answers(&mut world.log), expected, "{name}: {accident:?}");
            // Damage that a lookup has found is repaired by the next start.
            let world = world.reopen_clean();
            assert_eq!(
                rebuilt_files(&world),
                expected_files,
                "{name}: {accident:?}"
            );
        }
    }
}

#[test]
fn no_accident_of_a_derived_file_changes_an_answer_after_a_clean_stop() {
    let stopped = Writer::with_history().stop(true);
    let kinds = [
        "index",
        "timeindex",
        "txnindex",
        "raftindex",
        "snapshot",
        "checksums",
    ];
    for kind in kinds {
        let is_of_kind = |name: &&String| parse_name(name).is_some_and(|parsed| parsed.1 == kind);
        assert!(
            stopped.files.keys().filter(is_of_kind).count() > 3,
            "{kind}"
        );
    }
    check_every_accident(&stopped);
}

#[test]
fn no_accident_of_a_derived_file_changes_an_answer_after_a_kill() {
    // The active segment has aborts before its newest snapshot, and after it.
    let mut writer = Writer::with_history();
    writer.roll();
    writer.write_rounds(1, 4);
    writer = writer.restart();
    writer.write_rounds(1, 4);
    check_every_accident(&writer.stop(false));
}

#[test]
fn no_accident_of_a_derived_file_changes_an_answer_of_a_compacted_log() {
    let mut writer = Writer::new();
    writer.write_rounds(8, 3);
    writer.roll();
    writer.compact_at(NOW.plus_millis(100));
    writer.write_rounds(4, 3);
    check_every_accident(&writer.stop(true));
}

#[test]
fn an_old_snapshot_does_not_reopen_a_transaction_whose_marker_compaction_has_removed() {
    let mut writer = Writer::new();
    writer.produce(1, BatchBuilder::new().transactional());
    writer.fill_segment();
    let is_open_at = writer.world.log.log_end_offset();
    writer.end_transaction(1, true);
    writer.fill_segment();
    for days in 2..5 {
        let now = NOW.plus_millis(days * 86_400_000);
        writer.world.log.expire_producers(now);
        writer.fill_segment();
        writer.compact_at(now);
    }
    let stopped = writer.stop(true);
    let is_newer =
        |name: &str| matches!(parse_name(name), Some((offset, "snapshot")) if offset > is_open_at);
    let log = World::open(stopped.without(is_newer), small_config()).log;
    let end = log.log_end_offset();
    assert_eq!(log.last_stable_offset(end), end);
}

#[test]
fn all_derived_files_are_rebuilt_at_once() {
    for is_clean in [true, false] {
        let stopped = Writer::with_history().stop(is_clean);
        let selections: [fn(&str) -> bool; 3] = [
            |name| name.ends_with("index"),
            |name| name.ends_with(".txnindex") || name.ends_with(".snapshot"),
            |_| true,
        ];
        for is_deleted in selections {
            let mut world = World::open(stopped.without(is_deleted), small_config());
            assert_eq!(answers(&mut world.log), stopped.answers());
        }
    }
}

#[test]
fn an_interrupted_rebuild_is_repeated() {
    let stopped = Writer::with_history().stop(true);
    let expected = stopped.answers();
    for crash in [Crash::Kill, Crash::PowerLoss] {
        for operation in 1.. {
            let disk = stopped.without(|_| true);
            disk.crash_at(disk.operations() + operation);
            if let Ok(dir) = open_dir(&disk) {
                dir.open_log(&partition(), TOPIC_ID, small_config(), NOW)
                    .ok();
            }
            if !disk.is_crashed() {
                assert!(operation > 20);
                break;
            }
            disk.restart(crash);
            let mut world = World::open(disk, small_config());
            assert_eq!(
                answers(&mut world.log),
                expected,
                "{crash:?} at {operation}"
            );
        }
    }
}

/// Opens a log whose first segment cannot be read.
fn open_without_reading_first_segment(disk: MemDisk) -> World {
    assert!(disk.fail_reads(&path_of("00000000000000000000.log"), 0..1));
    disk.evict();
    World::open(disk, small_config())
}

#[test]
fn a_start_reads_no_old_segment_even_if_it_has_no_checksums_yet() {
    let mut writer = Writer::with_history();
    // Moves the first segment out of reach of the search for the producers' last batches.
    writer.append(batch(0, &[&"x".repeat(1 << 20)]));
    writer.write_rounds(4, 4);
    let stopped = writer.stop(false);
    let expected = stopped.answers().aborted;
    open_without_reading_first_segment(stopped.fork());
    let upgraded = stopped.without(|name| name.ends_with(".checksums"));
    open_without_reading_first_segment(upgraded.fork());

    // The first start has saved them.
    let world = World::open(upgraded, small_config());
    let first = path_of("00000000000000000000.txnindex");
    world.disk.remove_file(&first).unwrap();
    let mut world = world.reopen_after(Crash::Kill);
    assert_eq!(answers(&mut world.log).aborted, expected);
}

#[test]
fn a_txnindex_that_changes_while_the_log_is_open_is_an_error_that_names_it() {
    let stopped = Writer::with_history().stop(true);
    let mut world = World::open(stopped.fork(), small_config());
    let name = "00000000000000000000.txnindex";
    overwrite(&world.disk, name, &[]);
    let end = world.log.log_end_offset();
    let error = world
        .log
        .aborted_transactions(Offset::ZERO, end)
        .unwrap_err();
    assert!(error.to_string().contains(name), "{error}");
}

#[test]
fn a_truncation_does_not_continue_a_damaged_index() {
    let stopped = Writer::with_history().stop(true);
    let truncated = |mut world: World| {
        world.log.truncate_from(LogIndex(12)).unwrap();
        answers(&mut world.reopen_clean().log)
    };
    let expected = truncated(World::open(stopped.fork(), small_config()));
    for kind in ["index", "timeindex", "raftindex"] {
        let name = crate::segment::file_name(Offset::ZERO, kind);
        for position in 0..stopped.files[&name].len() {
            let world = stopped.open_after(&name, &Accident::FlippedBit { position });
            assert_eq!(truncated(world), expected, "{name} at {position}");
        }
    }
}

#[test]
fn a_rebuild_keeps_the_log_indexes_behind_a_hole_of_several_batches() {
    let config = LogConfig {
        segment_bytes: 1 << 20,
        ..small_config()
    };
    let mut world = World::new(config);
    append_many(&mut world.log, 20);
    world.log.sync().unwrap();
    world.write_checkpoints();
    let last_index = world.log.last_index();
    let batch_bytes = world.log.size_bytes() / 20;
    for batch in 3..6 {
        let segment = path_of("00000000000000000000.log");
        assert!(world.disk.damage(&segment, batch * batch_bytes + 16, 1));
    }
    assert_eq!(world.reopen_after(Crash::Kill).log.last_index(), last_index);
}
