//! Fetches from the source's leaders, and stages the batches.
//!
//! Each of the source's brokers has two connections. The second is for partitions with a backlog, whose
//! large responses and rate limit must not delay the others.

mod partition;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::tasks;
use klamm_mirror::following::Tail;
use klamm_protocol::ErrorCode;
use klamm_source::{Address, Connection, FetchOrder, Route, Source, SourceError};

use self::partition::FollowedPartition;
use super::Mirror;
use super::leading::{LedPartition, Setback};

/// How long the source waits for records. A partition that joins a connection waits as long.
const WAIT_MS: i32 = 200;
/// The same while a partition is left out because its replicas or its disk are behind.
const SHORT_WAIT_MS: i32 = 5;
/// The limits of a response, for one partition and for all.
const LIVE_BYTES: (i32, i32) = (1 << 20, 4 << 20);
const BACKLOG_BYTES: (i32, i32) = (4 << 20, 8 << 20);
/// The least time from one request to the next, and what each partition adds. Without it, a busy source
/// would be asked for each of its batches.
const ROUND_TIME: (Duration, Duration) = (Duration::from_millis(2), Duration::from_micros(10));

/// The address of a broker, and whether the connection is for backlogs.
type FetcherKey = (Address, bool);

/// The running fetchers, each with the partitions that it has yet to take over.
#[derive(Default)]
pub(super) struct Fetchers(RefCell<BTreeMap<FetcherKey, Vec<FollowedPartition>>>);

/// Finds the leaders of the partitions at the source, and hands each to the fetcher for its leader.
pub(super) async fn assign(mirror: Rc<Mirror>, source: Rc<Source>, all: Vec<Rc<LedPartition>>) {
    let keys: Vec<_> = all.iter().map(|led| led.key.clone()).collect();
    for (led, route) in all.into_iter().zip(source.routes(&keys).await) {
        let route = match route
            .map_err(Setback::from)
            .and_then(|route| check_topic(&led, route))
        {
            Ok(route) => route,
            Err(setback) => {
                source.forget(&led.key.0);
                led.release(&mirror, Some(setback));
                continue;
            }
        };
        let key = (route.address.clone(), led.state.borrow().is_backlog);
        let mut fetchers = mirror.leading.fetchers.0.borrow_mut();
        let waiting = fetchers.entry(key.clone()).or_insert_with(|| {
            let fetcher = Fetcher {
                mirror: mirror.clone(),
                source: source.clone(),
                key,
                connection: None,
                followed: Vec::new(),
            };
            tasks::spawn(fetcher.run());
            Vec::new()
        });
        waiting.push(FollowedPartition::new(led, route));
    }
}

fn check_topic(led: &LedPartition, route: Route) -> Result<Route, Setback> {
    let known = led
        .partition
        .link()
        .map(|link| link.source_id)
        .filter(|id| !id.is_zero());
    match known.is_some_and(|id| !route.topic_id.is_zero() && route.topic_id != id) {
        true => Err(Setback::Final(
            "the source's topic was deleted and created again; keep the records with \
                `promote --force`, or copy the new topic with `resync`"
                .to_owned(),
        )),
        false => Ok(route),
    }
}

struct Fetcher {
    mirror: Rc<Mirror>,
    source: Rc<Source>,
    key: FetcherKey,
    connection: Option<Connection>,
    followed: Vec<FollowedPartition>,
}

impl Fetcher {
    async fn run(mut self) {
        while self.take_over() {
            let pause = match self.round().await {
                Ok(pause) => pause,
                Err(error) => {
                    for one in std::mem::take(&mut self.followed) {
                        self.give_up(&one, error.clone().into());
                    }
                    continue;
                }
            };
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// Adds new partitions, and releases those that are no longer fetched. Returns whether any is left.
    fn take_over(&mut self) -> bool {
        let mut fetchers = self.mirror.leading.fetchers.0.borrow_mut();
        self.followed.append(
            fetchers
                .get_mut(&self.key)
                .expect("only this task removes it"),
        );
        let is_current = self
            .mirror
            .source()
            .is_ok_and(|source| Rc::ptr_eq(&source, &self.source));
        for ended in self
            .followed
            .extract_if(.., |one| !is_current || !one.is_wanted())
        {
            ended.led.release(&self.mirror, None);
        }
        if self.followed.is_empty() {
            fetchers.remove(&self.key);
        }
        !self.followed.is_empty()
    }

    fn give_up(&self, one: &FollowedPartition, setback: Setback) {
        self.source.forget(&one.led.key.0);
        one.led.release(&self.mirror, Some(setback));
    }

    /// Sends one request, and stages its batches. Returns the pause before the next.
    async fn round(&mut self) -> Result<Duration, SourceError> {
        let (clock, is_backlog) = (self.mirror.shard().clock, self.key.1);
        let begun = clock.now();
        if !self.connection.as_mut().is_some_and(Connection::is_usable) {
            // The broker may have restarted with a shorter log.
            self.followed
                .iter_mut()
                .for_each(|one| one.confirmed = None);
            self.connection = Some(self.source.connect(&self.key.0).await?);
        }
        let (tails, order) = self.order().await;
        if order.partitions.is_empty() {
            return Ok(ROUND_TIME.0);
        }
        let connection = self.connection.as_mut().expect("it was just opened");
        let (mut response, mut pause) = connection.fetch(&order).await?;
        let mut served = Vec::new();
        for (mut one, tail) in std::mem::take(&mut self.followed).into_iter().zip(tails) {
            let Some((tail, fetched)) = tail.zip(response.remove(&one.led.key)) else {
                self.followed.push(one);
                continue;
            };
            let bytes = fetched.as_ref().map_or(0, |fetched| fetched.bytes);
            let taken = match fetched {
                Ok(fetched) => one.take(&self.mirror, &self.source, &tail, fetched).await,
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                    one.look_around(&self.source, &tail).await.map(|()| 0.0)
                }
                Err(error) => Err(error.into()),
            };
            match taken {
                Err(setback) => self.give_up(&one, setback),
                Ok(_) if one.led.state.borrow().is_backlog != is_backlog => {
                    one.led.release(&self.mirror, None)
                }
                // The source fills a response in order, so those that were served go last.
                Ok(share) if bytes > 0 => {
                    pause = pause.max(if is_backlog {
                        self.throttled(bytes as f64 * share)
                    } else {
                        Duration::ZERO
                    });
                    served.push(one);
                }
                Ok(_) => self.followed.push(one),
            }
        }
        self.followed.append(&mut served);
        let shortest =
            ROUND_TIME.0 + ROUND_TIME.1 * u32::try_from(order.partitions.len()).unwrap_or(0);
        Ok(pause.max(shortest.saturating_sub(clock.now().since(begun))))
    }

    fn throttled(&self, bytes: f64) -> Duration {
        let throttle = &self.mirror.context.throttle;
        throttle.set_rate(Some(self.mirror.shard().config().mirror_bytes_per_second));
        throttle.count(bytes as usize)
    }

    /// The tail of each partition that can take records, and the request for them.
    async fn order(&mut self) -> (Vec<Option<Tail>>, FetchOrder) {
        let (partition_bytes, bytes) = if self.key.1 {
            BACKLOG_BYTES
        } else {
            LIVE_BYTES
        };
        let mut order = FetchOrder {
            partition_bytes,
            bytes,
            wait_ms: WAIT_MS,
            ..FetchOrder::default()
        };
        let mut tails = Vec::with_capacity(self.followed.len());
        for mut one in std::mem::take(&mut self.followed) {
            match one.tail(&self.mirror).await {
                Err(setback) => one.led.release(&self.mirror, Some(setback)),
                Ok(tail) => {
                    order.partitions.extend(
                        tail.as_ref().map(|tail| {
                            (one.led.key.clone(), tail.fetch_offset(), one.route.epoch)
                        }),
                    );
                    // A partition that is new here should learn its lag at once.
                    if tail.is_none() || one.confirmed.is_none() {
                        order.wait_ms = SHORT_WAIT_MS;
                    }
                    tails.push(tail);
                    self.followed.push(one);
                }
            }
        }
        (tails, order)
    }
}
