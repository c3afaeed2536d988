//! Requests for consumer groups.

use serde_json::{Value, json};

use super::{GROUPS, NO_GROUP, RequestCase, TOPICS, ask, each_topic, id};

/// What a consumer tells the others in its group: it has subscribed to the topic `orders`.
const SUBSCRIPTION: &str = "0x00000000000100066f7264657273ffffffff";

pub(super) fn all() -> Vec<RequestCase> {
    let groups = || GROUPS.into_iter().chain([NO_GROUP]);
    let names: Vec<_> = groups().collect();
    let fetch = |group: &str, all_topics: bool| {
        let named = |with_id: bool| {
            let topic = |name: &str| match with_id {
                true => json!({"name": name, "topicId": id(name), "partitionIndexes": [0, 9]}),
                false => json!({"name": name, "partitionIndexes": [0, 9]}),
            };
            match all_topics {
                true => Value::Null,
                false => each_topic(topic),
            }
        };
        let of_group = |name| json!({"groupId": name, "topics": named(true)});
        json!({
            "groupId": group,
            "topics": named(false),
            "groups": groups().map(of_group).collect::<Value>(),
        })
    };
    let mut all = vec![
        ask("ListGroups", json!({})),
        ask(
            "FindCoordinator",
            json!({"key": "shop", "coordinatorKeys": names}),
        ),
        ask(
            "FindCoordinator",
            json!({"keyType": 1, "key": "pay", "coordinatorKeys": ["pay", "pay-eu", "lend"]}),
        )
        .since(1),
        ask("OffsetFetch", fetch("shop", false)),
        ask("OffsetFetch", fetch("audit", false)),
        ask("OffsetFetch", fetch("shop", true)).since(2),
    ];
    for group in ["shop", "audit"] {
        all.extend(membership(group));
        let partitions = json!([
            {"partitionIndex": 0, "committedOffset": 1, "committedMetadata": "mine"},
            {"partitionIndex": 9, "committedOffset": 1},
        ]);
        let commit =
            each_topic(|name| json!({"name": name, "topicId": id(name), "partitions": partitions}));
        all.push(ask(
            "OffsetCommit",
            json!({"groupId": group, "topics": commit}),
        ));
        let partitions = json!([{"partitionIndex": 0}, {"partitionIndex": 9}]);
        let deleted = each_topic(|name| json!({"name": name, "partitions": partitions}));
        all.push(ask(
            "OffsetDelete",
            json!({"groupId": group, "topics": deleted}),
        ));
    }
    all.extend(consumer_membership("shop-eu"));
    all.extend(
        ["shop-queue", "open-queue"]
            .into_iter()
            .flat_map(without_members),
    );
    all.push(ask("DeleteGroups", json!({"groupsNames": names})));
    all
}

/// Requests about share groups and streams groups that do not exist. Permissions are checked first.
fn without_members(group: &str) -> Vec<RequestCase> {
    let describe = json!({"groupIds": [group, "audit"]});
    let mut all = vec![
        ask("ShareGroupDescribe", describe.clone()),
        ask("StreamsGroupDescribe", describe),
        ask(
            "DeleteShareGroupOffsets",
            json!({"groupId": group, "topics": [{"topicName": "orders"}]}),
        ),
        ask(
            "AlterShareGroupOffsets",
            json!({"groupId": "audit", "topics": []}),
        ),
        ask(
            "DescribeShareGroupOffsets",
            json!({"groups": [{"groupId": group, "topics": []}]}),
        ),
    ];
    let session = json!({"groupId": group, "memberId": "member", "shareSessionEpoch": 7});
    all.extend([
        ask("ShareFetch", session.clone()),
        ask("ShareAcknowledge", session),
    ]);
    for topic in TOPICS {
        let topology = json!({"subtopologies": [{"subtopologyId": "0", "sourceTopics": [topic]}]});
        // Neither of these creates a group.
        all.push(ask(
            "ShareGroupHeartbeat",
            json!({"groupId": group, "memberId": "member", "memberEpoch": -1, "subscribedTopicNames": [topic]}),
        ));
        all.push(ask(
            "StreamsGroupHeartbeat",
            json!({"groupId": group, "topology": topology}),
        ));
    }
    all
}

/// Members of the consumer protocol join and leave, each with one topic.
fn consumer_membership(group: &str) -> Vec<RequestCase> {
    let members = TOPICS.into_iter().flat_map(|topic| {
        let join = json!({
            "groupId": group, "memberId": "member", "rebalanceTimeoutMs": 30_000,
            "subscribedTopicNames": [topic], "topicPartitions": [],
        });
        let groups = [group, "audit", NO_GROUP];
        let describe = json!({"groupIds": groups, "includeAuthorizedOperations": true});
        let leave = json!({"groupId": group, "memberId": "member", "memberEpoch": -1});
        [
            ask("ConsumerGroupHeartbeat", join),
            ask("ConsumerGroupDescribe", describe),
            ask("ConsumerGroupHeartbeat", leave),
        ]
    });
    members.collect()
}

/// A member joins and leaves. Since version 4, it learns its id with the first response and joins
/// with the second request.
fn membership(group: &str) -> Vec<RequestCase> {
    let join = |member| {
        let protocols = json!([{"name": "range", "metadata": SUBSCRIPTION}]);
        json!({
            "groupId": group,
            "sessionTimeoutMs": 30_000,
            "rebalanceTimeoutMs": 30_000,
            "memberId": member,
            "protocolType": "consumer",
            "protocols": protocols,
        })
    };
    let member = "$memberId";
    let generation = "$generationId";
    vec![
        ask("JoinGroup", join("")),
        ask("JoinGroup", join(member)),
        ask(
            "SyncGroup",
            json!({
                "groupId": group,
                "generationId": generation,
                "memberId": member,
                "protocolType": "consumer",
                "protocolName": "range",
                "assignments": [{"memberId": member, "assignment": "all"}],
            }),
        ),
        ask(
            "DescribeGroups",
            json!({"groups": [group, "shop-eu", NO_GROUP], "includeAuthorizedOperations": true}),
        ),
        ask(
            "Heartbeat",
            json!({"groupId": group, "generationId": generation, "memberId": member}),
        ),
        ask(
            "LeaveGroup",
            json!({"groupId": group, "memberId": member, "members": [{"memberId": member}]}),
        ),
    ]
}
