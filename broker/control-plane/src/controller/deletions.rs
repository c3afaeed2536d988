//! Keeps the name of a deleted topic from being used again while a broker may still serve that topic.

use std::cell::Cell;
use std::rc::Rc;

use klamm_data_plane::shard::{Shard, lease};
use klamm_metadata::MetadataRecord;
use klamm_model::Offset;
use klamm_protocol::ErrorCode;

use super::Changes;

/// The last deletion of a topic, until it is known to be complete. Every broker notes it, because the controller that
/// has decided it may die before that.
#[derive(Default)]
pub(super) struct Deletions {
    /// The offset after its change.
    incomplete: Cell<Option<Offset>>,
}

impl Deletions {
    pub(super) fn note_read(&self, changes: &Changes) {
        if deletes_topic(changes.records()) {
            self.incomplete.set(Some(changes.next_offset));
        }
    }

    /// Waits until no broker serves a deleted topic. That takes seconds if a broker does not answer.
    ///
    /// # Errors
    /// Half of the brokers do not answer.
    pub(super) async fn complete(&self, shard: &Rc<Shard>) -> Result<(), ErrorCode> {
        let Some(end) = self.incomplete.get() else {
            return Ok(());
        };
        if !lease::await_known(shard, end).await {
            tracing::warn!(
                "a deleted topic may still be served, so no topic is created: half of the brokers do not answer"
            );
            return Err(ErrorCode::RequestTimedOut);
        }
        self.incomplete
            .update(|last| last.filter(|last| *last > end));
        Ok(())
    }
}

pub(super) fn deletes_topic(records: &[MetadataRecord]) -> bool {
    records
        .iter()
        .any(|record| matches!(record, MetadataRecord::RemoveTopic { .. }))
}

pub(super) fn creates_topic(records: &[MetadataRecord]) -> bool {
    records
        .iter()
        .any(|record| matches!(record, MetadataRecord::Topic { .. }))
}
