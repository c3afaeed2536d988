//! Reports the result of a recovery as JSON.

use klamm_model::Timestamp;
use klamm_tiering::layout;
use serde_json::{Value, json};

use super::survey::{FoundPartition, Survey};

/// Returns the report. `refused` contains the topics that could not be created, with the reasons;
/// `groups` contains the consumer groups whose offsets were restored.
pub(super) fn report(found: &Survey, refused: &[(String, String)], groups: &[String]) -> Value {
    let topics = found.topics.iter().map(|topic| {
        let moved = topic
            .unfinished
            .moved
            .iter()
            .filter_map(|file| layout::lost_key(file).ok());
        let moved: Vec<_> = moved.map(|key| key.to_string()).collect();
        let trouble = refused.iter().find(|(name, _)| name == topic.name.as_str());
        json!({
            "topic": topic.name.as_str(),
            "id": topic.id.to_string(),
            "archived": topic.is_archived,
            "partitions": topic.partitions.iter().map(partition).collect::<Vec<_>>(),
            "moved_files": moved,
            "retention_ms": topic.prolonged_to,
            "trouble": trouble.map(|(_, reason)| reason),
        })
    });
    let positions = found.positions.iter().map(|(group, position)| {
        json!({
            "group": group,
            "as_of": position.as_of,
            "repeated": position.repeated,
            "may_skip": found.safe_until.is_some_and(|safe| position.as_of > Some(safe)),
        })
    });
    json!({
        "positions": positions.collect::<Vec<_>>(),
        "written": found.written,
        "topics": topics.collect::<Vec<_>>(),
        "groups": found.groups,
        "restored_groups": groups,
    })
}

fn partition(found: &FoundPartition) -> Value {
    let records = found.records.as_ref();
    json!({
        "start": found.start().get(),
        "end": found.end().get(),
        "next": found.next.get(),
        "newest": records.map(|records| records.newest.millis()),
        "complete_until": found.complete_until.map(Timestamp::millis),
    })
}
