//! Groups of the consumer protocol (KIP-848).
//!
//! These sequences use the assignor `range`, whose result does not depend on the order of Kafka's
//! maps, and the brokers have a fixed heartbeat interval, which Klamm would otherwise shorten.

use klamm_protocol::ApiKey;
use serde_json::{Value, json};

use crate::comparison::cluster::{CoordinatedId, PARTITIONS, Topic};
use crate::comparison::records::encode;
use crate::comparison::request::Request;
use crate::comparison::session::{Result, Session};

/// A timeout that no sequence reaches.
const TIMEOUT_MS: i64 = 600_000;
const MEMBERS_MAX: usize = 3;

/// A member. It has its own connection, whose client id is its id.
#[derive(Clone)]
struct Member {
    id: String,
    instance: Option<String>,
    epoch: i64,
    /// The last assignment.
    owned: Value,
}

struct Group {
    coordinated: CoordinatedId,
    topics: [Topic; 2],
    members: Vec<Member>,
    /// Number of members so far.
    started: usize,
}

/// Members join, change their topics, restart, commit and leave, in any state of a rebalance.
pub(super) fn members(s: &mut Session) -> Result {
    let mut group = Group::new(s)?;
    for _ in 0..30 {
        if group.members.is_empty() {
            group.add_member(s, None)?;
        }
        let place = s.place(&group.members);
        let member = group.members[place].clone();
        match s.between(0..=9) {
            0 | 1 if group.members.len() < MEMBERS_MAX => {
                let instance = s.one_in(2).then(|| format!("instance-{}", group.started));
                group.add_member(s, instance)?;
            }
            2 => group.remove_member(s, place)?,
            3 => {
                let topics = group.subscription(s);
                group.beat(s, place, json!({"subscribedTopicNames": topics}))?;
            }
            4 => group.offsets(s, &member)?,
            5 => group.beat(s, place, json!({}))?,
            _ => group.beat(s, place, json!({"topicPartitions": member.owned}))?,
        }
        s.call(group.describe())?;
    }
    Ok(())
}

/// Requests that are not valid, or not for this type of group.
pub(super) fn refusals(s: &mut Session) -> Result {
    let mut group = Group::new(s)?;
    s.call(group.describe())?;
    group.add_member(s, Some("instance".to_owned()))?;
    let member = group.members[0].clone();
    let id = &group.coordinated.id;
    let join = group.join(s, "other");
    let beat = group.heartbeat(&member, json!({}));
    let offsets = [json!({"name": group.topics[0].name, "partitions": [{"partitionIndex": 0}]})];
    let requests = vec![
        join.clone().with("memberId", "").version(1),
        join.clone().with("instanceId", " "),
        join.clone().with("rackId", ""),
        join.clone().with("rebalanceTimeoutMs", -1),
        join.clone().with("topicPartitions", Value::Null),
        join.clone().with("subscribedTopicNames", Value::Null),
        join.clone().with("serverAssignor", "sticky"),
        join.clone().with("subscribedTopicRegex", "[").version(1),
        join.clone().with("instanceId", "instance"),
        join.clone().with("memberEpoch", 1),
        join.clone().with("memberEpoch", -1),
        join.clone().with("memberEpoch", -2),
        join.with("memberEpoch", -3),
        beat.clone().with("memberEpoch", member.epoch + 1),
        beat.clone().with("instanceId", "unknown"),
        beat.with("memberId", "other"),
        group.coordinated.describe_group(),
        (group.coordinated).without_id(ApiKey::DeleteGroups, json!({"groupsNames": [id]})),
        (group.coordinated).request(ApiKey::OffsetDelete, json!({"topics": offsets})),
        group.describe(),
    ];
    s.send_as(&member.id, requests).map(drop)
}

/// A heartbeat is repeated after its response was lost.
pub(super) fn lost_response(s: &mut Session) -> Result {
    let mut group = Group::new(s)?;
    group.add_member(s, None)?;
    let member = group.members[0].clone();
    let names = group.names();
    let more = group.heartbeat(&member, json!({"subscribedTopicNames": names}));
    let complete = more.clone().with("topicPartitions", member.owned);
    let complete = complete.with("rebalanceTimeoutMs", TIMEOUT_MS);
    s.send_as(&member.id, vec![more.clone(), complete, more])
        .map(drop)
}

/// A classic group becomes a consumer group, and a classic one again.
pub(super) fn migration(s: &mut Session) -> Result {
    let mut group = Group::new(s)?;
    let name = group.topics[0].name.clone();
    // Version 0 of a subscription and of an assignment, each with one topic and no user data.
    let topic = [&[0, 0, 0, 0, 0, 1, 0, name.len() as u8], name.as_bytes()].concat();
    let subscription = encode(&[&topic[..], &[0xff; 4]].concat());
    let assignment = |partitions: &[u8]| {
        let numbers = [partitions.len() as u8]
            .into_iter()
            .chain(partitions.iter().copied());
        let numbers = numbers.flat_map(|number| [0, 0, 0, number]);
        encode(&[&topic[..], &Vec::from_iter(numbers), &[0xff; 4]].concat())
    };
    for (bytes, alias) in [
        (subscription.clone(), "subscription"),
        (assignment(&[0, 1]), "both"),
        (assignment(&[0]), "first"),
    ] {
        s.aliases.add(bytes.as_str().unwrap_or_default(), alias);
    }
    let join = json!({
        "protocolType": "consumer", "sessionTimeoutMs": TIMEOUT_MS, "rebalanceTimeoutMs": TIMEOUT_MS,
        "protocols": [{"name": "range", "metadata": subscription}],
    });
    let coordinated = group.coordinated.clone();
    // `joined` is the last response to JoinGroup.
    let request = |api, joined: &Value, body: Value| {
        let request = coordinated
            .request(api, body)
            .with("groupInstanceId", "classic");
        request.with("memberId", joined["memberId"].clone())
    };
    let ask = |s: &mut Session, request| Result::Ok(s.send_as("classic", vec![request])?.remove(0));
    let heartbeat = |joined: &Value| {
        request(
            ApiKey::Heartbeat,
            joined,
            json!({"generationId": joined["generationId"]}),
        )
        .since(3)
    };
    let rebalance = |s: &mut Session, joined: &mut Value| {
        *joined = ask(s, request(ApiKey::JoinGroup, joined, join.clone()).since(5))?;
        let both = json!({"memberId": joined["memberId"], "assignment": assignment(&[0, 1])});
        let sync = json!({"generationId": joined["generationId"], "assignments": [both]});
        ask(s, request(ApiKey::SyncGroup, joined, sync).since(3))?;
        ask(s, heartbeat(joined))
    };
    let mut classic = json!({"memberId": ""});
    rebalance(s, &mut classic)?;
    group.add_member(s, None)?;
    for leaves in [false, true] {
        if leaves {
            group.remove_member(s, 0)?;
        }
        ask(s, heartbeat(&classic))?;
        let topics = group.topics[0].offset_to_commit(0, s.between(0..=99), "");
        let commit =
            json!({"generationIdOrMemberEpoch": classic["generationId"], "topics": topics});
        s.send(vec![
            request(ApiKey::OffsetCommit, &classic, commit).since(7),
            group.describe(),
        ])?;
        rebalance(s, &mut classic)?;
        if !leaves {
            group.beat(s, 0, json!({}))?;
        }
        s.send(vec![group.describe(), coordinated.describe_group()])?;
    }
    Ok(())
}

impl Group {
    fn new(s: &mut Session) -> Result<Self> {
        Ok(Self {
            topics: [s.create_topic("a", &[])?, s.create_topic("b", &[])?],
            coordinated: s.group("group")?,
            members: Vec::new(),
            started: 0,
        })
    }

    fn names(&self) -> Vec<&str> {
        self.topics.iter().map(|topic| &*topic.name).collect()
    }

    fn subscription(&self, s: &mut Session) -> Value {
        let names = self.names();
        json!(s.pick(&[&names[..], &names[..1], &names[1..], &[]]))
    }

    fn join(&self, s: &mut Session, id: &str) -> Request {
        let body = json!({
            "memberId": id, "memberEpoch": 0, "rebalanceTimeoutMs": TIMEOUT_MS,
            "rackId": s.pick(&[None, Some("rack")]), "serverAssignor": "range",
            "subscribedTopicNames": self.names()[..1], "topicPartitions": [],
        });
        (self.coordinated).request(ApiKey::ConsumerGroupHeartbeat, body)
    }

    fn add_member(&mut self, s: &mut Session, instance: Option<String>) -> Result {
        self.started += 1;
        let id = format!("member-{:02}", self.started);
        let body = self.join(s, &id).body;
        self.members.push(Member {
            id,
            instance,
            epoch: 0,
            owned: json!([]),
        });
        self.beat(s, self.members.len() - 1, body)
    }

    /// A static member may leave for a restart instead.
    fn remove_member(&mut self, s: &mut Session, place: usize) -> Result {
        let instance = self.members[place].instance.clone();
        let returns = instance.is_some() && !s.one_in(3);
        self.members[place].epoch = if returns { -2 } else { -1 };
        self.beat(s, place, json!({}))?;
        let old = self.members.remove(place);
        if returns {
            s.call(self.describe())?;
            self.add_member(s, instance)?;
            s.send_as(&old.id, vec![self.heartbeat(&old, json!({}))])?;
        }
        Ok(())
    }

    fn heartbeat(&self, member: &Member, body: Value) -> Request {
        (self.coordinated)
            .request(ApiKey::ConsumerGroupHeartbeat, body)
            .with("memberId", &*member.id)
            .with("memberEpoch", member.epoch)
            .with("instanceId", member.instance.clone())
    }

    fn beat(&mut self, s: &mut Session, place: usize, body: Value) -> Result {
        let request = self.heartbeat(&self.members[place], body);
        let member = &mut self.members[place];
        let response = s.send_as(&member.id, vec![request])?.remove(0);
        member.epoch = response["memberEpoch"].as_i64().unwrap_or_default();
        if let Some(assigned) = response["assignment"].get("topicPartitions") {
            member.owned = assigned.clone();
        }
        Ok(())
    }

    /// Commits with the current epoch or another one, and fetches the offsets.
    fn offsets(&self, s: &mut Session, member: &Member) -> Result {
        let topic = s.pick(&self.topics);
        let partition = s.pick(&PARTITIONS);
        let body = json!({
            "memberId": s.pick(&[&*member.id, &member.id, &member.id, "unknown"]),
            "generationIdOrMemberEpoch": member.epoch + s.between(-2..=1),
            "topics": topic.offset_to_commit(partition, s.between(0..=99), ""),
        });
        let commit = self.coordinated.request(ApiKey::OffsetCommit, body);
        let mut fetch = self.coordinated.fetch_offsets(&topic).since(9);
        fetch.body["groups"][0]["memberId"] = json!(member.id);
        fetch.body["groups"][0]["memberEpoch"] = json!(member.epoch + s.between(0..=1));
        s.send_as(&member.id, vec![commit.since(8), fetch])
            .map(drop)
    }

    fn describe(&self) -> Request {
        let body = json!({"groupIds": [self.coordinated.id]});
        (self.coordinated).without_id(ApiKey::ConsumerGroupDescribe, body)
    }
}
