//! An idempotent or transactional producer: its requests, and what it learns from their responses.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::record_batch::BatchBuilder;
use klamm_model::{ProducerEpoch, ProducerId, RecordBatch};
use klamm_protocol::ApiKey;
use serde_json::{Value, json};

use super::cluster::{CoordinatedId, Topic};
use super::records::{Batches, Contents};
use super::request::{Request, elements, first, is_ok, number};
use super::session::{Result, Session};

/// A transaction timeout that no sequence reaches.
const TRANSACTION_TIMEOUT_MS: i64 = 600_000;

/// The kinds of producers that have an id.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Idempotent,
    /// The transaction protocol of librdkafka, in which the client adds partitions.
    Protocol1,
    /// The transaction protocol of KIP-890, with a new epoch for each transaction.
    Protocol2,
}

/// The name of a topic, and a partition.
type Partition = (String, i64);

/// See the [module](self). A clone that is no longer told of responses is a zombie.
#[derive(Clone)]
pub(super) struct Producer {
    pub(super) kind: Kind,
    transactional_id: Option<CoordinatedId>,
    pub(super) timeout_ms: i64,
    id: i64,
    epoch: i64,
    /// The sequence of the next batch that is built.
    next: BTreeMap<Partition, i32>,
    /// The sequence after the last accepted batch.
    accepted: BTreeMap<Partition, i32>,
    /// The partitions that the client has added to its transaction.
    added: BTreeSet<Partition>,
}

impl CoordinatedId {
    pub(super) fn describe_transaction(&self) -> Request {
        let body = json!({"transactionalIds": [self.id]});
        Request::new(ApiKey::DescribeTransactions, self.port, body)
    }
}

impl Producer {
    /// Starts a producer. One without a transactional id gets its producer id from the leader of
    /// `topic`.
    pub(super) fn start(s: &mut Session, kind: Kind, alias: &str, topic: &Topic) -> Result<Self> {
        let transactional_id = match kind {
            Kind::Idempotent => None,
            Kind::Protocol1 | Kind::Protocol2 => Some(s.transactional_id(alias)?),
        };
        let mut producer = Self {
            kind,
            transactional_id,
            timeout_ms: TRANSACTION_TIMEOUT_MS,
            id: -1,
            epoch: -1,
            next: BTreeMap::new(),
            accepted: BTreeMap::new(),
            added: BTreeSet::new(),
        };
        let request = match kind {
            Kind::Idempotent => {
                topic.request(ApiKey::InitProducerId, json!({"transactionalId": null}))
            }
            Kind::Protocol1 | Kind::Protocol2 => producer.init(),
        };
        producer.send_with_retries(s, vec![request])?;
        Ok(producer)
    }

    /// Sends requests in one write, and waits until the markers that they cause are written.
    pub(super) fn send(&mut self, s: &mut Session, requests: Vec<Request>) -> Result<Vec<Value>> {
        let responses = s.send(requests.clone())?;
        self.learn(&requests, &responses);
        if requests.iter().any(|request| request.api == ApiKey::EndTxn) {
            self.await_state(s, |state| !state.starts_with("Prepare"))?;
        }
        Ok(responses)
    }

    /// Sends requests as [`Session::send_with_retries`] does, and does not wait for markers.
    pub(super) fn send_with_retries(&mut self, s: &mut Session, requests: Vec<Request>) -> Result {
        let responses = s.send_with_retries(requests.clone())?;
        self.learn(&requests, &responses);
        Ok(())
    }

    /// Waits until the state of the transaction, such as `CompleteAbort`, satisfies `is_reached`.
    pub(super) fn await_state(&self, s: &mut Session, is_reached: fn(&str) -> bool) -> Result {
        let is_done = |response: &Value| {
            is_ok(response)
                && first(response, "transactionState")
                    .as_str()
                    .is_some_and(is_reached)
        };
        s.poll(&self.describe(), is_done).map(drop)
    }

    /// Takes over new epochs, and continues each partition after its last accepted batch.
    fn learn(&mut self, requests: &[Request], responses: &[Value]) {
        for (request, response) in requests.iter().zip(responses) {
            match request.api {
                ApiKey::Produce => self.learn_sequences(request, response),
                ApiKey::InitProducerId | ApiKey::EndTxn if is_ok(response) => {
                    self.added.clear();
                    if let Some(epoch) = response["producerEpoch"].as_i64() {
                        self.begin_epoch(number(response, "producerId"), epoch);
                    }
                }
                _ => {}
            }
        }
        self.next = self.accepted.clone();
    }

    fn learn_sequences(&mut self, request: &Request, response: &Value) {
        let topic = first(&request.body, "name").as_str().unwrap_or_default();
        for sent in elements(&request.body, "partitionData") {
            let mut results = elements(response, "partitionResponses").iter();
            let header = *Batches::of(sent).whole[0].header();
            let is_current =
                (header.producer_id().0, header.producer_epoch().0.into()) == (self.id, self.epoch);
            if is_current && results.any(|result| result["index"] == sent["index"] && is_ok(result))
            {
                let partition = (topic.to_owned(), number(sent, "index"));
                let accepted = self.accepted.entry(partition).or_default();
                *accepted = (header.last_sequence() + 1).max(*accepted);
            }
        }
    }

    fn begin_epoch(&mut self, id: i64, epoch: i64) {
        if (id, epoch) != (self.id, self.epoch) {
            self.id = id;
            self.epoch = epoch;
            self.accepted.clear();
            self.next.clear();
        }
    }

    /// Begins a new epoch without asking a broker, as idempotent producers do after an error.
    pub(super) fn bump_epoch(&mut self) {
        self.begin_epoch(self.id, self.epoch + 1);
    }

    /// The partition's next batch.
    pub(super) fn batch(
        &mut self,
        topic: &Topic,
        partition: i64,
        contents: &Contents,
    ) -> RecordBatch {
        let next = self.next.entry((topic.name.clone(), partition));
        let next = next.or_default();
        let id = ProducerId(self.id);
        let epoch = ProducerEpoch(self.epoch as i16);
        let builder = BatchBuilder::new().producer(id, epoch, *next);
        *next += contents.records.len() as i32;
        match self.kind {
            Kind::Idempotent => contents.build(builder),
            Kind::Protocol1 | Kind::Protocol2 => contents.build(builder.transactional()),
        }
    }

    /// The Produce request with these batches.
    pub(super) fn produce(&self, topic: &Topic, batches: &[(i64, RecordBatch)]) -> Request {
        let id = self
            .transactional_id
            .as_ref()
            .map(|transactional_id| transactional_id.id.as_str());
        self.in_protocol(topic.produce(batches).with("transactionalId", id), 12)
    }

    /// The requests that append a batch, and before it add the partition if the client has to.
    pub(super) fn append(
        &mut self,
        topic: &Topic,
        partition: i64,
        contents: &Contents,
    ) -> Vec<Request> {
        let batch = self.batch(topic, partition, contents);
        let mut requests = Vec::from_iter(self.add_partition(topic, partition));
        requests.push(self.produce(topic, &[(partition, batch)]));
        requests
    }

    /// AddPartitionsToTxn, if the client has to send it before a batch for this partition.
    pub(super) fn add_partition(&mut self, topic: &Topic, partition: i64) -> Option<Request> {
        let is_needed =
            self.kind == Kind::Protocol1 && self.added.insert((topic.name.clone(), partition));
        let id = self.transactional_id.as_ref().filter(|_| is_needed)?;
        let body = json!({
            "v3AndBelowTransactionalId": id.id,
            "v3AndBelowProducerId": self.id,
            "v3AndBelowProducerEpoch": self.epoch,
            "v3AndBelowTopics": [{"name": topic.name, "partitions": [partition]}],
        });
        Some(Request::new(ApiKey::AddPartitionsToTxn, id.port, body).until(3))
    }

    /// The requests that commit an offset with the transaction. The last one is TxnOffsetCommit.
    pub(super) fn commit_offset(&self, group: &CoordinatedId, topics: Value) -> Vec<Request> {
        let add = self.request(ApiKey::AddOffsetsToTxn);
        let add = add.with("groupId", &*group.id);
        let commit = Request {
            port: group.port,
            ..self.request(ApiKey::TxnOffsetCommit)
        };
        let commit = commit.with("groupId", &*group.id).with("topics", topics);
        let add = (self.kind == Kind::Protocol1).then_some(add);
        add.into_iter()
            .chain([self.in_protocol(commit, 5)])
            .collect()
    }

    pub(super) fn end(&self, commits: bool) -> Request {
        self.in_protocol(self.request(ApiKey::EndTxn).with("committed", commits), 5)
    }

    /// The InitProducerId of a new process, which fences its predecessor.
    pub(super) fn init(&self) -> Request {
        let request = self.request(ApiKey::InitProducerId);
        let request = request.with("transactionTimeoutMs", self.timeout_ms);
        request.with("producerId", -1).with("producerEpoch", -1)
    }

    /// The InitProducerId with which a producer recovers from an error (KIP-360).
    pub(super) fn recover(&self) -> Request {
        let request = self.request(ApiKey::InitProducerId).since(3);
        request.with("transactionTimeoutMs", self.timeout_ms)
    }

    pub(super) fn describe(&self) -> Request {
        self.coordinated().describe_transaction()
    }

    fn coordinated(&self) -> &CoordinatedId {
        let id = self.transactional_id.as_ref();
        id.expect("only transactional producers have a coordinator")
    }

    /// A request for the coordinator that names this producer.
    fn request(&self, api: ApiKey) -> Request {
        let CoordinatedId { id, port } = self.coordinated();
        let body =
            json!({"transactionalId": id, "producerId": self.id, "producerEpoch": self.epoch});
        Request::new(api, *port, body)
    }

    /// Limits a request to the versions of the producer's protocol.
    fn in_protocol(&self, request: Request, first_of_protocol_2: i16) -> Request {
        match self.kind {
            Kind::Idempotent => request,
            Kind::Protocol1 => request.until(first_of_protocol_2 - 1),
            Kind::Protocol2 => request.since(first_of_protocol_2),
        }
    }
}
