//! Decides which records form a batch, and which request the producer sends next. Pure.
//!
//! Invariant: each record gets one outcome, and is in its log at most once. The records of a
//! partition are written in their order.

mod queue;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use klamm_model::{BrokerId, Instant, PartitionIndex, ProducerId, TopicName};

pub(crate) use self::queue::{Append, Outcomes, Rejection};
use self::queue::{Entry, EpochAllocator, Queue};
use crate::{ProduceError, Record};

/// The limit on concurrent Produce requests to one [`Destination`]. With only one, a partition that waits for its replicas
/// would hold up all others.
pub(crate) const IN_FLIGHT_MAX: usize = 4;
/// A request takes no further batch once it has this size.
const REQUEST_BYTES_MAX: usize = 4 << 20;
/// The pause before a request is repeated.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(25);
/// How long a topic without records is remembered.
const IDLE_TIME: Duration = Duration::from_secs(60);

/// A request that the caller has to send. Each has a method for its response.
#[derive(Debug)]
pub(crate) enum Request {
    /// See [`Accumulator::on_producer_id`].
    ProducerId,
    /// See [`Accumulator::on_leaders`].
    Leaders(TopicName),
    /// Batches, sorted by topic. See [`Accumulator::on_produce_response`].
    Produce(Destination, Vec<PartitionBatch>),
}

/// Batches share a request only if they have the same destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Destination {
    pub(crate) broker: BrokerId,
    /// Whether the acknowledgements wait for the relay. A request is as slow as its slowest batch, so such topics
    /// would delay all others.
    waits_for_relay: bool,
}

/// An encoded batch and its destination.
#[derive(Debug)]
pub(crate) struct PartitionBatch {
    pub(crate) topic: TopicName,
    pub(crate) partition: PartitionIndex,
    pub(crate) bytes: Bytes,
}

/// The result of one attempt to write a [`PartitionBatch`].
pub(crate) struct BatchResult {
    pub(crate) topic: TopicName,
    pub(crate) partition: PartitionIndex,
    pub(crate) result: Result<Append, Rejection>,
}

/// The batches that one poll has collected for one destination.
#[derive(Default)]
struct RequestDraft {
    batches: Vec<PartitionBatch>,
    size_bytes: usize,
}

/// The records that have no outcome yet. Each record has a token `T`, which is returned with its outcome.
pub(crate) struct Accumulator<T> {
    /// How long a record is retried before it fails.
    timeout: Duration,
    epochs: EpochAllocator,
    producer_id_requests: RequestLimiter,
    topics: BTreeMap<TopicName, Topic<T>>,
    /// The number of unanswered Produce requests to each destination.
    in_flight: BTreeMap<Destination, usize>,
    /// The topics with `klamm.relay=all`.
    pub(crate) relayed_topics: BTreeSet<TopicName>,
    /// The caller takes these after each call.
    pub(crate) outcomes: Outcomes<T>,
}

struct Topic<T> {
    queues: Vec<Queue<T>>,
    metadata_requests: RequestLimiter,
    /// The preferred partition for records without a key, modulo the number of partitions.
    sticky_partition: usize,
    used_at: Instant,
}

/// Allows one request at a time, with [`RETRY_PAUSE`] between requests.
#[derive(Default)]
struct RequestLimiter {
    is_running: bool,
    next_at: Instant,
}

impl<T> Accumulator<T> {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            epochs: EpochAllocator::default(),
            producer_id_requests: RequestLimiter::default(),
            topics: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            relayed_topics: BTreeSet::new(),
            outcomes: Vec::new(),
        }
    }

    /// Adds a record. `partition` must exist.
    pub(crate) fn push(
        &mut self,
        now: Instant,
        topic: &TopicName,
        partition: PartitionIndex,
        record: Record,
        token: T,
    ) {
        let deadline = now + self.timeout;
        let index = partition.0 as usize;
        let topic = self.topic(topic, index + 1, now);
        topic.queues[index].push(Entry {
            record,
            token,
            deadline,
        });
    }

    /// The partition for records without a key. The choice stays the same until that partition's batch is sent, and
    /// prefers partitions with a known leader.
    pub(crate) fn keyless_partition(
        &mut self,
        now: Instant,
        topic: &TopicName,
        count: usize,
    ) -> PartitionIndex {
        let topic = self.topic(topic, count, now);
        let mut indexes = (0..count).map(|step| (topic.sticky_partition + step) % count);
        let with_leader = indexes.find(|index| topic.queues[*index].leader.is_some());
        topic.sticky_partition = with_leader.unwrap_or(topic.sticky_partition % count);
        PartitionIndex(topic.sticky_partition as i32)
    }

    fn topic(&mut self, name: &TopicName, partitions: usize, now: Instant) -> &mut Topic<T> {
        let topic = self.topics.entry(name.clone()).or_insert_with(|| Topic {
            queues: Vec::new(),
            metadata_requests: RequestLimiter::default(),
            // Start at an arbitrary partition. Idle topics are forgotten, so a topic that rarely gets a record
            // would otherwise use only its first partition.
            sticky_partition: now.since_start().subsec_micros() as usize,
            used_at: now,
        });
        if topic.queues.len() < partitions {
            topic.queues.resize_with(partitions, Queue::default);
        }
        topic.used_at = now;
        topic
    }

    /// Whether a record has no outcome yet. If so, [`poll`](Self::poll) has to be called after each
    /// response, and every [`RETRY_PAUSE`].
    pub(crate) fn has_records(&self) -> bool {
        self.topics.values().any(Topic::has_records)
    }

    /// Fails the records that have timed out, and returns the requests to send.
    pub(crate) fn poll(&mut self, now: Instant) -> Vec<Request> {
        self.topics
            .retain(|_, topic| now.since(topic.used_at) < IDLE_TIME || topic.has_records());
        let mut requests = Vec::new();
        let mut drafts: BTreeMap<Destination, RequestDraft> = BTreeMap::new();
        for (name, topic) in self
            .topics
            .iter_mut()
            .filter(|(_, topic)| topic.has_records())
        {
            if topic.queues.iter().any(|queue| queue.leader.is_none())
                && topic.metadata_requests.try_begin(now)
            {
                requests.push(Request::Leaders(name.clone()));
            }
            let sticky = topic.sticky_partition;
            let waits_for_relay = self.relayed_topics.contains(name);
            for (index, queue) in topic.queues.iter_mut().enumerate() {
                queue.expire(now, &mut self.outcomes);
                let Some(leader) = queue.leader.filter(|_| queue.is_due(now)) else {
                    continue;
                };
                let destination = Destination {
                    broker: leader,
                    waits_for_relay,
                };
                let draft = drafts.entry(destination).or_default();
                let is_full = draft.size_bytes >= REQUEST_BYTES_MAX
                    || self.in_flight.get(&destination) >= Some(&IN_FLIGHT_MAX);
                if !is_full && let Some(batch) = queue.send(&mut self.epochs) {
                    draft.size_bytes += batch.len();
                    draft.batches.push(PartitionBatch {
                        topic: name.clone(),
                        partition: PartitionIndex(index as i32),
                        bytes: batch,
                    });
                    if index == sticky {
                        topic.sticky_partition += 1;
                    }
                }
            }
        }
        if self.epochs.is_exhausted()
            && self.has_records()
            && self.producer_id_requests.try_begin(now)
        {
            requests.push(Request::ProducerId);
        }
        for (destination, draft) in drafts.into_iter().filter(|(_, draft)| draft.size_bytes > 0) {
            let in_flight = self.in_flight.entry(destination).or_default();
            *in_flight += 1;
            assert!(
                *in_flight <= IN_FLIGHT_MAX,
                "a destination at its limit gets no batch"
            );
            requests.push(Request::Produce(destination, draft.batches));
        }
        requests
    }

    /// Takes the response to [`Request::ProducerId`]; `None` if it has failed.
    pub(crate) fn on_producer_id(&mut self, now: Instant, id: Option<ProducerId>) {
        self.producer_id_requests.end(now);
        if let Some(id) = id {
            self.epochs.use_id(id);
        }
    }

    /// Requests another producer id if the current one is below `end`. Batches that were sent keep theirs.
    pub(crate) fn give_up_ids_below(&mut self, end: ProducerId) {
        self.epochs.give_up_ids_below(end);
    }

    /// Takes the response to [`Request::Leaders`]: the leader of each partition, or why the topic
    /// takes no records. The list is empty if the request has failed.
    pub(crate) fn on_leaders(
        &mut self,
        now: Instant,
        topic: &TopicName,
        leaders: Result<Vec<Option<BrokerId>>, ProduceError>,
    ) {
        let count = leaders.as_ref().map_or(0, Vec::len);
        let topic = self.topic(topic, count, now);
        topic.metadata_requests.end(now);
        let mut outcomes = Vec::new();
        match leaders {
            Ok(leaders) => {
                let queues = topic.queues.iter_mut().zip(leaders);
                queues.for_each(|(queue, leader)| queue.leader = leader);
            }
            Err(error) => {
                for queue in &mut topic.queues {
                    queue.fail_unsent(&error, &mut outcomes);
                }
            }
        }
        self.outcomes.append(&mut outcomes);
    }

    /// The last known leader of a partition.
    pub(crate) fn leader(&self, topic: &TopicName, partition: PartitionIndex) -> Option<BrokerId> {
        self.topics
            .get(topic)?
            .queues
            .get(partition.0 as usize)?
            .leader
    }

    /// Takes the response to [`Request::Produce`], with one result for each of its batches.
    pub(crate) fn on_produce_response(
        &mut self,
        now: Instant,
        destination: Destination,
        results: impl IntoIterator<Item = BatchResult>,
    ) {
        *self
            .in_flight
            .get_mut(&destination)
            .expect("the request was counted") -= 1;
        for BatchResult {
            topic,
            partition,
            result,
        } in results
        {
            let topic = self
                .topics
                .get_mut(&topic)
                .expect("a topic with a batch is kept");
            let queue = &mut topic.queues[partition.0 as usize];
            match result {
                Ok(appended) => queue.on_acknowledged(partition, appended, &mut self.outcomes),
                Err(rejection) => queue.on_rejected(now, rejection, &mut self.outcomes),
            }
        }
    }
}

impl<T> Topic<T> {
    fn has_records(&self) -> bool {
        self.queues.iter().any(Queue::has_records)
    }
}

impl RequestLimiter {
    fn try_begin(&mut self, now: Instant) -> bool {
        let is_due = !self.is_running && self.next_at <= now;
        self.is_running |= is_due;
        is_due
    }

    fn end(&mut self, now: Instant) {
        self.is_running = false;
        self.next_at = now + RETRY_PAUSE;
    }
}
