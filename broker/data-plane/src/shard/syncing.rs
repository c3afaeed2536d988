//! Starts the fsyncs of partitions, and the writeback between them. Both run in the background.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use klamm_model::Instant;

use super::Shard;
use crate::log_dirs::LogDirs;
use crate::partition::Partition;
use crate::tasks;

/// How many fsyncs of a log directory are started before the first of them ends. Starting one costs the
/// data plane a system call, and a thousand in a row would keep it from its sockets. This many keep all
/// threads of the directory busy.
const STARTED_MAX: usize = 16;

/// The partitions with unsynced records.
pub(super) struct Syncs {
    /// The partitions whose fsync is not due yet.
    not_due: RefCell<Vec<Rc<Partition>>>,
    /// The others, by log directory.
    dirs: Vec<DueSyncs>,
}

#[derive(Default)]
struct DueSyncs {
    waiting: RefCell<VecDeque<Rc<Partition>>>,
    started: Cell<usize>,
}

impl Syncs {
    pub(super) fn of(dirs: &LogDirs) -> Self {
        Self {
            not_due: RefCell::default(),
            dirs: dirs.iter().map(|_| DueSyncs::default()).collect(),
        }
    }

    fn leave_to_flusher(&self, partition: &Rc<Partition>) {
        if !partition.flushing.awaits_flusher.replace(true) {
            self.not_due.borrow_mut().push(partition.clone());
        }
    }
}

impl Shard {
    /// Starts or queues the partition's fsync if it is due, otherwise leaves it to the flusher.
    pub(super) fn sync_when_due(self: &Rc<Self>, partition: &Rc<Partition>, now: Instant) {
        let Some(due) = partition.driver_mut().sync_deadline(now) else {
            return;
        };
        if due > now {
            return self.syncs.leave_to_flusher(partition);
        }
        let dir = self.log_dirs.written_by(partition.writer());
        let dir = dir.expect("each writer belongs to a log directory");
        if !partition.flushing.awaits_start.replace(true) {
            let waiting = &self.syncs.dirs[dir].waiting;
            waiting.borrow_mut().push_back(partition.clone());
            self.start_waiting_syncs(dir);
        }
    }

    /// Starts or queues every fsync that has become due. The flusher calls this at each tick
    /// (`log.flush.scheduler.interval.ms`).
    pub fn flush_due(self: &Rc<Self>) {
        let now = self.clock.now();
        for partition in self.syncs.not_due.take() {
            partition.flushing.awaits_flusher.set(false);
            self.sync_when_due(&partition, now);
        }
    }

    fn start_waiting_syncs(self: &Rc<Self>, dir: usize) {
        let due = &self.syncs.dirs[dir];
        while due.started.get() < STARTED_MAX {
            let Some(partition) = due.waiting.borrow_mut().pop_front() else {
                return;
            };
            partition.flushing.awaits_start.set(false);
            // It may have been closed while it waited, and its files may belong to another log by now.
            if !partition.is_deleted() {
                self.start_sync(dir, &partition);
            }
        }
    }

    fn start_sync(self: &Rc<Self>, dir: usize, partition: &Rc<Partition>) {
        let mut outcomes = Vec::new();
        let ticket = partition.driver_mut().begin_sync(&mut outcomes);
        self.handle_outcomes(partition, &mut outcomes);
        let Some(ticket) = ticket else {
            if partition.driver().offline().is_some() {
                self.handle_pending(partition);
            }
            // Either the disk is full and has no room for the indexes, or a sync is already
            // running. The flusher tries again later.
            return self.syncs.leave_to_flusher(partition);
        };
        self.syncs.dirs[dir].started.update(|count| count + 1);
        let shard = self.clone();
        let partition = partition.clone();
        let work = partition.begin_work();
        tasks::spawn(async move {
            let clock = shard.clock;
            let sync = move || clock.timed(|| ticket.run());
            let (done, took) = partition
                .writer()
                .background()
                .start_disk_work(partition.disk_calls(), sync)
                .await;
            drop(work);
            shard.syncs.dirs[dir].started.update(|count| count - 1);
            shard.counters().fsync_times.observe_time(took);
            let now = clock.now();
            partition.drive(|driver, outcomes| driver.sync_finished(now, done, outcomes));
            shard.settle(std::slice::from_ref(&partition));
            shard.handle_pending(&partition);
            shard.peers.flush();
            shard.start_waiting_syncs(dir);
            // Requests may also be waiting for records that were appended in the meantime.
            shard.sync_when_due(&partition, now);
        });
    }

    /// Starts to write the partition's newest records to the disk, if there are enough.
    pub(super) fn write_back_when_due(partition: &Rc<Partition>) {
        if partition.flushing.is_writing_back.get() {
            return;
        }
        let Some(ticket) = partition.driver_mut().log_mut().begin_writeback() else {
            return;
        };
        partition.flushing.is_writing_back.set(true);
        let writing_back = partition.run_in_background(move || ticket.run());
        let partition = partition.clone();
        tasks::spawn(async move {
            writing_back.await;
            partition.flushing.is_writing_back.set(false);
        });
    }
}
