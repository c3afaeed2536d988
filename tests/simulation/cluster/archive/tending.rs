//! The leader's work for the archive, step by step, with simulated uploads.

use bytes::{Bytes, BytesMut};
use klamm_archive::next::{Situation, Step};
use klamm_model::archive::ArchiveState;
use klamm_model::{Offset, RecordBatch};
use klamm_partition::PartitionDriver;
use klamm_storage::ExportReader;

use super::store::Name;
use crate::cluster::world::{Sabotage, WALL, World};

/// An upload in progress. It can succeed after the process that began it has ended.
pub(super) struct Upload {
    node: usize,
    life: u64,
    /// Whether the leader still waits for it.
    is_awaited: bool,
    state: ArchiveState,
    content: Bytes,
}

impl World<'_> {
    /// Decides randomly whether to do something for the archive now.
    pub(in crate::cluster) fn is_archive_due(&mut self) -> bool {
        let rate = self.archive.as_ref().map(|archive| archive.rate);
        rate.is_some_and(|rate| self.random.below(1_000) < rate)
    }

    pub(in crate::cluster) fn tend_archive(&mut self, at: usize) {
        if self.archive().drops && self.random.one_in(8) {
            return self.drop_oldest(self.leader().unwrap_or(at));
        }
        match self.random.below(100) {
            0..40 => {
                // Other replicas may also believe that they lead.
                let leader = self.leader().filter(|_| self.random.one_in(2));
                let is_due = self.random.one_in(4);
                self.take_next_step(leader.unwrap_or(at), is_due);
            }
            40..70 => self.end_upload(),
            70..90 => self.apply_retention(at),
            90..98 => self.let_begin_as_the_leader(at),
            _ => self.want_deleted(at),
        }
    }

    /// Archives everything, without faults.
    pub(in crate::cluster) fn settle_archive(&mut self) {
        if self.archive.is_none() {
            return;
        }
        for at in 0..self.nodes.len() {
            self.take_next_step(at, true);
        }
        for upload in std::mem::take(&mut self.archive().uploads) {
            self.arrive_in_store(upload);
        }
    }

    /// Does what a leader does once a second.
    fn take_next_step(&mut self, at: usize, is_due: bool) {
        let process = self.nodes[at].process.as_ref();
        let Some(process) = process.filter(|process| process.driver.is_leader()) else {
            return;
        };
        let step = next_step(&process.driver, is_due);
        if step != Step::Rest {
            self.trace.note(format!("{}: archive: {step:?}", at + 1));
        }
        match step {
            Step::Rest => self.expire(at),
            Step::Write => self.begin_upload(at),
            Step::Plan(end) => self.drive(at, |process, now, outcomes| {
                process.driver.plan_archive(now, end, outcomes);
            }),
            Step::Clear => unreachable!("the archive stays switched on"),
            Step::Shorten(before) => self.agree_to_begin_at(at, before),
        }
        self.archive().check_readable();
    }

    pub(super) fn agree_to_begin_at(&mut self, at: usize, before: Offset) {
        self.drive(at, |process, now, outcomes| {
            process.driver.shorten_archive(now, before, outcomes);
        });
    }

    /// Reads the planned records, and begins to upload them.
    fn begin_upload(&mut self, at: usize) {
        let life = self.network.life(at);
        let archive = self.archive.as_mut().expect("the topic is archived");
        let is_own =
            |upload: &&mut Upload| upload.is_awaited && (upload.node, upload.life) == (at, life);
        if let Some(upload) = archive.uploads.iter_mut().find(is_own) {
            // The leader sometimes stops waiting for a slow upload.
            upload.is_awaited = !self.random.one_in(4);
            return;
        }
        let driver = &mut self.nodes[at].process.as_mut().expect("it leads").driver;
        let state = driver.archive().expect("there is a plan");
        let mut range = Name::planned(&state).expect("there is a plan").range();
        if self.sabotage == Some(Sabotage::ObjectsBeyondPlans) {
            range.end = driver.committed_offset();
        }
        let mut content = BytesMut::new();
        if range.end <= driver.log_start_offset() {
            let epoch = state.plan().expect("there is a plan").epoch;
            let batch = RecordBatch::placeholder(range, epoch, WALL);
            content.extend_from_slice(&batch.to_bytes());
        } else {
            let export = driver.log_mut().begin_export(range);
            let export = export.expect("a leader has the planned records").open();
            let read = |records: ExportReader| {
                records.run(|batch| content.extend_from_slice(&batch.to_bytes()))
            };
            export.and_then(read).expect("the disk works");
        }
        archive.uploads.push(Upload {
            node: at,
            life,
            is_awaited: true,
            state,
            content: content.freeze(),
        });
    }

    fn end_upload(&mut self) {
        let uploads = &mut self.archive.as_mut().expect("there is one").uploads;
        if uploads.is_empty() {
            return;
        }
        let upload = uploads.swap_remove(self.random.place(uploads));
        // Some uploads are lost.
        if !self.random.one_in(8) {
            self.arrive_in_store(upload);
        }
    }

    /// Stores the object. If its leader still waits for it, makes the group agree that the object
    /// is archived.
    fn arrive_in_store(&mut self, upload: Upload) {
        let name = Name::planned(&upload.state).expect("there was a plan");
        self.trace
            .note(format!("{}: is there: {name:?}", upload.node + 1));
        let archive = self.archive();
        let is_written = archive.store.put_if_absent(name, upload.content);
        // Only dropped records give one leader other content than another.
        assert!(is_written || archive.drops, "two contents of {name:?}");
        let is_told = upload.is_awaited && self.network.life(upload.node) == upload.life;
        if !is_told || self.random.one_in(6) {
            return;
        }
        self.drive(upload.node, |process, now, outcomes| {
            // The records may have been deleted meanwhile, and the plan with them.
            let known = process.driver.archive();
            let is_planned = known.and_then(|known| Name::planned(&known)) == Some(name);
            if !is_planned || !process.driver.can_change_archive() {
                return;
            }
            match is_written {
                true => process.driver.archive_planned(now, outcomes),
                false if name.end > process.driver.committed_offset() => {}
                false => process.driver.plan_archive(now, name.end, outcomes),
            }
        });
    }
}

/// The leader's next step, according to the real code.
fn next_step(driver: &PartitionDriver, is_due: bool) -> Step {
    let state = driver.archive();
    let log_start = driver.log_start_offset();
    let committed = driver.committed_offset();
    let end = state.map_or(log_start, |state| state.end());
    let situation = Situation {
        is_settled: driver.can_change_archive(),
        state,
        shortened_to: None,
        log_start,
        committed,
        closed: driver.log().closed_segment_end(end, committed),
        is_enabled: true,
        copy_disabled: false,
        is_due,
    };
    situation.next()
}
