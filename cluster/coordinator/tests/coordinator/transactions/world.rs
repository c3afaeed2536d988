//! A transaction coordinator with a simulated log, simulated partitions and a simulated clock.
//!
//! The log knows which records are visible and which are synced. Appends, markers and producer ids
//! are handled at once, or wait for a command.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use klamm_coordinator::transactions::{
    Config, Durability, Effect, Event, Loader, Markers, Reply, Request, TransactionCoordinator,
};
use klamm_coordinator::{AppendError, AppendId, CurrentTime, LogRecord, Notice, Token};
use klamm_model::{Instant, ProducerId, Timestamp, TopicPartition};

/// Wall-clock time at the start, in ms.
pub(crate) const EPOCH_MS: i64 = 1_700_000_000_000;
/// Each order of producer ids begins with a multiple of this, so that scripts can predict them.
const PRODUCER_IDS: i64 = 1_000;

pub(crate) struct World {
    pub(crate) coordinator: TransactionCoordinator,
    pub(crate) config: Config,
    /// The log of the leader. Only the first `visible` records are visible, and only the first
    /// `synced` are synced.
    pub(crate) log: Vec<LogRecord>,
    pub(crate) visible: usize,
    pub(crate) synced: usize,
    /// The replies and markers since they were last read.
    pub(crate) seen: Vec<Observation>,
    /// The notices since they were last read.
    pub(crate) notices: Vec<Notice>,
    /// Whether appends, markers and producer ids wait for a command.
    pub(crate) holds_appends: bool,
    pub(crate) holds_markers: bool,
    pub(crate) holds_producer_ids: bool,
    /// The markers that are not written yet.
    pub(crate) unmarked: VecDeque<Markers>,
    under_way: VecDeque<Append>,
    /// The appends that will be reported when they are synced.
    syncing: VecDeque<AppendId>,
    wanted_producer_ids: Option<usize>,
    producer_id_orders: i64,
    outstanding: BTreeSet<Token>,
    next_token: u64,
    elapsed: Duration,
    /// By how much the wall clock was changed, in ms.
    pub(crate) wall_offset: i64,
    coordinator_epoch: i32,
}

struct Append {
    append_id: AppendId,
    records: Vec<LogRecord>,
    when: Durability,
}

/// What others learn from the coordinator, and how much of the log was visible and synced then.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    pub(crate) news: News,
    pub(crate) visible: usize,
    pub(crate) synced: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum News {
    Reply(Token, Reply),
    Markers(Markers),
}

impl World {
    pub(crate) fn new(config: Config) -> Self {
        let now = CurrentTime {
            instant: Instant::START,
            wall: Timestamp(EPOCH_MS),
        };
        Self {
            coordinator: Loader::new().finish(config.clone(), 0, now, &mut Vec::new()),
            config,
            log: Vec::new(),
            visible: 0,
            synced: 0,
            seen: Vec::new(),
            notices: Vec::new(),
            holds_appends: false,
            holds_markers: false,
            holds_producer_ids: false,
            unmarked: VecDeque::new(),
            under_way: VecDeque::new(),
            syncing: VecDeque::new(),
            wanted_producer_ids: None,
            producer_id_orders: 0,
            outstanding: BTreeSet::new(),
            next_token: 1,
            elapsed: Duration::ZERO,
            wall_offset: 0,
            coordinator_epoch: 0,
        }
    }

    pub(crate) fn request(&mut self, request: Request) -> Token {
        let token = Token(self.next_token);
        self.next_token += 1;
        self.outstanding.insert(token);
        self.handle(Event::Request { token, request });
        token
    }

    pub(crate) fn is_outstanding(&self, token: Token) -> bool {
        self.outstanding.contains(&token)
    }

    /// Number of requests without a reply.
    pub(crate) fn waiting(&self) -> usize {
        self.outstanding.len()
    }

    /// Whether no append is under way.
    pub(crate) fn is_quiet(&self) -> bool {
        self.under_way.is_empty() && self.syncing.is_empty()
    }

    /// Advances the clock, one deadline at a time.
    pub(crate) fn advance(&mut self, duration: Duration) {
        let end = self.elapsed + duration;
        let mut deadlines = 0;
        while let Some(at) = self.coordinator.next_deadline() {
            if at.since_start() > end {
                break;
            }
            self.elapsed = self.elapsed.max(at.since_start());
            self.handle(Event::DeadlineReached);
            deadlines += 1;
            assert!(deadlines < 100_000, "deadlines make progress");
        }
        self.elapsed = end;
    }

    /// Writes the earliest append, or rejects it. Returns whether there was one.
    pub(crate) fn write_next(&mut self, result: Result<(), AppendError>) -> bool {
        let written = self.write(result);
        self.settle();
        written
    }

    /// Syncs everything that was written.
    pub(crate) fn sync(&mut self) {
        self.sync_written();
        self.settle();
    }

    /// Writes the earliest markers to the first partitions. Returns whether there were any.
    pub(crate) fn mark_next(&mut self, partitions_max: usize) -> bool {
        let marked = self.mark(partitions_max);
        self.settle();
        marked
    }

    /// Delivers the producer ids that were requested.
    pub(crate) fn deliver_producer_ids(&mut self) {
        self.deliver();
        self.settle();
    }

    /// Releases everything that waits.
    pub(crate) fn release(&mut self) {
        self.holds_appends = false;
        self.holds_markers = false;
        self.holds_producer_ids = false;
        self.settle();
    }

    /// Ends the coordinator, because another broker leads the partition. No request may be left
    /// waiting.
    pub(crate) fn resign(&mut self) {
        self.perform(Event::Resigned);
        assert_eq!(self.outstanding, BTreeSet::new(), "everyone is answered");
    }

    /// Loads a new coordinator. The next leader has the first `kept` of the records that were under
    /// way, and waits until they are visible.
    pub(crate) fn fail_over(&mut self, kept: usize) {
        self.outstanding.clear();
        let kept = self.under_way.drain(..).take(kept);
        self.log.extend(kept.flat_map(|append| append.records));
        self.visible = self.log.len();
        self.load();
    }

    /// Loads a new coordinator that does not have the records that are not visible.
    pub(crate) fn lose_invisible(&mut self) {
        self.outstanding.clear();
        self.log.truncate(self.visible);
        self.load();
    }

    /// All brokers lose power. The records that are not synced are lost.
    pub(crate) fn lose_power(&mut self) {
        self.outstanding.clear();
        self.log.truncate(self.synced);
        self.visible = self.synced;
        self.load();
    }

    /// A coordinator loaded from the current log.
    pub(crate) fn reloaded(&self) -> TransactionCoordinator {
        self.loaded(&mut Vec::new())
    }

    fn load(&mut self) {
        self.under_way.clear();
        self.syncing.clear();
        self.unmarked.clear();
        self.wanted_producer_ids = None;
        self.coordinator_epoch += 1;
        let mut effects = Vec::new();
        self.coordinator = self.loaded(&mut effects);
        self.take(effects);
        self.settle();
    }

    fn loaded(&self, effects: &mut Vec<Effect>) -> TransactionCoordinator {
        let mut loader = Loader::new();
        for record in &self.log {
            let replayed = loader.replay(Some(&record.key), record.value.as_deref());
            replayed.expect("we wrote it");
        }
        loader.finish(
            self.config.clone(),
            self.coordinator_epoch,
            self.now(),
            effects,
        )
    }

    pub(crate) fn now(&self) -> CurrentTime {
        let millis = i64::try_from(self.elapsed.as_millis()).expect("tests are short");
        CurrentTime {
            instant: Instant::after_start(self.elapsed),
            wall: Timestamp(EPOCH_MS).plus_millis(millis + self.wall_offset),
        }
    }

    fn handle(&mut self, event: Event) {
        self.perform(event);
        self.settle();
    }

    /// Handles everything that does not wait for a command.
    fn settle(&mut self) {
        loop {
            let appended = !self.holds_appends && (self.write(Ok(())) | self.sync_written());
            let marked = !self.holds_markers && self.mark(usize::MAX);
            let delivered = !self.holds_producer_ids && self.deliver();
            if !(appended || marked || delivered) {
                break;
            }
        }
    }

    fn write(&mut self, result: Result<(), AppendError>) -> bool {
        let Some(append) = self.under_way.pop_front() else {
            return false;
        };
        let append_id = append.append_id;
        if result.is_ok() {
            self.log.extend(append.records);
            self.visible = self.log.len();
        }
        match (result, append.when) {
            (Ok(()), Durability::Synced) => self.syncing.push_back(append_id),
            _ => self.perform(Event::Appended { append_id, result }),
        }
        true
    }

    fn sync_written(&mut self) -> bool {
        let progress = self.synced < self.visible;
        self.synced = self.visible;
        while let Some(append_id) = self.syncing.pop_front() {
            let result = Ok(());
            self.perform(Event::Appended { append_id, result });
        }
        progress
    }

    fn mark(&mut self, partitions_max: usize) -> bool {
        let Some(markers) = self.unmarked.front_mut() else {
            return false;
        };
        let transaction = markers.id;
        let count = markers.partitions.len().min(partitions_max);
        let partitions: Vec<TopicPartition> = markers.partitions.drain(..count).collect();
        if markers.partitions.is_empty() {
            self.unmarked.pop_front();
        }
        self.perform(Event::Marked {
            transaction,
            partitions,
        });
        true
    }

    fn deliver(&mut self) -> bool {
        let Some(count) = self.wanted_producer_ids.take() else {
            return false;
        };
        self.producer_id_orders += 1;
        let first = self.producer_id_orders * PRODUCER_IDS;
        let ids = (first..first + PRODUCER_IDS).take(count).map(ProducerId);
        let ids = ids.collect();
        self.perform(Event::ProducerIds(ids));
        true
    }

    fn perform(&mut self, event: Event) {
        let mut effects = Vec::new();
        self.coordinator.handle(self.now(), event, &mut effects);
        self.take(effects);
    }

    fn take(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Reply { token, reply } => {
                    let was_outstanding = self.outstanding.remove(&token);
                    assert!(was_outstanding, "{token:?} is answered once");
                    self.see(News::Reply(token, reply));
                }
                Effect::Notice(notice) => self.notices.push(notice),
                Effect::Append {
                    append_id,
                    records,
                    when,
                } => self.under_way.push_back(Append {
                    append_id,
                    records,
                    when,
                }),
                Effect::WantProducerIds { count } => {
                    let before = self.wanted_producer_ids.replace(count);
                    assert_eq!(before, None, "one order at a time");
                }
                Effect::Mark(markers) => {
                    self.see(News::Markers(markers.clone()));
                    self.unmarked.push_back(markers);
                }
            }
        }
    }

    fn see(&mut self, news: News) {
        self.seen.push(Observation {
            news,
            visible: self.visible,
            synced: self.synced,
        });
    }
}
