//! Runs the scripts `testdata/*.txt` about groups. Member ids are shown as their prefix and a
//! number.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use klamm_coordinator::request::{
    CommitPartition, CommitTopic, FetchTopic, Heartbeat, Join, Leave, LeavingMember, OffsetCommit,
    OffsetDelete, OffsetFetch, Protocol, Sync, TxnOffsetCommit,
};
use klamm_coordinator::transactions::Producer;
use klamm_coordinator::{AppendError, Config, Epoch, MigrationPolicy, Notice, Request, Token};
use klamm_model::{ProducerEpoch, ProducerId, TopicId, TopicPartition};

use crate::catalog::id_of;
use crate::consumers;
use crate::recorded::check_scripts;
use crate::world::World;
use crate::{sharers, show, streams};

#[test]
fn scripts_produce_their_recorded_output() {
    check_scripts("testdata", Session::new, Session::run);
}

#[test]
fn scripts_about_consumer_groups_produce_their_recorded_output() {
    check_scripts("testdata/consumers", Session::new, Session::run);
}

#[test]
fn scripts_about_share_groups_produce_their_recorded_output() {
    check_scripts("testdata/share", Session::new, Session::run);
}

#[test]
fn scripts_about_streams_groups_produce_their_recorded_output() {
    check_scripts("testdata/streams", Session::new, Session::run);
}

#[test]
fn refusals_for_too_many_unused_member_ids_are_reported_once() {
    let mut session = Session::new();
    for _ in 0..10_000 {
        let join = session.request(&Command::parse("join g=g"));
        session.world.request(join);
    }
    session.world.replies.clear();
    let refusal = "join: GroupMaxSizeReached member=\"\"";
    let notice = "notice: TooManyPendingMembers(\"g\")";
    let output = session.run("join g=g");
    assert_eq!([&output[0], output.last().unwrap()], [refusal, notice]);
    assert_eq!(session.run("join g=g"), [refusal]);
}

struct Session {
    world: World,
    log_shown: usize,
    /// Whether to leave out records, and notices of assignments.
    is_quiet: bool,
    /// The labels of waiting requests, and the short names of member ids.
    asked: BTreeMap<Token, String>,
    names: BTreeMap<String, String>,
    counts: BTreeMap<String, usize>,
}

impl Session {
    fn new() -> Self {
        Self {
            world: World::new(Config::default()),
            log_shown: 0,
            is_quiet: false,
            asked: BTreeMap::new(),
            names: BTreeMap::new(),
            counts: BTreeMap::new(),
        }
    }

    fn run(&mut self, line: &str) -> Vec<String> {
        let command = Command::parse(line);
        let mut output = Vec::new();
        match command.name {
            "config" => self.configure(&command),
            "advance" => self.world.advance(command.first_duration()),
            "hold" => self.world.holding = true,
            "release" => {
                self.world.holding = false;
                while self.world.settle_next(Ok(())) {}
            }
            "commit-next" => assert!(self.world.settle_next(Ok(())), "nothing to commit"),
            "fail-next" => {
                assert!(
                    self.world.settle_next(Err(command.error())),
                    "nothing to fail"
                );
            }
            "restart" => self.world.restart(),
            "resign" => self.world.resign(),
            "fetch" => {
                let coordinator = &self.world.coordinator;
                let fetch = command.fetch();
                let fetched = coordinator.fetch_offsets(&fetch, |_| command.topic_id());
                output.push(match coordinator.check_fetch(&fetch) {
                    Ok(()) => show::fetched(&fetched),
                    Err(error) => format!("{error:?}"),
                });
            }
            "topics" => self.world.change_topics(|topics| {
                for (name, count) in command.words.iter().filter_map(|one| one.split_once(':')) {
                    topics.resize(name, count.parse().unwrap());
                }
            }),
            "timing" => self.world.change_topics(|topics| {
                topics.timing.assignment_interval = duration(command.text("assignment"));
                topics.timing.is_interval_fixed = command.words.contains(&"fixed");
                topics.standbys = command.number("standbys").unwrap_or(0).try_into().unwrap();
            }),
            "compute" => self.world.finish_jobs(),
            "states" => output
                .push(sharers::show_states(&self.world.coordinator, command.text("g")).join(", ")),
            "quiet" => self.is_quiet = true,
            "show" => {
                let coordinator = &self.world.coordinator;
                let group = coordinator.describe_consumer_group(command.text("g"));
                output.push(consumers::show::described(group));
            }
            "describe" => {
                let group = self.world.coordinator.describe_group(command.text("g"));
                output.push(show::described(group.as_ref().ok()));
            }
            "list" => {
                let states = command.list("states");
                let types = command.list("types");
                output.push(show::listed(
                    &self.world.coordinator.list_groups(&states, &types),
                ));
            }
            "end" => {
                let commits = match command.words[..] {
                    ["commit"] => true,
                    ["abort"] => false,
                    _ => panic!("a transaction is committed or aborted"),
                };
                self.world.end_transaction(command.producer().id, commits);
            }
            "partitions-deleted" => {
                let partitions = command.words.iter();
                let partitions = partitions.map(|word| TopicPartition::parse(word).unwrap());
                self.world.delete_partitions(partitions.collect());
            }
            _ => self.ask(line, &command),
        }
        for reply in std::mem::take(&mut self.world.replies) {
            let asked = self.asked.remove(&reply.0).unwrap_or_default();
            output.push(format!("{asked}{}", show::reply(&reply.1)));
        }
        if self.is_quiet {
            self.log_shown = self.world.log.len();
            let is_routine = |notice: &Notice| matches!(notice, Notice::GroupAssigned { .. });
            self.world.notices.retain(|notice| !is_routine(notice));
        }
        for entry in &self.world.log[self.log_shown..] {
            output.push(show::entry(entry));
        }
        self.log_shown = self.world.log.len();
        let notices = self.world.notices.drain(..);
        output.extend(notices.map(|notice| format!("notice: {notice:?}")));
        // An empty line would end the block.
        let lines = output
            .iter()
            .map(|line| if line.is_empty() { "(none)" } else { line });
        let lines: Vec<String> = lines.map(str::to_owned).collect();
        lines.iter().map(|line| self.with_names(line)).collect()
    }

    fn ask(&mut self, line: &str, command: &Command<'_>) {
        let request = self.request(command);
        let token = self.world.request(request);
        // If the reply comes later, it shows which request it belongs to.
        let label = if self.world.is_outstanding(token) {
            format!("[{line}] ")
        } else {
            String::new()
        };
        self.asked.insert(token, label);
    }

    fn request(&self, command: &Command<'_>) -> Request {
        let group_id = command.text("g").to_owned();
        let member_id = self.real_id(command.get("m").unwrap_or(""));
        let instance_id = command.get("i").map(str::to_owned);
        let generation = command.number("gen").unwrap_or(-1);
        match command.name {
            "join" => Request::Join(command.join(group_id, member_id, instance_id)),
            "sync" => Request::Sync(Sync {
                group_id,
                generation,
                member_id,
                instance_id,
                protocol_type: command.get("type").map(str::to_owned),
                protocol_name: command.get("protocol").map(str::to_owned),
                assignments: command
                    .pairs("assign")
                    .map(|(id, text)| (self.real_id(id), assignment(text)))
                    .collect(),
            }),
            "heartbeat" => Request::Heartbeat(Heartbeat {
                group_id,
                generation,
                member_id,
                instance_id,
            }),
            "beat" => consumers::request(&self.world, consumers::heartbeat(command)),
            "share" | "load" | "store" | "set-starts" | "delete-topics" => {
                sharers::request(command, &self.world.coordinator)
            }
            "thread" => streams::request(command),
            "leave" => {
                let members = command.list("m").into_iter().map(|id| LeavingMember {
                    member_id: self.real_id(&id),
                    instance_id: instance_id.clone(),
                });
                let instances = command
                    .list("instances")
                    .into_iter()
                    .map(|id| LeavingMember {
                        member_id: String::new(),
                        instance_id: Some(id),
                    });
                Request::Leave(Leave {
                    group_id,
                    members: members.chain(instances).collect(),
                })
            }
            "commit" | "txn-commit" => {
                let is_transactional = command.name == "txn-commit";
                let since_version = if is_transactional { 6 } else { 9 };
                let commit = OffsetCommit {
                    group_id,
                    generation,
                    member_id,
                    instance_id,
                    retention_time_ms: command.get("retention").map(|text| millis(text).into()),
                    only_missing: false,
                    knows_member_epochs: command
                        .number("v")
                        .is_none_or(|version| version >= since_version),
                    topics: command.commit_topics(),
                };
                if is_transactional {
                    let producer = command.producer();
                    Request::TxnOffsetCommit(TxnOffsetCommit { producer, commit })
                } else {
                    Request::OffsetCommit(commit)
                }
            }
            "offset-delete" => {
                let topics = command.partitions("offsets");
                Request::OffsetDelete(OffsetDelete { group_id, topics })
            }
            "delete-group" => Request::DeleteGroup { group_id },
            unknown => panic!("unknown command {unknown}"),
        }
    }

    fn configure(&mut self, command: &Command<'_>) {
        let config = &mut self.world.config;
        if let Some(delay) = command.get("initial-delay") {
            config.initial_rebalance_delay = duration(delay);
        }
        if let Some(size) = command.number("max-size") {
            config.group_max_size = usize::try_from(size).unwrap();
            config.consumer.max_size = config.group_max_size;
        }
        config.consumer.migration = match command.get("migration") {
            Some("upgrade") => MigrationPolicy::Upgrade,
            Some("disabled") => MigrationPolicy::Disabled,
            _ => MigrationPolicy::Bidirectional,
        };
        if let Some(retention) = command.get("retention") {
            config.offsets_retention = duration(retention);
        }
        self.world.coordinator.set_config(self.world.config.clone());
    }

    /// Replaces member ids with short names, numbered in order of appearance.
    fn with_names(&mut self, line: &str) -> String {
        const UUID_LENGTH: usize = 36;
        let mut named = line.to_owned();
        let is_boundary = |c: char| !(c.is_ascii_alphanumeric() || c == '-');
        for word in line
            .split(is_boundary)
            .filter(|word| word.len() > UUID_LENGTH)
        {
            let prefix = &word[..word.len() - UUID_LENGTH - 1];
            if !self.names.contains_key(word) {
                let count = self.counts.entry(prefix.to_owned()).or_default();
                *count += 1;
                self.names
                    .insert(word.to_owned(), format!("{prefix}#{count}"));
            }
            named = named.replace(word, &self.names[word]);
        }
        named
    }

    fn real_id(&self, name: &str) -> String {
        let found = self.names.iter().find(|(_, shown)| *shown == name);
        found.map_or(name, |(id, _)| id.as_str()).to_owned()
    }
}

/// A command: a name, `key=value` pairs, and words.
pub(crate) struct Command<'a> {
    pub(crate) name: &'a str,
    values: BTreeMap<&'a str, &'a str>,
    pub(crate) words: Vec<&'a str>,
}

impl<'a> Command<'a> {
    pub(crate) fn parse(line: &'a str) -> Self {
        let mut parts = line.split_whitespace();
        let name = parts.next().unwrap_or("");
        let (pairs, words): (Vec<_>, Vec<_>) = parts.partition(|part| part.contains('='));
        let values = pairs
            .into_iter()
            .filter_map(|pair| pair.split_once('='))
            .collect();
        Self {
            name,
            values,
            words,
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&'a str> {
        self.values.get(key).copied()
    }

    pub(crate) fn text(&self, key: &str) -> &'a str {
        self.get(key)
            .unwrap_or_else(|| panic!("{} needs {key}", self.name))
    }

    pub(crate) fn number(&self, key: &str) -> Option<i32> {
        self.get(key).map(|text| text.parse().unwrap())
    }

    pub(crate) fn list(&self, key: &str) -> Vec<String> {
        self.items(key).map(str::to_owned).collect()
    }

    fn items(&self, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.get(key)
            .unwrap_or("")
            .split(',')
            .filter(|item| !item.is_empty())
    }

    /// Parses `a:x,b:y`. The second half is empty if there is no colon.
    fn pairs(&self, key: &str) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        self.items(key)
            .map(|item| item.split_once(':').unwrap_or((item, "")))
    }

    pub(crate) fn first_duration(&self) -> Duration {
        duration(self.words[0])
    }

    pub(crate) fn error(&self) -> AppendError {
        match self.words.first().copied().unwrap_or("NotLeader") {
            "NotLeader" => AppendError::NotLeader,
            "Storage" => AppendError::Storage,
            "NotAvailable" => AppendError::NotAvailable,
            "TooLarge" => AppendError::TooLarge,
            unknown => panic!("unknown error {unknown}"),
        }
    }

    fn join(&self, group_id: String, member_id: String, instance_id: Option<String>) -> Join {
        let version = self.number("v").unwrap_or(9);
        let protocol_type = self.get("type").unwrap_or("consumer");
        let metadata = |topics: &str| match protocol_type {
            "consumer" => {
                let owned = consumers::partitions(self.get("owned").unwrap_or(""));
                consumers::subscription(topics, &owned)
            }
            _ => Bytes::copy_from_slice(topics.as_bytes()),
        };
        Join {
            group_id,
            member_id,
            instance_id,
            client_id: self.get("client").unwrap_or("c").to_owned(),
            client_host: "/10.0.0.1".to_owned(),
            session_timeout_ms: millis(self.get("session").unwrap_or("10s")),
            rebalance_timeout_ms: self.get("rebalance").map_or(60_000, millis),
            protocol_type: protocol_type.to_owned(),
            protocols: match self.get("protocols") {
                None => vec![Protocol {
                    name: "range".to_owned(),
                    metadata: metadata(""),
                }],
                Some(_) => self
                    .pairs("protocols")
                    .map(|(name, topics)| Protocol {
                        name: name.to_owned(),
                        metadata: metadata(topics),
                    })
                    .collect(),
            },
            requires_member_id: version >= 4,
            supports_skip_assignment: version >= 9,
        }
    }

    /// Parses `t-0:5:metadata,…`, with one topic entry per partition.
    fn commit_topics(&self) -> Vec<CommitTopic> {
        let topics = self.pairs("offsets").map(|(name, rest)| {
            let (offset, metadata) = rest.split_once(':').unwrap_or((rest, ""));
            let (topic, partition) = name.rsplit_once('-').unwrap();
            CommitTopic {
                name: topic.to_owned(),
                topic_id: match self.words.contains(&"by-id") {
                    true => id_of(topic),
                    false => self.topic_id(),
                },
                partitions: vec![CommitPartition {
                    partition: partition.parse().unwrap(),
                    offset: offset.parse().unwrap(),
                    leader_epoch: 3,
                    metadata: Some(if metadata == "LONG" {
                        "x".repeat(4097)
                    } else {
                        metadata.to_owned()
                    }),
                }],
            }
        });
        topics.collect()
    }

    fn partitions(&self, key: &str) -> Vec<(String, Vec<i32>)> {
        let partitions = self.items(key).map(|item| {
            let (topic, partition) = item.rsplit_once('-').unwrap();
            (topic.to_owned(), vec![partition.parse().unwrap()])
        });
        partitions.collect()
    }

    /// The id of all topics in the command, from `id=1`; zero if not given.
    fn topic_id(&self) -> TopicId {
        let id = self.get("id").map(|id| id.parse().unwrap());
        id.map_or(TopicId::ZERO, |id| TopicId::from_bytes([id; 16]))
    }

    /// The producer `p=1` with epoch 0.
    fn producer(&self) -> Producer {
        Producer {
            id: ProducerId(self.number("p").expect("a producer id").into()),
            epoch: ProducerEpoch(0),
        }
    }

    fn fetch(&self) -> OffsetFetch {
        let topics = self
            .partitions("offsets")
            .into_iter()
            .map(|(name, partitions)| FetchTopic { name, partitions });
        OffsetFetch {
            group_id: self.text("g").to_owned(),
            member: (self.get("m").zip(self.number("gen")))
                .map(|(member, epoch)| (member.to_owned(), Epoch(epoch))),
            topics: self.get("offsets").map(|_| topics.collect()),
            require_stable: self.words.contains(&"stable"),
        }
    }
}

/// The partitions `<t0+t1>` in the format of consumers. Any other text stands for itself.
fn assignment(text: &str) -> Bytes {
    match text
        .strip_prefix('<')
        .and_then(|rest| rest.strip_suffix('>'))
    {
        Some(list) => consumers::assignment(&consumers::partitions(&list.replace('+', ","))),
        None => Bytes::copy_from_slice(text.as_bytes()),
    }
}

/// Parses `5s`, `3ms` or `7d`. Without a unit, the number is in milliseconds.
pub(crate) fn duration(text: &str) -> Duration {
    let digits = text
        .find(|c: char| !c.is_ascii_digit())
        .unwrap_or(text.len());
    let number: u64 = text[..digits].parse().unwrap();
    Duration::from_millis(match &text[digits..] {
        "" | "ms" => number,
        "s" => number * 1_000,
        "m" => number * 60_000,
        "h" => number * 3_600_000,
        "d" => number * 86_400_000,
        unit => panic!("unknown unit {unit:?}"),
    })
}

pub(crate) fn millis(text: &str) -> i32 {
    duration(text).as_millis().try_into().unwrap()
}
