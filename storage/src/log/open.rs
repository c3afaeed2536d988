//! Opening a log: finds its files, removes leftovers, and determines where recovery has to begin.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use klamm_model::{LogIndex, Offset, Timestamp, TopicPartition};

use super::sync::{SyncState, SyncedEnd};
use super::{Log, LogConfig, LogLocation, OpenLogError};
use crate::ProducerState;
use crate::disk::DiskError;
use crate::log_dir::BootKind;
use crate::segment::checksums::CHECKSUMS;
use crate::segment::{FoundFiles, Segment};

/// Arguments for opening a log.
#[derive(Debug)]
pub(crate) struct OpenLog {
    pub(crate) place: LogLocation,
    pub(crate) topic_partition: TopicPartition,
    pub(crate) config: LogConfig,
    pub(crate) boot: BootKind,
    /// From the checkpoint.
    pub(crate) recovery_point: Offset,
    /// From the checkpoint.
    pub(crate) log_start: Offset,
    /// From the checkpoint.
    pub(crate) cleaned_to: Offset,
    pub(crate) now: Timestamp,
}

/// Files of a partition's directory, grouped by segment.
#[derive(Debug, Default)]
struct DirectoryFiles {
    segments: BTreeMap<Offset, FoundFiles>,
    snapshots: BTreeSet<Offset>,
    leftovers: Vec<String>,
}

impl OpenLog {
    /// Opens the log and recovers it if necessary. The directory must exist.
    pub(crate) fn open(self) -> Result<Log, OpenLogError> {
        let raft = self.place.journal.group(self.place.group);
        let mut recovery_point = self.recovery_point;
        if let Some((end, _)) = raft.cut_to {
            recovery_point = recovery_point.min(end);
        }
        let first_offset = raft
            .anchor
            .as_ref()
            .map_or(Offset::ZERO, |anchor| anchor.first_offset);
        let log_start = raft.anchor.as_ref().map_or(Offset::ZERO, |anchor| {
            anchor.log_start_offset.max(first_offset)
        });
        super::swap::complete_all(&*self.place.disk, &self.place.directory)?;
        let found = self.find(first_offset)?;
        let whole_from = raft.whole_from();
        let segments = self.segments(&found, first_offset, whole_from)?;
        let start = SyncedEnd {
            offset: whole_from,
            index: LogIndex(raft.first_index().0 - 1),
        };
        let tail = super::tail::Tail::new(self.place.appended.clone());
        let mut log = Log {
            next_index: raft.first_index(),
            log_start: log_start.max(self.log_start),
            place: self.place,
            topic_partition: self.topic_partition,
            config: self.config,
            segments,
            raft,
            epochs: crate::LeaderEpochs::default(),
            are_epochs_outdated: false,
            producers: ProducerState::default(),
            snapshots: found.snapshots,
            bytes_since_snapshot: 0,
            durable: SyncState::new(start),
            spare: None,
            spare_wanted: true,
            spares_made: 0,
            appending: false,
            placed: None,
            spare_runs: Vec::new(),
            cleaned_to: self.cleaned_to,
            uncleanable: false,
            swapping: None,
            deferred_snapshot: None,
            just_loaded: None,
            cursors: super::cursors::Cursors::default(),
            open_indexes: super::indexes::OpenIndexes::default(),
            tail,
            losses: super::losses::Losses::default(),
            known_damage: super::repair::KnownDamage::default(),
            truncations: 0,
            offline: None,
            closed: false,
        };
        log.recover(self.boot, recovery_point, &found.segments)?;
        log.note_holes_of_recovery();
        log.expire_producers(self.now);
        Ok(log)
    }

    fn find(&self, first_offset: Offset) -> Result<DirectoryFiles, DiskError> {
        let mut found = DirectoryFiles::default();
        for entry in self.place.disk.list(&self.place.directory)? {
            if !entry.is_dir {
                found.add(entry.name, entry.length);
            }
        }
        // The journal records a deletion before the files are removed, so these files are left
        // over.
        let kept = found.segments.split_off(&first_offset);
        for base in std::mem::replace(&mut found.segments, kept).into_keys() {
            Segment::remove_files(&*self.place.disk, &self.place.directory, base)?;
        }
        // The other files of a segment are useless without its records.
        let orphans: Vec<Offset> = found
            .segments
            .iter()
            .filter(|(_, files)| files.log.is_none())
            .map(|(base, _)| *base)
            .collect();
        for base in orphans {
            found.segments.remove(&base);
            Segment::remove_files(&*self.place.disk, &self.place.directory, base)?;
        }
        for name in found.leftovers.drain(..) {
            self.place
                .disk
                .remove_file(&self.place.directory.join(name))?;
        }
        Ok(found)
    }

    fn segments(
        &self,
        found: &DirectoryFiles,
        first_offset: Offset,
        whole_from: Offset,
    ) -> Result<Vec<Segment>, DiskError> {
        let place = &self.place;
        let directory: &Arc<Path> = &place.directory;
        let mut segments = Vec::with_capacity(found.segments.len() + 2);
        segments.extend(found.segments.iter().map(|(base, files)| {
            Segment::found(directory, *base, *files, &place.mappings, self.now)
        }));
        // The log must begin with a segment at `first_offset`, and its uncompacted part with one at
        // `whole_from`, whatever files were found: the segment may be lost, or truncated files may
        // have reappeared.
        for base in [first_offset, whole_from] {
            if let Err(at) = segments.binary_search_by_key(&base, Segment::base_offset) {
                let disk = &*place.disk;
                let now = self.now;
                let new = Segment::create(disk, directory, base, None, &place.mappings, now)?;
                segments.insert(at, new);
            }
        }
        let sparse = segments.partition_point(|segment| segment.base_offset() < whole_from);
        segments[..sparse].iter_mut().for_each(Segment::set_sparse);
        Ok(segments)
    }
}

impl DirectoryFiles {
    fn add(&mut self, name: String, length: u64) {
        if is_leftover(&name) {
            self.leftovers.push(name);
            return;
        }
        let Some((base, suffix)) = parse_name(&name) else {
            return;
        };
        if suffix == "snapshot" {
            self.snapshots.insert(base);
            return;
        }
        let known = [
            "log",
            "index",
            "timeindex",
            "raftindex",
            "txnindex",
            CHECKSUMS,
        ];
        if !known.contains(&suffix) {
            return;
        }
        let files = self.segments.entry(base).or_default();
        let place = match suffix {
            "log" => &mut files.log,
            "index" => &mut files.offset_index,
            "timeindex" => &mut files.time_index,
            "raftindex" => &mut files.raft_index,
            "txnindex" => &mut files.transaction_index,
            // The entry is enough to remove the file if its segment is gone.
            _ => return,
        };
        *place = Some(length);
    }
}

/// Whether a file was being created or removed when the process ended. Unknown files that someone
/// put beside the log are kept.
fn is_leftover(name: &str) -> bool {
    let Some((stem, end)) = name.rsplit_once('.') else {
        return false;
    };
    match end {
        "prepared" => stem.starts_with("next-"),
        "tmp" => {
            let small = ["partition.metadata", "leader-epoch-checkpoint"];
            small.contains(&stem) || parse_name(stem).is_some()
        }
        "deleted" | "cleaned" | "swap" => parse_name(stem).is_some(),
        _ => false,
    }
}

/// Parses a name in the form of [`file_name`](crate::segment::file_name).
pub(crate) fn parse_name(name: &str) -> Option<(Offset, &str)> {
    let (digits, suffix) = name.split_once('.')?;
    let plain = digits.len() == 20 && digits.bytes().all(|digit| digit.is_ascii_digit());
    let base = digits.parse().ok().filter(|_| plain)?;
    Some((Offset::checked(base)?, suffix))
}
