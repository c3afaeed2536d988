//! Tracks partitions that are moving to another log directory, and the directories chosen for
//! partitions that have no replica here yet. This state is only in memory; the broker's `moves`
//! module performs the moves.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use klamm_model::{Offset, TopicPartition};
use klamm_storage::log_dir::moving::MoveProgress;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// Maximum number of moves that copy at the same time. Each reads and writes as fast as it can.
const MOVES_MAX: usize = 2;

/// Maximum number of directories remembered for partitions without a replica here. Needed because
/// clients may name any partition.
const CHOSEN_DIRS_MAX: usize = 100_000;

/// Moves in progress, and chosen directories. Directories have the same numbers as in
/// [`LogDirs`](super::LogDirs).
#[derive(Debug)]
pub struct Moves {
    in_progress: RefCell<BTreeMap<TopicPartition, Rc<Move>>>,
    chosen_dirs: RefCell<BTreeMap<TopicPartition, usize>>,
    copy_slots: Semaphore,
    /// Whether the broker is stopping. No partition may be closed for a move then.
    is_stopping: Cell<bool>,
    ended: Notify,
}

/// A partition's move to another log directory.
#[derive(Debug)]
pub struct Move {
    /// Number of the new directory.
    pub to: usize,
    progress: RefCell<Arc<MoveProgress>>,
    /// State of the log when the partition was closed for the last part of the move.
    closed: Cell<Option<ClosedLog>>,
    is_cancelled: Cell<bool>,
    cancelled: Notify,
}

/// State of a log whose partition is closed for the last part of its move.
#[derive(Clone, Copy, Debug)]
pub struct ClosedLog {
    /// Number of the old directory.
    pub from: usize,
    /// Size of the log's segments.
    pub size_bytes: u64,
    /// Log end offset, which the copy has to reach.
    pub end_offset: Offset,
}

impl Default for Moves {
    fn default() -> Self {
        Self {
            in_progress: RefCell::default(),
            chosen_dirs: RefCell::default(),
            copy_slots: Semaphore::new(MOVES_MAX),
            is_stopping: Cell::default(),
            ended: Notify::new(),
        }
    }
}

impl Moves {
    /// The move of a partition, if it is moving.
    pub fn of(&self, partition: &TopicPartition) -> Option<Rc<Move>> {
        self.in_progress.borrow().get(partition).cloned()
    }

    /// All moves in progress.
    pub fn all(&self) -> Vec<(TopicPartition, Rc<Move>)> {
        let in_progress = self.in_progress.borrow();
        let all = in_progress.iter();
        all.map(|(partition, replica_move)| (partition.clone(), replica_move.clone()))
            .collect()
    }

    /// Starts a partition's move. The partition must not be moving already.
    pub fn begin(&self, partition: &TopicPartition, to: usize) -> Rc<Move> {
        let begun = Rc::new(Move {
            to,
            progress: RefCell::default(),
            closed: Cell::default(),
            is_cancelled: Cell::default(),
            cancelled: Notify::new(),
        });
        let mut in_progress = self.in_progress.borrow_mut();
        let before = in_progress.insert(partition.clone(), begun.clone());
        assert!(before.is_none(), "a partition has one move at a time");
        begun
    }

    /// Ends a move, whether the partition is in the new directory or stays in the old one.
    pub fn end(&self, partition: &TopicPartition, ended: &Rc<Move>) {
        let mut in_progress = self.in_progress.borrow_mut();
        if in_progress
            .get(partition)
            .is_some_and(|replica_move| Rc::ptr_eq(replica_move, ended))
        {
            in_progress.remove(partition);
        }
        self.ended.notify_waiters();
    }

    /// Waits until every partition that was closed for a move is open again, and prevents others
    /// from being closed. Moves that have not got that far continue after the next start.
    pub async fn stop(&self) {
        self.is_stopping.set(true);
        loop {
            let ended = self.ended.notified();
            if !self.is_any_closed() {
                return;
            }
            ended.await;
        }
    }

    fn is_any_closed(&self) -> bool {
        let in_progress = self.in_progress.borrow();
        in_progress
            .values()
            .any(|replica_move| replica_move.closed.get().is_some())
    }

    /// Whether the broker is stopping, so that no partition may be closed for a move.
    pub fn is_stopping(&self) -> bool {
        self.is_stopping.get()
    }

    /// Cancels a partition's move, if there is one. Returns `false` if the partition is already
    /// closed for the last part of the move, which cannot be cancelled.
    pub fn cancel(&self, partition: &TopicPartition) -> bool {
        let mut in_progress = self.in_progress.borrow_mut();
        let Some(one) = in_progress.get(partition) else {
            return true;
        };
        if one.closed.get().is_some() {
            return false;
        }
        one.is_cancelled.set(true);
        one.cancelled.notify_one();
        in_progress.remove(partition);
        true
    }

    /// Waits until another move may copy. The move may copy as long as it holds the permit.
    pub async fn copy_slot(&self) -> SemaphorePermit<'_> {
        let slot = self.copy_slots.acquire().await;
        slot.expect("the semaphore is never closed")
    }

    /// Remembers the directory in which a partition should be created that has no replica here yet.
    pub fn choose_dir(&self, partition: &TopicPartition, to: usize) {
        let mut chosen_dirs = self.chosen_dirs.borrow_mut();
        if chosen_dirs.len() < CHOSEN_DIRS_MAX || chosen_dirs.contains_key(partition) {
            chosen_dirs.insert(partition.clone(), to);
        }
    }

    /// Returns and forgets the directory chosen for a new partition, if any.
    pub(super) fn take_chosen_dir(&self, partition: &TopicPartition) -> Option<usize> {
        self.chosen_dirs.borrow_mut().remove(partition)
    }
}

impl Move {
    /// Progress of the copy.
    pub fn progress(&self) -> Arc<MoveProgress> {
        self.progress.borrow().clone()
    }

    /// Sets the progress that [`progress`](Self::progress) returns, once the copy has started.
    pub fn set_progress(&self, progress: Arc<MoveProgress>) {
        self.progress.replace(progress);
    }

    /// State of the log while its partition is closed.
    pub fn closed(&self) -> Option<ClosedLog> {
        self.closed.get()
    }

    /// Called when the partition is being closed. The move can no longer be cancelled.
    pub fn close(&self, log: ClosedLog) {
        self.closed.set(Some(log));
    }

    /// Whether the move was cancelled. Its copy has to be discarded then.
    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled.get()
    }

    /// Waits for `time`, or until the move is cancelled.
    pub async fn pause(&self, time: std::time::Duration) {
        if !self.is_cancelled() {
            tokio::time::timeout(time, self.cancelled.notified())
                .await
                .ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::{PartitionIndex, TopicName};

    use super::*;

    fn partition(index: i32) -> TopicPartition {
        TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(index))
    }

    #[test]
    fn a_move_can_be_cancelled_until_the_partition_is_closed() {
        let moves = Moves::default();
        let first = moves.begin(&partition(0), 1);
        assert!(moves.cancel(&partition(0)) && first.is_cancelled());
        let second = moves.begin(&partition(0), 2);
        // The first move ends late.
        moves.end(&partition(0), &first);
        assert!(moves.of(&partition(0)).is_some());
        second.close(ClosedLog {
            from: 0,
            size_bytes: 1,
            end_offset: Offset::ZERO,
        });
        assert!(!moves.cancel(&partition(0)) && !second.is_cancelled());
        moves.end(&partition(0), &second);
        assert!(moves.cancel(&partition(0)), "there is nothing to cancel");
    }

    #[test]
    fn a_chosen_directory_is_used_once() {
        let moves = Moves::default();
        moves.choose_dir(&partition(0), 1);
        moves.choose_dir(&partition(0), 2);
        assert_eq!(moves.take_chosen_dir(&partition(0)), Some(2));
        assert_eq!(moves.take_chosen_dir(&partition(0)), None);
    }
}
