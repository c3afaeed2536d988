//! Reports the result of a recovery.

use klamm_admin_api::recovery::{GroupPosition, RecoveryReport, RestoredPartition, RestoredTopic};
use klamm_model::Timestamp;
use klamm_tiering::layout;

use super::restore::RefusedTopic;
use super::survey::{Survey, SurveyedPartition};

/// Builds the report of a recovery, or of a dry run.
pub(super) fn report(
    survey: &Survey,
    refused: &[RefusedTopic],
    restored_groups: &[String],
) -> RecoveryReport {
    let topics = survey.topics.iter().map(|topic| {
        let moved = topic.unfinished.moved.iter();
        let moved = moved.filter_map(|file| Some(layout::lost_key(file).ok()?.to_string()));
        let refusal = refused
            .iter()
            .find(|refused| refused.name == topic.name.as_str());
        RestoredTopic {
            topic: topic.name.to_string(),
            id: topic.id.to_string(),
            archived: topic.is_archived,
            partitions: topic.partitions.iter().map(partition_report).collect(),
            moved_files: moved.collect(),
            retention_ms: topic.extended_retention_ms,
            trouble: refusal.map(|refusal| refusal.reason.clone()),
        }
    });
    let positions = survey.positions.iter();
    let positions = positions.map(|(group, position)| GroupPosition {
        group: group.clone(),
        as_of: position.as_of,
        repeated: position.repeated,
        may_skip: survey
            .safe_until
            .is_some_and(|safe| position.as_of > Some(safe)),
    });
    RecoveryReport {
        written: Some(survey.written),
        topics: topics.collect(),
        groups: survey.groups.clone(),
        restored_groups: restored_groups.to_vec(),
        positions: Some(positions.collect()),
        users: None,
        warnings: survey.warnings.clone(),
    }
}

fn partition_report(found: &SurveyedPartition) -> RestoredPartition {
    let records = found.records.as_ref();
    RestoredPartition {
        start: found.start().get(),
        end: found.end().get(),
        next: Some(found.next_offset.get()),
        newest: records.map(|records| records.newest.millis()),
        complete_until: found.complete_until.map(Timestamp::millis),
    }
}
