//! Reports the result of a recovery.

use klamm_admin_api::recovery::{GroupPosition, RecoveryReport, RestoredPartition, RestoredTopic};
use klamm_model::Timestamp;
use klamm_tiering::layout;

use super::survey::{FoundPartition, Survey};

/// Returns the report. `refused` contains the topics that could not be created, with the reasons;
/// `groups` contains the consumer groups whose offsets were restored.
pub(super) fn report(
    found: &Survey,
    refused: &[(String, String)],
    groups: &[String],
) -> RecoveryReport {
    let topics = found.topics.iter().map(|topic| {
        let moved = topic.unfinished.moved.iter();
        let moved = moved.filter_map(|file| Some(layout::lost_key(file).ok()?.to_string()));
        let trouble = refused.iter().find(|(name, _)| name == topic.name.as_str());
        RestoredTopic {
            topic: topic.name.to_string(),
            id: topic.id.to_string(),
            archived: topic.is_archived,
            partitions: topic.partitions.iter().map(partition).collect(),
            moved_files: moved.collect(),
            retention_ms: topic.prolonged_to,
            trouble: trouble.map(|(_, reason)| reason.clone()),
        }
    });
    let positions = found.positions.iter();
    let positions = positions.map(|(group, position)| GroupPosition {
        group: group.clone(),
        as_of: position.as_of,
        repeated: position.repeated,
        may_skip: found
            .safe_until
            .is_some_and(|safe| position.as_of > Some(safe)),
    });
    RecoveryReport {
        written: Some(found.written),
        topics: topics.collect(),
        groups: found.groups.clone(),
        restored_groups: groups.to_vec(),
        positions: Some(positions.collect()),
        users: None,
        warnings: found.warnings.clone(),
    }
}

fn partition(found: &FoundPartition) -> RestoredPartition {
    let records = found.records.as_ref();
    RestoredPartition {
        start: found.start().get(),
        end: found.end().get(),
        next: Some(found.next.get()),
        newest: records.map(|records| records.newest.millis()),
        complete_until: found.complete_until.map(Timestamp::millis),
    }
}
