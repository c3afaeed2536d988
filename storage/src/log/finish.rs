//! The last step of opening a log: derives the next log index, the leader epochs and the producer
//! state from the recovered segments, and removes everything that refers to lost records.

use klamm_model::{LogIndex, Offset};

use super::sync::{SyncState, SyncedEnd};
use super::{Log, OpenLogError, next_data_index};
use crate::LeaderEpochs;
use crate::disk::DiskError;
use crate::log_dir::BootKind;
use crate::segment::Segment;
use crate::segment::residency::WaitPolicy;

impl Log {
    /// Derives the log's state from its segments and makes it durable.
    pub(super) fn finish(
        &mut self,
        boot: BootKind,
        recovery_point: Offset,
    ) -> Result<(), OpenLogError> {
        let end = self.log_end_offset();
        self.log_start = self.log_start.min(end);
        self.drop_metas_beyond(end)?;
        let last = self.segments.len() - 1;
        let data_end = self.index_of_end(last)?;
        let meta_end = self
            .raft
            .metas
            .last()
            .map_or(LogIndex::ZERO, |meta| meta.index.next());
        self.next_index = data_end.max(meta_end).max(self.raft.first_index());
        if let Some((offset, index)) = self.raft.closed_at
            && offset == end
        {
            // The journal knows the next log index even if the last batches are damaged.
            self.next_index = self.next_index.max(index);
        }
        self.drop_stale_segments(end)?;
        self.rebuild_epochs();
        let beyond: Vec<Offset> = self.snapshots.range(end..).copied().collect();
        for snapshot in beyond.into_iter().filter(|snapshot| *snapshot > end) {
            self.remove_snapshot(snapshot)?;
        }
        self.reload_producers_and_aborts()?;
        for at in 0..self.segments.len() {
            // Recovery marks every segment as unsynced whose indexes it has changed.
            if self.segments[at].is_unsynced() {
                self.save_checksums(at)?;
            }
        }
        match super::write_epochs(&self.place, &self.epochs) {
            Ok(()) => {}
            Err(error) if error.is_refusal() => {}
            Err(error) => return Err(error.into()),
        }
        self.make_durable(boot, recovery_point)
    }

    /// The log index after the last batch.
    fn index_of_end(&mut self, last: usize) -> Result<LogIndex, OpenLogError> {
        for at in (0..=last).rev() {
            if let Some(index) = self.index_after(at)? {
                // Also passes entries without records at the end; any beyond the end have been
                // dropped.
                return Ok(index);
            }
        }
        Ok(LogIndex::ZERO)
    }

    /// Drops entries without records that followed lost records.
    fn drop_metas_beyond(&mut self, end: Offset) -> Result<(), OpenLogError> {
        let beyond = self.raft.metas.iter().find(|meta| meta.at_offset > end);
        if let Some(index) = beyond.map(|meta| meta.index) {
            let journal = &self.place.journal;
            journal.truncate_from(self.place.group, index, end)?;
            self.raft = journal.group(self.place.group);
        }
        Ok(())
    }

    /// Forgets the first log index of segments whose batches were lost, so that it is not applied
    /// to a new segment with the same name.
    fn drop_stale_segments(&mut self, end: Offset) -> Result<(), OpenLogError> {
        let next = self.next_index;
        if self.raft.segments.values().any(|base| *base >= next) {
            let journal = &self.place.journal;
            journal.truncate_from(self.place.group, next, end)?;
            self.raft = journal.group(self.place.group);
        }
        Ok(())
    }

    /// Rebuilds the rows of `leader-epoch-checkpoint` from the journal.
    pub(super) fn rebuild_epochs(&mut self) {
        self.epochs = epochs_of(&self.raft, self.raft.first_index());
        self.epochs.truncate_from_start(self.log_start);
    }

    /// Syncs the log, because Raft considers everything that it finds on startup as durable.
    fn make_durable(&mut self, boot: BootKind, recovery_point: Offset) -> Result<(), OpenLogError> {
        let end = self.end();
        let last = self.segments.len() - 1;
        // Later syncs do not look at old segments, so rebuilt ones are synced now.
        let has_rebuilt = self.segments[..last].iter().any(Segment::is_unsynced);
        if boot == BootKind::Clean && recovery_point == end.offset && !has_rebuilt {
            self.durable = SyncState::new(end);
            return Ok(());
        }
        let disk = self.disk();
        for at in 0..=last {
            if !self.segments[at].is_unsynced() {
                continue;
            }
            let flushed = self.segments[at].flush_indexes(&*disk);
            self.allow_refusal_if_active(at, flushed)?;
            let mut files = Vec::new();
            self.segments[at].take_unsynced(&*disk, false, &mut files)?;
            // This creates index files that do not exist yet.
            let with_indexes = self.segments[at].take_unsynced(&*disk, true, &mut files);
            self.allow_refusal_if_active(at, with_indexes)?;
            files.iter().try_for_each(|file| file.sync_data())?;
            if at < last {
                self.segments[at].close_files();
            }
        }
        disk.sync_dir(&self.place.directory)?;
        self.place.journal.sync()?;
        self.durable = SyncState::new(SyncedEnd {
            offset: end.offset,
            index: end.index,
        });
        Ok(())
    }

    /// Restores the state that an append needs after the end of the log was truncated: the position
    /// of the last index entry, and the largest timestamp.
    pub(super) fn reindex_end(&mut self) -> Result<(), DiskError> {
        let at = self.segments.len() - 1;
        let disk = self.disk();
        let written = self.written(at, WaitPolicy::Here);
        let written = written.map_err(|offline| offline.cause)?;
        let (end, length) = {
            let segment = &self.segments[at];
            (segment.end_offset(), segment.length())
        };
        let first_index = self.segments[at].base_index();
        let resume = self.segments[at].find_resume_point(&*disk, end)?;
        let segment = &mut self.segments[at];
        let mut index = match resume {
            Some(resume) => {
                let base = written.any_header(resume.position)?;
                let base = base.map_or(segment.base_offset(), |header| header.base_offset());
                segment.rewind(resume.position, base, resume.max_time);
                Some(resume.index)
            }
            None => {
                let base = segment.base_offset();
                segment.reset_indexes(&*disk)?;
                segment.rewind(0, base, None);
                first_index
            }
        };
        while self.segments[at].length() < length {
            let segment = &mut self.segments[at];
            let position = segment.length();
            let expected = segment.end_offset();
            if let Some(header) = written.header(position, expected)? {
                let next = index.unwrap_or(self.raft.first_index());
                segment.register_batch(&*disk, &header, next, self.config.index_interval_bytes)?;
                index = Some(next_data_index(&self.raft.metas, next));
            } else if let Some(hole) = segment.hole_of(expected) {
                segment.skip_to(hole.end_position, hole.next_offset);
                index = index.map(|index| next_data_index(&self.raft.metas, index));
            } else {
                // This damage was not known before. A later read will measure it.
                segment.skip_to(length, end);
            }
        }
        self.save_checksums(at)
    }
}

/// All leader epochs that the journal still has.
pub(crate) fn epochs_of(raft: &crate::GroupState, first_index: LogIndex) -> LeaderEpochs {
    let mut epochs = LeaderEpochs::default();
    if let Some(anchor) = &raft.anchor {
        let compacted = anchor.compacted.iter().flat_map(|part| &part.epochs);
        for row in compacted {
            epochs.assign(row.epoch, row.start_offset);
        }
        let prev_epoch = anchor.prev_term.leader_epoch();
        if anchor.prev_term.get() > 0 && epochs.latest() != Some(prev_epoch) {
            epochs.assign(prev_epoch, anchor.whole_from());
        }
    }
    for meta in raft.metas.iter().filter(|meta| super::is_noop(meta)) {
        if meta.index >= first_index {
            epochs.assign(meta.term.leader_epoch(), meta.at_offset);
        }
    }
    epochs
}
