//! Members of both protocols join, leave, die, and lose requests and replies, while topics change,
//! appends fail and the coordinator restarts. In any such schedule:
//! - No two members read the same partition.
//! - A member that keeps its session is never fenced.
//! - The group that is loaded from the log, compacted or not, is the group in memory.
//! - Afterwards the group becomes stable, and every partition has a reader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klamm_coordinator::record::embedded::{Assignment, Subscription};
use klamm_coordinator::record::modern::{Partition, Partitions};
use klamm_coordinator::reply::{JoinResult, Membership};
use klamm_coordinator::request::{
    ConsumerHeartbeat, Heartbeat, Join, Leave, LeavingMember, MemberHeartbeat, Protocol, Sync,
};
use klamm_coordinator::{
    AppendError, Config, ConnectionId, Epoch, GroupError, GroupState, Notice, Reply, Request, Token,
};
use proptest::prelude::*;

use crate::catalog::id_of;
use crate::consumers::{assignment, request, subscription, unchanged};
use crate::world::{Entry, World};

const CLIENTS: usize = 4;
const SUBSCRIPTIONS: [&str; 3] = ["t", "tu", "u"];

#[derive(Clone, Debug)]
enum Step {
    /// A client sends its next request, or takes its reply.
    Act(usize),
    /// A client applies the assignment that it has received.
    Apply(usize),
    /// A client gives up on its request, and repeats it on a new connection.
    TimeOut(usize),
    /// A copy of a client's earlier heartbeat arrives on a connection that it has closed.
    Late(usize),
    Subscribe(usize, usize),
    /// A client is replaced by another one, which may use the classic protocol.
    Replace {
        client: usize,
        leaves: bool,
        is_classic: bool,
    },
    Resize(&'static str, i32),
    Advance(u64),
    Hold,
    Settle,
    RefuseLast,
    Release,
    Restart,
}

fn step(classic_share: f64) -> impl Strategy<Value = Step> {
    let client = 0..CLIENTS;
    let is_classic = proptest::bool::weighted(classic_share);
    prop_oneof![
        40 => client.clone().prop_map(Step::Act),
        12 => client.clone().prop_map(Step::Apply),
        4 => client.clone().prop_map(Step::TimeOut),
        2 => client.clone().prop_map(Step::Late),
        1 => (client.clone(), 0..SUBSCRIPTIONS.len()).prop_map(|(it, new)| Step::Subscribe(it, new)),
        3 => (client, any::<bool>(), is_classic)
            .prop_map(|(client, leaves, is_classic)| Step::Replace { client, leaves, is_classic }),
        1 => (proptest::sample::select(&["t", "u"][..]), 1..8).prop_map(|(it, to)| Step::Resize(it, to)),
        6 => (0..3_000u64).prop_map(Step::Advance),
        1 => Just(Step::Advance(30_000)),
        1 => Just(Step::Hold),
        3 => Just(Step::Settle),
        1 => Just(Step::RefuseLast),
        3 => Just(Step::Release),
        1 => Just(Step::Restart),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn members_of_the_consumer_protocol_never_share_a_partition(
        steps in proptest::collection::vec(step(0.0), 1..300),
    ) {
        Scene::new().run(steps);
    }

    #[test]
    fn members_of_both_protocols_never_share_a_partition(
        steps in proptest::collection::vec(step(0.6), 1..300),
    ) {
        Scene::new().run(steps);
    }
}

/// A client. Like librdkafka, it sends only the fields that have changed, and repeats a request
/// unchanged. A classic one is eager: it gives up all partitions before it joins.
#[derive(Debug, Default)]
struct Client {
    id: String,
    is_classic: bool,
    epoch: i32,
    connection: u64,
    topics: &'static str,
    has_new_topics: bool,
    reading: Partitions,
    /// The assignment that the client has yet to apply.
    received: Option<Partitions>,
    has_to_report: bool,
    /// The next request, if it is not a heartbeat, or has to be repeated.
    next: Option<Request>,
    waiting: Option<(Token, Request)>,
    abandoned: Option<Request>,
    /// Whether the coordinator may have removed the member, which then reads on until it is told.
    is_expired: bool,
}

struct Scene {
    world: World,
    clients: Vec<Client>,
    replies: BTreeMap<Token, Reply>,
    /// Numbers clients and connections.
    counter: u64,
}

impl Scene {
    fn new() -> Self {
        let mut world = World::new(Config::default());
        world.change_topics(|topics| topics.counts = [("t".into(), 4), ("u".into(), 3)].into());
        let mut scene = Self {
            world,
            clients: Vec::new(),
            replies: BTreeMap::new(),
            counter: 0,
        };
        scene.clients = (0..CLIENTS).map(|_| scene.client(false)).collect();
        scene
    }

    fn client(&mut self, is_classic: bool) -> Client {
        self.counter += 1;
        let mut client = Client {
            id: format!("m{}", self.counter),
            is_classic,
            connection: self.counter,
            topics: SUBSCRIPTIONS[1],
            ..Client::default()
        };
        if is_classic {
            client.id.clear();
            client.next = Some(client.join());
        }
        client
    }

    fn run(mut self, steps: Vec<Step>) {
        steps.into_iter().for_each(|step| self.step(step));
        self.step(Step::Release);
        // Long enough for the sessions of dead members, and for a classic rebalance after that.
        for _ in 0..150 {
            for client in 0..CLIENTS {
                let steps = [Step::Act(client), Step::Act(client), Step::Apply(client)];
                steps.into_iter().for_each(|step| self.perform(step));
            }
            self.perform(Step::Advance(1_000));
        }
        self.check_log();
        let listed = self.world.coordinator.list_groups(&[], &[]);
        assert_eq!(listed[0].state, GroupState::Stable);
        let topics = self.clients.iter().flat_map(|one| one.topics.chars());
        let wanted = topics.map(String::from).flat_map(|topic| {
            (0..self.world.topics.counts[&topic]).map(move |number| (id_of(&topic), number))
        });
        let read = self.clients.iter().flat_map(|one| one.reading.clone());
        assert_eq!(Partitions::from_iter(read), wanted.collect());
    }

    fn step(&mut self, step: Step) {
        let is_checked = matches!(step, Step::Advance(_) | Step::Release);
        self.perform(step);
        if is_checked {
            self.check_log();
        }
    }

    fn perform(&mut self, step: Step) {
        match step {
            Step::Act(client) => self.act(client),
            Step::Apply(client) => self.clients[client].apply(),
            Step::TimeOut(client) => self.reconnect(client),
            Step::Late(client) => self.send_late_copy(client),
            Step::Subscribe(client, topics) => {
                let client = &mut self.clients[client];
                if !client.is_classic {
                    client.topics = SUBSCRIPTIONS[topics];
                    client.has_new_topics = true;
                }
            }
            Step::Replace {
                client,
                leaves,
                is_classic,
            } => {
                let new = self.client(is_classic);
                let old = std::mem::replace(&mut self.clients[client], new);
                if leaves {
                    self.world.request(old.leave());
                }
            }
            Step::Resize(topic, count) => self.world.change_topics(|topics| {
                // The classic leader of this test does not watch the metadata.
                if self.clients.iter().all(|one| !one.is_classic) {
                    topics.resize(topic, count.max(topics.counts[topic]));
                }
            }),
            Step::Advance(millis) => self.world.advance(Duration::from_millis(millis)),
            Step::Hold => self.world.holding = true,
            Step::Settle => drop(self.world.settle_next(Ok(()))),
            Step::RefuseLast => self.world.refuse_last(AppendError::NotAvailable),
            Step::Release => {
                self.world.holding = false;
                self.world.settle_next(Ok(()));
            }
            Step::Restart => {
                self.world.restart();
                (0..CLIENTS).for_each(|client| self.reconnect(client));
            }
        }
        self.replies.extend(self.world.replies.drain(..));
        for notice in self.world.notices.drain(..) {
            if let Notice::MemberTimedOut { member, .. } = notice {
                let clients = self.clients.iter_mut();
                let mut expired = clients.filter(|one| one.id == member.as_str());
                expired
                    .next()
                    .into_iter()
                    .for_each(|one| one.is_expired = true);
            }
        }
        let live = self.clients.iter().filter(|one| !one.is_expired);
        let read: Vec<_> = live.flat_map(|one| &one.reading).collect();
        assert_eq!(
            BTreeSet::from_iter(&read).len(),
            read.len(),
            "{:#?}",
            self.clients
        );
    }

    fn act(&mut self, place: usize) {
        let client = &mut self.clients[place];
        let Some((token, sent)) = client.waiting.take() else {
            let mut next = client.next.take().unwrap_or_else(|| client.heartbeat());
            if let Request::ConsumerHeartbeat(mut heartbeat) = next {
                heartbeat.member.connection = ConnectionId(client.connection);
                next = request(&self.world, *heartbeat);
            }
            client.waiting = Some((self.world.request(next.clone()), next));
            return;
        };
        match self.replies.remove(&token) {
            Some(reply) => client.take(reply, sent, &self.world.topics.counts),
            None => client.waiting = Some((token, sent)),
        }
    }

    fn reconnect(&mut self, place: usize) {
        self.counter += 1;
        let client = &mut self.clients[place];
        client.connection = self.counter;
        if let Some((_, sent)) = client.waiting.take() {
            client.abandoned = Some(sent.clone());
            client.next = Some(sent);
        }
    }

    /// The copy arrives after the repetition, at the coordinator that has received that.
    fn send_late_copy(&mut self, place: usize) {
        let client = &mut self.clients[place];
        let is_repeated = client.next.is_none() && !client.is_expired;
        if let Some(Request::ConsumerHeartbeat(copy)) = client.abandoned.take()
            && is_repeated
            && client.waiting.is_some()
        {
            self.world.request(Request::ConsumerHeartbeat(copy));
        }
    }

    fn check_log(&mut self) {
        // An administrator's request makes the group write what it has failed to.
        let members = Vec::new();
        let group_id = "g".to_owned();
        self.world
            .request(Request::Leave(Leave { group_id, members }));
        let world = &self.world;
        let live = world.coordinator.describe_consumer_group("g");
        if live.is_err() || world.under_way().next().is_some() {
            return;
        }
        let latest = world
            .log
            .iter()
            .enumerate()
            .map(|(index, entry)| match entry {
                Entry::Record { record, .. } => (&record.key, record.value.as_ref().map(|_| index)),
                Entry::Marker { .. } => unreachable!("there are no transactions"),
            });
        let latest: BTreeMap<_, _> = latest.collect();
        let compacted: BTreeSet<usize> = latest.into_values().flatten().collect();
        for loaded in [
            world.reloaded(0..world.log.len()),
            world.reloaded(compacted.into_iter()),
        ] {
            assert_eq!(loaded.describe_consumer_group("g"), live);
        }
    }
}

impl Client {
    fn heartbeat(&mut self) -> Request {
        let group_id = "g".to_owned();
        let member_id = self.id.clone();
        if self.is_classic {
            return Request::Heartbeat(Heartbeat {
                group_id,
                member_id,
                generation: self.epoch,
                instance_id: None,
            });
        }
        let joins = self.epoch == 0;
        let has_topics = std::mem::take(&mut self.has_new_topics) || joins;
        let has_owned = std::mem::take(&mut self.has_to_report) || joins;
        // What the client is about to take counts as owned.
        let owned = self.reading.iter().chain(self.received.iter().flatten());
        let member = MemberHeartbeat {
            rebalance_timeout_ms: joins.then_some(40_000),
            owned: has_owned.then(|| owned.copied().collect()),
            ..MemberHeartbeat::new(&group_id, &member_id, Epoch(self.epoch))
        };
        Request::ConsumerHeartbeat(Box::new(ConsumerHeartbeat {
            topics: has_topics.then(|| self.topics.chars().map(String::from).collect()),
            ..unchanged(member)
        }))
    }

    fn join(&mut self) -> Request {
        self.reading.clear();
        Request::Join(Join {
            group_id: "g".to_owned(),
            member_id: self.id.clone(),
            client_id: "c".to_owned(),
            session_timeout_ms: 45_000,
            rebalance_timeout_ms: 40_000,
            protocol_type: "consumer".to_owned(),
            protocols: vec![Protocol {
                name: "range".to_owned(),
                metadata: subscription(self.topics, &self.reading),
            }],
            requires_member_id: true,
            ..Join::default()
        })
    }

    fn leave(&self) -> Request {
        let group_id = "g".to_owned();
        let member_id = self.id.clone();
        if self.is_classic {
            let instance_id = None;
            let members = vec![LeavingMember {
                member_id,
                instance_id,
            }];
            return Request::Leave(Leave { group_id, members });
        }
        Request::ConsumerHeartbeat(Box::new(unchanged(MemberHeartbeat {
            connection: ConnectionId(self.connection),
            ..MemberHeartbeat::new(&group_id, &member_id, Epoch::LEAVE)
        })))
    }

    fn apply(&mut self) {
        if let Some(received) = self.received.take() {
            self.reading = received;
            self.has_to_report = true;
        }
    }

    fn take(&mut self, reply: Reply, sent: Request, topics: &BTreeMap<String, i32>) {
        let error = match reply {
            Reply::MemberHeartbeat(Ok(membership)) => return self.accept(membership),
            Reply::Join(Ok(joined)) => return self.sync(&joined, topics),
            Reply::Sync(Ok(synced)) => {
                let named = Assignment::decode(&synced.assignment).map(|one| one.partitions);
                let named = named.unwrap_or_default().into_iter();
                let each = |(topic, all): (String, Vec<i32>)| {
                    all.into_iter().map(move |one| (id_of(&topic), one))
                };
                return self.reading = named.flat_map(each).collect();
            }
            Reply::Heartbeat(Ok(())) => return,
            Reply::MemberHeartbeat(Err(refusal)) => refusal.error,
            Reply::Join(Err(refused)) if refused.error == GroupError::MemberIdRequired => {
                self.id = refused.member_id;
                self.is_expired = false;
                GroupError::RebalanceInProgress
            }
            Reply::Join(Err(refused)) => refused.error,
            Reply::Sync(Err(error)) | Reply::Heartbeat(Err(error)) => error,
            other => panic!("{other:?}"),
        };
        match error {
            GroupError::CoordinatorNotAvailable => self.next = Some(sent),
            _ if self.is_classic => {
                if error == GroupError::UnknownMemberId {
                    self.id.clear();
                }
                self.next = Some(self.join());
            }
            GroupError::UnknownMemberId | GroupError::FencedMemberEpoch if self.is_expired => {
                self.epoch = 0;
                self.received = None;
                self.is_expired = false;
                self.reading.clear();
            }
            _ => panic!("{error:?} for {sent:?} of {self:?}"),
        }
    }

    fn accept(&mut self, membership: Membership<Partition>) {
        assert!(membership.epoch.0 >= self.epoch, "epochs never decrease");
        self.epoch = membership.epoch.0;
        if let Some(assigned) = membership.assignment
            && assigned != *self.received.as_ref().unwrap_or(&self.reading)
        {
            self.received = Some(assigned);
        }
    }

    /// As the leader, deals out the partitions in turn.
    fn sync(&mut self, joined: &JoinResult, topics: &BTreeMap<String, i32>) {
        self.id = joined.member_id.clone();
        self.epoch = joined.generation;
        let mut parts = vec![Partitions::new(); joined.members.len()];
        if let Some(first) = joined.members.first() {
            for topic in Subscription::topics_of(&first.metadata).unwrap() {
                for number in 0..topics[&topic] {
                    parts[number as usize % joined.members.len()].insert((id_of(&topic), number));
                }
            }
        }
        let members = joined.members.iter().map(|one| one.member_id.clone());
        self.next = Some(Request::Sync(Sync {
            group_id: "g".to_owned(),
            generation: self.epoch,
            member_id: self.id.clone(),
            assignments: members.zip(parts.iter().map(assignment)).collect(),
            ..Sync::default()
        }));
    }
}
