//! Keeps the name of a deleted topic from being used again while a broker may still serve that topic.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use klamm_data_plane::shard::{Shard, lease};
use klamm_metadata::MetadataRecord;
use klamm_model::{Offset, TopicId, TopicName};
use klamm_protocol::ErrorCode;

use super::load::read_changes;
use super::{Changes, LoadError};

/// The deletions of topics, until they are known to be complete. Every broker notes them, because the controller that
/// has decided one may die before that.
#[derive(Default)]
pub(super) struct Deletions {
    /// The offset after the last change with such a deletion.
    incomplete: Cell<Option<Offset>>,
    /// The names of their topics.
    deleted_names: RefCell<BTreeSet<TopicName>>,
    /// The names of the existing topics, because a deletion has only the id.
    names: RefCell<BTreeMap<TopicId, TopicName>>,
}

impl Deletions {
    pub(super) fn note_read(&self, changes: &Changes) {
        let mut names = self.names.borrow_mut();
        for record in changes.records() {
            match record {
                MetadataRecord::Topic { name, id } => {
                    names.insert(*id, name.clone());
                }
                MetadataRecord::RemoveTopic { id } => {
                    self.deleted_names.borrow_mut().extend(names.remove(id));
                    self.incomplete.set(Some(changes.next_offset));
                }
                _ => {}
            }
        }
    }

    /// Whether these records create a topic with the name of one that may still be served.
    pub(super) fn is_name_reused(&self, records: &[MetadataRecord]) -> bool {
        let deleted = self.deleted_names.borrow();
        records.iter().any(
            |record| matches!(record, MetadataRecord::Topic { name, .. } if deleted.contains(name)),
        )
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
                "a deleted topic may still be served, so its name cannot be used again: half of the brokers do not answer"
            );
            return Err(ErrorCode::RequestTimedOut);
        }
        // Another deletion may have come meanwhile.
        if self.incomplete.get() == Some(end) {
            self.incomplete.set(None);
            self.deleted_names.take();
        }
        Ok(())
    }
}

/// Suspends the lease if the metadata log has a deletion after the part that is known to be committed. Call it at the
/// start, before any other broker is answered.
///
/// # Errors
/// The log cannot be read.
pub fn await_logged_deletions(shard: &Shard) -> Result<(), LoadError> {
    let metadata = shard.metadata();
    let end = metadata.driver().log_end_offset();
    let mut next = shard
        .metadata_end()
        .max(metadata.driver().log_start_offset());
    // Earlier deletions are in the image once it has been read up to here. That may need a snapshot after the checkpoint.
    let mut deletion_end = next;
    while next < end {
        let changes = read_changes(metadata, next, end)?;
        next = changes.next_offset;
        deletion_end = changes.end_of_last_deletion().unwrap_or(deletion_end);
    }
    shard.await_deletion(Some(deletion_end));
    Ok(())
}

pub(super) fn deletes_topic(records: &[MetadataRecord]) -> bool {
    records
        .iter()
        .any(|record| matches!(record, MetadataRecord::RemoveTopic { .. }))
}
