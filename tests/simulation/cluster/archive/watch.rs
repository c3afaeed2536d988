//! The invariants of the archive, checked during the simulation and at its end.

use klamm_model::Offset;
use klamm_model::archive::ArchiveState;
use klamm_model::record_batch::RecordBatch;
use klamm_partition::PartitionDriver;

use super::Archive;
use super::store::batches;
use crate::cluster::ledger::Ledger;
use crate::cluster::world::World;

impl World<'_> {
    /// Checks the archive after an event at a replica.
    pub(in crate::cluster) fn watch_archive(&mut self, at: usize) {
        let process = self.nodes[at].process.as_ref();
        if let (Some(archive), Some(process)) = (&mut self.archive, process) {
            archive.watch(&process.driver, &self.ledger);
        }
    }

    /// Checks that all acknowledged records are archived, and that all replicas know it.
    pub(in crate::cluster) fn check_archive(&mut self) {
        let Some(archive) = &self.archive else {
            return;
        };
        let Some(state) = archive.agreed.latest() else {
            let is_done = self.ledger.records() == 0 || archive.deleted_before > Offset::ZERO;
            return assert!(is_done, "something is archived");
        };
        let running = self.nodes.iter().filter_map(|node| node.process.as_ref());
        for process in running {
            let known = process.driver.archive();
            assert_eq!(known, Some(state), "all know what is archived");
            assert_eq!(process.driver.log_end_offset(), state.end(), "all of it is");
        }
        let mut start = archive.first_kept();
        let mut archived = Vec::new();
        for (name, content) in archive.store.objects(start..state.end()) {
            let batches = batches(content);
            if archive.is_placeholder(&batches) {
                self.ledger.check(&archived, start..name.base.max(start));
                archived.clear();
                start = name.end;
            } else {
                archived.extend(batches);
            }
        }
        self.ledger.check(&archived, start..);
    }
}

impl Archive {
    /// The first record that neither a client nor retention has deleted.
    fn first_kept(&self) -> Offset {
        let start = self
            .agreed
            .latest()
            .map_or(Offset::ZERO, |state| state.start());
        start.max(self.deleted_before)
    }

    fn watch(&mut self, driver: &PartitionDriver, ledger: &Ledger) {
        let before = self.agreed.latest();
        if let Some(state) = driver.archive()
            && self.agreed.learn(state)
        {
            self.check_objects(before, state, ledger);
            if before.is_some_and(|before| before.start() < state.start()) {
                self.check_retention(driver, state);
            }
        }
        let archived = self
            .agreed
            .latest()
            .map_or(Offset::ZERO, |state| state.end());
        let start = driver.log_start_offset();
        let dropped = self.dropped.iter().map(|dropped| dropped.end);
        let dropped = dropped.max().unwrap_or(Offset::ZERO);
        assert!(
            start <= archived.max(self.deleted_before).max(dropped),
            "records before {start} were deleted, but the archive ends at {archived}"
        );
        if driver.is_leader() && start > self.first_kept() {
            let last_gone = start.plus(-1);
            assert!(
                driver.may_be_archived(last_gone)
                    || dropped >= start && self.first_kept() >= archived
                    || driver.after_gap(last_gone) == start,
                "a consumer at {last_gone} is told that its record was deleted"
            );
        }
    }

    /// Checks that new objects contain the acknowledged batches.
    fn check_objects(
        &mut self,
        before: Option<ArchiveState>,
        state: ArchiveState,
        ledger: &Ledger,
    ) {
        let known = before.map_or(state.start(), |before| before.end());
        let mut placeholders = 0;
        for (name, content) in self.store.objects(known.max(state.start())..state.end()) {
            let batches = batches(content);
            let end = batches.last().map(RecordBatch::next_offset);
            assert_eq!(
                end,
                Some(name.end),
                "the next object begins where this one ends"
            );
            match self.is_placeholder(&batches) {
                true => placeholders += 1,
                false => ledger.check(&batches, name.range()),
            }
        }
        self.counts.placeholders += placeholders;
    }

    /// Whether these batches are in place of records that a leader has dropped. Panics if they are,
    /// but none was dropped there.
    fn is_placeholder(&self, batches: &[RecordBatch]) -> bool {
        let [only] = batches else {
            return false;
        };
        let is_empty = only.header().record_count() == 0;
        let last = only.header().last_offset();
        let is_dropped = self.dropped.iter().any(|dropped| dropped.contains(&last));
        assert!(!is_empty || is_dropped, "{last} was not dropped");
        is_empty
    }

    /// Checks that all objects exist that the agreed state refers to.
    pub(super) fn check_readable(&self) {
        if let Some(state) = self.agreed.latest() {
            self.store.objects(state.start()..state.end());
        }
    }

    /// Checks that retention has only deleted objects that exceeded the limit, apart from records
    /// that a client has deleted or a leader dropped.
    fn check_retention(&self, driver: &PartitionDriver, state: ArchiveState) {
        let dropped = self.dropped.iter().map(|dropped| dropped.end);
        if state.start() <= self.deleted_before || dropped.max() >= Some(state.start()) {
            return;
        }
        let objects = self.store.objects(state.start()..state.end());
        let archived: usize = objects.iter().map(|(_, content)| content.len()).sum();
        let kept = archived as u64 + driver.log().size_bytes_after(state.end());
        let limit = self.retention_bytes;
        assert!(
            kept >= limit,
            "records were deleted before their retention ended: {kept} of {limit} bytes are left"
        );
    }
}
