//! Receives a copy, in a directory of its own.
//!
//! A file is synced every 8 MiB and when the next one begins: one large sync would delay the fsyncs
//! of the data plane.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::{Offset, TopicId, TopicPartition};
use parking_lot::Mutex;

use super::check::CopyChecker;
use super::{CopyError, LogManifest, Part, disk_failed, sync_failed};
use crate::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::log::{AppendError, OfflineError};
use crate::producer_state::AbortedTransaction;
use crate::segment::file_name;
use crate::segment::transaction_index::TransactionIndex;

/// A file is synced after this many bytes.
const SYNC_BYTES: u64 = 8 << 20;

/// A copy that is being received, or waits to be installed. If it is dropped before that, its files
/// stay until the next copy of the partition begins or the log directory is opened again.
#[derive(Debug)]
pub struct LogCopy {
    disk: Arc<dyn Disk>,
    /// The copy's own directory.
    directory: Arc<Path>,
    topic_partition: TopicPartition,
    topic_id: TopicId,
    manifest: LogManifest,
    /// Bytes received of each part.
    written: BTreeMap<(Offset, Part), u64>,
    open: Option<OpenPart>,
    /// Whether the copy is complete, verified and durable.
    is_finished: bool,
    /// The failure of the disk, if any. Nothing is retried after it.
    failed: Option<OfflineError>,
    _turn: CopyGuard,
}

/// The file that was written last.
#[derive(Debug)]
struct OpenPart {
    name: (Offset, Part),
    file: Arc<dyn DiskFile>,
    unsynced_bytes: u64,
}

/// The partitions that are being copied. Each can have only one copy at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns(Arc<Mutex<BTreeSet<TopicPartition>>>);

/// Marks a partition as being copied while it lives.
#[derive(Debug)]
pub(crate) struct CopyGuard {
    turns: Turns,
    topic_partition: TopicPartition,
}

impl Turns {
    /// Marks the partition as being copied; `None` if it already is.
    pub(crate) fn take(&self, topic_partition: &TopicPartition) -> Option<CopyGuard> {
        let mut taken = self.0.lock();
        taken.insert(topic_partition.clone()).then(|| CopyGuard {
            turns: self.clone(),
            topic_partition: topic_partition.clone(),
        })
    }
}

impl Drop for CopyGuard {
    fn drop(&mut self) {
        let mut taken = self.turns.0.lock();
        taken.remove(&self.topic_partition);
    }
}

impl LogCopy {
    /// Creates the copy's directory and removes what was in it.
    pub(crate) fn create(
        disk: &Arc<dyn Disk>,
        directory: PathBuf,
        (topic_partition, topic_id): (&TopicPartition, TopicId),
        manifest: &LogManifest,
        turn: CopyGuard,
    ) -> Result<Self, DiskError> {
        remove_directory(&**disk, &directory)?;
        disk.create_dir_all(&directory)?;
        Ok(Self {
            disk: Arc::clone(disk),
            directory: directory.into(),
            topic_partition: topic_partition.clone(),
            topic_id,
            manifest: manifest.clone(),
            written: BTreeMap::new(),
            open: None,
            is_finished: false,
            failed: None,
            _turn: turn,
        })
    }

    /// The copied partition.
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// The id of the copied topic.
    pub fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    /// The files that belong to the copy.
    pub fn manifest(&self) -> &LogManifest {
        &self.manifest
    }

    /// Whether [`finish`](Self::finish) succeeded.
    pub fn is_finished(&self) -> bool {
        self.is_finished
    }

    /// Bytes received of a part. The next write continues there.
    pub fn written_bytes(&self, base_offset: Offset, part: Part) -> u64 {
        let written = self.written.get(&(base_offset, part));
        written.copied().unwrap_or(0)
    }

    /// The first missing bytes; `None` if the copy is complete.
    pub fn next_missing(&self) -> Option<(Offset, Part, u64)> {
        let missing =
            |&(base, part, size): &(Offset, Part, u64)| self.written_bytes(base, part) < size;
        let (base, part, _) = self.parts().find(missing)?;
        Some((base, part, self.written_bytes(base, part)))
    }

    /// All parts with their sizes.
    fn parts(&self) -> impl Iterator<Item = (Offset, Part, u64)> + '_ {
        let kinds = [Part::Log, Part::ProducerSnapshot];
        self.manifest.segments().iter().flat_map(move |segment| {
            let of = |part| Some((segment.base_offset, part, segment.part_bytes(part)?));
            kinds.into_iter().filter_map(of)
        })
    }

    /// Writes bytes of a part. `position` must be where the bytes received so far end; parts may
    /// come in any order. Blocks on the disk. After a refusal the same call can be repeated.
    pub fn write(
        &mut self,
        base_offset: Offset,
        part: Part,
        position: u64,
        bytes: &[Bytes],
    ) -> Result<(), CopyError> {
        assert!(!self.is_finished, "a finished copy takes nothing more");
        self.check_online()?;
        let segment = self.manifest.segment(base_offset);
        let Some(size) = segment.and_then(|segment| segment.part_bytes(part)) else {
            return Err(CopyError::NotListed { base_offset, part });
        };
        let written = self.written_bytes(base_offset, part);
        let length: u64 = bytes.iter().map(|bytes| bytes.len() as u64).sum();
        let end = position.saturating_add(length);
        if position != written || end > size {
            return Err(CopyError::OutOfOrder {
                base_offset,
                part,
                position,
                end,
                written,
                size,
            });
        }
        let done = self.write_part((base_offset, part), position, bytes, length);
        self.note_failure(done.map_err(CopyError::from))?;
        self.written.insert((base_offset, part), end);
        Ok(())
    }

    fn write_part(
        &mut self,
        name: (Offset, Part),
        position: u64,
        bytes: &[Bytes],
        length: u64,
    ) -> Result<(), AppendError> {
        let open = self.opened(name)?;
        let mut slices: Vec<IoSlice<'_>> = bytes.iter().map(|bytes| IoSlice::new(bytes)).collect();
        // Counted before the write, because a refused write may have been done in part.
        open.unsynced_bytes += length;
        let written = open.file.write_at(&mut slices, position);
        written.map_err(disk_failed)?;
        if open.unsynced_bytes >= SYNC_BYTES {
            open.file.sync_data().map_err(sync_failed)?;
            open.unsynced_bytes = 0;
        }
        Ok(())
    }

    /// The file of a part, open for writing. Syncs the previous file.
    fn opened(&mut self, name: (Offset, Part)) -> Result<&mut OpenPart, AppendError> {
        if self.open.as_ref().is_none_or(|open| open.name != name) {
            self.sync_open()?;
            let (base_offset, part) = name;
            let path = self.directory.join(file_name(base_offset, part.suffix()));
            // A file of an earlier manifest may have the same name.
            let open = match self.written_bytes(base_offset, part) {
                0 => OpenMode::Truncate,
                _ => OpenMode::Create,
            };
            let file = self.disk.open(&path, open).map_err(disk_failed)?;
            self.open = Some(OpenPart {
                name,
                file,
                unsynced_bytes: 0,
            });
        }
        Ok(self.open.as_mut().expect("just opened"))
    }

    fn sync_open(&mut self) -> Result<(), AppendError> {
        if let Some(open) = &self.open {
            if open.unsynced_bytes > 0 {
                open.file.sync_data().map_err(sync_failed)?;
            }
            self.open = None;
        }
        Ok(())
    }

    /// Continues with a newer manifest of the same log, after a part no longer existed. Keeps what
    /// was received of segments that have not changed. Blocks on the disk. After a refusal the same
    /// call can be repeated.
    pub fn renew(&mut self, manifest: &LogManifest) -> Result<(), CopyError> {
        assert!(!self.is_finished, "a finished copy takes nothing more");
        self.check_online()?;
        let before = std::mem::replace(&mut self.manifest, manifest.clone());
        let stays = |(base_offset, part): (Offset, Part), written: u64| {
            let now = manifest.segment(base_offset)?;
            let then = before.segment(base_offset)?;
            let same = before.directory_id() == manifest.directory_id()
                && then.generation == now.generation
                && now.part_bytes(part)? >= written;
            same.then_some(())
        };
        self.written
            .retain(|name, written| stays(*name, *written).is_some());
        let done = self.sync_open().and_then(|()| {
            let removed = self.remove_others();
            removed.map_err(disk_failed)
        });
        self.note_failure(done.map_err(CopyError::from))
    }

    /// Removes files that the copy does not have, or has not begun to receive.
    fn remove_others(&self) -> Result<(), DiskError> {
        let name = |(base, part): &(Offset, Part)| file_name(*base, part.suffix());
        let ours: BTreeSet<String> = self.written.keys().map(name).collect();
        for entry in self.disk.list(&self.directory)? {
            if !ours.contains(&entry.name) {
                self.disk.remove_file(&self.directory.join(&entry.name))?;
            }
        }
        Ok(())
    }

    /// Verifies that the copy is complete and valid, which reads all of it again, and makes it
    /// durable. Blocks on the disk.
    pub fn finish(&mut self) -> Result<(), CopyError> {
        self.check_online()?;
        if self.is_finished {
            return Ok(());
        }
        let incomplete = |&(base_offset, part, size): &(Offset, Part, u64)| {
            self.written_bytes(base_offset, part) != size
        };
        if let Some((base_offset, part, size)) = self.parts().find(incomplete) {
            return Err(CopyError::Incomplete {
                base_offset,
                part,
                written: self.written_bytes(base_offset, part),
                size,
            });
        }
        let done = self.check_and_sync();
        self.note_failure(done)?;
        self.is_finished = true;
        Ok(())
    }

    fn check_and_sync(&mut self) -> Result<(), CopyError> {
        self.remove_others().map_err(disk_failed)?;
        // Parts of zero bytes were never written, but their files must exist.
        let empty: Vec<_> = self.parts().filter(|(_, _, size)| *size == 0).collect();
        for (base_offset, part, _) in empty {
            self.opened((base_offset, part))?;
        }
        self.sync_open()?;
        let aborted = CopyChecker::new(&*self.disk, &self.directory, &self.manifest).run()?;
        for (base_offset, rows) in aborted {
            let path = self.directory.join(file_name(base_offset, "txnindex"));
            let file = self.write_aborted(path, rows).map_err(disk_failed)?;
            file.map_or(Ok(()), |file| file.sync_data())
                .map_err(sync_failed)?;
        }
        crate::log_dir::write_metadata(&*self.disk, &self.directory, self.topic_id)
            .map_err(sync_failed)?;
        let root = self.directory.parent().unwrap_or(&self.directory);
        for directory in [&*self.directory, root] {
            self.disk.sync_dir(directory).map_err(sync_failed)?;
        }
        Ok(())
    }

    /// Writes a segment's index of aborted transactions. The caller syncs the returned file.
    fn write_aborted(
        &self,
        path: PathBuf,
        rows: Vec<AbortedTransaction>,
    ) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
        let mut index = TransactionIndex::new(path, None);
        // Truncates what an interrupted attempt left.
        index.create(&*self.disk)?;
        for row in rows {
            index.append(&*self.disk, row)?;
        }
        index.take_unsynced(&*self.disk)
    }

    /// Removes the copy's files.
    pub fn discard(self) -> Result<(), DiskError> {
        remove_directory(&*self.disk, &self.directory)
    }

    fn check_online(&self) -> Result<(), OfflineError> {
        match &self.failed {
            Some(offline) => Err(offline.clone()),
            None => Ok(()),
        }
    }

    /// Passes a result on, and remembers a failure of the disk.
    fn note_failure(&mut self, result: Result<(), CopyError>) -> Result<(), CopyError> {
        if let Err(CopyError::Offline(offline)) = &result {
            self.failed = Some(offline.clone());
        }
        result
    }
}

fn remove_directory(disk: &dyn Disk, directory: &Path) -> Result<(), DiskError> {
    match disk.remove_dir_all(directory) {
        Ok(()) | Err(DiskError::NotFound { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
