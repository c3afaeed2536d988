//! Finds out which records a change of a topic's settings would delete.

use klamm_metadata::{ResourceKind, TopicConfig};
use klamm_model::SeekPosition;
use klamm_protocol::OffsetSpec;
use serde_json::{Value, json};

use super::Contents;
use crate::caller::Caller;
use crate::error::ApiError;

/// The ways in which new settings keep fewer records than the present ones.
#[derive(Debug, Default, PartialEq, Eq)]
struct RetentionCuts {
    retention_ms: Option<u64>,
    retention_bytes: Option<u64>,
    compacts: bool,
    drops_archive: bool,
}

impl RetentionCuts {
    fn between(before: &TopicConfig, after: &TopicConfig) -> Self {
        let lowered = |limit: fn(&TopicConfig) -> Option<u64>| {
            let in_force =
                |config: &TopicConfig| limit(config).filter(|_| config.cleanup_policy.delete);
            in_force(after).filter(|new| in_force(before).is_none_or(|old| *new < old))
        };
        Self {
            retention_ms: lowered(|config| config.retention_ms),
            retention_bytes: lowered(|config| config.retention_bytes),
            compacts: after.cleanup_policy.compact && !before.cleanup_policy.compact,
            drops_archive: before.remote.is_enabled && !after.remote.is_enabled,
        }
    }
}

/// Returns one JSON object for each reason why the changes would delete records, at once or later. A change to
/// `None` restores the setting's default.
pub(super) async fn deletions(
    caller: &Caller,
    name: &str,
    changes: &[(String, Option<String>)],
) -> Result<Vec<Value>, ApiError> {
    let cluster = caller.cluster();
    let mut configs = cluster.image.configs(ResourceKind::Topic, name).clone();
    let before = cluster.topic_defaults.with(&configs);
    for (setting, value) in changes {
        configs.remove(setting);
        configs.extend(value.clone().map(|value| (setting.clone(), value)));
    }
    let cuts = RetentionCuts::between(&before, &cluster.topic_defaults.with(&configs));
    if cuts == RetentionCuts::default() {
        return Ok(Vec::new());
    }
    let topic = caller.kafka.topic(name).await?;
    let partitions = Vec::from_iter(&topic.partitions);
    let Contents { bounds, bytes } = Contents::read(caller, &partitions).await;
    let local_begins = caller
        .kafka
        .look_up_offsets(&partitions, OffsetSpec::LocalLogStart)
        .await;
    let ids = || partitions.iter().map(|partition| &partition.id);
    let mut deletions = Vec::new();
    let mut add = |cause: &str, limit: Option<u64>, records: Option<i64>| {
        deletions.push(json!({ "cause": cause, "limit": limit, "records": records }));
    };
    if let Some(limit) = cuts.retention_ms {
        let now = caller.gateway().clock.wall().millis();
        let oldest = SeekPosition::Time(now.saturating_sub_unsigned(limit).max(0));
        let positions: Vec<_> = partitions
            .iter()
            .map(|partition| (*partition, oldest))
            .collect();
        let kept = caller.kafka.resolve(&positions, &bounds).await;
        let expired = ids().map(|id| Some(kept.get(id)? - bounds.get(id)?.begin));
        add("age", Some(limit), expired.sum());
    }
    if let Some(limit) = cuts.retention_bytes {
        let excess = ids().map(|id| {
            // Give no estimate if some records are only in the archive, because their size is unknown.
            let bounds = bounds
                .get(id)
                .filter(|bounds| local_begins.get(id) <= Some(&bounds.begin))?;
            let share = 1.0 - limit as f64 / (*bytes.get(id)?).max(1) as f64;
            Some(((bounds.end - bounds.begin) as f64 * share.max(0.0)).round() as i64)
        });
        add("size", Some(limit), excess.sum());
    }
    if cuts.compacts {
        add("compaction", None, None);
    }
    if cuts.drops_archive {
        let archived = ids().map(|id| Some((local_begins.get(id)? - bounds.get(id)?.begin).max(0)));
        add("archive", None, archived.sum());
    }
    Ok(deletions)
}
