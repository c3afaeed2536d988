//! Keeps a broker that has missed the deletion of a topic from serving that topic, whose name may be in use again.
//!
//! Every second, each broker asks the others how far their metadata goes. One that is further lists its topics.
//!
//! - A broker serves a topic only while it holds a *lease*: half of all brokers, including itself, have answered a
//!   question of the last three seconds, and none has shown that the topic is gone.
//! - A deletion is [complete](await_known) when all brokers have applied it, or three seconds after more than half have.
//!
//! The two sets have a broker in common, so a complete deletion has ended every lease on the topic. No controller is
//! needed, so clients are served without one.
//!
//! If most brokers are down, the rest should go on. So it is also enough if *all* brokers have answered that do not
//! refuse connections. A refusal alone proves too little, because a firewall can send it.
//!
//! A broker must not forget a deletion that it has confirmed. So it confirms only what is on its disk. After a restart,
//! its image is that of its last checkpoint. If the rest of its log has a deletion, it neither holds a lease nor answers
//! until it has applied that, or has the topics of a broker that has.
//!
//! Drained brokers do not count. They serve no topic, and a cluster that scales down may switch most of its machines off.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::{Buf, BufMut};
use futures_util::future::LocalBoxFuture;
use klamm_metadata::MetadataImage;
use klamm_model::{BrokerId, Instant, Offset, TopicId};
use klamm_protocol::ErrorCode;

use super::{Shard, links};
use crate::peer::{Answer, Request};
use crate::tasks;

const INTERVAL: Duration = Duration::from_secs(1);
/// How long an answer counts, from the time of its question. Twice the silence after which others take over a broker's
/// partitions, so that a short pause does not end the lease.
const LEASE_TIME: Duration = Duration::from_secs(3);
/// For clocks that run at different speeds.
const MARGIN: Duration = Duration::from_millis(100);
/// How long a deletion waits for more than half of the brokers.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(10);
/// How often it asks meanwhile.
const PAUSE: Duration = Duration::from_millis(100);
/// A link is slow if this many answers in a row have each taken [`SLOW_ROUND_TRIP`].
const SLOW_ANSWERS_MIN: u32 = 5;
const SLOW_ROUND_TRIP: Duration = Duration::from_millis(500);

/// What the other brokers have said about their metadata.
#[derive(Default)]
pub(super) struct Lease {
    answers: RefCell<BTreeMap<BrokerId, LastAnswer>>,
    /// `None` if this broker alone is half of the cluster.
    expires: Cell<Option<Instant>>,
    /// The newest list of topics, while it is ahead of this broker's image.
    newer: RefCell<Option<TopicList>>,
    /// The topics of this broker's image that are missing from that list.
    deleted: RefCell<BTreeSet<TopicId>>,
    lag: Cell<Option<Lag>>,
    /// The end of the last deletion that was in the log at the start, but not known to be committed.
    doubtful_deletion: Cell<Option<Offset>>,
}

/// Changes of the metadata that another broker has applied, and this one has not.
#[derive(Clone, Copy)]
struct Lag {
    /// The end of the other broker's image.
    image_end: Offset,
    noticed_at: Instant,
}

#[derive(Clone, Copy, Default)]
struct LastAnswer {
    asked_at: Instant,
    /// `None` for an older version, which cannot tell, and so must not hold up anything.
    image_end: Option<Offset>,
    round_trip: Duration,
    slow_in_a_row: u32,
}

/// The topics in another broker's image.
struct TopicList {
    /// The image has at least the changes below this offset.
    image_end: Offset,
    /// Empty unless the image is ahead of the one that was named in the question.
    topics: BTreeSet<TopicId>,
}

impl Shard {
    /// Whether clients may use a topic of this broker's image. If not, they should ask another broker.
    #[inline]
    pub fn has_lease_on(&self, topic: TopicId) -> bool {
        self.is_lease_valid() && !self.lease.deleted.borrow().contains(&topic)
    }

    /// Whether that is true of all topics.
    pub fn has_lease_on_all(&self) -> bool {
        self.is_lease_valid() && self.lease.deleted.borrow().is_empty()
    }

    /// Whether enough brokers answer. If not, this one serves no topic.
    pub fn is_lease_valid(&self) -> bool {
        // Not a flag that a timer sets: after a pause of the process, requests could be handled before the timer.
        self.lease
            .expires
            .get()
            .is_none_or(|expires| self.clock.now() < expires)
    }

    /// Suspends the lease until the image reaches `end`, because the log has a deletion below it. `None` ends the
    /// suspension: a deletion that was never committed may have left the log.
    pub fn await_deletion(&self, end: Option<Offset>) {
        self.lease.doubtful_deletion.set(end);
        self.review_lease();
    }

    /// Whether this broker may have applied a deletion before its start that it does not know now.
    pub fn may_have_forgotten_deletion(&self) -> bool {
        let newer = self.lease.newer.borrow();
        let known_end = newer.as_ref().map(|list| list.image_end);
        self.lease.doubtful_deletion.get() > known_end.max(Some(self.image_end.get()))
    }

    /// The end of the metadata that this broker has applied, and that a power loss cannot take from it.
    fn durable_image_end(&self) -> Offset {
        let synced = self.metadata.driver().log().recovery_point();
        self.image_end.get().min(synced)
    }

    /// The reachable brokers whose answers keep taking long, with the time of the last one.
    pub fn slow_round_trips(&self) -> BTreeMap<BrokerId, Duration> {
        let answers = self.lease.answers.borrow();
        let slow = answers.iter().filter(|(broker, answer)| {
            answer.slow_in_a_row >= SLOW_ANSWERS_MIN && self.peers.is_alive(**broker)
        });
        slow.map(|(broker, answer)| (*broker, answer.round_trip))
            .collect()
    }

    /// For how long this broker has lacked a change of the metadata that another has applied.
    pub fn metadata_lag(&self) -> Duration {
        let lag = self.lease.lag.get();
        lag.map_or(Duration::ZERO, |lag| self.clock.now().since(lag.noticed_at))
    }

    fn review_lag(&self) {
        let now = self.clock.now();
        let own_end = self.image_end.get();
        let answers = self.lease.answers.borrow();
        // Older answers may be about changes that a forced election has given up.
        let recent = answers
            .values()
            .filter(|answer| now < answer.asked_at + LEASE_TIME);
        let furthest = recent.filter_map(|answer| answer.image_end).max();
        let lasting = self.lease.lag.get().filter(|lag| own_end < lag.image_end);
        let lag = furthest.filter(|end| own_end < *end).map(|image_end| {
            lasting.unwrap_or(Lag {
                image_end,
                noticed_at: now,
            })
        });
        self.lease.lag.set(lag);
    }

    /// Call when the image has changed, a broker has answered, or one has turned out to be down.
    pub(super) fn review_lease(&self) {
        self.review_lag();
        let lease = &self.lease;
        let image = self.image();
        let answers = lease.answers.borrow();
        let expiry_of = |broker: &BrokerId| {
            let answer = answers.get(broker);
            answer.map_or(Instant::START, |answer| answer.asked_at + LEASE_TIME)
        };
        let mut others = undrained_brokers(&image);
        others.retain(|id| *id != self.node_id);
        let broker_count = others.len() + 1;
        let mut expiries = Vec::from_iter(others.iter().map(expiry_of));
        expiries.sort_unstable_by(|earlier, later| later.cmp(earlier));
        let running = others.iter().filter(|id| !self.peers.is_down(**id));
        let by_all_running = running.map(expiry_of).min();
        let by_half = || expiries[broker_count.div_ceil(2) - 2];
        let is_half_alone = broker_count <= 2;
        lease.expires.set(match by_all_running {
            _ if self.may_have_forgotten_deletion() => Some(Instant::START),
            _ if is_half_alone => None,
            Some(by_all_running) => Some(by_all_running.max(by_half())),
            // The next review shows whether they are still down.
            None => Some(self.clock.now() + LEASE_TIME),
        });

        let mut newer = lease.newer.borrow_mut();
        newer.take_if(|list| list.image_end <= self.image_end.get());
        let mut deleted = lease.deleted.borrow_mut();
        deleted.clear();
        if let Some(list) = &*newer {
            deleted.extend(
                image
                    .topics()
                    .map(|topic| topic.id)
                    .filter(|id| !list.topics.contains(id)),
            );
        }
    }

    /// Asks a broker for the end of its metadata, in the background.
    pub(super) fn compare_topics_with(self: &Rc<Self>, broker: BrokerId) {
        let shard = self.clone();
        tasks::spawn(async move { compare(&shard, broker).await });
    }
}

/// Renews the lease until the runtime ends.
pub fn renew(shard: Rc<Shard>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let mut was_valid = true;
        loop {
            tokio::time::sleep(INTERVAL).await;
            compare_with_all(&shard);
            shard.review_lease();
            match (
                std::mem::replace(&mut was_valid, shard.is_lease_valid()),
                was_valid,
            ) {
                (true, false) => tracing::warn!(
                    "clients are sent to other brokers: most of them do not answer, so topics may have been deleted"
                ),
                (false, true) => tracing::info!("enough brokers answer again to serve clients"),
                _ => {}
            }
        }
    })
}

fn compare_with_all(shard: &Rc<Shard>) {
    for broker in shard
        .peers
        .alive()
        .into_iter()
        .filter(|broker| *broker != shard.node_id)
    {
        shard.compare_topics_with(broker);
    }
}

async fn compare(shard: &Shard, broker: BrokerId) {
    let asked_at = shard.clock.now();
    let request = Request::CompareTopics(shard.image_end.get());
    let list = match shard.peers.ask(broker, &request, LEASE_TIME).await {
        Ok(Answer::Document(bytes)) => match decode(&bytes) {
            Some(list) => Some(list),
            None => return,
        },
        Ok(answer) if answer.is_unsupported() => None,
        Ok(_) | Err(_) => return,
    };
    {
        let mut answers = shard.lease.answers.borrow_mut();
        let last = answers.entry(broker).or_default();
        last.asked_at = last.asked_at.max(asked_at);
        last.image_end = list.as_ref().map(|list| list.image_end);
        last.round_trip = shard.clock.now().since(asked_at);
        last.slow_in_a_row = match last.round_trip >= SLOW_ROUND_TRIP {
            true => last.slow_in_a_row.saturating_add(1),
            false => 0,
        };
    }
    // The review drops a list that is not ahead, and only such a list is empty without reason.
    let known = shard
        .lease
        .newer
        .borrow()
        .as_ref()
        .map(|known| known.image_end);
    if let Some(list) = list.filter(|list| Some(list.image_end) > known) {
        shard.lease.newer.replace(Some(list));
    }
    shard.review_lease();
    shard.peers.note_change();
}

/// The answer to [`Request::CompareTopics`]: an offset in 8 bytes, below which this broker knows all deletions. If that
/// is beyond `known_end`, the ids of the topics follow. They may be those of a later image, which can only hide more
/// deleted topics.
pub fn answer(shard: &Shard, known_end: Offset) -> Answer {
    if shard.may_have_forgotten_deletion() {
        return Answer::Refused {
            code: ErrorCode::NotController.code(),
            reason: "it has not applied a deletion in its log yet".to_owned(),
        };
    }
    let unapplied_deletion = shard.lease.doubtful_deletion.get();
    let unapplied_deletion = unapplied_deletion.filter(|end| *end > shard.image_end.get());
    let end = unapplied_deletion.unwrap_or_else(|| shard.durable_image_end());
    let mut bytes = Vec::new();
    bytes.put_i64(end.get());
    if end > known_end {
        let mut add = |id: &TopicId| bytes.put_slice(id.as_bytes());
        match &*shard.lease.newer.borrow() {
            Some(list) if unapplied_deletion.is_some() => {
                tracing::debug!("a restarted broker passes on the topics of another one");
                list.topics.iter().for_each(add);
            }
            _ => shard.image().topics().for_each(|topic| add(&topic.id)),
        }
    }
    Answer::Document(bytes.into())
}

fn decode(mut bytes: &[u8]) -> Option<TopicList> {
    let image_end = Offset::checked(bytes.try_get_i64().ok()?)?;
    let (ids, rest) = bytes.as_chunks();
    rest.is_empty().then(|| TopicList {
        image_end,
        topics: ids.iter().copied().map(TopicId::from_bytes).collect(),
    })
}

/// Waits until no broker serves a topic that was deleted below this offset of the metadata. Returns `false` if half of
/// the brokers do not apply it in time: they may be serving each other's clients.
pub fn await_known(shard: &Rc<Shard>, end: Offset) -> LocalBoxFuture<'_, bool> {
    Box::pin(async move {
        let knows = |broker: BrokerId| {
            let answer = shard.lease.answers.borrow().get(&broker).copied();
            let has_applied =
                answer.is_some_and(|answer| answer.image_end.is_none_or(|known| known >= end));
            match broker == shard.node_id {
                true => shard.durable_image_end() >= end,
                false => has_applied,
            }
        };
        let mut deadline = shard.clock.now() + MAJORITY_TIMEOUT;
        let mut has_majority = false;
        let mut next_round = Instant::START;
        loop {
            let image = shard.image();
            let mut uninformed = Vec::from_iter(image.brokers().map(|broker| broker.id));
            uninformed.retain(|broker| !knows(*broker));
            if uninformed.is_empty() || are_surely_down(shard, &uninformed).await {
                return true;
            }
            let now = shard.clock.now();
            let counted = undrained_brokers(&image);
            let missing = Vec::from_iter(counted.iter().filter(|id| !knows(**id)));
            let is_enough = 2 * missing.len() < counted.len()
                || missing.iter().all(|id| shard.peers.is_down(**id));
            if is_enough && !std::mem::replace(&mut has_majority, true) {
                deadline = now + LEASE_TIME + MARGIN;
            }
            if now >= deadline {
                return has_majority;
            }
            if now >= next_round {
                next_round = now + PAUSE;
                compare_with_all(shard);
            }
            shard.peers.wait_for_change(PAUSE).await;
        }
    })
}

/// A firewall that rejects connections looks like a broker that is down. So no other broker may have reached these brokers
/// either, for as long as a lease lasts.
async fn are_surely_down(shard: &Rc<Shard>, brokers: &[BrokerId]) -> bool {
    let is_down = |broker: &BrokerId| {
        shard.peers.is_down(*broker)
            && shard.missed_by_all_for(*broker) >= LEASE_TIME + links::INTERVAL
    };
    if !brokers.iter().all(is_down) {
        if brokers.iter().all(|broker| shard.peers.is_down(*broker)) {
            tracing::debug!("a deletion waits for a broker that refuses connections");
        }
        return false;
    }
    // One of them may have started since the last comparison, and may have got a lease just before the deletion.
    links::compare(shard).await;
    brokers.iter().all(is_down)
}

fn undrained_brokers(image: &MetadataImage) -> Vec<BrokerId> {
    let has_replica = |id: BrokerId| {
        let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
        partitions.any(|partition| partition.replica_on(id).is_some())
    };
    let ids = image.brokers().map(|broker| broker.id);
    ids.filter(|id| !image.duty(*id).drains() || has_replica(*id))
        .collect()
}
