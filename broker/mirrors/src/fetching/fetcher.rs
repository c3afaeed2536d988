//! The task that fetches partitions over one connection.

use std::rc::Rc;
use std::time::Duration;

use klamm_mirror::following::Tail;
use klamm_mirror_client::{
    Connection, FetchPosition, FetchReply, FetchSession, FetchSpec, FetchedPartition, SLOW_READ_MS,
    Source, SourceError,
};
use klamm_model::Instant;
use klamm_protocol::ErrorCode;

use super::partition::FollowedPartition;
use super::{FetchMode, FetcherKey, Inbox, hand_to_fetcher};
use crate::leading::{CopyError, StallCause};
use crate::{Mirror, wait_for_wakeup};

/// How long the source waits for records: 1 ms for two partitions, within these bounds. A partition that joins
/// the connection waits as long.
const WAIT_MS_MIN: i32 = 200;
const WAIT_MS_MAX: i32 = 2_000;
/// The wait while a partition needs the next request soon, for example because it was left out of this one.
const SHORT_WAIT_MS: i32 = 5;
/// The limits of a response, for one partition and for all.
const LIVE_PARTITION_BYTES: i32 = 1 << 20;
const LIVE_BYTES: i32 = 4 << 20;
const BACKLOG_PARTITION_BYTES: i32 = 4 << 20;
const BACKLOG_BYTES: i32 = 8 << 20;
/// After a response that takes longer than this, the size limit is not raised. After a failure that does, it is
/// lowered.
const SLOW_RESPONSE: Duration = Duration::from_secs(5);
/// Failures do not lower a size limit that is this small already.
const SMALL_RESPONSE_BYTES: i32 = 64 << 10;
/// The least time between two requests. Without it, a busy source would be asked for each of its batches.
const ROUND_TIME: Duration = Duration::from_millis(2);
/// The time that each partition adds to [`ROUND_TIME`].
const PARTITION_TIME: Duration = Duration::from_micros(10);
/// A live fetcher with more partitions moves those without records for [`IDLE_TIME`] to the idle fetcher.
const LIVE_PARTITIONS_MAX: usize = 100;
const IDLE_TIME: Duration = Duration::from_secs(10);
/// The waits of idle connections end at multiples of this time, so that others know when to pass partitions on.
/// It has to stay below the lag at which a promotion is refused.
const IDLE_PERIOD_MS: u128 = 4_000;
/// How long a connection stays open without partitions. A partition that returns in this time need not compare its
/// last batch again, which can be a slow read.
const LINGER_TIME: Duration = Duration::from_secs(60);
/// The partitions that are handled before other tasks may run.
const TURN_PARTITIONS: usize = 128;

pub(super) struct Fetcher {
    mirror: Rc<Mirror>,
    source: Rc<Source>,
    key: FetcherKey,
    inbox: Rc<Inbox>,
    connection: Option<Connection>,
    opened_at: Instant,
    session: FetchSession,
    /// How often the limit of a response is halved. A quota or a thin link may never let a large one through.
    halvings: u32,
    followed: Vec<FollowedPartition>,
    /// Whether partitions have joined since the last request.
    has_new_partitions: bool,
}

impl Fetcher {
    pub(super) fn new(
        mirror: Rc<Mirror>,
        source: Rc<Source>,
        key: FetcherKey,
        inbox: Rc<Inbox>,
    ) -> Self {
        Self {
            mirror,
            source,
            key,
            inbox,
            connection: None,
            opened_at: Instant::START,
            session: FetchSession::default(),
            halvings: 0,
            followed: Vec::new(),
            has_new_partitions: false,
        }
    }

    pub(super) async fn run(mut self) {
        while self.await_partitions().await {
            match self.round().await {
                Ok(Duration::ZERO) => {}
                Ok(pause) => tokio::time::sleep(pause).await,
                Err(error) => {
                    self.connection = None;
                    for followed in std::mem::take(&mut self.followed) {
                        self.release_with_error(&followed, error.clone().into());
                    }
                }
            }
        }
        // No other task has run since the inbox was emptied.
        assert!(self.inbox.partitions.borrow().is_empty());
        self.mirror
            .leading
            .fetchers
            .0
            .borrow_mut()
            .remove(&self.key);
    }

    /// Adds new partitions, and releases those that are no longer fetched. Returns whether any is left.
    async fn await_partitions(&mut self) -> bool {
        let clock = self.mirror.shard().clock;
        let deadline = clock.now() + LINGER_TIME;
        loop {
            self.has_new_partitions = !self.inbox.partitions.borrow().is_empty();
            self.followed
                .append(&mut self.inbox.partitions.borrow_mut());
            let is_current = self.is_current();
            for ended in self
                .followed
                .extract_if(.., |followed| !is_current || !followed.is_wanted())
            {
                ended.led.release(&self.mirror, None);
            }
            if !self.followed.is_empty() || !is_current || clock.now() >= deadline {
                return !self.followed.is_empty();
            }
            wait_for_wakeup(&self.inbox.filled, LINGER_TIME).await;
        }
    }

    /// Whether the mirror is not paused, and still uses this client for its source.
    fn is_current(&self) -> bool {
        let source = self.mirror.source();
        source.is_ok_and(|source| Rc::ptr_eq(&source, &self.source))
    }

    fn release_with_error(&self, followed: &FollowedPartition, error: CopyError) {
        self.source.invalidate_routes(followed.led.topic());
        followed.led.release(&self.mirror, Some(error));
    }

    /// Sends one request, and stages its batches. Returns the pause before the next.
    async fn round(&mut self) -> Result<Duration, SourceError> {
        let clock = self.mirror.shard().clock;
        let started_at = clock.now();
        if !self.connection.as_mut().is_some_and(Connection::is_usable) {
            self.connection = Some(self.source.connect(&self.key.broker).await?);
            self.opened_at = clock.now();
            self.session = FetchSession::default();
        }
        let (tails, spec) = self.prepare_request().await;
        let interval_min =
            ROUND_TIME + PARTITION_TIME * u32::try_from(self.followed.len()).unwrap_or(0);
        if spec.partitions.is_empty() {
            return Ok(interval_min);
        }
        let asked_at = clock.now();
        let reply = self.fetch(&spec).await?;
        // The request has waited at the source, so it may bring records that were written after a pause.
        if !self.is_current() {
            tracing::debug!("a response is dropped, because the mirror is paused or has changed");
            return Ok(Duration::ZERO);
        }
        if reply.is_throttled() {
            for followed in &self.followed {
                followed.led.state.borrow_mut().stall = StallCause::Quota;
            }
            return Ok(reply.pause);
        }
        let pause = reply.pause;
        let backlog_bytes = self.handle_reply(tails, reply, asked_at).await;
        let pause = pause.max(self.limit_rate(backlog_bytes));
        Ok(pause.max(interval_min.saturating_sub(clock.now().since(started_at))))
    }

    /// Sends a request, and adapts the size of the next one to how the source copes.
    async fn fetch(&mut self, spec: &FetchSpec) -> Result<FetchReply, SourceError> {
        let clock = self.mirror.shard().clock;
        let asked_at = clock.now();
        let connection = self.connection.as_mut().expect("it was just opened");
        let reply = match self.key.mode {
            // Kafka reads only a request's first partition from its tiered store. In a session, it would choose the
            // order.
            FetchMode::Backlog => connection.fetch(spec).await,
            FetchMode::Live | FetchMode::Idle => {
                connection.fetch_in_session(&mut self.session, spec).await
            }
        };
        let elapsed = clock.now().since(asked_at);
        match &reply {
            Err(_) if elapsed > SLOW_RESPONSE && spec.bytes > SMALL_RESPONSE_BYTES => {
                self.halvings += 2
            }
            Ok(reply) if reply.is_throttled() => self.halvings += u32::from(spec.bytes > 1),
            Ok(_) if elapsed < SLOW_RESPONSE => self.halvings = self.halvings.saturating_sub(1),
            _ => {}
        }
        reply
    }

    /// How long the source may wait for records.
    fn wait_ms(&self) -> i32 {
        match self.key.mode {
            FetchMode::Backlog => SLOW_READ_MS,
            FetchMode::Live => i32::try_from(self.followed.len() / 2)
                .unwrap_or(i32::MAX)
                .clamp(WAIT_MS_MIN, WAIT_MS_MAX),
            // New partitions have already waited to join. After another whole period, they would appear to lag.
            FetchMode::Idle if self.has_new_partitions => SHORT_WAIT_MS,
            FetchMode::Idle => rest_of_idle_period_ms(self.mirror.shard().clock.now()),
        }
    }

    fn empty_request(&self) -> FetchSpec {
        let (partition_bytes, bytes) = match self.key.mode {
            FetchMode::Backlog => (BACKLOG_PARTITION_BYTES, BACKLOG_BYTES),
            FetchMode::Live | FetchMode::Idle => (LIVE_PARTITION_BYTES, LIVE_BYTES),
        };
        FetchSpec {
            partition_bytes,
            bytes: bytes >> self.halvings,
            wait_ms: self.wait_ms(),
            ..FetchSpec::default()
        }
    }

    /// Builds the next request. Also returns the tail of each entry of `followed`, or `None` for one that is left out.
    async fn prepare_request(&mut self) -> (Vec<Option<Tail>>, FetchSpec) {
        let mut spec = self.empty_request();
        let mut tails = Vec::with_capacity(self.followed.len());
        for (number, mut followed) in (1..).zip(std::mem::take(&mut self.followed)) {
            if number % TURN_PARTITIONS == 0 {
                tokio::task::yield_now().await;
            }
            followed.forget_confirmation_before(self.opened_at);
            let tail = match followed.tail(&self.mirror).await {
                Ok(tail) => tail,
                Err(error) => {
                    followed.led.release(&self.mirror, Some(error));
                    continue;
                }
            };
            followed.led.state.borrow_mut().stall = match &tail {
                Some(tail) => {
                    spec.partitions.push(FetchPosition {
                        key: followed.led.key.clone(),
                        offset: tail.fetch_offset(),
                        leader_epoch: followed.route.epoch,
                    });
                    StallCause::NoRecords(tail.fetch_offset())
                }
                None => StallCause::Replicas,
            };
            // A partition that is new here should learn its lag at once. A backlog does not wait for new records.
            if self.key.mode != FetchMode::Backlog && (tail.is_none() || !followed.is_confirmed()) {
                spec.wait_ms = SHORT_WAIT_MS;
            }
            tails.push(tail);
            self.followed.push(followed);
        }
        (tails, spec)
    }

    /// Stages the batches of all partitions. Returns the bytes by which their backlogs have shrunk.
    async fn handle_reply(
        &mut self,
        tails: Vec<Option<Tail>>,
        mut reply: FetchReply,
        asked_at: Instant,
    ) -> f64 {
        assert_eq!(tails.len(), self.followed.len());
        let now = self.mirror.shard().clock.now();
        let has_records = reply
            .partitions
            .values()
            .flatten()
            .any(|fetched| fetched.bytes > 0);
        // Partitions move only shortly before the idle fetcher's next request, because they are not fetched in between.
        let moves_idle_partitions = self.followed.len() > LIVE_PARTITIONS_MAX
            && rest_of_idle_period_ms(now) <= self.wait_ms();
        let mut backlog_bytes = 0.0;
        let mut served = Vec::new();
        let mut is_first = self.key.mode == FetchMode::Backlog;
        for (number, (mut followed, tail)) in
            (1..).zip(std::mem::take(&mut self.followed).into_iter().zip(tails))
        {
            if number % TURN_PARTITIONS == 0 {
                tokio::task::yield_now().await;
            }
            let Some((tail, fetched)) = tail.zip(reply.partitions.remove(&followed.led.key)) else {
                self.followed.push(followed);
                continue;
            };
            let bytes = fetched.as_ref().map_or(0, |fetched| fetched.bytes);
            // A response always has room for its first partition. The others may just be waiting for their turn.
            let had_turn = std::mem::take(&mut is_first) || bytes > 0;
            if had_turn {
                followed.has_missed_turn = bytes == 0;
            }
            if self.key.mode == FetchMode::Backlog && has_records && !followed.has_missed_turn {
                followed.led.state.borrow_mut().progress_at = Some(now);
            }
            followed.asked_at = asked_at;
            match self.handle_partition(&mut followed, &tail, fetched).await {
                Ok(fraction) => backlog_bytes += bytes as f64 * fraction,
                Err(error) => {
                    self.release_with_error(&followed, error);
                    continue;
                }
            }
            if moves_idle_partitions
                && followed.mode == FetchMode::Live
                && now.since(followed.active_at) > IDLE_TIME
            {
                followed.mode = FetchMode::Idle;
            }
            match followed.mode == self.key.mode {
                false => hand_to_fetcher(&self.mirror, &self.source, followed),
                // The source fills a response in order, so those that have had their turn go last.
                true if had_turn => served.push(followed),
                true => self.followed.push(followed),
            }
        }
        self.followed.append(&mut served);
        backlog_bytes
    }

    /// Returns the fraction of the partition's bytes that has reduced a backlog.
    async fn handle_partition(
        &self,
        followed: &mut FollowedPartition,
        tail: &Tail,
        fetched: Result<FetchedPartition, SourceError>,
    ) -> Result<f64, CopyError> {
        match fetched {
            Ok(fetched) => {
                followed
                    .handle_response(&self.mirror, &self.source, tail, fetched)
                    .await
            }
            Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => followed
                .handle_out_of_range(&self.source, tail)
                .await
                .map(|()| 0.0),
            Err(error) => Err(error.into()),
        }
    }

    /// The pause that `klamm.mirror.bytes.per.second` asks for.
    fn limit_rate(&self, backlog_bytes: f64) -> Duration {
        if self.key.mode != FetchMode::Backlog || self.followed.is_empty() {
            return Duration::ZERO;
        }
        let throttle = &self.mirror.context.throttle;
        throttle.set_rate(Some(self.mirror.shard().config().mirror_bytes_per_second));
        let pause = throttle.count(backlog_bytes as usize);
        // The operator has asked for this pause, so it must not be reported as a stall.
        for followed in self
            .followed
            .iter()
            .filter(|followed| !followed.has_missed_turn)
        {
            let mut state = followed.led.state.borrow_mut();
            state.progress_at = state.progress_at.map(|at| at + pause);
        }
        pause
    }
}

fn rest_of_idle_period_ms(now: Instant) -> i32 {
    let rest = IDLE_PERIOD_MS - now.since_start().as_millis() % IDLE_PERIOD_MS;
    i32::try_from(rest).expect("the period is short")
}
