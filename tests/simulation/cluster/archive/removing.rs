//! Deletes objects from the archive, and archived records from the disks.

use bytes::Bytes;
use klamm_model::{Offset, Timestamp};
use klamm_partition::PartitionDriver;
use klamm_storage::{AppendError, DeleteTicket};

use crate::cluster::world::{Sabotage, WALL, World};

/// A time at which `local.retention.ms` has passed for all records.
const LATER: Timestamp = Timestamp(WALL.0 + (30 * 24 * 3_600_000));

impl World<'_> {
    /// Makes the leader drop the oldest objects if the remaining ones are enough, and delete the
    /// objects that the group has agreed not to read any more.
    pub(super) fn expire(&mut self, at: usize) {
        let archive = self.archive.as_mut().expect("the topic is archived");
        let driver = &self.nodes[at].process.as_ref().expect("it leads").driver;
        let Some(state) = driver.archive() else {
            return;
        };
        archive.store.delete_before(state.start());
        let latest = archive.agreed.latest();
        // A leader that does not know the latest state finds objects missing, and stops.
        if !driver.can_change_archive() || latest != Some(state) {
            return;
        }
        let beyond = match self.sabotage {
            Some(Sabotage::LocalBytesCountTwice) => Offset::ZERO,
            _ => state.end(),
        };
        let objects = archive.store.objects(state.start()..state.end());
        let bytes = |content: &Bytes| content.len() as u64;
        let archived: u64 = objects.iter().map(|(_, content)| bytes(content)).sum();
        let mut kept = archived + driver.log().size_bytes_from(beyond);
        let mut start = state.start();
        for (name, content) in objects {
            kept -= bytes(content);
            if kept < archive.retention_bytes {
                break;
            }
            start = name.end;
        }
        if start > state.start() {
            if self.sabotage == Some(Sabotage::ObjectsGoFirst) {
                archive.store.delete_before(start);
            }
            archive.counts.expiries += 1;
            self.trace
                .note(format!("{}: archive: expired before {start}", at + 1));
            self.agree_to_begin_at(at, start);
        }
    }

    /// Deletes records from a replica's disk that it does not have to keep there.
    pub(super) fn apply_retention(&mut self, at: usize) {
        let is_pressed = self.random.one_in(3);
        let wall = if self.random.one_in(3) { LATER } else { WALL };
        let by_plan = self.sabotage == Some(Sabotage::RetentionByPlan);
        self.shorten_log(at, |driver| match driver.archive() {
            Some(state) if by_plan => {
                let planned = state.plan().map_or(state.end(), |plan| plan.end);
                let start = driver.log().start_after_retention(wall, planned, false);
                driver.log_mut().delete_records(start, planned)
            }
            _ if is_pressed => driver.leave_to_archive(),
            _ if driver.is_leader() => {
                driver.delete_records(driver.start_after_retention(wall), wall)
            }
            _ => driver.drop_deleted_segments(wall),
        });
    }

    /// Makes a follower's log begin where the leader's does.
    pub(super) fn let_begin_as_the_leader(&mut self, at: usize) {
        let leader = self.leader().filter(|leader| {
            let is_reached = |at| !self.network.is_isolated(at);
            is_reached(at) && is_reached(*leader)
        });
        let process = leader.and_then(|leader| self.nodes[leader].process.as_ref());
        let Some(start) = process.map(|process| process.driver.log_start_offset()) else {
            return;
        };
        self.shorten_log(at, |driver| match start <= driver.high_watermark() {
            true => driver.delete_records(start, WALL),
            false => Ok(None),
        });
    }

    /// Deletes records for a client: first the group agrees, then the leader deletes them.
    pub(super) fn want_deleted(&mut self, at: usize) {
        let process = self.nodes[at].process.as_ref();
        // A new leader first learns what is archived.
        let Some(process) = process.filter(|process| process.driver.can_change_archive()) else {
            return;
        };
        let driver = &process.driver;
        let first = driver.earliest_offset();
        let shown = driver.high_watermark();
        let archive = self.archive.as_mut().expect("the topic is archived");
        let mut before = archive.deleted_before;
        // An unfinished deletion is completed first.
        if before <= first && first < shown {
            let room = shown.since(first).unsigned_abs().min(30);
            before = first.plus(self.random.below(room + 1) as i64);
        }
        if before > shown {
            return;
        }
        archive.deleted_before = archive.deleted_before.max(before);
        match driver.archive().is_none_or(|state| state.start() >= before) {
            true => self.shorten_log(at, |driver| driver.delete_records(before, WALL)),
            false => self.agree_to_begin_at(at, before),
        }
    }

    /// Makes the leader delete its oldest segment although it may not be archived, if the topic
    /// prefers that to a full disk.
    pub(super) fn drop_oldest(&mut self, at: usize) {
        let archive = self.archive.as_mut().expect("the topic is archived");
        let process = self.nodes[at].process.as_ref();
        let Some(process) = process.filter(|process| process.driver.is_leader() && archive.drops)
        else {
            return;
        };
        let driver = &process.driver;
        let start = driver.log_start_offset();
        // Archived segments have left the disk before.
        let archived = driver.archive().map_or(start, |state| state.end());
        let committed = driver.committed_offset();
        let end = driver
            .log()
            .closed_segment_end(start.max(archived), committed);
        if let Some(end) = end {
            archive.dropped.push(start..end);
            self.shorten_log(at, |driver| driver.delete_records(end, WALL));
        }
    }

    /// Deletes the beginning of a log, unless the disk is too full to record that.
    fn shorten_log(
        &mut self,
        at: usize,
        shorten: impl FnOnce(&mut PartitionDriver) -> Result<Option<DeleteTicket>, AppendError>,
    ) {
        let node = &mut self.nodes[at];
        let Some(process) = node.process.as_mut().filter(|_| !node.is_full) else {
            return;
        };
        let before = process.driver.log_start_offset();
        if let Some(ticket) = shorten(&mut process.driver).expect("the disk works") {
            ticket.run().expect("the disk works");
        }
        let start = process.driver.log_start_offset();
        if start > before {
            self.archive().counts.removals += 1;
            self.trace.note(format!("{}: begins at {start}", at + 1));
        }
        self.drive(at, |process, now, outcomes| {
            process.driver.turn(now, WALL, outcomes);
        });
    }
}
