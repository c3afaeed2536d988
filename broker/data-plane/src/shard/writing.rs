//! Writes the entries of a turn to their logs: on the data plane if that is quick, otherwise on the
//! threads of their log directories.

use std::collections::VecDeque;
use std::rc::Rc;

use klamm_model::{Instant, Timestamp};
use klamm_storage::{AppendDone, AppendTicket};

use super::Shard;
use crate::partition::{Partition, Work};
use crate::tasks;
use crate::writer::Writer;

/// From this size on, the writes of a turn take longer than handing them over.
const BULK_BYTES_MIN: u64 = 128 << 10;
/// A write costs as much as copying this many bytes, in addition to its own.
const WRITE_OVERHEAD_BYTES: u64 = 4 << 10;

/// The writes of one turn for the thread of one log directory.
struct Job {
    writer: Rc<Writer>,
    tickets: VecDeque<AppendTicket>,
    /// The partition of each ticket.
    works: VecDeque<Work>,
}

impl Shard {
    /// Writes the pending entries of the partitions' replicas, or hands them to other threads. Returns
    /// the time afterwards.
    pub(super) fn write_all(
        self: &Rc<Self>,
        partitions: &[Rc<Partition>],
        mut now: Instant,
        wall: Timestamp,
    ) -> Instant {
        let is_bulk = are_bulk(partitions) && self.net.workers.exist();
        let mut jobs = Vec::new();
        for partition in partitions {
            while let Some(ticket) = partition.begin_write(now, wall) {
                let writer = partition.writer();
                // While the kernel writes a file to the disk, it locks pages that an append may need.
                let may_block = ticket.changes_file_system() || partition.is_flushing();
                if writer.is_offloading(now) || writer.may_offload() && (is_bulk || may_block) {
                    add_to_job(&mut jobs, partition, ticket);
                    break;
                }
                let done;
                (done, now) = writer.write_inline(ticket);
                self.write_finished(partition, now, done);
            }
            self.send_outgoing(partition);
        }
        for job in jobs {
            tasks::spawn(self.clone().run_job(job));
        }
        now
    }

    fn write_finished(&self, partition: &Partition, now: Instant, done: AppendDone) {
        let rolled = partition.write_finished(now, done);
        self.counters().segments_rolled.add(u64::from(rolled));
    }

    /// Waits for writes on another thread. Requests that depend on them are answered in the next turn.
    async fn run_job(self: Rc<Self>, mut job: Job) {
        while let Some(first) = job.works.front() {
            let calls = first.partition().disk_calls();
            let results = job.writer.write_offloaded(&mut job.tickets, &calls).await;
            let now = self.clock.now();
            for done in results {
                let work = job.works.pop_front().expect("each ticket has one");
                let partition = work.partition();
                self.write_finished(partition, now, done);
                self.touch(partition);
            }
            self.written.notify_waiters();
        }
    }

    /// Waits until no write to any of these partitions is in progress.
    pub async fn finish_writes(self: &Rc<Self>, partitions: &[Rc<Partition>]) {
        loop {
            // Entries that have just arrived wait for a turn, and only offloaded writes notify.
            self.turn();
            if !partitions
                .iter()
                .any(|partition| partition.driver().is_writing())
            {
                return;
            }
            self.written.notified().await;
        }
    }

    /// Prepares the next segment in the background when the active one is nearly full, so that a
    /// roll neither creates, allocates nor maps a file.
    pub(super) fn prepare_when_due(partition: &Rc<Partition>) {
        let Some(ticket) = partition.driver_mut().log_mut().prepare() else {
            return;
        };
        let preparing = partition.run_in_background(move || ticket.run());
        let partition = partition.clone();
        tasks::spawn(async move {
            let prepared = preparing.await;
            partition.driver_mut().log_mut().prepared(prepared);
        });
    }
}

fn are_bulk(partitions: &[Rc<Partition>]) -> bool {
    let sizes = partitions
        .iter()
        .filter_map(|partition| partition.driver().next_write_bytes());
    let cost: u64 = sizes.map(|bytes| bytes + WRITE_OVERHEAD_BYTES).sum();
    cost >= BULK_BYTES_MIN
}

fn add_to_job(jobs: &mut Vec<Job>, partition: &Rc<Partition>, ticket: AppendTicket) {
    let writer = partition.writer();
    let found = jobs.iter().position(|job| Rc::ptr_eq(&job.writer, writer));
    let at = found.unwrap_or_else(|| {
        jobs.push(Job {
            writer: writer.clone(),
            tickets: VecDeque::new(),
            works: VecDeque::new(),
        });
        jobs.len() - 1
    });
    jobs[at].tickets.push_back(ticket);
    jobs[at].works.push_back(partition.begin_work());
}
