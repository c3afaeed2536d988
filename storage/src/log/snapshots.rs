//! Producer snapshots (`.snapshot` files): the state of the producers at an offset, so that
//! recovery need not read the whole log. One is taken when a segment or the log is closed, and
//! after many appended bytes.

use std::io::IoSlice;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use klamm_model::Offset;

use super::read::Content;
use super::{Log, LogLocation, ReadError};
use crate::disk::{self, DiskError, DiskFile, OpenMode};
use crate::producer_state::{self, AbortedTransaction, ProducerState};
use crate::segment::checksums::SnapshotChecksum;
use crate::segment::residency::WaitPolicy;
use crate::segment::{Segment, file_name};

/// Number of snapshots to keep, in addition to those at the start of segments.
const SNAPSHOTS_KEPT: usize = 2;

/// Largest snapshot that is read: 22 million producers.
const SNAPSHOT_BYTES_MAX: usize = 1 << 30;

/// How many bytes before a snapshot are read in addition. A snapshot contains only the last batch
/// of each producer, but a producer with several batches in flight can send any of them again.
const LOOK_BACK_BYTES: u64 = 1 << 20;

/// The result of replaying batches.
#[derive(Debug)]
pub(super) struct Replay {
    /// The first replayed offset.
    pub(super) from: Offset,
    /// The transactions that these batches abort, in the order of their markers.
    pub(super) aborted: Vec<AbortedTransaction>,
}

fn path_of(place: &LogLocation, offset: Offset) -> PathBuf {
    place.directory.join(file_name(offset, "snapshot"))
}

/// Writes a snapshot, without syncing it.
pub(super) fn write(
    place: &LogLocation,
    offset: Offset,
    bytes: &[u8],
) -> Result<Arc<dyn DiskFile>, DiskError> {
    let file = place
        .disk
        .open(&path_of(place, offset), OpenMode::Truncate)?;
    file.write_at(&mut [IoSlice::new(bytes)], 0)?;
    Ok(file)
}

/// Makes a snapshot and its name durable, if it exists.
pub(super) fn sync(place: &LogLocation, offset: Offset) -> Result<(), DiskError> {
    let opened = place.disk.open(&path_of(place, offset), OpenMode::Existing);
    let Some(file) = disk::if_exists(opened)? else {
        return Ok(());
    };
    file.sync_data()?;
    // The whole log may have been deleted meanwhile.
    disk::if_exists(place.disk.sync_dir(&place.directory)).map(drop)
}

/// Removes a snapshot, if it exists.
pub(super) fn remove(place: &LogLocation, offset: Offset) -> Result<(), DiskError> {
    disk::if_exists(place.disk.remove_file(&path_of(place, offset))).map(drop)
}

fn read(place: &LogLocation, offset: Offset) -> Result<Vec<u8>, DiskError> {
    disk::read_small(&*place.disk, &path_of(place, offset), SNAPSHOT_BYTES_MAX)
}

/// Reads a snapshot; `None` if a power loss has torn it, which makes it useless.
pub(super) fn read_whole(
    place: &LogLocation,
    offset: Offset,
) -> Result<Option<Vec<u8>>, DiskError> {
    let bytes = read(place, offset)?;
    let is_whole = producer_state::decode(&bytes).is_some();
    Ok(is_whole.then_some(bytes))
}

impl Log {
    /// Saves the state of the producers at the log end offset. If the disk refuses the write, there
    /// is no snapshot, and the next recovery takes longer.
    pub(super) fn take_snapshot(&mut self) -> Result<(), DiskError> {
        let offset = self.log_end_offset();
        if self.snapshots.contains(&offset) {
            return Ok(());
        }
        match self.flush_aborted() {
            Ok(()) => {}
            Err(error) if error.is_refusal() => return Ok(()),
            Err(error) => return Err(error),
        }
        match write(
            &self.place,
            offset,
            &producer_state::encode(&self.producers),
        ) {
            Ok(file) => {
                let outdated = self.snapshots_outdated_by_next();
                self.note_snapshot(offset, file);
                self.bytes_since_snapshot = 0;
                let mut outdated = outdated.into_iter();
                outdated.try_for_each(|offset| self.remove_snapshot(offset))
            }
            // A torn snapshot has a wrong checksum and is removed at the next start.
            Err(error) if error.is_refusal() => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Writes the aborted transactions that are only in memory. Recovery finds them in the batches
    /// otherwise, but reads only those after the last snapshot.
    pub(super) fn flush_aborted(&mut self) -> Result<(), DiskError> {
        let disk = self.disk();
        let last = self.segments.len() - 1;
        for (at, segment) in self.segments.iter_mut().enumerate().rev() {
            if at < last && !segment.is_unsynced() {
                break;
            }
            segment.transactions().flush(&*disk)?;
        }
        Ok(())
    }

    /// Call when a snapshot has been written. The next sync makes it durable.
    pub(super) fn note_snapshot(&mut self, offset: Offset, file: Arc<dyn DiskFile>) {
        self.durable.add_file(file);
        self.durable.directory_changed();
        self.snapshots.insert(offset);
    }

    /// The snapshots that are no longer needed once a newer one is written.
    pub(super) fn snapshots_outdated_by_next(&self) -> Vec<Offset> {
        let begins_segment = |offset: &Offset| {
            let found = self
                .segments
                .binary_search_by_key(offset, Segment::base_offset);
            found.is_ok()
        };
        let older = self
            .snapshots
            .iter()
            .rev()
            .skip(SNAPSHOTS_KEPT - 1)
            .copied();
        older.filter(|offset| !begins_segment(offset)).collect()
    }

    pub(super) fn remove_snapshot(&mut self, offset: Offset) -> Result<(), DiskError> {
        self.snapshots.remove(&offset);
        remove(&self.place, offset)
    }

    /// The newest snapshot that was taken after a record of a segment, and no later record.
    pub(super) fn newest_snapshot_of(
        &self,
        at: usize,
    ) -> Result<Option<SnapshotChecksum>, DiskError> {
        let segment = &self.segments[at];
        let newest = self.snapshots.range(..=segment.end_offset()).next_back();
        let Some(&offset) = newest.filter(|offset| **offset > segment.base_offset()) else {
            return Ok(None);
        };
        let opened = self
            .place
            .disk
            .open(&path_of(&self.place, offset), OpenMode::Existing);
        let Some(file) = disk::if_exists(opened)? else {
            return Ok(None);
        };
        let mut header = [0; producer_state::SNAPSHOT_HEADER_BYTES];
        file.read_at(&mut header, 0)?;
        let crc = producer_state::stated_checksum(&header);
        Ok(Some(SnapshotChecksum { offset, crc }))
    }

    /// Restores the state of the producers from the latest valid snapshot that is not beyond the
    /// end of the log, and the batches after it.
    pub(super) fn reload_producers(&mut self) -> Result<Replay, DiskError> {
        self.producers = ProducerState::default();
        let mut from = self.segments[0].base_offset();
        while let Some(offset) = self.snapshots.last().copied() {
            if offset <= self.log_end_offset() && offset >= from && self.load_snapshot(offset)? {
                from = offset;
                break;
            }
            self.remove_snapshot(offset)?;
        }
        if !self.producers.is_empty() {
            self.prefill_producers(from)?;
        }
        self.replay_producers(from..self.log_end_offset())
    }

    /// Sets the state of the producers to that at the latest possible offset up to `offset`, and
    /// returns that offset. `current` is the offset of the state that the log has now.
    pub(super) fn load_producers_before(
        &mut self,
        offset: Offset,
        current: Option<Offset>,
    ) -> Result<Offset, DiskError> {
        let first = self.segments[0].base_offset();
        let oldest = current.unwrap_or(first);
        let candidates: Vec<Offset> = self.snapshots.range(oldest..=offset).copied().collect();
        for candidate in candidates.into_iter().rev() {
            if self.load_snapshot(candidate)? {
                return Ok(candidate);
            }
        }
        if current.is_none() {
            self.producers = ProducerState::default();
        }
        Ok(oldest)
    }

    /// Takes the state of the producers from a snapshot. Returns `false` if it cannot be used.
    fn load_snapshot(&mut self, offset: Offset) -> Result<bool, DiskError> {
        let bytes = read(&self.place, offset)?;
        let state = producer_state::decode(&bytes);
        let Some(state) = state.filter(|_| !self.is_other_snapshot_expected(offset, &bytes)) else {
            let file = path_of(&self.place, offset);
            tracing::warn!(file = %file.display(),
                "a producer snapshot is damaged or outdated: reading the batches instead");
            return Ok(false);
        };
        // Compaction may have removed the marker of a transaction since, which would then stay open
        // forever. It keeps the batches from which a replay gets the state.
        if offset < self.whole_from() && state.open_transactions().next().is_some() {
            return Ok(false);
        }
        self.producers = state;
        Ok(true)
    }

    /// Whether the checksums of a segment name another snapshot at this offset.
    fn is_other_snapshot_expected(&self, offset: Offset, bytes: &[u8]) -> bool {
        let Some(before) = Offset::checked(offset.get() - 1) else {
            return false;
        };
        let expected = self.segments[self.segment_of(before)].snapshot_checksum();
        let found = bytes.first_chunk().map(producer_state::stated_checksum);
        expected.is_some_and(|expected| expected.offset == offset && Some(expected.crc) != found)
    }

    /// Reads the last batches before a snapshot, if necessary from older segments, because a
    /// producer's batches in flight can span segments.
    fn prefill_producers(&mut self, until: Offset) -> Result<(), DiskError> {
        let Some(before) = Offset::checked(until.get() - 1) else {
            return Ok(());
        };
        let disk = self.disk();
        let last = self.segment_of(before);
        let mut at = last;
        let segment = self.indexed(at);
        let mut bytes = segment.position_before(&*disk, before, WaitPolicy::Here)?.0;
        while at > 0 && bytes < LOOK_BACK_BYTES {
            at -= 1;
            bytes += self.segments[at].length();
        }
        let mut limit = bytes.saturating_sub(LOOK_BACK_BYTES);
        for at in at..=last {
            self.prefill_from_segment(at, limit, until)?;
            limit = 0;
        }
        Ok(())
    }

    /// Reads the batches of one segment, from about position `limit` up to offset `until`.
    fn prefill_from_segment(
        &mut self,
        at: usize,
        limit: u64,
        until: Offset,
    ) -> Result<(), DiskError> {
        let disk = self.disk();
        let segment = self.indexed(at);
        let (position, ends_with) = segment.last_entry_before(&*disk, limit, WaitPolicy::Here)?;
        let written = self.written(at, WaitPolicy::Here);
        let written = written.map_err(|offline| offline.cause)?;
        let base = self.segments[at].base_offset();
        let start = self.check_index_entry(at, &written, position, ends_with)?;
        let (mut position, mut expected) = start.unwrap_or((0, base));
        while expected < until {
            match self.content_at(at, &written, position, expected)? {
                Content::Batch(found) => {
                    self.producers.prefill(&found.header);
                    position = found.end_position();
                    expected = found.next_offset();
                }
                Content::Hole(hole) => (position, expected) = (hole.end_position, hole.next_offset),
                Content::End => break,
            }
        }
        Ok(())
    }

    /// Updates the state of the producers with the batches in a range of offsets.
    pub(super) fn replay_producers(&mut self, offsets: Range<Offset>) -> Result<Replay, DiskError> {
        let mut aborted = Vec::new();
        let mut expected = offsets.start;
        for at in self.segment_of(offsets.start)..self.segments.len() {
            if self.segments[at].base_offset() >= offsets.end {
                break;
            }
            let written = self.written(at, WaitPolicy::Here);
            let written = written.map_err(|offline| offline.cause)?;
            let start = match self.seek(at, &written, expected).map_err(ReadError::from) {
                Ok(Some(found)) => Some((found.position, found.header.base_offset())),
                Ok(None) => None,
                Err(ReadError::Corrupt(damage)) => {
                    expected = damage.next_offset;
                    self.segments[at]
                        .hole_of(damage.first_offset)
                        .map(|hole| (hole.end_position, hole.next_offset))
                }
                Err(ReadError::Unreadable(error)) => return Err(error),
                Err(ReadError::Offline(_) | ReadError::OffsetOutOfRange { .. }) => None,
            };
            let Some((mut position, mut next)) = start else {
                continue;
            };
            while next < offsets.end {
                match self.content_at(at, &written, position, next)? {
                    // After compaction, the next batch may begin far beyond the expected offset.
                    Content::Batch(found) if found.header.base_offset() >= offsets.end => break,
                    Content::Batch(found) => {
                        if found.header.producer_id().0 >= 0 {
                            aborted.extend(self.replay(&written, &found)?);
                        }
                        position = found.end_position();
                        next = found.next_offset();
                    }
                    Content::Hole(hole) => (position, next) = (hole.end_position, hole.next_offset),
                    Content::End => break,
                }
            }
            expected = next;
        }
        Ok(Replay {
            from: offsets.start,
            aborted,
        })
    }

    fn replay(
        &mut self,
        written: &crate::segment::walk::WrittenBytes,
        found: &super::read::LocatedBatch,
    ) -> Result<Option<AbortedTransaction>, DiskError> {
        let mut bytes = written.slice(found.position, found.end_position())?;
        let Ok(batch) = klamm_model::RecordBatch::parse_trusted(&mut bytes) else {
            return Ok(None);
        };
        Ok(self.producers.record(&batch))
    }
}
