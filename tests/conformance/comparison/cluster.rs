//! The topics and coordinators of a session, and the brokers on which they are.
//!
//! Brokers finish creating and deleting a topic after their response, so these functions wait.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_model::RecordBatch;
use klamm_model::record_batch::Compression;
use klamm_protocol::{ApiKey, ErrorCode};
use serde_json::{Value, json};

use super::records::encode;
use super::request::{Request, TRANSIENT, all, elements, first, has_error, is_ok, number};
use super::session::{Result, Session};

/// The number of partitions of every topic.
pub(super) const PARTITIONS: [i64; 2] = [0, 1];
/// ListOffsets' timestamp for the end of a partition.
pub(super) const LATEST: i64 = -1;
/// The `timeoutMs` of all requests.
pub(super) const TIMEOUT_MS: i64 = 25_000;
/// The first version of Produce that allows zstd.
const ZSTD_FROM: i16 = 7;
/// How many names are tried to find one with a coordinator on the wanted broker.
const NAMES_MAX: usize = 64;
const INTERNAL_TOPICS: [&str; 2] = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC];

/// What a session knows about its cluster.
pub(super) struct Cluster {
    bootstrap: u16,
    /// The beginning of the session's names.
    prefix: String,
    /// Ids and ports. The first broker leads the session's first topic.
    brokers: Vec<(i64, u16)>,
    /// The names of the topics that the session has created.
    topics: Vec<String>,
    /// The leader epochs of each topic's partitions, when the session first saw them.
    epochs: BTreeMap<String, Vec<i64>>,
}

/// A topic. One broker leads all its partitions, so that a request can have several of them.
#[derive(Clone)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) id: String,
    pub(super) port: u16,
    pub(super) leader_epoch: i64,
}

/// A group id or a transactional id, with the port of its coordinator.
#[derive(Clone)]
pub(super) struct CoordinatedId {
    pub(super) id: String,
    pub(super) port: u16,
}

impl Cluster {
    pub(super) fn new(bootstrap: u16, sequence: &str) -> Self {
        static SESSIONS: AtomicU64 = AtomicU64::new(0);
        Self {
            bootstrap,
            prefix: format!("{sequence}-{}", SESSIONS.fetch_add(1, Ordering::Relaxed)),
            brokers: Vec::new(),
            topics: Vec::new(),
            epochs: BTreeMap::new(),
        }
    }
}

impl Session<'_> {
    /// Finds the brokers.
    pub(super) fn enter(&mut self) -> Result {
        let response = self.ask(&metadata(self.cluster.bootstrap, &INTERNAL_TOPICS))?;
        let brokers = elements(&response, "brokers").iter();
        let brokers =
            brokers.map(|broker| (number(broker, "nodeId"), number(broker, "port") as u16));
        let mut brokers: Vec<_> = brokers.collect();
        brokers.sort_unstable();
        let leader = self.seed as usize % brokers.len();
        brokers.rotate_left(leader);
        self.cluster.brokers = brokers;
        self.cluster.epochs.extend(epochs(&response));
        Ok(())
    }

    /// Checks whether a leader has changed during the session, and deletes its topics.
    pub(super) fn leave(&mut self) -> Result {
        let names: Vec<_> = self.cluster.epochs.keys().map(String::as_str).collect();
        let response = self.ask(&metadata(self.cluster.bootstrap, &names))?;
        if epochs(&response).any(|(name, epochs)| self.cluster.epochs[&name] != epochs) {
            self.note_disturbance();
        }
        let names = self.cluster.topics.iter();
        let topics: Vec<_> = names.map(|name| json!({"name": name})).collect();
        let body = json!({"topics": topics, "timeoutMs": TIMEOUT_MS});
        self.ask(&Request::new(
            ApiKey::DeleteTopics,
            self.cluster.bootstrap,
            body,
        ))?;
        Ok(())
    }

    /// Creates a topic with settings such as `cleanup.policy=compact`. Each further topic has the
    /// next broker as its leader; one that is created again has the same.
    pub(super) fn create_topic(&mut self, alias: &str, settings: &[&str]) -> Result<Topic> {
        let name = format!("{}-{alias}", self.cluster.prefix);
        if !self.cluster.topics.contains(&name) {
            self.cluster.topics.push(name.clone());
        }
        let earlier = self
            .cluster
            .topics
            .iter()
            .take_while(|topic| **topic != name);
        let mut brokers = self.cluster.brokers.clone();
        brokers.rotate_left(earlier.count() % self.cluster.brokers.len());
        let (leader, port) = brokers[0];
        let replicas: Vec<_> = brokers.iter().map(|(id, _)| *id).collect();
        let assignments = PARTITIONS.map(|at| json!({"partitionIndex": at, "brokerIds": replicas}));
        let configs = settings
            .iter()
            .filter_map(|setting| setting.split_once('='));
        let configs = configs.map(|(name, value)| json!({"name": name, "value": value}));
        let body = json!({"timeoutMs": TIMEOUT_MS, "topics": [{
            "name": name, "numPartitions": -1, "replicationFactor": -1,
            "assignments": assignments, "configs": configs.collect::<Value>(),
        }]});
        let created = self.ask(&Request::new(ApiKey::CreateTopics, port, body))?;
        if !is_ok(&created) {
            return Err(format!("the topic is not created {created}"));
        }
        let id = first(&created, "topicId").as_str().unwrap_or_default();
        let topic = Topic {
            name,
            id: id.to_owned(),
            port,
            leader_epoch: 0,
        };
        self.aliases.add(&topic.name, alias);
        self.aliases.add(&topic.id, &format!("id-of-{alias}"));
        self.note("CreateTopic", json!({alias: settings}), Value::Null);
        self.await_leader(topic, leader)
    }

    /// Waits until all brokers know the leader, and it serves the topic.
    fn await_leader(&mut self, mut topic: Topic, leader: i64) -> Result<Topic> {
        let is_led = |response: &Value| {
            let leaders = all(response, "leaderId");
            leaders.len() == PARTITIONS.len() && leaders.iter().all(|id| **id == leader)
        };
        let mut response = Value::Null;
        for (_, port) in self.cluster.brokers.clone() {
            response = self.poll(&metadata(port, &[&topic.name]), is_led)?;
        }
        for partition in PARTITIONS {
            self.poll(&topic.list_offsets(partition, LATEST), is_ok)?;
        }
        topic.leader_epoch = number(&response, "leaderEpoch");
        // If the partitions had different numbers of elections, this counts as a disturbance.
        let epochs = vec![topic.leader_epoch; PARTITIONS.len()];
        self.cluster.epochs.insert(topic.name.clone(), epochs);
        Ok(topic)
    }

    /// Deletes a topic, and waits until no broker has it.
    pub(super) fn delete_topic(&mut self, topic: &Topic) -> Result {
        let body = json!({
            "topics": [{"name": topic.name}], "topicNames": [topic.name], "timeoutMs": TIMEOUT_MS,
        });
        self.call(Request::new(ApiKey::DeleteTopics, topic.port, body))?;
        let is_gone = |response: &Value| has_error(response, &[ErrorCode::UnknownTopicOrPartition]);
        for (_, port) in self.cluster.brokers.clone() {
            self.poll(&metadata(port, &[&topic.name]), is_gone)?;
        }
        for partition in PARTITIONS {
            self.poll(&topic.list_offsets(partition, LATEST), is_gone)?;
        }
        self.aliases.add(&topic.id, "id-of-deleted-topic");
        Ok(())
    }

    /// A new group id.
    pub(super) fn group(&mut self, alias: &str) -> Result<CoordinatedId> {
        let group = self.coordinated(alias, 0)?;
        let body = json!({"groups": [{"groupId": group.id, "topics": null}]});
        self.await_coordinator(Request::new(ApiKey::OffsetFetch, group.port, body))?;
        Ok(group)
    }

    /// A new transactional id.
    pub(super) fn transactional_id(&mut self, alias: &str) -> Result<CoordinatedId> {
        let id = self.coordinated(alias, 1)?;
        self.await_coordinator(id.describe_transaction())?;
        Ok(id)
    }

    fn await_coordinator(&mut self, request: Request) -> Result {
        self.poll(&request, |response| !has_error(response, &TRANSIENT))?;
        Ok(())
    }

    /// Finds a name whose coordinator is on another broker than the leader of the first topic. With
    /// every fourth seed it is on the same one, so that one write can have requests for both.
    fn coordinated(&mut self, alias: &str, key_type: i8) -> Result<CoordinatedId> {
        let leader = self.cluster.brokers[0].1;
        let is_with_leader = self.cluster.brokers.len() == 1 || self.seed % 4 == 3;
        for number_of_name in 0..NAMES_MAX {
            let id = format!("{}-{alias}-{number_of_name}", self.cluster.prefix);
            let body = json!({"keyType": key_type, "coordinatorKeys": [id]});
            let found = self.poll(&Request::new(ApiKey::FindCoordinator, leader, body), is_ok)?;
            let port = number(&found, "port") as u16;
            if (port == leader) == is_with_leader {
                self.aliases.add(&id, alias);
                return Ok(CoordinatedId { id, port });
            }
        }
        self.note_disturbance();
        Err("the coordinators are not spread over the brokers".to_owned())
    }
}

fn metadata(port: u16, names: &[&str]) -> Request {
    let topics: Value = names.iter().map(|name| json!({"name": name})).collect();
    let body = json!({"topics": topics, "allowAutoTopicCreation": false});
    Request::new(ApiKey::Metadata, port, body)
}

/// The leader epochs of the partitions of each existing topic in a Metadata response.
fn epochs(response: &Value) -> impl Iterator<Item = (String, Vec<i64>)> {
    let topics = elements(response, "topics").iter();
    topics.filter(|topic| topic["errorCode"] == 0).map(|topic| {
        let mut partitions = elements(topic, "partitions").to_vec();
        partitions.sort_by_key(|partition| number(partition, "partitionIndex"));
        let epochs = partitions
            .iter()
            .map(|partition| number(partition, "leaderEpoch"));
        let name = topic["name"].as_str().unwrap_or_default();
        (name.to_owned(), epochs.collect())
    })
}

impl Topic {
    /// A request for the topic's leader.
    pub(super) fn request(&self, api: ApiKey, body: Value) -> Request {
        Request {
            leader_epoch: self.leader_epoch,
            ..Request::new(api, self.port, body)
        }
    }

    /// Produces a batch to each of these partitions, with `acks=all`.
    pub(super) fn produce(&self, batches: &[(i64, RecordBatch)]) -> Request {
        let partitions = batches.iter().map(
            |(partition, batch)| json!({"index": partition, "records": encode(&batch.to_bytes())}),
        );
        let body = json!({"acks": -1, "timeoutMs": TIMEOUT_MS, "topicData": [{
            "name": self.name, "topicId": self.id, "partitionData": partitions.collect::<Value>(),
        }]});
        let mut codecs = batches
            .iter()
            .map(|(_, batch)| batch.header().compression());
        match codecs.any(|codec| codec == Some(Compression::Zstd)) {
            true => self.request(ApiKey::Produce, body).since(ZSTD_FROM),
            false => self.request(ApiKey::Produce, body),
        }
    }

    pub(super) fn list_offsets(&self, partition: i64, timestamp: i64) -> Request {
        let partitions = [json!({"partitionIndex": partition, "timestamp": timestamp})];
        let body = json!({
            "replicaId": -1, "timeoutMs": TIMEOUT_MS,
            "topics": [{"name": self.name, "partitions": partitions}],
        });
        self.request(ApiKey::ListOffsets, body)
    }

    pub(super) fn delete_records(&self, partition: i64, offset: i64) -> Request {
        let partitions = [json!({"partitionIndex": partition, "offset": offset})];
        let topics = [json!({"name": self.name, "partitions": partitions})];
        let body = json!({"topics": topics, "timeoutMs": TIMEOUT_MS});
        self.request(ApiKey::DeleteRecords, body)
    }

    pub(super) fn describe_producers(&self) -> Request {
        let body = json!({"topics": [{"name": self.name, "partitionIndexes": PARTITIONS}]});
        self.request(ApiKey::DescribeProducers, body)
    }
}
