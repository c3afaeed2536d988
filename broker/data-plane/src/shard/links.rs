//! Tells a broken link from a broker that is down, by asking the other brokers whom they reach.
//!
//! If brokers 1 and 2 cannot reach each other but both reach broker 3, every group still has a majority.
//! But a coordinator on 1 cannot end transactions in a partition that 2 leads, and neither can tell
//! clients what the other leads. So both [withdraw](super::withdrawal), and leaders move to brokers that
//! everybody reaches. Nothing is asked while all links work.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_model::{BrokerId, Instant};

use super::Shard;
use crate::peer::{Answer, Request};

/// The time between two comparisons.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_millis(500);
/// How many comparisons in a row have to show a broken link. When a broker starts or dies, the others do
/// not all notice at the same moment.
const CONFIRMATIONS: u32 = 3;

/// What the comparisons have shown.
#[derive(Debug, Default)]
pub(super) struct Links {
    /// The links of this broker that are known to be broken.
    broken: RefCell<Option<BrokenLinks>>,
    /// The brokers that nobody reaches, each with the time since which all running brokers have said so.
    missed_since: RefCell<BTreeMap<BrokerId, Instant>>,
}

/// Running brokers that this one cannot reach.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenLinks {
    /// The brokers at the other ends.
    pub unreached: BTreeSet<BrokerId>,
    /// Brokers that reach both this one and one of those.
    pub witnesses: BTreeSet<BrokerId>,
    /// Whether this broker lets others lead. It does not if each of the unreached brokers has more broken
    /// links: those withdraw instead. Otherwise one bad machine would make all others withdraw.
    pub gives_way: bool,
}

/// The brokers that one broker is connected to in both directions.
type Neighbours = BTreeSet<BrokerId>;

impl BrokenLinks {
    /// `neighbours` are the answers of the brokers that this one is connected to.
    fn find(unconnected: &[BrokerId], neighbours: &BTreeMap<BrokerId, Neighbours>) -> Option<Self> {
        let reaching = |broker: BrokerId| {
            let all = neighbours.iter();
            all.filter_map(move |(id, connected)| connected.contains(&broker).then_some(*id))
        };
        let mut unreached: BTreeSet<_> = unconnected.iter().copied().collect();
        unreached.retain(|broker| reaching(*broker).next().is_some());
        // The link to this broker, and those to the neighbours that do not reach it either.
        let broken_links_of = |broker: &BrokerId| 1 + neighbours.len() - reaching(*broker).count();
        let fewest_elsewhere = unreached.iter().map(broken_links_of).min()?;
        Some(Self {
            witnesses: unreached.iter().copied().flat_map(reaching).collect(),
            gives_way: unreached.len() >= fewest_elsewhere,
            unreached,
        })
    }
}

impl Shard {
    /// The running brokers that this one cannot reach, if there are any.
    pub fn broken_links(&self) -> Option<BrokenLinks> {
        self.links.broken.borrow().clone()
    }

    /// For how long no running broker has been connected to this one, as of the last [comparison](compare).
    pub(super) fn missed_by_all_for(&self, broker: BrokerId) -> Duration {
        let missed_since = self.links.missed_since.borrow();
        let since = missed_since.get(&broker);
        since.map_or(Duration::ZERO, |since| self.clock.now().since(*since))
    }

    /// Whether clients may be able to use a broker that this one cannot reach. Either another broker
    /// reaches it, or it has fallen silent, and this one is in a minority and cannot tell.
    pub fn is_presumed_running(&self, broker: BrokerId) -> bool {
        let broken = self.links.broken.borrow();
        let is_witnessed = broken
            .as_ref()
            .is_some_and(|broken| broken.unreached.contains(&broker));
        is_witnessed || self.peers.is_silent(broker) && !self.reaches_metadata_majority()
    }
}

/// Reviews and compares the links until the runtime ends.
pub fn watch(shard: Rc<Shard>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        let mut confirmations = 0;
        loop {
            tokio::time::sleep(INTERVAL).await;
            shard.peers.review_credit(shard.clock.now());
            let found = compare(&shard).await;
            confirmations = match found {
                Some(_) => CONFIRMATIONS.min(confirmations + 1),
                None => 0,
            };
            let confirmed = found.filter(|_| confirmations == CONFIRMATIONS);
            shard.links.broken.replace(confirmed);
        }
    })
}

/// Asks the connected brokers whether they reach the others.
pub(super) async fn compare(shard: &Rc<Shard>) -> Option<BrokenLinks> {
    let connected = shard.peers.connected();
    let image = shard.image();
    let registered = image.brokers().map(|broker| broker.id);
    let is_unconnected = |id: &BrokerId| *id != shard.node_id && !connected.contains(id);
    let unconnected: Vec<_> = registered.filter(is_unconnected).collect();
    if unconnected.is_empty() {
        shard.links.missed_since.take();
        return None;
    }
    let asking = shard
        .peers
        .ask_each(connected, &Request::ListLinks, TIMEOUT);
    let mut neighbours = BTreeMap::new();
    for (neighbour, answer) in asking.await {
        if let Answer::Document(bytes) = answer {
            neighbours.insert(neighbour, decode(&bytes));
        }
    }
    note_missed(shard, &unconnected, &neighbours);
    BrokenLinks::find(&unconnected, &neighbours)
}

fn note_missed(
    shard: &Shard,
    unconnected: &[BrokerId],
    neighbours: &BTreeMap<BrokerId, Neighbours>,
) {
    // A broker that has not answered may reach any other.
    let have_all_answered = shard.image().brokers().all(|broker| {
        broker.id == shard.node_id
            || neighbours.contains_key(&broker.id)
            || shard.peers.is_down(broker.id)
    });
    let is_missed = |broker: &&BrokerId| {
        have_all_answered && neighbours.values().all(|reached| !reached.contains(broker))
    };
    let earlier = shard.links.missed_since.take();
    let now = shard.clock.now();
    let with_time = |broker: &BrokerId| (*broker, earlier.get(broker).copied().unwrap_or(now));
    let missed = unconnected.iter().filter(is_missed).map(with_time);
    shard.links.missed_since.replace(missed.collect());
}

/// The answer to [`Request::ListLinks`]: the ids of the connected brokers, in 4 bytes each.
pub fn answer(shard: &Shard) -> Answer {
    let connected = shard.peers.connected().into_iter();
    Answer::Document(connected.flat_map(|id| id.0.to_be_bytes()).collect())
}

fn decode(bytes: &[u8]) -> Neighbours {
    let (ids, _) = bytes.as_chunks();
    let ids = ids.iter().map(|id| BrokerId(i32::from_be_bytes(*id)));
    ids.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What broker 1 of five finds if these links are broken: whom it misses, and whether it gives way.
    fn find(broken: &[(i32, i32)]) -> Option<(Vec<i32>, bool)> {
        let works = |a, b| a != b && !broken.contains(&(a, b)) && !broken.contains(&(b, a));
        let connected = |own: i32| -> Neighbours {
            let others = (1..=5).filter(|other| works(own, *other));
            others.map(BrokerId).collect()
        };
        let unconnected: Vec<_> = (2..=5).filter(|id| !works(1, *id)).map(BrokerId).collect();
        let neighbours = connected(1).into_iter().map(|id| (id, connected(id.0)));
        let found = BrokenLinks::find(&unconnected, &neighbours.collect())?;
        let unreached = found.unreached.iter().map(|id| id.0).collect();
        Some((unreached, found.gives_way))
    }

    #[test]
    fn the_end_with_more_broken_links_gives_way_and_both_do_in_a_tie() {
        assert_eq!(find(&[]), None);
        assert_eq!(find(&[(2, 3)]), None);
        assert_eq!(find(&[(1, 2)]), Some((vec![2], true)));
        assert_eq!(find(&[(1, 2), (1, 3)]), Some((vec![2, 3], true)));
        assert_eq!(find(&[(1, 2), (2, 3)]), Some((vec![2], false)));
    }

    #[test]
    fn a_broker_that_nobody_reaches_is_down() {
        assert_eq!(find(&[(2, 1), (2, 3), (2, 4), (2, 5)]), None);
    }
}
