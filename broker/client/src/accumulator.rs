//! The decisions of the producer: which records form a batch, and which request is sent next. Pure.
//!
//! Invariant: each record gets one outcome, and is in its log at most once. The records of a
//! partition are written in their order.

mod queue;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use klamm_model::{BrokerId, Instant, PartitionIndex, ProducerId, TopicName};

pub(crate) use self::queue::{Append, Outcomes, Rejection};
use self::queue::{Entry, Queue, Stamps};
use crate::{ProduceError, Record};

/// Produce requests to one broker at a time. With one, a partition that lacks replicas would hold up
/// all others.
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
    /// See [`Accumulator::identified`].
    ProducerId,
    /// See [`Accumulator::located`].
    Leaders(TopicName),
    /// Batches, sorted by topic. See [`Accumulator::responded`].
    Produce(BrokerId, Vec<(TopicName, PartitionIndex, Bytes)>),
}

/// The records that have no outcome yet. Each has a `T` that is returned with its outcome.
pub(crate) struct Accumulator<T> {
    /// How long a record is tried.
    timeout: Duration,
    stamps: Stamps,
    id_lookup: Lookup,
    topics: BTreeMap<TopicName, Topic<T>>,
    in_flight: BTreeMap<BrokerId, usize>,
    /// The caller takes these after each call.
    pub(crate) outcomes: Outcomes<T>,
}

struct Topic<T> {
    queues: Vec<Queue<T>>,
    lookup: Lookup,
    /// Where the search for a partition for records without a key begins.
    cursor: usize,
    used_at: Instant,
}

/// A question that is asked once at a time, and not too often.
#[derive(Default)]
struct Lookup {
    is_running: bool,
    next_at: Instant,
}

impl<T> Accumulator<T> {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            stamps: Stamps::default(),
            id_lookup: Lookup::default(),
            topics: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            outcomes: Vec::new(),
        }
    }

    /// Adds a record. `partition` must exist.
    pub(crate) fn push(
        &mut self,
        now: Instant,
        (topic, partition): (&TopicName, PartitionIndex),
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

    /// The partition for records without a key. It changes with each batch, and has a leader if
    /// any has.
    pub(crate) fn any_partition(
        &mut self,
        now: Instant,
        topic: &TopicName,
        count: usize,
    ) -> PartitionIndex {
        let topic = self.topic(topic, count, now);
        let mut indexes = (0..count).map(|step| (topic.cursor + step) % count);
        let led = indexes.find(|index| topic.queues[*index].leader.is_some());
        topic.cursor = led.unwrap_or(topic.cursor % count);
        PartitionIndex(topic.cursor as i32)
    }

    fn topic(&mut self, name: &TopicName, partitions: usize, now: Instant) -> &mut Topic<T> {
        let topic = self.topics.entry(name.clone()).or_insert_with(|| Topic {
            queues: Vec::new(),
            lookup: Lookup::default(),
            // Otherwise a topic that rarely gets a record would use only its first partition.
            cursor: now.since_start().subsec_micros() as usize,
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

    /// Gives up late records, and returns the requests that are due.
    pub(crate) fn poll(&mut self, now: Instant) -> Vec<Request> {
        self.topics
            .retain(|_, topic| now.since(topic.used_at) < IDLE_TIME || topic.has_records());
        let mut requests = Vec::new();
        let mut produce: BTreeMap<BrokerId, (usize, Vec<_>)> = BTreeMap::new();
        for (name, topic) in self.topics.iter_mut().filter(|(_, one)| one.has_records()) {
            if topic.queues.iter().any(|one| one.leader.is_none()) && topic.lookup.begin(now) {
                requests.push(Request::Leaders(name.clone()));
            }
            let sticky = topic.cursor;
            for (index, queue) in topic.queues.iter_mut().enumerate() {
                queue.expire(now, &mut self.outcomes);
                let Some(leader) = queue.leader.filter(|_| queue.is_due(now)) else {
                    continue;
                };
                let (bytes, batches) = produce.entry(leader).or_default();
                let is_full = *bytes >= REQUEST_BYTES_MAX
                    || self.in_flight.get(&leader) >= Some(&IN_FLIGHT_MAX);
                if !is_full && let Some(batch) = queue.send(&mut self.stamps) {
                    *bytes += batch.len();
                    batches.push((name.clone(), PartitionIndex(index as i32), batch));
                    topic.cursor += usize::from(index == sticky);
                }
            }
        }
        if self.stamps.is_exhausted() && self.has_records() && self.id_lookup.begin(now) {
            requests.push(Request::ProducerId);
        }
        for (broker, (_, batches)) in produce.into_iter().filter(|(_, (bytes, _))| *bytes > 0) {
            *self.in_flight.entry(broker).or_default() += 1;
            requests.push(Request::Produce(broker, batches));
        }
        requests
    }

    /// Takes the response to [`Request::ProducerId`]; `None` if it has failed.
    pub(crate) fn identified(&mut self, now: Instant, id: Option<ProducerId>) {
        self.id_lookup.end(now);
        if let Some(id) = id {
            self.stamps = Stamps::of(id);
        }
    }

    /// Takes the response to [`Request::Leaders`]: the leader of each partition, or why the topic
    /// takes no records. The list is empty if the request has failed.
    pub(crate) fn located(
        &mut self,
        now: Instant,
        topic: &TopicName,
        leaders: Result<Vec<Option<BrokerId>>, ProduceError>,
    ) {
        let count = leaders.as_ref().map_or(0, Vec::len);
        let topic = self.topic(topic, count, now);
        topic.lookup.end(now);
        let mut outcomes = Vec::new();
        match leaders {
            Ok(leaders) => {
                let queues = topic.queues.iter_mut().zip(leaders);
                queues.for_each(|(queue, leader)| queue.leader = leader);
            }
            Err(error) => {
                for queue in &mut topic.queues {
                    queue.give_up(&error, &mut outcomes);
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
    pub(crate) fn responded(
        &mut self,
        now: Instant,
        broker: BrokerId,
        results: impl IntoIterator<Item = (TopicName, PartitionIndex, Result<Append, Rejection>)>,
    ) {
        *self.in_flight.get_mut(&broker).expect("it was sent") -= 1;
        for (topic, partition, result) in results {
            let topic = self.topics.get_mut(&topic).expect("it has a batch");
            let queue = &mut topic.queues[partition.0 as usize];
            match result {
                Ok(appended) => queue.acknowledged(partition, appended, &mut self.outcomes),
                Err(rejection) => queue.rejected(now, rejection, &mut self.outcomes),
            }
        }
    }
}

impl<T> Topic<T> {
    fn has_records(&self) -> bool {
        self.queues.iter().any(Queue::has_records)
    }
}

impl Lookup {
    fn begin(&mut self, now: Instant) -> bool {
        let is_due = !self.is_running && self.next_at <= now;
        self.is_running |= is_due;
        is_due
    }

    fn end(&mut self, now: Instant) {
        self.is_running = false;
        self.next_at = now + RETRY_PAUSE;
    }
}
