//! Moves replicas between the log directories of this broker (KIP-113).
//!
//! A replica stays in use while its log is copied in slices. When little is missing, the partition
//! is closed, the rest is copied, and the partition is opened in the new log directory.
//! `klamm_storage::log_dir::moving` explains why that is safe.
//!
//! A leader first hands over to another replica that has caught up, if there is one, so that
//! clients do not have to wait for the files.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::background::Priority;
use klamm_data_plane::log_dirs::moving::{ClosedLog, Move};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::{Shard, hosting};
use klamm_data_plane::tasks;
use klamm_data_plane::workers::Workers;
use klamm_model::{BrokerId, Limit, TopicId, TopicPartition};
use klamm_protocol::ErrorCode;
use klamm_storage::log_dir::moving::{LeftLog, LogMove, MoveError, TakeOverError};
use klamm_storage::{LogDir, LogFiles, OfflineError, Pace};

use crate::cleaner::Cleaner;

/// Bytes to copy between two checks of the rate limit and of whether the move was cancelled.
const SLICE_BYTES: Limit<u64> = Limit::new(32 << 20, 16 << 10);
/// The partition is closed for the rest of the copy when no more than this is missing.
const REST_BYTES: Limit<u64> = Limit::new(8 << 20, 8 << 10);
/// How often to check whether a waiting move can continue.
const PAUSE: Duration = Duration::from_millis(100);
/// How long to wait for another replica to become the leader.
const HANDING_OVER_TIME: Duration = Duration::from_secs(2);
const HANDING_OVER_PAUSE: Duration = Duration::from_millis(5);

/// Why a replica was not moved.
#[derive(Debug, thiserror::Error)]
enum NotMoved {
    #[error("the move was cancelled")]
    Cancelled,
    #[error("this broker no longer has the replica")]
    Gone,
    #[error("the broker is stopping; the move continues at the next start")]
    Stopping,
    #[error(
        "the new log directory has too little free space available_bytes={available_bytes} missing_bytes={missing_bytes}"
    )]
    NoRoom {
        available_bytes: u64,
        missing_bytes: u64,
    },
    #[error(transparent)]
    Move(#[from] MoveError),
    #[error(transparent)]
    TakeOver(#[from] TakeOverError),
}

/// The moves between log directories that are requested or running.
pub struct Mover {
    shard: Rc<Shard>,
    cleaner: Rc<Cleaner>,
}

impl Mover {
    /// Starts no move. [`resume`](Self::resume) continues those that a restart has interrupted.
    pub fn new(shard: Rc<Shard>, cleaner: Rc<Cleaner>) -> Self {
        Self { shard, cleaner }
    }

    /// Starts to move a replica to the log directory with this path. If the replica is already
    /// there, it stays, and a move to another directory is cancelled. If this broker does not have
    /// the replica yet, it will be created there.
    pub fn alter(self: &Rc<Self>, partition: &TopicPartition, path: &str) -> Result<(), ErrorCode> {
        let shard = &self.shard;
        let to = shard.log_dirs.number_at(path);
        let to = to.ok_or(ErrorCode::LogDirNotFound)?;
        if shard.disks.has_failed(to) {
            return Err(ErrorCode::KafkaStorageError);
        }
        let moves = shard.log_dirs.moves();
        if moves.of(partition).is_some_and(|current| current.to == to) {
            return Ok(());
        }
        let Some(hosted) = hosted(shard, partition) else {
            return Err(choose_dir(shard, partition, to));
        };
        if hosted.driver().offline().is_some() {
            return Err(ErrorCode::KafkaStorageError);
        }
        moves.cancel(partition);
        if shard.log_dirs.number_of(partition) != to {
            self.begin(&hosted, to);
        }
        Ok(())
    }

    /// Restarts the moves that were in progress when the broker stopped.
    pub fn resume(self: &Rc<Self>) {
        let log_dirs = &self.shard.log_dirs;
        for (to, dir) in log_dirs.iter().enumerate() {
            for partition in dir.interrupted_moves() {
                let is_free = log_dirs.moves().of(partition).is_none();
                let is_elsewhere = log_dirs.find(partition) != Some(to);
                if let (Some(hosted), true) =
                    (hosted(&self.shard, partition), is_free && is_elsewhere)
                {
                    self.begin(&hosted, to);
                }
            }
        }
    }

    fn begin(self: &Rc<Self>, partition: &Rc<Partition>, to: usize) {
        let id = partition.id().clone();
        let begun = self.shard.log_dirs.moves().begin(&id, to);
        tasks::spawn(run(self.clone(), id, partition.topic_id(), begun));
    }
}

fn hosted(shard: &Shard, partition: &TopicPartition) -> Option<Rc<Partition>> {
    shard.topics.borrow().partition(partition).cloned()
}

/// Remembers where to create a replica that this broker does not have yet. Returns the error code
/// for the client.
fn choose_dir(shard: &Shard, partition: &TopicPartition, to: usize) -> ErrorCode {
    if shard.log_dirs.find(partition).is_none() {
        shard.log_dirs.moves().choose_dir(partition, to);
    }
    let image = shard.image();
    let topic = image.topic(partition.topic.as_str());
    match topic.and_then(|topic| topic.partition(partition.partition)) {
        Some(_) => ErrorCode::ReplicaNotAvailable,
        None => ErrorCode::UnknownTopicOrPartition,
    }
}

async fn run(mover: Rc<Mover>, id: TopicPartition, topic_id: TopicId, active_move: Rc<Move>) {
    let shard = &mover.shard;
    let dir = shard
        .log_dirs
        .dir(active_move.to)
        .path()
        .display()
        .to_string();
    let slot = shard.log_dirs.moves().copy_slot().await;
    tracing::info!(partition = %id, to = dir, "moving the replica to another log directory");
    let result = relocate(&mover, &id, topic_id, &active_move).await;
    drop(slot);
    shard.log_dirs.moves().end(&id, &active_move);
    match result {
        Ok(()) => tracing::info!(partition = %id, to = dir, "the replica has moved"),
        Err(error @ (NotMoved::Cancelled | NotMoved::Gone | NotMoved::Stopping)) => {
            tracing::info!(partition = %id, to = dir, %error, "the replica was not moved");
        }
        Err(error @ NotMoved::TakeOver(TakeOverError::Undecided(_))) => {
            tracing::error!(partition = %id, to = dir, %error,
                "the disk failed while the replica was moving to another log directory: the replica stays closed until the broker is restarted");
        }
        Err(error) => {
            tracing::error!(partition = %id, to = dir, %error,
                "the replica cannot be moved, and stays in its log directory");
        }
    }
}

async fn relocate(
    mover: &Mover,
    id: &TopicPartition,
    topic_id: TopicId,
    active_move: &Move,
) -> Result<(), NotMoved> {
    let shard = &mover.shard;
    let mut copy = begin_copy(shard, id, topic_id, active_move).await?;
    active_move.set_progress(copy.progress().clone());
    let worker = Workers::single("klamm-move", Priority::Low);
    let partition = loop {
        match next(mover, id, topic_id, active_move, &copy).await {
            Ok(NextStep::Copy(files)) => {
                copy = copy_slice(shard, &worker, copy, files, active_move).await?;
            }
            Ok(NextStep::Close(partition)) => break partition,
            // The files of the copy tell the next start to restart the move.
            Err(error @ NotMoved::Stopping) => return Err(error),
            Err(error) => {
                shard.background.run(move || copy.discard()).await;
                return Err(error);
            }
        }
    };
    switch_dir(shard, &partition, copy, active_move).await
}

async fn begin_copy(
    shard: &Rc<Shard>,
    id: &TopicPartition,
    topic_id: TopicId,
    active_move: &Move,
) -> Result<LogMove, NotMoved> {
    loop {
        if active_move.is_cancelled() {
            return Err(NotMoved::Cancelled);
        }
        let from = shard.log_dirs.find(id).ok_or(NotMoved::Gone)?;
        let dirs = shard.log_dirs.shared();
        let partition = id.clone();
        let to = active_move.to;
        let begin = move || dirs[to].begin_move(&partition, topic_id, &dirs[from]);
        match shard.background.run(begin).await {
            // A move that was cancelled a moment ago is still being cleaned up.
            Err(MoveError::InProgress(_)) => active_move.pause(PAUSE).await,
            begun => return Ok(begun?),
        }
    }
}

/// The next step of a move.
enum NextStep {
    Copy(LogFiles),
    Close(Rc<Partition>),
}

/// Waits until the move can continue, and returns its next step.
async fn next(
    mover: &Mover,
    id: &TopicPartition,
    topic_id: TopicId,
    active_move: &Move,
    copy: &LogMove,
) -> Result<NextStep, NotMoved> {
    let shard = &mover.shard;
    let mut is_handed_over = false;
    loop {
        if shard.log_dirs.moves().is_stopping() {
            return Err(NotMoved::Stopping);
        }
        if active_move.is_cancelled() {
            return Err(NotMoved::Cancelled);
        }
        let found = hosted(shard, id).filter(|partition| partition.topic_id() == topic_id);
        let Some(partition) = found else {
            // The partition may be closed for a moment while its log is replaced.
            if !shard.hosting.is_replacing(id) {
                return Err(NotMoved::Gone);
            }
            active_move.pause(PAUSE).await;
            continue;
        };
        let files = partition.driver().log().files();
        let files = files.map_err(MoveError::from)?;
        let missing_bytes = copy.missing_bytes(&files);
        check_room(shard, active_move.to, missing_bytes)?;
        if missing_bytes > REST_BYTES.get() {
            return Ok(NextStep::Copy(files));
        }
        // A partition may have lost records in a power failure, which is recorded only for its log
        // directory as a whole. Or its log may be in the middle of a compaction, which has to end
        // first.
        let can_change =
            shard.log_dirs.can_change(id, active_move.to) && !mover.cleaner.is_busy(id);
        if !can_change {
            active_move.pause(PAUSE).await;
            continue;
        }
        let successor = successor(shard, &partition).filter(|_| !is_handed_over);
        let Some(successor) = successor else {
            return Ok(NextStep::Close(partition));
        };
        hand_over(shard, &partition, successor).await;
        is_handed_over = true;
    }
}

fn check_room(shard: &Shard, to: usize, missing_bytes: u64) -> Result<(), NotMoved> {
    match shard.disks.space(to) {
        Some(space) if !space.has_room_for(missing_bytes) => Err(NotMoved::NoRoom {
            available_bytes: space.available_bytes,
            missing_bytes,
        }),
        _ => Ok(()),
    }
}

/// Transfers the leadership to another replica, and waits a limited time until this is done.
async fn hand_over(shard: &Rc<Shard>, partition: &Rc<Partition>, successor: BrokerId) {
    shard.hand_over(partition.group(), successor);
    let deadline = tokio::time::Instant::now() + HANDING_OVER_TIME;
    while partition.driver().is_leader() && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(HANDING_OVER_PAUSE).await;
    }
}

/// Returns a broker that can take over the leadership; `None` if this broker does not have it.
fn successor(shard: &Shard, partition: &Partition) -> Option<BrokerId> {
    let driver = partition.driver();
    let voters = &driver.members().voters;
    let mut able = driver.followers().filter_map(|(replica, _)| {
        let holder = partition.broker_of(replica)?;
        let can_lead = voters.contains(&replica)
            && partition.has_caught_up(replica)
            && shard.peers.can_lead(holder, partition.group());
        can_lead.then_some(holder)
    });
    able.next().filter(|_| driver.is_leader())
}

/// Stops copying at the end of a slice.
struct Slice {
    left_bytes: u64,
}

impl Pace for Slice {
    fn moved(&mut self, bytes: u64) -> bool {
        self.left_bytes = self.left_bytes.saturating_sub(bytes);
        self.left_bytes > 0
    }
}

/// Copies a slice of the listed files on the worker.
async fn copy_slice(
    shard: &Rc<Shard>,
    worker: &Workers,
    mut copy: LogMove,
    files: LogFiles,
    active_move: &Move,
) -> Result<LogMove, NotMoved> {
    let throttle = shard.copy_throttles.between_dirs();
    let before = copy.missing_bytes(&files);
    let left_bytes = throttle.bytes_per_second().unwrap_or(SLICE_BYTES.get());
    let mut slice = Slice {
        left_bytes: left_bytes.min(SLICE_BYTES.get()),
    };
    let work = move || match copy.copy(&files, &mut slice) {
        Ok(()) => Ok((before - copy.missing_bytes(&files), copy)),
        Err(error) => {
            copy.discard();
            Err(error)
        }
    };
    let (copied_bytes, copy) = worker.start(work).await?;
    let copied_bytes = usize::try_from(copied_bytes).unwrap_or(usize::MAX);
    active_move.pause(throttle.count(copied_bytes)).await;
    Ok(copy)
}

/// Closes the partition, copies the rest, and opens it in the other log directory.
async fn switch_dir(
    shard: &Rc<Shard>,
    partition: &Rc<Partition>,
    copy: LogMove,
    active_move: &Move,
) -> Result<(), NotMoved> {
    let id = partition.id();
    // Lock the checkpoints before closing the partition, because all of them may be about to be
    // written.
    let checkpointing = shard.log_dirs.checkpointing().await;
    if let Err(error) = close(shard, partition, active_move).await {
        drop(checkpointing);
        if !matches!(error, NotMoved::Stopping) {
            shard.background.run(move || copy.discard()).await;
        }
        return Err(error);
    }
    let from = shard.log_dirs.number_of(id);
    let dirs = shard.log_dirs.shared();
    let moved = match stop_and_sync(shard, partition).await {
        Ok(left) => {
            let old = dirs[from].clone();
            let new = dirs[active_move.to].clone();
            take_over(shard, copy, left, old, new).await
        }
        Err(error) => {
            shard.background.run(move || copy.discard()).await;
            Err(error.into())
        }
    };
    if moved.is_ok() {
        shard.log_dirs.set_place(id, active_move.to);
    }
    drop(checkpointing);
    // If the outcome is undecided, the partition stays closed: see
    // `klamm_storage::log_dir::moving`.
    if !matches!(moved, Err(TakeOverError::Undecided(_))) {
        hosting::reopen(shard, id, partition.topic_id()).await;
    }
    Ok(moved?)
}

async fn take_over(
    shard: &Rc<Shard>,
    copy: LogMove,
    left: LeftLog,
    old: Arc<LogDir>,
    new: Arc<LogDir>,
) -> Result<(), TakeOverError> {
    let take_over = move || new.take_over(copy, &left, &old);
    let removal = shard.background.run(take_over).await?;
    shard.remove_files(Duration::ZERO, vec![removal]);
    Ok(())
}

/// Closes the partition, unless the move was cancelled or the broker is stopping.
async fn close(
    shard: &Rc<Shard>,
    partition: &Rc<Partition>,
    active_move: &Move,
) -> Result<(), NotMoved> {
    let _unchanged = shard.hosting.lock().await;
    if shard.log_dirs.moves().is_stopping() {
        return Err(NotMoved::Stopping);
    }
    if active_move.is_cancelled() {
        return Err(NotMoved::Cancelled);
    }
    if partition.is_deleted() {
        return Err(NotMoved::Gone);
    }
    active_move.close(ClosedLog {
        from: shard.log_dirs.number_of(partition.id()),
        size_bytes: partition.driver().log().size_bytes(),
        end_offset: partition.driver().log_end_offset(),
    });
    shard.hosting.begin_replacing(partition.id());
    hosting::retire(shard, partition);
    Ok(())
}

/// Stops the replica and syncs its old log, which is complete and durable after that.
async fn stop_and_sync(shard: &Rc<Shard>, partition: &Rc<Partition>) -> Result<LeftLog, MoveError> {
    partition.at_rest().await;
    partition.driver_mut().stop();
    let synced = sync(shard, partition).await;
    let mut driver = partition.driver_mut();
    let left = synced.and_then(|()| LeftLog::new(driver.log(), driver.high_watermark()));
    driver.retire();
    Ok(left?)
}

async fn sync(shard: &Rc<Shard>, partition: &Partition) -> Result<(), OfflineError> {
    let ticket = partition.driver_mut().log_mut().begin_sync()?;
    if let Some(ticket) = ticket {
        let done = shard.background.run(move || ticket.run()).await;
        partition.driver_mut().log_mut().sync_done(done)?;
    }
    Ok(())
}
