//! Share groups (KIP-932).
//!
//! Kafka prepares a group's partitions in the background, so epochs and the first responses depend on
//! time. These sequences compare what follows.

use klamm_protocol::ApiKey;
use serde_json::{Value, json};

use crate::comparison::cluster::{CoordinatedId, Topic};
use crate::comparison::request::{Request, elements, first, is_ok, number};
use crate::comparison::session::{Result, SHORT_WAIT_MS, Session};
use crate::comparison::transcript::merged;

const GROUP_RESOURCE: i8 = 32;
const MEMBERS: [&str; 2] = ["first", "second"];

/// A group that reads partition 0 of a topic. Each member has its own connection.
struct Group {
    coordinated: CoordinatedId,
    topic: Topic,
    /// The epoch of each member's next request.
    epochs: [i64; 2],
}

/// Two members fetch, and give verdicts about their own records and those of the other.
pub(super) fn acknowledgements(s: &mut Session) -> Result {
    let mut group = Group::new(s)?;
    let mut held: [Vec<Value>; 2] = Default::default();
    for _ in 0..25 {
        let member = s.place(&MEMBERS);
        if s.one_in(2) {
            let batch = s.contents().plain();
            s.call(group.topic.produce(&[(0, batch)]))?;
        }
        let owner = if s.one_in(8) { 1 - member } else { member };
        let Some(range) = held[owner].last().cloned().filter(|_| !s.one_in(3)) else {
            let fetch = group.fetch(member, json!([]));
            let response = s.send_as(MEMBERS[member], vec![fetch])?.remove(0);
            held[member].extend(merged(first(&response, "acquiredRecords")));
            continue;
        };
        // From the third delivery on, records are handed out in smaller parts, which differ.
        let types = if range["deliveryCount"] == 1 {
            &[1, 2, 3][..]
        } else {
            &[1, 3]
        };
        let offsets = number(&range, "firstOffset")..=number(&range, "lastOffset");
        let count = if s.one_in(2) { 1 } else { offsets.count() };
        let mut batch =
            json!({"firstOffset": range["firstOffset"], "lastOffset": range["lastOffset"]});
        batch["acknowledgeTypes"] = (0..count).map(|_| json!(s.pick(types))).collect();
        s.send_as(
            MEMBERS[member],
            vec![group.acknowledge(member, json!([batch]))],
        )?;
        held[owner].pop_if(|_| owner == member);
    }
    Ok(())
}

/// Requests that are not valid, or not for this type of group.
pub(super) fn refusals(s: &mut Session) -> Result {
    let mut group = Group::new(s)?;
    let batch = s.contents().plain();
    s.call(group.topic.produce(&[(0, batch)]))?;
    let verdict = |first: i64, last: i64, types: &[i8]| json!({"firstOffset": first, "lastOffset": last, "acknowledgeTypes": types});
    s.send_as(MEMBERS[0], vec![group.fetch(0, json!([]))])?;
    let mut requests = Vec::new();
    for batches in [
        vec![verdict(1, 0, &[1])],
        vec![verdict(0, 0, &[])],
        vec![verdict(0, 0, &[1, 1])],
        vec![verdict(0, 0, &[5])],
        vec![verdict(0, 0, &[4])],
        vec![verdict(1, 1, &[1]), verdict(0, 0, &[1])],
        vec![verdict(50, 51, &[1])],
    ] {
        requests.push(group.acknowledge(0, json!(batches)));
    }
    let renewal = group.acknowledge(0, json!([verdict(0, 0, &[4])]));
    requests.push(renewal.with("isRenewAck", true).version(2));
    let fetch = group.fetch(1, json!([verdict(0, 0, &[1])]));
    let acknowledge = group.acknowledge(1, json!([]));
    let id = &group.coordinated.id;
    let named = [json!({"topicName": group.topic.name, "partitions": [{"partitionIndex": 0}]})];
    let ask = |api, body| group.coordinated.request(api, body);
    let join = group.join();
    requests.extend([
        fetch.clone().with("shareSessionEpoch", 0),
        fetch.clone().with("shareSessionEpoch", 99),
        fetch.clone().with("memberId", "unknown"),
        fetch.clone().with("memberId", ""),
        fetch.with("isRenewAck", true).version(2),
        acknowledge.clone().with("shareSessionEpoch", 0),
        acknowledge.clone().with("shareSessionEpoch", 99),
        acknowledge
            .with("shareSessionEpoch", -1)
            .with("memberId", "unknown"),
        join.clone().with("memberId", ""),
        join.clone().with("subscribedTopicNames", json!([])),
        join.clone().with("memberEpoch", 99),
        join.with("memberEpoch", 1).with("memberId", "unknown"),
        group.coordinated.describe_group(),
        group.coordinated.fetch_offsets(&group.topic).since(8),
        group
            .coordinated
            .without_id(ApiKey::ConsumerGroupDescribe, json!({"groupIds": [id]})),
        group
            .coordinated
            .without_id(ApiKey::StreamsGroupDescribe, json!({"groupIds": [id]})),
        group
            .coordinated
            .without_id(ApiKey::DeleteGroups, json!({"groupsNames": [id]})),
        ask(ApiKey::AlterShareGroupOffsets, json!({"topics": named})),
        ask(
            ApiKey::DeleteShareGroupOffsets,
            json!({"topics": [{"topicName": group.topic.name}]}),
        ),
    ]);
    s.send_as(MEMBERS[0], requests).map(drop)
}

/// An administrator moves an empty group, and deletes its offsets.
pub(super) fn offsets(s: &mut Session) -> Result {
    let topic = s.create_topic("a", &[])?;
    let group = s.group("group")?;
    let batches = [s.contents().plain(), s.contents().plain()];
    s.send(batches.map(|batch| topic.produce(&[(0, batch)])).to_vec())?;
    let missing = json!({"topicName": "missing", "partitions": [{"partitionIndex": 0}]});
    let start = json!({"partitionIndex": 0, "startOffset": s.between(0..=2)});
    let topics = json!({"topics": [{"topicName": topic.name, "partitions": [start]}]});
    let asked =
        [json!({"groupId": group.id, "topics": [{"topicName": topic.name, "partitions": [0]}]})];
    let describe = group.without_id(ApiKey::DescribeShareGroupOffsets, json!({"groups": asked}));
    let delete = group.request(
        ApiKey::DeleteShareGroupOffsets,
        json!({"topics": [{"topicName": topic.name}]}),
    );
    let alter = group.request(ApiKey::AlterShareGroupOffsets, topics);
    s.send(vec![
        group.without_id(ApiKey::ShareGroupDescribe, json!({"groupIds": [group.id]})),
        delete.clone(),
    ])?;
    // The first such request makes Kafka create the topic for the states.
    s.poll(&alter, is_ok)?;
    s.send(vec![
        alter.clone(),
        describe,
        alter.with("topics", json!([missing])),
        delete.clone(),
        delete,
    ])
    .map(drop)
}

impl Group {
    /// Creates a group whose members have sessions.
    fn new(s: &mut Session) -> Result<Self> {
        let mut group = Self {
            topic: s.create_topic("a", &[])?,
            coordinated: s.group("group")?,
            epochs: [0; 2],
        };
        let configs = [json!({"name": "share.auto.offset.reset", "value": "earliest"})];
        let resources = [
            json!({"resourceType": GROUP_RESOURCE, "resourceName": group.coordinated.id, "configs": configs}),
        ];
        s.call(group.coordinated.without_id(
            ApiKey::IncrementalAlterConfigs,
            json!({"resources": resources}),
        ))?;
        s.poll(&group.join(), |response| {
            !elements(response, "partitions").is_empty()
        })?;
        for (member, name) in MEMBERS.into_iter().enumerate() {
            let response = s.send_as(name, vec![group.fetch(member, json!([]))])?;
            // Kafka leaves the partition out if the wait ends before it has read the group's state.
            if member == 0 && elements(&response[0], "partitions").is_empty() {
                s.note_disturbance();
            }
        }
        Ok(group)
    }

    fn join(&self) -> Request {
        let body = json!({"memberId": MEMBERS[0], "subscribedTopicNames": [self.topic.name]});
        self.coordinated.request(ApiKey::ShareGroupHeartbeat, body)
    }

    fn fetch(&mut self, member: usize, batches: Value) -> Request {
        let request = self.request(ApiKey::ShareFetch, member, batches);
        request
            .with("maxWaitMs", SHORT_WAIT_MS)
            .with("minBytes", 1)
            .with("maxRecords", 100)
            .with("batchSize", 100)
    }

    fn acknowledge(&mut self, member: usize, batches: Value) -> Request {
        self.request(ApiKey::ShareAcknowledge, member, batches)
    }

    fn request(&mut self, api: ApiKey, member: usize, batches: Value) -> Request {
        self.epochs[member] += 1;
        let partitions = [json!({"partitionIndex": 0, "acknowledgementBatches": batches})];
        let body = json!({
            "groupId": self.coordinated.id, "memberId": MEMBERS[member],
            "shareSessionEpoch": self.epochs[member] - 1,
            "topics": [{"topicId": self.topic.id, "partitions": partitions}],
        });
        self.topic.request(api, body)
    }
}
