//! Streams groups (KIP-1071). Kafka divides tasks in the order of its maps, so these groups have one
//! member at a time.

use klamm_protocol::ApiKey;
use serde_json::{Value, json};

use crate::comparison::cluster::CoordinatedId;
use crate::comparison::request::Request;
use crate::comparison::session::{Result, Session};

/// A member joins, gets its tasks, commits, and leaves.
pub(super) fn member(s: &mut Session) -> Result {
    let source = s.create_topic("a", &[])?;
    let state = s.create_topic("b", &[])?;
    let group = s.group("group")?;
    let describe = group.without_id(
        ApiKey::StreamsGroupDescribe,
        json!({"groupIds": [group.id]}),
    );
    let join = join(
        &group,
        json!({"sourceTopics": [source.name], "stateChangelogTopics": [{"name": state.name}]}),
    );
    let joined = s.call(
        join.with("rackId", "rack")
            .with("clientTags", json!([{"key": "k", "value": "v"}])),
    )?;
    let beat = json!({"memberId": "member", "memberEpoch": joined["memberEpoch"], "endpointInformationEpoch": joined["endpointInformationEpoch"]});
    let beat = group.request(ApiKey::StreamsGroupHeartbeat, beat);
    let tasks = |partitions: Value| {
        let active = json!([{"subtopologyId": "0", "partitions": partitions}]);
        beat.clone()
            .with("activeTasks", active)
            .with("standbyTasks", json!([]))
            .with("warmupTasks", json!([]))
    };
    let commit = json!({
        "memberId": "member", "generationIdOrMemberEpoch": joined["memberEpoch"],
        "topics": source.offset_to_commit(0, s.between(0..=99), ""),
    });
    s.send(vec![
        tasks(json!([0, 1])),
        describe.clone(),
        group.request(ApiKey::OffsetCommit, commit).since(9),
        group.fetch_offsets(&source),
        group.describe_group(),
        group.without_id(ApiKey::DeleteGroups, json!({"groupsNames": [group.id]})),
        tasks(json!([7])),
        beat.clone().with("activeTasks", json!([])),
        beat.clone().with("memberId", "unknown"),
        beat.clone().with("memberEpoch", 99),
        beat.clone().with("shutdownApplication", true),
        beat.with("memberEpoch", -1),
        describe,
    ])
    .map(drop)
}

/// Members whose topologies cannot run.
pub(super) fn refusals(s: &mut Session) -> Result {
    let topic = s.create_topic("a", &[])?;
    let group = s.group("group")?;
    let valid = join(&group, json!({"sourceTopics": [topic.name]}));
    s.send(vec![
        valid.clone().with("memberId", ""),
        valid.clone().with("topology", Value::Null),
        valid.clone().with("rebalanceTimeoutMs", -1),
        valid.clone().with("memberEpoch", -2),
        join(&group, json!({"sourceTopics": ["not valid"]})),
        join(&group, json!({"sourceTopics": ["__consumer_offsets"]})),
        join(&group, json!({"sourceTopicRegex": ["a.*"]})),
        join(&group, json!({"sourceTopics": [topic.name], "stateChangelogTopics": [{"name": "log", "partitions": 3}]})),
        join(&group, json!({"sourceTopics": ["missing"]})),
        valid.with("memberId", "other"),
        group.without_id(ApiKey::StreamsGroupDescribe, json!({"groupIds": [group.id]})),
    ])
    .map(drop)
}

fn join(group: &CoordinatedId, mut subtopology: Value) -> Request {
    subtopology["subtopologyId"] = json!("0");
    let body = json!({
        "memberId": "member", "rebalanceTimeoutMs": 600_000, "processId": "process",
        "topology": {"subtopologies": [subtopology]},
        "activeTasks": [], "standbyTasks": [], "warmupTasks": [],
    });
    group.request(ApiKey::StreamsGroupHeartbeat, body)
}
