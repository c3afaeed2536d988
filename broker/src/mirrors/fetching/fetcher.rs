//! The task that fetches partitions over one connection.

use std::rc::Rc;
use std::time::Duration;

use klamm_mirror::following::Tail;
use klamm_model::Instant;
use klamm_protocol::ErrorCode;
use klamm_source::{
    Connection, FetchPosition, FetchReply, FetchSession, FetchSpec, SLOW_READ_MS, Source,
    SourceError,
};

use super::partition::FollowedPartition;
use super::{FetchMode, FetcherKey, Inbox, hand_to_fetcher};
use crate::mirrors::leading::{CopyError, StallCause};
use crate::mirrors::{Mirror, wait_for_wakeup};

/// How long the source waits for records: 1 ms for two partitions, within these bounds. A partition that joins
/// the connection waits as long.
const WAIT_MS_MIN: i32 = 200;
const WAIT_MS_MAX: i32 = 2_000;
/// The same while a partition is left out because its replicas or its disk are behind.
const SHORT_WAIT_MS: i32 = 5;
/// The limits of a response, for one partition and for all.
const LIVE_PARTITION_BYTES: i32 = 1 << 20;
const LIVE_BYTES: i32 = 4 << 20;
const BACKLOG_PARTITION_BYTES: i32 = 4 << 20;
const BACKLOG_BYTES: i32 = 8 << 20;
/// A response that has taken longer is not made larger. If it has failed, the next is smaller, down to this size.
const SLOW_RESPONSE: Duration = Duration::from_secs(5);
const SMALL_RESPONSE_BYTES: i32 = 64 << 10;
/// The least time from one request to the next, and what each partition adds. Without it, a busy source
/// would be asked for each of its batches.
const ROUND_TIME: Duration = Duration::from_millis(2);
const PARTITION_TIME: Duration = Duration::from_micros(10);
/// A connection with more partitions passes on those that have had no records for [`IDLE_TIME`].
const CROWDED: usize = 100;
const IDLE_TIME: Duration = Duration::from_secs(10);
/// The waits of idle connections end at multiples of this time, so that others know when to pass partitions on.
/// It has to stay below the lag at which a promotion is refused.
const IDLE_PERIOD_MS: u128 = 4_000;
/// How long a connection stays open without partitions. One that comes back then keeps its confirmation, which
/// may have needed a slow read.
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
    has_newcomers: bool,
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
            has_newcomers: false,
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
                        self.give_up(&followed, error.clone().into());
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
            self.has_newcomers = !self.inbox.partitions.borrow().is_empty();
            self.followed
                .append(&mut self.inbox.partitions.borrow_mut());
            let is_current = self
                .mirror
                .source()
                .is_ok_and(|source| Rc::ptr_eq(&source, &self.source));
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

    fn give_up(&self, followed: &FollowedPartition, error: CopyError) {
        self.source.invalidate_routes(&followed.led.key.0);
        followed.led.release(&self.mirror, Some(error));
    }

    /// Sends one request, and stages its batches. Returns the pause before the next.
    async fn round(&mut self) -> Result<Duration, SourceError> {
        let clock = self.mirror.shard().clock;
        let begun = clock.now();
        if !self.connection.as_mut().is_some_and(Connection::is_usable) {
            self.connection = Some(self.source.connect(&self.key.broker).await?);
            self.opened_at = clock.now();
            self.session = FetchSession::default();
        }
        let (tails, order) = self.order().await;
        let shortest =
            ROUND_TIME + PARTITION_TIME * u32::try_from(self.followed.len()).unwrap_or(0);
        if order.partitions.is_empty() {
            return Ok(shortest);
        }
        let asked_at = clock.now();
        let connection = self.connection.as_mut().expect("it was just opened");
        let reply = match self.key.mode {
            // Kafka reads only the first of the partitions from its tiered store, so the order must be ours.
            FetchMode::Backlog => connection.fetch(&order).await,
            FetchMode::Live | FetchMode::Idle => {
                connection.fetch_in_session(&mut self.session, &order).await
            }
        };
        let elapsed = clock.now().since(asked_at);
        if reply.is_err() && elapsed > SLOW_RESPONSE && order.bytes > SMALL_RESPONSE_BYTES {
            self.halvings += 2;
        }
        let reply = reply?;
        if reply.is_throttled() {
            self.halvings += u32::from(order.bytes > 1);
            self.followed
                .iter()
                .for_each(|followed| followed.led.state.borrow_mut().stall = StallCause::Quota);
            return Ok(reply.pause);
        }
        if elapsed < SLOW_RESPONSE {
            self.halvings = self.halvings.saturating_sub(1);
        }
        let pause = reply.pause;
        let backlog_bytes = self.take_all(tails, reply, asked_at).await;
        let pause = pause.max(self.limit_rate(backlog_bytes));
        Ok(pause.max(shortest.saturating_sub(clock.now().since(begun))))
    }

    /// How long the source may wait for records.
    fn wait_ms(&self) -> i32 {
        match self.key.mode {
            FetchMode::Backlog => SLOW_READ_MS,
            FetchMode::Live => i32::try_from(self.followed.len() / 2)
                .unwrap_or(i32::MAX)
                .clamp(WAIT_MS_MIN, WAIT_MS_MAX),
            // They have waited to join, and would seem to be behind after a whole period more.
            FetchMode::Idle if self.has_newcomers => SHORT_WAIT_MS,
            FetchMode::Idle => rest_of_idle_period_ms(self.mirror.shard().clock.now()),
        }
    }

    /// The tail of each partition that can take records, and the request for them.
    async fn order(&mut self) -> (Vec<Option<Tail>>, FetchSpec) {
        let mut order = match self.key.mode {
            FetchMode::Backlog => FetchSpec {
                partition_bytes: BACKLOG_PARTITION_BYTES,
                bytes: BACKLOG_BYTES,
                wait_ms: self.wait_ms(),
                ..FetchSpec::default()
            },
            FetchMode::Live | FetchMode::Idle => FetchSpec {
                partition_bytes: LIVE_PARTITION_BYTES,
                bytes: LIVE_BYTES,
                wait_ms: self.wait_ms(),
                ..FetchSpec::default()
            },
        };
        order.bytes >>= self.halvings;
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
                    order.partitions.push(FetchPosition {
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
                order.wait_ms = SHORT_WAIT_MS;
            }
            tails.push(tail);
            self.followed.push(followed);
        }
        (tails, order)
    }

    /// Stages the batches of all partitions. Returns the bytes by which their backlogs have shrunk.
    async fn take_all(
        &mut self,
        tails: Vec<Option<Tail>>,
        mut reply: FetchReply,
        asked_at: Instant,
    ) -> f64 {
        let now = self.mirror.shard().clock.now();
        let has_records = reply
            .partitions
            .values()
            .flatten()
            .any(|fetched| fetched.bytes > 0);
        // Nobody fetches a partition while it waits for the idle connection's next request.
        let passes_on_idle =
            self.followed.len() > CROWDED && rest_of_idle_period_ms(now) <= self.wait_ms();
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
            let taken = match fetched {
                Ok(fetched) => {
                    followed
                        .take(&self.mirror, &self.source, &tail, fetched)
                        .await
                }
                Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => followed
                    .handle_out_of_range(&self.source, &tail)
                    .await
                    .map(|()| 0.0),
                Err(error) => Err(error.into()),
            };
            match taken {
                Ok(share) => backlog_bytes += bytes as f64 * share,
                Err(error) => {
                    self.give_up(&followed, error);
                    continue;
                }
            }
            if passes_on_idle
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

    /// The pause that `klamm.mirror.bytes.per.second` asks for.
    fn limit_rate(&self, backlog_bytes: f64) -> Duration {
        if self.key.mode != FetchMode::Backlog || self.followed.is_empty() {
            return Duration::ZERO;
        }
        let throttle = &self.mirror.context.throttle;
        throttle.set_rate(Some(self.mirror.shard().config().mirror_bytes_per_second));
        let pause = throttle.count(backlog_bytes as usize);
        // A pause that the operator has asked for is no stall.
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
