//! The simulated object store. Objects are never overwritten.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use klamm_model::archive::ArchiveState;
use klamm_model::record_batch::RecordBatch;
use klamm_model::{LeaderEpoch, Offset};

/// The name of an object. It depends only on the plan, as the keys of a real archive do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    pub(super) end: Offset,
    pub(super) plan: u64,
    pub(super) base: Offset,
    pub(super) epoch: LeaderEpoch,
}

#[derive(Default)]
pub(super) struct Store {
    objects: BTreeMap<Name, Object>,
}

struct Object {
    content: Bytes,
    is_deleted: bool,
}

impl Name {
    /// The next object to write.
    pub(super) fn planned(state: &ArchiveState) -> Option<Self> {
        let plan = state.plan()?;
        Some(Self {
            end: plan.end,
            plan: state.plan_number(),
            base: state.end(),
            epoch: plan.epoch,
        })
    }

    pub(super) fn range(&self) -> Range<Offset> {
        self.base..self.end
    }
}

impl Store {
    /// Writes an object if it does not exist. Returns `false` if an object with this name but other
    /// content ever existed.
    pub(super) fn put_if_absent(&mut self, name: Name, content: Bytes) -> bool {
        let object = self.objects.entry(name).or_insert_with(|| Object {
            content: content.clone(),
            is_deleted: false,
        });
        let is_same = object.content == content;
        object.is_deleted &= !is_same;
        is_same
    }

    /// Number of objects ever written.
    pub(super) fn count(&self) -> u64 {
        self.objects.len() as u64
    }

    /// Deletes the objects that end at or before an offset.
    pub(super) fn delete_before(&mut self, start: Offset) {
        let after = self.objects.iter_mut();
        for (_, object) in after.take_while(|(name, _)| name.end <= start) {
            object.is_deleted = true;
        }
    }

    /// The objects that contain a range, in order. Panics if one is missing, which means that there
    /// is a gap. There may be further objects, of plans that were dropped.
    pub(super) fn objects(&self, range: Range<Offset>) -> Vec<(Name, &Bytes)> {
        let mut found = Vec::new();
        let mut end = range.end;
        while end > range.start {
            let mut ending = self.objects.iter().filter(|(name, _)| name.end == end);
            // If several plans have the same end, the last one counts. The others were dropped.
            let (name, object) = ending
                .next_back()
                .expect("an object ends where the next begins");
            assert!(!object.is_deleted, "{name:?} is needed, but was deleted");
            found.push((*name, &object.content));
            end = name.base;
        }
        found.reverse();
        found
    }
}

/// The batches in an object.
pub(super) fn batches(content: &Bytes) -> Vec<RecordBatch> {
    let mut bytes = content.clone();
    let mut batches = Vec::new();
    while !bytes.is_empty() {
        batches.push(RecordBatch::parse(&mut bytes).expect("a whole batch"));
    }
    batches
}
