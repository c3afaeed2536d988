//! Removes committed records from the end of a log, which Raft itself never does.
//!
//! This is safe only if all replicas of the group do it at the same offset, before any of them appends again.

use klamm_model::raft::HardState;
use klamm_model::{LogIndex, Offset};

use super::read::Content;
use super::{AppendError, Log, ReadError};
use crate::segment::residency::WaitPolicy;

/// The result of [`Log::cut_at`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "the log may still have the records"]
pub enum CutOutcome {
    /// The log ends at the offset, or before it.
    Cut,
    /// The log is unchanged. No intact batch begins at the offset, or that batch is no longer a Raft entry.
    Impossible,
}

impl Log {
    /// Durably removes the batch that begins at `offset`, and all later entries. Call it before a replica is restored
    /// from the log, and again after a crash. Blocks on the disk.
    pub fn cut_at(&mut self, offset: Offset) -> Result<CutOutcome, AppendError> {
        self.online()?;
        if offset >= self.log_end_offset() {
            return Ok(CutOutcome::Cut);
        }
        let index = self.index_of_batch(offset)?;
        let Some(index) = index.filter(|index| *index >= self.first_index()) else {
            return Ok(CutOutcome::Impossible);
        };
        // The commit goes first. Otherwise a crash could leave it beyond the end, where other entries will stand.
        let hard_state = self.hard_state();
        let commit = hard_state.commit.min(LogIndex(index.0 - 1));
        self.save_hard_state(HardState {
            commit,
            ..hard_state
        })?;
        self.truncate_from(index)?;
        self.lower_checkpointed_high_watermark(offset);
        self.sync()?;
        assert_eq!(self.log_end_offset(), offset, "the batch began here");
        Ok(CutOutcome::Cut)
    }

    /// The log index of the batch that begins at `offset`.
    fn index_of_batch(&mut self, offset: Offset) -> Result<Option<LogIndex>, AppendError> {
        if offset < self.whole_from().max(self.log_start) {
            return Ok(None);
        }
        let at = self.segment_of(offset);
        let Some(first_index) = self.segments[at].base_index() else {
            return Ok(None);
        };
        let written = self.written(at, WaitPolicy::Here)?;
        // The search also ends at damage, because the number of entries in it is unknown.
        let is_end_of_search = |content: &Content| match content {
            Content::Batch(found) => found.next_offset() > offset,
            Content::Hole(_) | Content::End => true,
        };
        let found = self.seek_content(at, &written, first_index, None, is_end_of_search);
        match found.map_err(ReadError::from) {
            Ok(Some((index, Content::Batch(found)))) if found.header.base_offset() == offset => {
                Ok(Some(index))
            }
            Err(ReadError::Offline(offline)) => Err(offline.into()),
            Ok(_) | Err(_) => Ok(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{World, append, batch, lead, small_config};
    use crate::{Crash, MemDisk};

    /// A committed log in several segments, with 15 batches of two records in each of two terms.
    fn committed(seed: u64) -> World {
        let mut world = World::open(MemDisk::new(seed), small_config());
        for term in [1, 2] {
            lead(&mut world.log, term).unwrap();
            for time in 0..15 {
                append(&mut world.log, vec![batch(time, &["one", "two"])]).unwrap();
            }
        }
        let hard_state = HardState {
            commit: world.log.last_index(),
            ..world.log.hard_state()
        };
        world.log.save_hard_state(hard_state).unwrap();
        world.log.sync().unwrap();
        assert!(world.log.segment_count() > 1);
        world.reopen_clean()
    }

    #[test]
    fn a_log_can_be_cut_before_each_batch() {
        for offset in (0..60).step_by(2).map(Offset::new) {
            let mut world = committed(0);
            assert_eq!(world.log.cut_at(offset).unwrap(), CutOutcome::Cut);
            assert!(world.log.checkpointed_high_watermark() <= offset);
            let world = world.reopen_after(Crash::PowerLoss);
            assert_eq!(world.log.log_end_offset(), offset);
            assert_eq!(world.log.hard_state().commit, world.log.last_index());
            assert!(!world.log.is_incomplete() && world.log.damages().is_empty());
        }
    }

    #[test]
    fn a_log_is_not_cut_within_a_batch_or_before_its_entries() {
        let mut world = committed(0);
        let end = world.log.log_end_offset();
        let within_batch = world.log.cut_at(Offset::new(7)).unwrap();
        assert_eq!(within_batch, CutOutcome::Impossible);
        world.log.forget_entries(end).unwrap();
        let before_entries = world.log.cut_at(Offset::new(2)).unwrap();
        assert_eq!(before_entries, CutOutcome::Impossible);
        assert_eq!(world.log.log_end_offset(), end);
    }

    #[test]
    fn an_interrupted_cut_can_be_repeated() {
        let offset = Offset::new(10);
        for crash in [Crash::Kill, Crash::PowerLoss] {
            for operation in 1.. {
                let mut world = committed(operation);
                world.disk.crash_at(world.disk.operations() + operation);
                let is_through = world.log.cut_at(offset).is_ok();
                let mut world = world.reopen_after(crash);
                assert_eq!(world.log.cut_at(offset).unwrap(), CutOutcome::Cut);
                assert_eq!(world.log.log_end_offset(), offset, "{crash:?} {operation}");
                assert!(world.log.hard_state().commit <= world.log.last_index());
                assert!(world.log.damages().is_empty(), "{crash:?} {operation}");
                if is_through {
                    break;
                }
            }
        }
    }
}
