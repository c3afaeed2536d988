//! Deleting the beginning of logs, and copying logs to replicas that need deleted records.

use klamm_partition::PartitionDriver;
use klamm_replication::ReplicaId;
use klamm_simulation::members::place;
use klamm_storage::{LogCopy, LogManifest, PartError};

use super::node::{Process, TOPIC_ID, partition};
use super::segments;
use super::world::{WALL, World};

/// A log that is being copied from another replica.
pub(super) struct CopyInProgress {
    pub(super) from: ReplicaId,
    /// `None` until the copy has begun.
    pub(super) copy: Option<LogCopy>,
}

/// Number of bytes per request.
const PART_BYTES: u32 = 700;

impl World<'_> {
    /// Deletes the beginning of a log, up to a random committed offset.
    pub(super) fn delete_records(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(process) = node.process.as_mut().filter(|_| !node.is_full) else {
            return;
        };
        let driver = &mut process.driver;
        let start = driver.log_start_offset();
        let committed = driver.committed_offset();
        if committed <= start {
            return;
        }
        let room = committed.since(start).unsigned_abs();
        // A follower needs a copy only if it is behind all that is deleted.
        let before = match self.random.one_in(2) {
            true => committed,
            false => start.plus(1 + self.random.below(room) as i64),
        };
        let deleted = driver.log_mut().delete_records(before, committed);
        if let Some(ticket) = deleted.expect("the disk works") {
            ticket.run().expect("the disk works");
        }
        self.trace.note(format!("{}: begins at {before}", at + 1));
        self.drive(at, |process, now, outcomes| {
            process.driver.turn(now, WALL, outcomes);
        });
    }

    /// Continues a copy in progress.
    pub(super) fn copy(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        // On a full disk, copying has to wait.
        let process = node.process.as_mut().filter(|_| !node.is_full);
        let Some(CopyInProgress { from, copy }) =
            process.and_then(|process| process.copying.take())
        else {
            return;
        };
        match copy {
            Some(copy) if copy.is_finished() => self.install(at, copy),
            Some(copy) => self.go_on(at, from, copy),
            None => {
                if let Some(manifest) = self.manifest(at, from) {
                    let process = self.process(at);
                    let copy = process.dir.begin_copy(&partition(), TOPIC_ID, &manifest);
                    let copy = Some(copy.expect("the disk works"));
                    process.copying = Some(CopyInProgress { from, copy });
                }
            }
        }
    }

    fn go_on(&mut self, at: usize, from: ReplicaId, mut copy: LogCopy) {
        let Some((base_offset, part, position)) = copy.next_missing() else {
            copy.finish().expect("a sound copy");
            let copy = Some(copy);
            self.process(at).copying = Some(CopyInProgress { from, copy });
            return;
        };
        let range = (position, PART_BYTES);
        let Some(source) = self.source(at, from) else {
            return;
        };
        let log = source.driver.log();
        match log.read_part(copy.manifest(), base_offset, part, range) {
            Ok(bytes) => copy
                .write(base_offset, part, position, &[bytes])
                .expect("the disk works"),
            Err(PartError::Gone { .. }) => match self.manifest(at, from) {
                Some(manifest) => copy.renew(&manifest).expect("the disk works"),
                None => return,
            },
            Err(error) => panic!("a part is not read: {error}"),
        }
        let copy = Some(copy);
        self.process(at).copying = Some(CopyInProgress { from, copy });
    }

    /// Installs the finished copy, unless the log no longer needs it.
    fn install(&mut self, at: usize, mut copy: LogCopy) {
        let seed = self.random.number() >> 1;
        let config = segments::config_of(at, &self.config);
        let node = &mut self.nodes[at];
        let Some(mut process) = node.process.take() else {
            return;
        };
        let is_busy = process.write.is_some() || process.flush.is_some();
        let end = copy.manifest().end().index;
        if !process.driver.wants_copy(end) || is_busy || process.driver.is_writing() {
            node.process = Some(process);
            return;
        }
        let shown = process.driver.high_watermark();
        let end = copy.manifest().end();
        assert!(
            shown <= end.offset,
            "the copy lacks visible records: {shown} are visible, and it ends with {end:?}"
        );
        process.driver.retire();
        drop(process.driver);
        let installed = process.dir.install_copy(&mut copy);
        installed
            .expect("the disk works")
            .run()
            .expect("the disk works");
        let driver: PartitionDriver =
            node.open(&process.dir, &config, node.recovering, false, seed);
        node.process = Some(Process {
            driver,
            write: None,
            flush: None,
            dir: process.dir,
            copying: None,
            has_recovered: process.has_recovered,
        });
        self.copied += 1;
        self.trace.note(format!("{}: has a copy", at + 1));
        self.forget_pending(at);
        self.drive(at, |process, now, outcomes| {
            process.driver.start(now, outcomes);
        });
    }

    fn manifest(&mut self, at: usize, from: ReplicaId) -> Option<LogManifest> {
        let driver = &self.source(at, from)?.driver;
        driver.log().manifest(driver.copy_end()).ok()
    }

    /// The replica to copy from, if it can be reached.
    fn source(&mut self, at: usize, from: ReplicaId) -> Option<&mut Process> {
        let from = place(from);
        let is_cut_off = self.network.is_isolated(at) || self.network.is_isolated(from);
        self.nodes[from].process.as_mut().filter(|_| !is_cut_off)
    }

    fn process(&mut self, at: usize) -> &mut Process {
        self.nodes[at].process.as_mut().expect("it runs")
    }
}
