//! Fetches from the source's leaders, and stages the batches.
//!
//! Each of the source's brokers has up to three connections, one for each [`FetchMode`]. A partition moves between
//! them.

mod fetcher;
mod partition;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use klamm_data_plane::tasks;
use klamm_data_plane::wakeup::Wakeup;
use klamm_mirror_client::{Address, Route, Source};

use self::fetcher::Fetcher;
use self::partition::FollowedPartition;
use super::Mirror;
use super::leading::{CopyError, LedPartition, StallCause};

/// How a partition is fetched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum FetchMode {
    /// The partition has caught up, and gets new records.
    #[default]
    Live,
    /// The partition is behind. Its large responses, its rate limit and the source's tiered store must not delay
    /// others.
    Backlog,
    /// The partition is one of many without new records. Even in a session, a broker examines every partition for
    /// each request, so idle ones must not share the frequent requests of busy ones.
    Idle,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct FetcherKey {
    broker: Address,
    mode: FetchMode,
}

/// The partitions that a fetcher has yet to take over.
#[derive(Default)]
struct Inbox {
    partitions: RefCell<Vec<FollowedPartition>>,
    filled: Wakeup,
}

/// The running fetchers.
#[derive(Default)]
pub(super) struct Fetchers(RefCell<BTreeMap<FetcherKey, Rc<Inbox>>>);

/// Finds the leaders of the partitions at the source, and hands each to the fetcher for its leader.
pub(super) async fn assign(
    mirror: Rc<Mirror>,
    source: Rc<Source>,
    partitions: Vec<Rc<LedPartition>>,
) {
    let keys: Vec<_> = partitions.iter().map(|led| led.key.clone()).collect();
    for (led, route) in partitions.into_iter().zip(source.routes(&keys).await) {
        match route
            .map_err(CopyError::from)
            .and_then(|route| check_topic_id(&led, route))
        {
            Ok(route) => hand_to_fetcher(
                &mirror,
                &source,
                FollowedPartition::new(led, route, mirror.shard().clock.now()),
            ),
            Err(error) => {
                source.invalidate_routes(led.topic());
                led.release(&mirror, Some(error));
            }
        }
    }
}

fn hand_to_fetcher(mirror: &Rc<Mirror>, source: &Rc<Source>, followed: FollowedPartition) {
    let key = FetcherKey {
        broker: followed.route.address.clone(),
        mode: followed.mode,
    };
    let mut fetchers = mirror.leading.fetchers.0.borrow_mut();
    let inbox = fetchers.entry(key.clone()).or_insert_with(|| {
        let inbox = Rc::new(Inbox::default());
        tasks::spawn(Fetcher::new(mirror.clone(), source.clone(), key, inbox.clone()).run());
        inbox
    });
    followed.led.state.borrow_mut().stall = StallCause::Queue;
    inbox.partitions.borrow_mut().push(followed);
    inbox.filled.set();
}

fn check_topic_id(led: &LedPartition, route: Route) -> Result<Route, CopyError> {
    let known = led
        .partition
        .link()
        .map(|link| link.source_id)
        .filter(|id| !id.is_zero());
    match known.is_some_and(|id| !route.topic_id.is_zero() && route.topic_id != id) {
        true => Err(CopyError::Fatal(
            "the source's topic was deleted and created again; keep the records with \
                `promote --force`, or copy the new topic with `resync`"
                .to_owned(),
        )),
        false => Ok(route),
    }
}
