//! Classic consumer groups: their members, and their offsets.

use klamm_protocol::{ApiKey, ErrorCode};
use serde_json::{Value, json};

use crate::comparison::cluster::{CoordinatedId, PARTITIONS, Topic};
use crate::comparison::producer::{Kind, Producer};
use crate::comparison::records::encode;
use crate::comparison::request::{Request, first, has_error, number};
use crate::comparison::session::{Result, Session};

/// A timeout that no sequence reaches.
const TIMEOUT_MS: i64 = 600_000;
const MEMBERS_MAX: usize = 3;
/// The first version of JoinGroup with static members.
const STATIC_FROM: i16 = 5;

/// A member. It has its own connection, whose client id is its name.
#[derive(Clone)]
struct Member {
    name: String,
    /// Empty until the member has joined.
    id: String,
    is_static: bool,
}

/// A group as its members see it. The first member is the leader.
struct Group {
    coordinated: CoordinatedId,
    topic: Topic,
    subscription: Value,
    members: Vec<Member>,
    generation: i64,
    /// Number of members so far.
    started: usize,
}

/// Members join, leave, restart and commit. Several of their requests are in one write.
pub(super) fn members(s: &mut Session) -> Result {
    let topic = s.create_topic("a", &[])?;
    // Version 0 of a consumer's subscription, with one topic and no user data.
    let name = topic.name.as_bytes();
    let subscription =
        encode(&[&[0, 0, 0, 0, 0, 1, 0, name.len() as u8], name, &[0xff; 4]].concat());
    s.aliases
        .add(subscription.as_str().unwrap_or_default(), "subscription");
    let mut group = Group {
        topic,
        subscription,
        coordinated: s.group("group")?,
        members: Vec::new(),
        generation: 0,
        started: 0,
    };
    for _ in 0..14 {
        if group.members.is_empty() {
            group.add_member(s)?;
        }
        let place = s.place(&group.members);
        let member = group.members[place].clone();
        let count = group.members.len();
        match s.between(0..=6) {
            0 | 1 if count < MEMBERS_MAX => group.add_member(s)?,
            // Which of several members succeeds a leader is arbitrary.
            2 if place > 0 || count <= 2 => group.remove_member(s, place)?,
            3 | 4 if member.is_static => group.restart(s, place)?,
            3 if place == 0 => group.rebalance(s, Some(0))?,
            // A follower that has lost the response gets it again.
            3 => drop(s.send_as(&member.name, vec![group.join(&member), group.sync(&member)])?),
            5 => group.commit_in_transaction(s, &member)?,
            _ => group.refused_requests(s, &member)?,
        }
        let coordinated = &group.coordinated;
        s.send(vec![
            coordinated.describe_group(),
            coordinated.fetch_offsets(&group.topic),
        ])?;
    }
    Ok(())
}

impl Group {
    fn add_member(&mut self, s: &mut Session) -> Result {
        self.started += 1;
        let mut member = Member {
            name: format!("member-{}", self.started),
            id: String::new(),
            is_static: s.one_in(3),
        };
        if !member.is_static && !s.one_in(3) {
            // Since version 4, the first response only has the member's id.
            let responses = s.send_as(&member.name, vec![self.join(&member).since(4)])?;
            member.id = text(&responses[0], "memberId");
        }
        self.members.push(member);
        self.rebalance(s, Some(self.members.len() - 1))
    }

    fn remove_member(&mut self, s: &mut Session, place: usize) -> Result {
        let member = self.members.remove(place);
        let members = [json!({"memberId": member.id, "groupInstanceId": member.instance()})];
        let body = json!({"memberId": member.id, "members": members});
        let leave = self.coordinated.request(ApiKey::LeaveGroup, body);
        let write = vec![
            self.commit(s, &member),
            leave.clone(),
            self.commit(s, &member),
            leave,
        ];
        s.send_as(&member.name, write)?;
        match self.members.is_empty() {
            true => Ok(()),
            false => self.rebalance(s, None),
        }
    }

    /// A static member starts again, and fences its predecessor without a rebalance.
    fn restart(&mut self, s: &mut Session, place: usize) -> Result {
        let old = self.members[place].clone();
        self.members[place].id.clear();
        let joined = s.send_as(&old.name, vec![self.join(&self.members[place])])?;
        self.members[place].id = text(&joined[0], "memberId");
        let new = &self.members[place];
        let write = vec![self.sync(new), self.commit(s, new)];
        s.send_as(&new.name, write)?;
        let write = vec![
            self.heartbeat(&old),
            self.commit(s, &old),
            self.sync(&old),
            self.join(&old),
        ];
        s.send_as("predecessor", write).map(drop)
    }

    /// Runs a rebalance that has begun, or that the member at `cause` begins by joining.
    fn rebalance(&mut self, s: &mut Session, cause: Option<usize>) -> Result {
        let mut joins = Vec::new();
        let others = (0..self.members.len()).filter(|place| Some(*place) != cause);
        for place in cause.into_iter().chain(others) {
            let member = &self.members[place];
            let mut join = self.join(member);
            if member.id.is_empty() && !member.is_static {
                join = join.until(3);
            }
            if Some(place) != cause {
                let is_begun =
                    |response: &Value| has_error(response, &[ErrorCode::RebalanceInProgress]);
                s.poll(&self.heartbeat(member), is_begun)?;
                let write = vec![
                    self.heartbeat(member),
                    self.commit(s, member),
                    self.sync(member),
                ];
                s.send_as(&member.name, write)?;
            }
            joins.push((place, s.begin(&member.name, vec![join])?));
        }
        for (place, pending) in joins {
            let joined = s.finish(pending)?.remove(0);
            self.members[place].id = text(&joined, "memberId");
            self.generation = number(&joined, "generationId");
        }
        if s.one_in(2) {
            let member = s.pick(&self.members);
            let write = vec![
                self.heartbeat(&member),
                self.commit(s, &member),
                self.coordinated.describe_group(),
            ];
            s.send_as(&member.name, write)?;
        }
        self.synchronize(s)
    }

    /// The followers wait for the leader's assignment. Each member commits right behind its request.
    fn synchronize(&self, s: &mut Session) -> Result {
        let mut syncs = Vec::new();
        // The same offset, because the order of the members' commits is arbitrary.
        let topics = self.topic.offset_to_commit(0, self.generation, "");
        for member in self.members.iter().rev() {
            let commit = self.commit(s, member).with("topics", topics.clone());
            let write = vec![self.sync(member), commit, self.heartbeat(member)];
            syncs.push(s.begin(&member.name, write)?);
        }
        syncs
            .into_iter()
            .try_for_each(|sync| s.finish(sync).map(drop))
    }

    /// A transactional producer commits for a member, in the current or the previous generation.
    fn commit_in_transaction(&self, s: &mut Session, member: &Member) -> Result {
        let kind = s.pick(&[Kind::Protocol1, Kind::Protocol2]);
        let alias = format!("producer-{}", s.between(0..=999));
        let mut producer = Producer::start(s, kind, &alias, &self.topic)?;
        let topics = self.topic.offset_to_commit(1, s.between(100..=199), "");
        let mut write = producer.commit_offset(&self.coordinated, topics);
        let commit = write
            .pop()
            .expect("the last request is the commit")
            .since(3);
        let commit = commit.with(
            "generationIdOrMemberEpoch",
            self.generation - s.between(0..=1),
        );
        let id = s.pick(&[&*member.id, &member.id, "unknown"]);
        write.push(
            commit
                .with("memberId", id)
                .with("groupInstanceId", member.instance()),
        );
        write.push(producer.end(true));
        producer.send(s, write).map(drop)
    }

    /// Requests that a group with members refuses.
    fn refused_requests(&self, s: &mut Session, member: &Member) -> Result {
        let stranger = Member {
            name: "stranger".to_owned(),
            id: "unknown".to_owned(),
            is_static: false,
        };
        let newcomer = self.join(&stranger).with("memberId", "");
        let all = [
            self.heartbeat(member)
                .with("generationId", self.generation - 1),
            self.sync(member).with("generationId", self.generation + 1),
            self.commit(s, member)
                .with("generationIdOrMemberEpoch", self.generation - 1),
            self.heartbeat(&stranger),
            self.commit(s, &stranger),
            self.join(&stranger),
            newcomer.clone().with("protocolType", "connect"),
            newcomer
                .clone()
                .with("protocols", json!([{"name": "other", "metadata": ""}])),
            newcomer.with("sessionTimeoutMs", 1),
            self.coordinated.commit(&self.topic, 0, 0),
            delete_group(&self.coordinated),
            delete_offset(&self.coordinated, &self.topic, 0),
        ];
        let write = (0..6).map(|_| s.pick(&all)).collect();
        s.send_as(&member.name, write).map(drop)
    }

    /// A member's request. `static_from` is the first version with static members.
    fn request(&self, api: ApiKey, member: &Member, static_from: i16, body: Value) -> Request {
        let request = self
            .coordinated
            .request(api, body)
            .with("memberId", &*member.id);
        let request = request.with("groupInstanceId", member.instance());
        request.since(if member.is_static { static_from } else { 0 })
    }

    fn join(&self, member: &Member) -> Request {
        let body = json!({
            "sessionTimeoutMs": TIMEOUT_MS, "rebalanceTimeoutMs": TIMEOUT_MS, "protocolType": "consumer",
            "protocols": [{"name": "range", "metadata": self.subscription}],
        });
        self.request(ApiKey::JoinGroup, member, STATIC_FROM, body)
    }

    fn sync(&self, member: &Member) -> Request {
        let is_leader = member.id == self.members[0].id;
        let assigned = self
            .members
            .iter()
            .filter(|member| is_leader && !member.id.is_empty());
        let assignment = |member: &Member| format!("{} in {}", member.name, self.generation);
        let assignments =
            assigned.map(|member| json!({"memberId": member.id, "assignment": assignment(member)}));
        let body = json!({
            "generationId": self.generation, "protocolType": "consumer", "protocolName": "range",
            "assignments": assignments.collect::<Value>(),
        });
        self.request(ApiKey::SyncGroup, member, 3, body)
    }

    fn heartbeat(&self, member: &Member) -> Request {
        let body = json!({"generationId": self.generation});
        self.request(ApiKey::Heartbeat, member, 3, body)
    }

    fn commit(&self, s: &mut Session, member: &Member) -> Request {
        let partition = s.pick(&PARTITIONS);
        let offset = s.between(0..=99);
        let topics = self.topic.offset_to_commit(partition, offset, &member.name);
        let body = json!({"generationIdOrMemberEpoch": self.generation, "topics": topics});
        self.request(ApiKey::OffsetCommit, member, 7, body)
    }
}

impl Member {
    fn instance(&self) -> Option<&str> {
        self.is_static.then_some(&self.name)
    }
}

fn text(response: &Value, field: &str) -> String {
    let text = first(response, field).as_str();
    text.unwrap_or_default().to_owned()
}

fn delete_group(group: &CoordinatedId) -> Request {
    Request::new(
        ApiKey::DeleteGroups,
        group.port,
        json!({"groupsNames": [group.id]}),
    )
}

fn delete_offset(group: &CoordinatedId, topic: &Topic, partition: i64) -> Request {
    let topics = [json!({"name": topic.name, "partitions": [{"partitionIndex": partition}]})];
    group.request(ApiKey::OffsetDelete, json!({"topics": topics}))
}

/// A group without members: commits, reads and deletions in one write.
pub(super) fn offsets(s: &mut Session) -> Result {
    let topics = [s.create_topic("a", &[])?, s.create_topic("b", &[])?];
    let group = s.group("group")?;
    for _ in 0..12 {
        let request = |_| {
            let topic = s.pick(&topics);
            let partition = s.pick(&[0, 0, 1, 1, 7]);
            let commit = group.commit(&topic, partition, s.between(-1..=99));
            match s.between(0..=11) {
                0 => delete_group(&group),
                1 => delete_offset(&group, &topic, partition),
                2 => group.describe_group(),
                3 | 4 => group.fetch_offsets(&topic),
                5 => group.fetch_all_offsets(),
                6 => commit
                    .with("generationIdOrMemberEpoch", 1)
                    .with("memberId", "unknown"),
                7 => {
                    let mut topics = topic.offset_to_commit(partition, 5, "metadata");
                    topics[0]["partitions"][0]["committedLeaderEpoch"] = 3.into();
                    commit.with("topics", topics)
                }
                _ => commit,
            }
        };
        let write = (0..5).map(request).collect();
        s.send(write)?;
    }
    let commit = group.commit(&topics[0], 0, 1);
    let too_large = topics[0].offset_to_commit(0, 2, &"m".repeat(4097));
    let refused = commit.clone().with("topics", too_large);
    s.send(vec![commit, refused.clone(), group.fetch_all_offsets()])?;
    s.send(vec![delete_group(&group), refused, delete_group(&group)])?;
    Ok(())
}
