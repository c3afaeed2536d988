//! Fetches from the source's leaders, and stages the batches.
//!
//! Each of the source's brokers has two connections. The second is for partitions with a backlog, whose
//! large responses and rate limit must not delay the others.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use klamm_archive::deleting::delete_before;
use klamm_archive::pressure::{self, Pressure};
use klamm_data_plane::partition::AckWhen;
use klamm_data_plane::partition::acks::AckTarget;
use klamm_data_plane::tasks;
use klamm_metadata::MirrorPhase;
use klamm_mirror::following::{Stop, Tail};
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Instant, Offset, RecordBatch};
use klamm_partition::AppendOrigin;
use klamm_protocol::ErrorCode;
use klamm_source::{
    Address, Connection, FetchOrder, FetchedPartition, Landmark, Route, Source, SourceError,
};

use super::leading::{LedPartition, Setback};
use super::{Mirror, reading};

/// How long the source waits for records. A partition that joins a connection waits as long.
const WAIT_MS: i32 = 200;
/// The same while a partition is left out because its replicas or its disk are behind.
const SHORT_WAIT_MS: i32 = 5;
/// The limits of a response, for one partition and for all.
const LIVE_BYTES: (i32, i32) = (1 << 20, 4 << 20);
const BACKLOG_BYTES: (i32, i32) = (4 << 20, 8 << 20);
/// A partition is not fetched while it has more bytes that are not replicated.
const UNACKNOWLEDGED_BYTES_MAX: usize = 4 << 20;
/// The bytes that are staged before other tasks may run.
const TURN_BYTES: usize = 256 << 10;
/// The least time from one request to the next, and what each partition adds. Without it, a busy source
/// would be asked for each of its batches.
const ROUND_TIME: (Duration, Duration) = (Duration::from_millis(2), Duration::from_micros(10));
/// A partition has a backlog if it was not complete for this long.
const BACKLOG_MS: i64 = 1_000;
/// How often the log start follows the source's.
const TRIM_INTERVAL: Duration = Duration::from_secs(5);
/// How often a damaged batch is fetched.
const DAMAGES_MAX: u32 = 3;

/// The address of a broker, and whether the connection is for backlogs.
type FetcherKey = (Address, bool);

/// The running fetchers, each with the partitions that it has yet to take over.
#[derive(Default)]
pub(super) struct Fetchers(RefCell<BTreeMap<FetcherKey, Vec<FollowedPartition>>>);

/// A partition in the hands of a fetcher.
struct FollowedPartition {
    led: Rc<LedPartition>,
    route: Route,
    /// The end up to which the log was confirmed on this connection.
    confirmed: Option<Offset>,
    /// The source's log start, if that is beyond the end.
    source_start: Option<Offset>,
    /// Before this time, the disk cannot take more.
    ready_at: Option<Instant>,
}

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
        waiting.push(FollowedPartition {
            led,
            route,
            confirmed: None,
            source_start: None,
            ready_at: None,
        });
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
            "the source's topic was deleted and created again; keep the records with `promote --force`, or copy the new topic with `resync`".to_owned(),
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

impl FollowedPartition {
    fn is_wanted(&self) -> bool {
        self.led.phase().is_some_and(MirrorPhase::fetches)
    }

    /// `None` if the partition cannot take records at the moment.
    async fn tail(&mut self, mirror: &Mirror) -> Result<Option<Tail>, Setback> {
        let (partition, clock) = (&self.led.partition, mirror.shard().clock);
        let config = partition.config();
        if pressure::on(&mirror.context.archiver, partition) == Pressure::Full
            && !config.remote.drops_oldest
        {
            return Err(Setback::local(
                "the disk is nearly full of records that are not archived yet",
            ));
        }
        let (end, is_written) = {
            let driver = partition.driver();
            (
                driver.staged_offset(),
                driver.staged_offset() == driver.log_end_offset(),
            )
        };
        let is_ready = partition
            .driver()
            .check_leadership(AppendOrigin::Mirror)
            .is_ok()
            && self.led.unacknowledged.get() <= UNACKNOWLEDGED_BYTES_MAX
            && self.ready_at.is_none_or(|at| at <= clock.now())
            && (is_written || self.confirmed == Some(end) && self.source_start.is_none());
        let Some(link) = partition.link().filter(|_| is_ready) else {
            return Ok(None);
        };
        let complete_at = self
            .led
            .state
            .borrow()
            .progress
            .complete_at
            .map_or(link.complete_at, |at| at.max(link.complete_at));
        let age_ms = u64::try_from(clock.wall().millis() - complete_at.millis()).unwrap_or(0);
        Ok(Some(Tail {
            end,
            unconfirmed: match self.confirmed == Some(end) {
                true => None,
                false => self.last_batch(mirror, end).await?,
            },
            source_start: self.source_start.filter(|start| *start > end),
            open: self
                .source_start
                .map(|_| self.led.open_transactions())
                .unwrap_or_default(),
            is_compacted: config.cleanup_policy.compact,
            needs_all_records: self.keeps_history(mirror) && !link.accepts_gap,
            is_overdue: config.cleanup_policy.compact
                && !link.accepts_gap
                && age_ms > config.delete_retention_ms,
        }))
    }

    /// Whether the topic keeps records that the source has deleted.
    fn keeps_history(&self, mirror: &Mirror) -> bool {
        self.led.partition.config().remote.is_enabled
            || mirror.plan().definition.has_own_retention()
    }

    /// The batch before `end`, if the source has sent it.
    async fn last_batch(
        &self,
        mirror: &Mirror,
        end: Offset,
    ) -> Result<Option<BatchHeader>, Setback> {
        let staged = self
            .led
            .state
            .borrow()
            .last
            .filter(|last| last.last_offset().plus(1) == end);
        let last = match staged {
            None if self.led.partition.driver().log_start_offset() < end => {
                let read = reading::from_disk(
                    mirror.shard(),
                    &self.led.partition,
                    Offset::new(end.get() - 1)..end,
                    0,
                )
                .await;
                read.map_err(Setback::local)?
                    .last()
                    .map(|batch| *batch.header())
            }
            staged => staged,
        };
        Ok(last.filter(|last| last.record_count() > 0))
    }

    /// Finds out why the source does not have the offset.
    async fn look_around(&mut self, source: &Source, tail: &Tail) -> Result<(), Setback> {
        let start = source.offset(&self.led.key, Landmark::Start).await?;
        if start > tail.fetch_offset() {
            // There is nothing left to compare.
            (self.confirmed, self.source_start) = (
                Some(tail.end),
                Some(start).filter(|start| *start > tail.end),
            );
            return Ok(());
        }
        self.check_end(source, tail).await?;
        Err(SourceError::Refused(ErrorCode::OffsetOutOfRange, None).into())
    }

    async fn check_end(&self, source: &Source, tail: &Tail) -> Result<(), Setback> {
        match source.offset(&self.led.key, Landmark::LogEnd).await? < tail.end {
            true => Err(Stop::Diverged(tail.end).into()),
            false => Ok(()),
        }
    }

    /// Stages the batches of a response. Returns the share of them that has reduced a backlog.
    async fn take(
        &mut self,
        mirror: &Rc<Mirror>,
        source: &Source,
        tail: &Tail,
        fetched: FetchedPartition,
    ) -> Result<f64, Setback> {
        let (clock, found) = (mirror.shard().clock, fetched.found);
        let next = tail.continuation(
            found.batches,
            fetched.high_watermark.map_or(-1, Offset::get),
            clock.wall(),
        )?;
        if let Some(damage) = found.damage.filter(|_| next.batches.is_empty()) {
            let mut state = self.led.state.borrow_mut();
            state.damages += 1;
            return Err(match state.damages >= DAMAGES_MAX {
                true => Stop::Damage(damage).into(),
                false => Setback::Passing("protocol", damage),
            });
        }
        if !next.is_confirmed {
            // A new leader may not know its high watermark yet.
            return match fetched.high_watermark.is_some_and(|shown| shown < tail.end) {
                true => self.check_end(source, tail).await.map(|()| 0.0),
                false => Ok(0.0),
            };
        }
        if let Some(source_end) = fetched.high_watermark {
            self.led
                .state
                .borrow_mut()
                .writers
                .watch(source_end, clock.now());
        }
        let has_records = !next.batches.is_empty();
        let Some(end) = self.stage(mirror, tail.end, next.batches).await? else {
            return Ok(0.0);
        };
        (self.confirmed, self.source_start) = (Some(end), None);
        self.led.succeeded(mirror);
        if next.skipped > 0 {
            tracing::warn!(mirror = mirror.name, partition = %self.led.partition.id(), from = %tail.end, offsets = next.skipped,
                aborted = next.aborted.len(), "the source has deleted records before they were copied");
        }
        if has_records {
            let mut counts = mirror.counts.borrow_mut();
            counts.bytes += fetched.bytes as u64;
            counts.skipped_offsets += next.skipped;
            counts.converted_batches += found.converted;
        }
        if let Pressure::Slow(pause) = pressure::on(&mirror.context.archiver, &self.led.partition) {
            self.ready_at = Some(clock.now() + pause);
        }
        if let Some(start) = fetched.log_start {
            self.trim(mirror, start);
        }
        let mut state = self.led.state.borrow_mut();
        (state.is_confirmed, state.damages) = (true, 0);
        state.aborted.extend(next.aborted);
        let Some(source_end) = fetched.high_watermark else {
            return Ok(0.0);
        };
        let share = state
            .progress
            .note((tail.end, end), source_end, clock.wall());
        let is_late = state
            .progress
            .complete_at
            .is_none_or(|at| clock.wall().millis() - at.millis() > BACKLOG_MS);
        state.is_backlog = end < source_end && (state.is_backlog || is_late);
        Ok(share)
    }

    /// Returns the new end; `None` if the log or the phase has changed since the request.
    async fn stage(
        &self,
        mirror: &Mirror,
        mut end: Offset,
        batches: Vec<RecordBatch>,
    ) -> Result<Option<Offset>, Setback> {
        let (shard, led) = (mirror.shard(), &self.led);
        let (mut batches, now) = (batches.into_iter().peekable(), shard.clock.now());
        loop {
            if !self.is_wanted() || led.partition.driver().staged_offset() != end {
                return Ok(None);
            }
            let mut bytes = 0;
            while bytes < TURN_BYTES
                && let Some(batch) = batches.next()
            {
                let header = *batch.header();
                bytes += header.size_bytes();
                let is_last = bytes >= TURN_BYTES || batches.peek().is_none();
                let target = is_last.then(|| (led.clone() as Rc<dyn AckTarget>, bytes));
                shard
                    .append(
                        &led.partition,
                        batch,
                        AppendOrigin::Mirror,
                        AckWhen::Visible,
                        target,
                    )
                    .map_err(Setback::local)?;
                led.unacknowledged
                    .set(led.unacknowledged.get() + if is_last { bytes } else { 0 });
                let mut state = led.state.borrow_mut();
                mirror.counts.borrow_mut().foreign_records += state.writers.fetched(&header, now);
                (state.last, end) = (Some(header), header.last_offset().plus(1));
            }
            if batches.peek().is_none() {
                return Ok(Some(end));
            }
            tokio::task::yield_now().await;
        }
    }

    /// Deletes the records that the source has deleted.
    fn trim(&self, mirror: &Rc<Mirror>, source_start: Offset) {
        let (partition, now) = (&self.led.partition, mirror.shard().clock.now());
        let before = source_start.min(partition.driver().high_watermark());
        let is_due = self
            .led
            .state
            .borrow()
            .trimmed_at
            .is_none_or(|at| now.since(at) >= TRIM_INTERVAL);
        if before > partition.driver().earliest_offset() && is_due && !self.keeps_history(mirror) {
            self.led.state.borrow_mut().trimmed_at = Some(now);
            let (archiver, partition) = (mirror.context.archiver.clone(), partition.clone());
            // A failure is repeated with a later response.
            tasks::spawn(async move {
                delete_before(&archiver, &partition, before).await.ok();
            });
        }
    }
}
