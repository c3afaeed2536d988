//! A session: the partitions that a client fetches, and the state of each that it last received.

use std::collections::{BTreeMap, btree_map};
use std::rc::Rc;

use kafka_protocol::protocol::StrBytes;
use klamm_model::{Instant, TopicId};

use crate::messages::{
    FetchPartition, FetchTopic, FetchablePartition, FetchableTopic, ForgottenTopic,
};

/// A topic, identified by its id, or by its name in sessions without ids.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TopicKey {
    id: TopicId,
    name: StrBytes,
}

/// A partition in a session. All partitions of a topic share one [`TopicKey`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PartitionKey {
    topic: Rc<TopicKey>,
    partition: i32,
}

/// One client's fetch session.
#[derive(Debug)]
pub(super) struct Session {
    /// Partitions by turn. Those that returned records move to the end.
    turns: BTreeMap<u64, CachedPartition>,
    /// The current turn of each partition.
    index: BTreeMap<PartitionKey, u64>,
    next_turn: u64,
    epoch: i32,
    uses_topic_ids: bool,
    from_follower: bool,
    created: Instant,
    last_used: Instant,
}

#[derive(Debug)]
struct CachedPartition {
    key: PartitionKey,
    wanted: FetchPartition,
    known: SentState,
}

/// The state of a partition as the client last received it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SentState {
    /// -1 if the client has received no state yet, or an error, so that the next answer counts as
    /// new.
    high_watermark: i64,
    log_start_offset: i64,
}

impl SentState {
    const NOTHING: Self = Self {
        high_watermark: -1,
        log_start_offset: -1,
    };

    /// Whether an answer contains something new for the client.
    pub(super) fn differs_from(&self, told: &FetchablePartition) -> bool {
        told.record_bytes() > 0
            || told.high_watermark != self.high_watermark
            || told.log_start_offset != self.log_start_offset
            || told.preferred_read_replica != -1
            || told.diverging_epoch.is_some()
            || told.error_code != 0
    }
}

impl PartitionKey {
    fn of(topic: &Rc<TopicKey>, partition: i32) -> Self {
        Self {
            topic: Rc::clone(topic),
            partition,
        }
    }
}

impl Session {
    /// A new session, in its state after the first request.
    pub(super) fn new(now: Instant, uses_topic_ids: bool, from_follower: bool) -> Self {
        Self {
            turns: BTreeMap::new(),
            index: BTreeMap::new(),
            next_turn: 0,
            epoch: 1,
            uses_topic_ids,
            from_follower,
            created: now,
            last_used: now,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.index.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.index.is_empty()
    }

    pub(super) fn epoch(&self) -> i32 {
        self.epoch
    }

    pub(super) fn uses_topic_ids(&self) -> bool {
        self.uses_topic_ids
    }

    pub(super) fn is_from_follower(&self) -> bool {
        self.from_follower
    }

    pub(super) fn created(&self) -> Instant {
        self.created
    }

    pub(super) fn last_used(&self) -> Instant {
        self.last_used
    }

    /// The key of a topic, shared with its other partitions in the session.
    fn topic(&self, name: &StrBytes, id: TopicId) -> Rc<TopicKey> {
        let (id, name) = match self.uses_topic_ids {
            true => (id, ""),
            false => (TopicId::ZERO, name.as_str()),
        };
        // Copied, because a slice of the request would keep the whole request in memory as long as
        // the session exists.
        let name = StrBytes::from_string(name.to_owned());
        let asked = Rc::new(TopicKey { id, name });
        let first = PartitionKey::of(&asked, i32::MIN);
        match self.index.range(first..).next() {
            Some((known, _)) if known.topic == asked => Rc::clone(&known.topic),
            _ => asked,
        }
    }

    /// Adds, changes and removes partitions as requested.
    pub(super) fn update(&mut self, topics: &[FetchTopic], forgotten: &[ForgottenTopic]) {
        for topic in topics {
            let named = self.topic(&topic.name, topic.topic_id);
            for wanted in &topic.partitions {
                let key = PartitionKey::of(&named, wanted.partition);
                self.add_or_update(key, *wanted);
            }
        }
        for topic in forgotten {
            let named = self.topic(&topic.name, topic.topic_id);
            for partition in &topic.partitions {
                let key = PartitionKey::of(&named, *partition);
                if let Some(turn) = self.index.remove(&key) {
                    self.turns.remove(&turn);
                }
            }
        }
    }

    fn add_or_update(&mut self, key: PartitionKey, wanted: FetchPartition) {
        if let Some(turn) = self.index.get(&key) {
            let cached = self
                .turns
                .get_mut(turn)
                .expect("every turn in the index exists");
            cached.wanted = wanted;
            return;
        }
        self.push_back(CachedPartition {
            key,
            wanted,
            known: SentState::NOTHING,
        });
    }

    fn push_back(&mut self, cached: CachedPartition) {
        self.index.insert(cached.key.clone(), self.next_turn);
        self.turns.insert(self.next_turn, cached);
        self.next_turn += 1;
    }

    /// Advances to the next epoch. The number wraps to 1, never to 0.
    pub(super) fn advance(&mut self, now: Instant) -> i32 {
        self.last_used = now;
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        self.epoch
    }

    /// All partitions in the order of their turns, grouped by topic where adjacent, and what the
    /// client knows about each.
    pub(super) fn topics(&self) -> (Vec<FetchTopic>, Vec<SentState>) {
        let known = self.turns.values().map(|cached| cached.known).collect();
        let mut topics: Vec<FetchTopic> = Vec::new();
        let mut last: Option<&Rc<TopicKey>> = None;
        for cached in self.turns.values() {
            let key = &cached.key.topic;
            match topics.last_mut() {
                Some(topic) if last.is_some_and(|last| Rc::ptr_eq(last, key)) => {
                    topic.partitions.push(cached.wanted);
                }
                _ => topics.push(FetchTopic {
                    name: key.name.clone(),
                    topic_id: key.id,
                    partitions: vec![cached.wanted],
                }),
            }
            last = Some(key);
        }
        (topics, known)
    }

    /// Remembers the state that the client receives, and removes partitions without changes from
    /// the answer. Partitions that return records move to the end.
    pub(super) fn remove_unchanged(&mut self, answer: &mut Vec<FetchableTopic>) {
        let topics = self.topics_of(answer);
        let mut walk = Walk::over(&mut self.turns);
        for (topic, named) in answer.iter_mut().zip(topics) {
            topic.partitions.retain(|told| walk.note(&named, told));
        }
        let served = walk.served;
        answer.retain(|topic| !topic.partitions.is_empty());
        for turn in served {
            let cached = self
                .turns
                .remove(&turn)
                .expect("the turn was just looked up");
            self.push_back(cached);
        }
    }

    fn topics_of(&self, answer: &[FetchableTopic]) -> Vec<Rc<TopicKey>> {
        let topics = answer.iter();
        topics
            .map(|topic| self.topic(&topic.name, topic.topic_id))
            .collect()
    }
}

/// Iterates over a session in parallel with an answer. The answer has the same order, and may lack
/// partitions without changes. With a thousand partitions, looking up each one would cost more than
/// reading it.
struct Walk<'a> {
    ahead: btree_map::IterMut<'a, u64, CachedPartition>,
    /// Turns of the partitions that return records.
    served: Vec<u64>,
}

impl<'a> Walk<'a> {
    fn over(turns: &'a mut BTreeMap<u64, CachedPartition>) -> Self {
        Self {
            ahead: turns.iter_mut(),
            served: Vec::new(),
        }
    }

    /// Advances to a partition and remembers the state that the client receives. Returns whether it
    /// is new to the client.
    fn note(&mut self, named: &Rc<TopicKey>, told: &FetchablePartition) -> bool {
        let found = self
            .ahead
            .find(|(_, cached_partition)| cached_partition.is(named, told.index));
        let Some((turn, cached)) = found else {
            return true; // the session does not hold it: nothing to compare with
        };
        if told.record_bytes() > 0 {
            self.served.push(*turn);
        }
        cached.note(told)
    }
}

impl CachedPartition {
    fn is(&self, topic: &Rc<TopicKey>, partition: i32) -> bool {
        self.key.partition == partition && Rc::ptr_eq(&self.key.topic, topic)
    }

    fn note(&mut self, told: &FetchablePartition) -> bool {
        let has_changes = self.known.differs_from(told);
        self.known = SentState {
            // After an error, the next successful answer is new even if nothing has changed.
            high_watermark: match told.error_code {
                0 => told.high_watermark,
                _ => -1,
            },
            log_start_offset: told.log_start_offset,
        };
        has_changes
    }
}
