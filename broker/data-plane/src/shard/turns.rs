//! Appends to partitions.
//!
//! A *turn* handles everything that became ready in one poll of the runtime. First, connections
//! read requests and stage batches. Then [`Shard::turn`] runs once: the first connection woke it,
//! so it is behind all of them in the runtime's queue. Each partition gets one proposal and one
//! write. Then consumers are answered before producers, with one write per socket. No timer is
//! involved.

use std::cell::Cell;
use std::rc::Rc;

use klamm_model::record_batch::Compression;
use klamm_model::{Offset, RecordBatch};
use klamm_partition::{AppendOrigin, StageError, StagedBatch};
use klamm_protocol::ErrorCode;
use tokio::sync::oneshot;

use super::{Shard, log_starts};
use crate::counters::meter::Marks;
use crate::counters::traffic::COMPRESSIBLE_BYTES_MIN;
use crate::partition::acks::AckTarget;
use crate::partition::{AckWhen, Partition};

impl Shard {
    /// Stages a batch. Its outcome is reported to `target`, if there is one, unless this returns an
    /// error.
    pub fn append(
        &self,
        partition: &Rc<Partition>,
        batch: RecordBatch,
        origin: AppendOrigin,
        when: AckWhen,
        target: Option<(Rc<dyn AckTarget>, usize)>,
    ) -> Result<StagedBatch, StageError> {
        let records = batch
            .next_offset()
            .since(batch.base_offset())
            .unsigned_abs();
        let bytes = batch.size_bytes() as u64;
        // A mirror keeps the batches of its source as they are.
        let is_compressible = bytes >= COMPRESSIBLE_BYTES_MIN
            && !matches!(origin, AppendOrigin::Mirror)
            && batch.header().compression() == Some(Compression::None);
        let staged = partition
            .stage(batch, origin)
            .inspect_err(|error| self.handle_refusal(partition, error))?;
        if let StagedBatch::Appended { .. } = staged {
            partition.traffic().appended.add(records, bytes);
            if is_compressible {
                partition.traffic().compressible_bytes.add(bytes);
            }
            partition.load().add_in(bytes);
            self.counters().appended.add(records, bytes);
            self.net.meter.staged(records);
        }
        if let Some((target, part)) = target {
            partition.acknowledge_when(when, &staged, target, part);
        }
        self.touch(partition);
        Ok(staged)
    }

    /// Appends one of the broker's own batches, and waits until it is visible.
    pub async fn append_and_wait(
        &self,
        partition: &Rc<Partition>,
        batch: RecordBatch,
        origin: AppendOrigin,
    ) -> Result<Offset, ErrorCode> {
        let (sender, receiver) = oneshot::channel();
        let target = Rc::new(AckSender(Cell::new(Some(sender))));
        let staged = self
            .append(
                partition,
                batch,
                origin,
                AckWhen::Visible,
                Some((target, 0)),
            )
            .map_err(|error| crate::partition::errors::of_stage(&error))?;
        let (StagedBatch::Appended { last_offset, .. }
        | StagedBatch::Duplicate { last_offset, .. }) = staged;
        receiver
            .await
            .unwrap_or(Err(ErrorCode::UnknownServerError))?;
        Ok(last_offset)
    }

    /// Handles the refusal of a batch. If the disk has just failed, the partition has to learn of
    /// it in the next turn: otherwise it would continue to lead and refuse everything, although
    /// others could take over. If the disk is full, other brokers should take over as well.
    fn handle_refusal(&self, partition: &Rc<Partition>, error: &StageError) {
        if let StageError::NoSpace = error
            && let Some(directory) = self.log_dirs.written_by(partition.writer())
        {
            self.disks.note_refused(directory);
        }
        if partition.wants_turn() {
            self.touch(partition);
        }
    }

    /// Includes the partition in the next turn.
    pub(crate) fn touch(&self, partition: &Rc<Partition>) {
        if partition.touch() {
            self.touched.borrow_mut().push(partition.clone());
            self.net.meter.want_turn();
        }
    }

    /// Waits until a turn is needed: a partition was touched, or an event is waiting.
    pub async fn turn_wanted(&self) {
        self.net.meter.turn_wanted().await;
    }

    /// Runs one turn for all partitions that were touched.
    pub fn turn(self: &Rc<Self>) {
        self.turn_touched();
        // Clients that got their response may have appended again.
        if !self.touched.borrow().is_empty() {
            self.net.meter.want_turn();
        }
    }

    fn turn_touched(self: &Rc<Self>) {
        let mut touched = self.touched.take();
        if touched.is_empty() {
            if self.return_credit() {
                self.peers.flush();
            }
            return self.net.meter.end_idle();
        }
        let staged = self.clock.now();
        let wall = self.clock.wall();
        // Send first, so that followers write at the same time as this broker.
        for partition in &touched {
            partition.turn(staged, wall);
            self.send_outgoing(partition);
        }
        self.peers.flush();
        let written = self.write_all(&touched, staged, wall);
        self.settle(&touched);
        self.return_credit();
        self.peers.flush();
        let now = self.clock.now();
        self.net.meter.end(Marks { staged, written }, now);
        for partition in &touched {
            self.resume_ticking(partition);
            self.report_leadership(partition);
            if partition.take_start_moved() {
                log_starts::drop_deleted_segments(self, partition);
            }
            self.sync_journal_when_due(partition);
            self.sync_when_due(partition, now);
            Self::write_back_when_due(partition);
            Self::prepare_when_due(partition);
        }
        // Reuses the allocation.
        touched.clear();
        touched.append(&mut self.touched.borrow_mut());
        self.touched.replace(touched);
    }

    /// Answers waiting consumers, then producers, with one write per socket.
    pub(crate) fn settle(&self, partitions: &[Rc<Partition>]) {
        self.net.batch(|| {
            for partition in partitions {
                partition.wake_waiters();
            }
            for partition in partitions {
                partition.acknowledge();
            }
        });
    }
}

/// Passes the outcome of one append on to the task that waits for it.
struct AckSender(Cell<Option<oneshot::Sender<Result<(), ErrorCode>>>>);

impl AckTarget for AckSender {
    fn acknowledged(self: Rc<Self>, _part: usize, result: Result<(), ErrorCode>) {
        if let Some(sender) = self.0.take() {
            // The task may have stopped waiting; the append is still valid.
            sender.send(result).ok();
        }
    }
}
