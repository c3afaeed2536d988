//! Tests that these promises hold for any order of requests, timeouts and log events:
//! - Every request is answered exactly once.
//! - Acknowledged changes are in the log, and reads return what the log contains.
//! - A coordinator that is loaded from the log returns the same, even if the log was compacted.
//! - Generations never decrease.
//! - The assignments of a generation come from a single request of its leader.

mod logged;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use klamm_coordinator::request::{
    CommitPartition, CommitTopic, FetchTopic, Heartbeat, Join, Leave, LeavingMember, OffsetCommit,
    OffsetDelete, OffsetFetch, Protocol, Sync, TxnOffsetCommit,
};
use klamm_coordinator::transactions::Producer;
use klamm_coordinator::{
    AppendError, Config, GroupCoordinator, GroupError, GroupState, Reply, Request, Token,
};
use klamm_model::{ProducerEpoch, ProducerId, TopicId, TopicPartition};
use proptest::prelude::*;

use crate::world::{Entry, World};
use logged::{FetchedOffsets, OffsetRecord};

const GROUPS: [&str; 2] = ["g", "h"];
const INSTANCES: usize = 2;
const PARTITIONS: i32 = 3;
const PRODUCERS: i64 = 2;

#[derive(Clone, Debug)]
enum Step {
    JoinNew {
        group: usize,
        instance: Option<usize>,
        handshake: bool,
    },
    JoinAgain {
        group: usize,
        member: usize,
        change: bool,
    },
    Sync {
        group: usize,
        member: usize,
    },
    Heartbeat {
        group: usize,
        member: usize,
    },
    Leave {
        group: usize,
        member: usize,
    },
    Commit {
        group: usize,
        member: Option<usize>,
        partition: i32,
        /// Whose transaction the offset belongs to.
        producer: Option<i64>,
    },
    EndTransaction {
        producer: i64,
        commits: bool,
    },
    DeletePartition {
        partition: i32,
    },
    DeleteOffset {
        group: usize,
        partition: i32,
    },
    DeleteGroup {
        group: usize,
    },
    Advance {
        seconds: u64,
    },
    Hold,
    SettleNext {
        fails: bool,
    },
    RefuseLast,
    Release,
    Restart,
    Resign,
}

fn step() -> impl Strategy<Value = Step> {
    let group = 0..GROUPS.len();
    let member = 0..8usize;
    prop_oneof![
        6 => (group.clone(), proptest::option::of(0..INSTANCES), any::<bool>())
            .prop_map(|(group, instance, handshake)| Step::JoinNew { group, instance, handshake }),
        12 => (group.clone(), member.clone(), proptest::bool::weighted(0.2))
            .prop_map(|(group, member, change)| Step::JoinAgain { group, member, change }),
        12 => (group.clone(), member.clone()).prop_map(|(group, member)| Step::Sync { group, member }),
        4 => (group.clone(), member.clone())
            .prop_map(|(group, member)| Step::Heartbeat { group, member }),
        2 => (group.clone(), member.clone()).prop_map(|(group, member)| Step::Leave { group, member }),
        10 => (group.clone(), proptest::option::of(member), 0..PARTITIONS, proptest::option::of(0..PRODUCERS))
            .prop_map(|(group, member, partition, producer)| {
                Step::Commit { group, member, partition, producer }
            }),
        4 => (0..PRODUCERS, any::<bool>())
            .prop_map(|(producer, commits)| Step::EndTransaction { producer, commits }),
        1 => (0..PARTITIONS).prop_map(|partition| Step::DeletePartition { partition }),
        1 => (group.clone(), 0..PARTITIONS)
            .prop_map(|(group, partition)| Step::DeleteOffset { group, partition }),
        1 => group.prop_map(|group| Step::DeleteGroup { group }),
        5 => (0..20u64).prop_map(|seconds| Step::Advance { seconds }),
        1 => (0..4000u64).prop_map(|seconds| Step::Advance { seconds }),
        2 => Just(Step::Hold),
        4 => proptest::bool::weighted(0.3).prop_map(|fails| Step::SettleNext { fails }),
        1 => Just(Step::RefuseLast),
        2 => Just(Step::Release),
        1 => Just(Step::Restart),
        1 => Just(Step::Resign),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn random_schedules_preserve_the_invariants(steps in proptest::collection::vec(step(), 1..150)) {
        let mut clients = Clients::new();
        for step in steps {
            clients.step(step);
            clients.check();
        }
        clients.world.resign();
        clients.check();
    }
}

/// A client's view of itself.
#[derive(Clone, Debug)]
struct Client {
    member_id: String,
    instance_id: Option<String>,
    generation: i32,
    /// The members to assign partitions to, if the client is the leader.
    members: Vec<String>,
}

enum PendingRequest {
    Join {
        group: usize,
        instance_id: Option<String>,
    },
    Sync {
        group: usize,
        member_id: String,
        generation: i32,
    },
    Commit {
        group: usize,
        partition: i32,
        offset: i64,
    },
    Other,
}

struct Clients {
    world: World,
    clients: [Vec<Client>; GROUPS.len()],
    asked: BTreeMap<Token, PendingRequest>,
    /// The highest generation that a client joined, since the group was created or the process
    /// started.
    generations: [i32; GROUPS.len()],
    /// The request that the assignments of each generation came from.
    assigned_by: BTreeMap<(usize, i32), String>,
    /// A counter that makes every offset and every leader's request unique.
    count: i64,
}

impl Clients {
    fn new() -> Self {
        let config = Config {
            initial_rebalance_delay: Duration::from_secs(1),
            offsets_retention: Duration::from_secs(3_000),
            group_max_size: 4,
            ..Config::default()
        };
        Self {
            world: World::new(config),
            clients: Default::default(),
            asked: BTreeMap::new(),
            generations: [0; GROUPS.len()],
            assigned_by: BTreeMap::new(),
            count: 0,
        }
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::JoinNew {
                group,
                instance,
                handshake,
            } => {
                let instance_id = instance.map(|number| format!("i{number}"));
                self.join(group, String::new(), instance_id, handshake, false);
            }
            Step::JoinAgain {
                group,
                member,
                change,
            } => {
                if let Some(client) = self.client(group, member) {
                    self.join(group, client.member_id, client.instance_id, true, change);
                }
            }
            Step::Sync { group, member } => self.sync(group, member),
            Step::Heartbeat { group, member } => {
                if let Some(client) = self.client(group, member) {
                    let Client {
                        member_id,
                        instance_id,
                        generation,
                        ..
                    } = client;
                    let group_id = GROUPS[group].to_owned();
                    let request = Heartbeat {
                        group_id,
                        generation,
                        member_id,
                        instance_id,
                    };
                    self.ask(Request::Heartbeat(request), PendingRequest::Other);
                }
            }
            Step::Leave { group, member } => {
                if let Some(Client {
                    member_id,
                    instance_id,
                    ..
                }) = self.client(group, member)
                {
                    let members = vec![LeavingMember {
                        member_id,
                        instance_id,
                    }];
                    let request = Leave {
                        group_id: GROUPS[group].to_owned(),
                        members,
                    };
                    self.ask(Request::Leave(request), PendingRequest::Other);
                }
            }
            Step::Commit {
                group,
                member,
                partition,
                producer,
            } => self.commit(group, member, partition, producer),
            Step::EndTransaction { producer, commits } => {
                self.world.end_transaction(ProducerId(producer), commits);
            }
            Step::DeletePartition { partition } => {
                let partition = TopicPartition::parse(&format!("t-{partition}")).unwrap();
                self.world.delete_partitions(vec![partition]);
            }
            Step::DeleteOffset { group, partition } => {
                let topics = vec![("t".to_owned(), vec![partition])];
                let request = OffsetDelete {
                    group_id: GROUPS[group].to_owned(),
                    topics,
                };
                self.ask(Request::OffsetDelete(request), PendingRequest::Other);
            }
            Step::DeleteGroup { group } => {
                let group_id = GROUPS[group].to_owned();
                self.ask(Request::DeleteGroup { group_id }, PendingRequest::Other);
            }
            Step::Advance { seconds } => self.world.advance(Duration::from_secs(seconds)),
            Step::Hold => self.world.holding = true,
            Step::SettleNext { fails } => {
                let result = if fails {
                    Err(AppendError::NotAvailable)
                } else {
                    Ok(())
                };
                self.world.settle_next(result);
            }
            Step::RefuseLast => self.world.refuse_last(AppendError::NotAvailable),
            Step::Release => {
                self.world.holding = false;
                self.world.settle_next(Ok(()));
            }
            Step::Restart => self.restart(),
            Step::Resign => {
                self.world.resign();
                self.take_replies();
                self.restart();
            }
        }
        self.take_replies();
        // A deleted group starts from scratch.
        for (group, name) in GROUPS.iter().enumerate() {
            if self.world.coordinator.describe_group(name).is_err() {
                self.reset(group);
            }
        }
    }

    fn restart(&mut self) {
        self.world.restart();
        // Everything that was not written is lost, including generations.
        self.generations = [0; GROUPS.len()];
    }

    fn reset(&mut self, group: usize) {
        self.generations[group] = 0;
        self.assigned_by.retain(|(other, _), _| *other != group);
    }

    fn client(&self, group: usize, member: usize) -> Option<Client> {
        let clients = &self.clients[group];
        clients.get(clients.len().checked_sub(1 + member)?).cloned()
    }

    fn ask(&mut self, request: Request, asked: PendingRequest) {
        let token = self.world.request(request);
        self.asked.insert(token, asked);
    }

    fn join(
        &mut self,
        group: usize,
        member_id: String,
        instance_id: Option<String>,
        handshake: bool,
        change: bool,
    ) {
        self.count += 1;
        let metadata = if change {
            self.count.to_string()
        } else {
            String::new()
        };
        let name = |name: &str| Protocol {
            name: name.to_owned(),
            metadata: metadata.clone().into(),
        };
        let asked = PendingRequest::Join {
            group,
            instance_id: instance_id.clone(),
        };
        let request = Join {
            group_id: GROUPS[group].to_owned(),
            member_id,
            instance_id,
            client_id: "c".to_owned(),
            client_host: String::new(),
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 15_000,
            protocol_type: "other".to_owned(),
            protocols: if change {
                vec![name("b"), name("a")]
            } else {
                vec![name("a"), name("b")]
            },
            requires_member_id: handshake,
            supports_skip_assignment: true,
        };
        self.ask(Request::Join(request), asked);
    }

    fn sync(&mut self, group: usize, member: usize) {
        let Some(client) = self.client(group, member) else {
            return;
        };
        self.count += 1;
        let count = self.count;
        let assignment = |id: &String| (id.clone(), Bytes::from(format!("{count} {id}")));
        let assignments = client.members.iter().map(assignment).collect();
        let Client {
            member_id,
            instance_id,
            generation,
            ..
        } = client;
        let asked = PendingRequest::Sync {
            group,
            member_id: member_id.clone(),
            generation,
        };
        let request = Sync {
            group_id: GROUPS[group].to_owned(),
            generation,
            member_id,
            instance_id,
            protocol_type: None,
            protocol_name: None,
            assignments,
        };
        self.ask(Request::Sync(request), asked);
    }

    fn commit(
        &mut self,
        group: usize,
        member: Option<usize>,
        partition: i32,
        producer: Option<i64>,
    ) {
        self.count += 1;
        let offset = self.count;
        let client = member.and_then(|member| self.client(group, member));
        let commit = OffsetCommit {
            group_id: GROUPS[group].to_owned(),
            generation: client.as_ref().map_or(-1, |client| client.generation),
            member_id: client
                .as_ref()
                .map(|client| client.member_id.clone())
                .unwrap_or_default(),
            instance_id: client.and_then(|client| client.instance_id),
            retention_time_ms: None,
            only_missing: false,
            knows_member_epochs: true,
            topics: vec![CommitTopic {
                name: "t".to_owned(),
                topic_id: TopicId::ZERO,
                partitions: vec![CommitPartition {
                    partition,
                    offset,
                    leader_epoch: -1,
                    metadata: None,
                }],
            }],
        };
        let request = match producer {
            None => Request::OffsetCommit(commit),
            Some(id) => {
                let producer = Producer {
                    id: ProducerId(id),
                    epoch: ProducerEpoch(0),
                };
                Request::TxnOffsetCommit(TxnOffsetCommit { producer, commit })
            }
        };
        self.ask(
            request,
            PendingRequest::Commit {
                group,
                partition,
                offset,
            },
        );
    }

    fn take_replies(&mut self) {
        for (token, reply) in std::mem::take(&mut self.world.replies) {
            let asked = self.asked.remove(&token).expect("it was asked");
            match (asked, reply) {
                (PendingRequest::Join { group, instance_id }, Reply::Join(Ok(joined))) => {
                    let generation = joined.generation;
                    assert!(
                        generation >= self.generations[group],
                        "generations do not fall"
                    );
                    self.generations[group] = generation;
                    let members = joined.members.into_iter().map(|member| member.member_id);
                    let client = Client {
                        member_id: joined.member_id,
                        instance_id,
                        generation,
                        members: members.collect(),
                    };
                    self.remember(group, client);
                }
                (PendingRequest::Join { group, instance_id }, Reply::Join(Err(refused))) => {
                    if refused.error == GroupError::MemberIdRequired {
                        let member_id = refused.member_id;
                        let members = Vec::new();
                        self.remember(
                            group,
                            Client {
                                member_id,
                                instance_id,
                                generation: -1,
                                members,
                            },
                        );
                    }
                }
                (
                    PendingRequest::Sync {
                        group,
                        member_id,
                        generation,
                    },
                    Reply::Sync(Ok(synced)),
                ) => {
                    self.check_assignment(group, &member_id, generation, &synced.assignment);
                }
                (
                    PendingRequest::Commit {
                        group,
                        partition,
                        offset,
                    },
                    Reply::OffsetCommit(Ok(results)) | Reply::TxnOffsetCommit(Ok(results)),
                ) => {
                    assert_eq!(results[0].partitions, [(partition, None)]);
                    let is_it = |record: &OffsetRecord| {
                        record.group_id == GROUPS[group]
                            && record.partition == partition
                            && record.offset == Some(offset)
                    };
                    let records = logged::offset_records(&self.world.log);
                    assert!(records.iter().any(is_it), "it is in the log");
                }
                (PendingRequest::Sync { .. }, Reply::Sync(Err(_)))
                | (
                    PendingRequest::Commit { .. },
                    Reply::OffsetCommit(Err(_)) | Reply::TxnOffsetCommit(Err(_)),
                )
                | (PendingRequest::Other, _) => {}
                (_, reply) => panic!("not what was asked: {reply:?}"),
            }
        }
    }

    fn remember(&mut self, group: usize, client: Client) {
        self.clients[group].retain(|other| other.member_id != client.member_id);
        self.clients[group].push(client);
    }

    /// Checks that all assignments of a generation come from one request, and that each member has
    /// its own.
    fn check_assignment(&mut self, group: usize, member_id: &str, generation: i32, bytes: &Bytes) {
        if bytes.is_empty() {
            return;
        }
        let text = std::str::from_utf8(bytes).expect("written as text");
        let (request, owner) = text.split_once(' ').expect("a request and an owner");
        // A static member inherits the assignment of its previous member id.
        let inherited = !member_id.starts_with("c-");
        assert!(
            owner == member_id || inherited,
            "{owner} is not {member_id}"
        );
        let by = self
            .assigned_by
            .entry((group, generation))
            .or_insert_with(|| request.to_owned());
        assert_eq!(by, request, "one leader's request per generation");
    }

    fn check(&self) {
        if self.world.coordinator.next_deadline().is_none() {
            return; // The coordinator has resigned.
        }
        let log = &self.world.log;
        let whole = self.world.reloaded(0..log.len());
        let compacted = self.world.reloaded(logged::compacted(log).into_iter());
        let records = logged::offset_records(log);
        for group_id in GROUPS {
            let mut has_offsets = false;
            for partition in 0..PARTITIONS {
                let expected = logged::expected(&records, group_id, partition);
                assert_eq!(fetch(&whole, group_id, partition), expected);
                assert_eq!(fetch(&compacted, group_id, partition), expected);
                self.check_live(group_id, partition, expected);
                has_offsets |= expected != [Ok(None), Ok(None)];
            }
            self.check_group(group_id, has_offsets, &whole);
            self.check_group(group_id, has_offsets, &compacted);
        }
    }

    /// Checks that reads return what the log contains. A commit that is not there yet makes its
    /// partition unstable if it belongs to a transaction.
    fn check_live(&self, group_id: &str, partition: i32, expected: FetchedOffsets) {
        let [current, mut stable] = expected;
        let under_way: Vec<Entry> = self.world.under_way().cloned().collect();
        let under_way = logged::offset_records(&under_way);
        if under_way.iter().any(|record| {
            record.is_transactional && record.group_id == group_id && record.partition == partition
        }) {
            stable = Err(GroupError::UnstableOffsetCommit);
        }
        let live = fetch(&self.world.coordinator, group_id, partition);
        assert_eq!(live, [current, stable]);
    }

    /// Checks that a group with offsets exists, and that a stable group is the same after a restart.
    fn check_group(&self, group_id: &str, has_offsets: bool, reloaded: &GroupCoordinator) {
        if self.world.under_way().next().is_some() {
            return;
        }
        let live = self.world.coordinator.describe_group(group_id);
        let reloaded = reloaded.describe_group(group_id);
        if has_offsets {
            assert!(live.is_ok() && reloaded.is_ok(), "{group_id} exists");
        }
        if live
            .as_ref()
            .is_ok_and(|group| group.state == GroupState::Stable)
        {
            assert_eq!(live, reloaded);
        }
    }
}

/// What clients read for a partition.
fn fetch(coordinator: &GroupCoordinator, group_id: &str, partition: i32) -> FetchedOffsets {
    [false, true].map(|require_stable| {
        let topic = FetchTopic {
            name: "t".to_owned(),
            partitions: vec![partition],
        };
        let fetch = OffsetFetch {
            group_id: group_id.to_owned(),
            member: None,
            topics: Some(vec![topic]),
            require_stable,
        };
        let mut topics = coordinator.fetch_offsets(&fetch, |_| TopicId::ZERO);
        let (_, fetched) = topics.remove(0).partitions.remove(0);
        fetched.map(|offset| offset.map(|offset| offset.offset))
    })
}
