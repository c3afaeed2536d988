//! A coordinator with a simulated log, whose appends succeed, fail or wait on command, and a
//! simulated clock.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use klamm_coordinator::transactions::Producer;
use klamm_coordinator::{
    AppendError, AppendId, Config, CurrentTime, Effect, Event, GroupCoordinator, Loader, LogRecord,
    Notice, RecordOrigin, Reply, Request, TargetJob, Token,
};
use klamm_model::{Instant, Offset, ProducerId, Timestamp, TopicPartition};

use crate::catalog::Topics;

/// Wall-clock time at the start, in ms.
const EPOCH_MS: i64 = 1_700_000_000_000;

/// An entry of the log. Its offset is its index.
#[derive(Clone, Debug)]
pub(crate) enum Entry {
    Record {
        record: LogRecord,
        /// The producer of a transactional batch.
        producer: Option<Producer>,
        timestamp: Timestamp,
    },
    /// The end of a transaction.
    Marker {
        producer_id: ProducerId,
        commits: bool,
    },
}

/// Entries that are not in the log yet. A marker has no append id.
struct StagedEntries {
    append_id: Option<AppendId>,
    entries: Vec<Entry>,
}

pub(crate) struct World {
    pub(crate) coordinator: GroupCoordinator,
    pub(crate) config: Config,
    pub(crate) topics: Topics,
    /// The jobs for other threads, which end on command.
    pub(crate) jobs: Vec<TargetJob>,
    /// The committed records and markers.
    pub(crate) log: Vec<Entry>,
    /// The replies since they were last read.
    pub(crate) replies: Vec<(Token, Reply)>,
    /// The notices since they were last read.
    pub(crate) notices: Vec<Notice>,
    /// Whether appends wait for a command instead of succeeding immediately.
    pub(crate) holding: bool,
    under_way: VecDeque<StagedEntries>,
    outstanding: BTreeSet<Token>,
    elapsed: Duration,
    next_token: u64,
    lives: u8,
}

impl World {
    pub(crate) fn new(config: Config) -> Self {
        let now = CurrentTime {
            instant: Instant::START,
            wall: Timestamp(EPOCH_MS),
        };
        let topics = Topics::default();
        let catalog = Arc::new(topics.clone());
        let coordinator =
            Loader::new().finish(config.clone(), catalog, [0; 32], now, &mut Vec::new());
        Self {
            coordinator,
            config,
            topics,
            jobs: Vec::new(),
            log: Vec::new(),
            replies: Vec::new(),
            notices: Vec::new(),
            holding: false,
            under_way: VecDeque::new(),
            outstanding: BTreeSet::new(),
            elapsed: Duration::ZERO,
            next_token: 1,
            lives: 0,
        }
    }

    pub(crate) fn request(&mut self, request: Request) -> Token {
        let token = Token(self.next_token);
        self.next_token += 1;
        self.outstanding.insert(token);
        self.handle(Event::Request { token, request });
        token
    }

    pub(crate) fn delete_partitions(&mut self, partitions: Vec<TopicPartition>) {
        self.handle(Event::PartitionsDeleted(partitions));
    }

    pub(crate) fn change_topics(&mut self, change: impl FnOnce(&mut Topics)) {
        change(&mut self.topics);
        self.topics.version += 1;
        self.handle(Event::CatalogChanged(Arc::new(self.topics.clone())));
    }

    pub(crate) fn finish_jobs(&mut self) {
        for job in std::mem::take(&mut self.jobs) {
            self.handle(Event::Computed(job.run()));
        }
    }

    /// Ends the transaction of a producer: a marker follows everything that is under way.
    pub(crate) fn end_transaction(&mut self, producer_id: ProducerId, commits: bool) {
        self.under_way.push_back(StagedEntries {
            append_id: None,
            entries: vec![Entry::Marker {
                producer_id,
                commits,
            }],
        });
        self.settle_unless_holding();
    }

    /// Advances the clock, one deadline at a time.
    pub(crate) fn advance(&mut self, duration: Duration) {
        let end = self.elapsed + duration;
        while let Some(at) = self.coordinator.next_deadline() {
            if at.since_start() > end {
                break;
            }
            self.elapsed = self.elapsed.max(at.since_start());
            self.handle(Event::DeadlineReached);
        }
        self.elapsed = end;
    }

    /// Completes the earliest pending append. Returns whether there was one.
    pub(crate) fn settle_next(&mut self, result: Result<(), AppendError>) -> bool {
        let settled = self.settle_first(result);
        self.settle_unless_holding();
        settled
    }

    /// Refuses the latest pending append. Refusals do not wait for earlier appends.
    pub(crate) fn refuse_last(&mut self, error: AppendError) {
        let refused = self.under_way.pop_back();
        if let Some(append_id) = refused.and_then(|staged| staged.append_id) {
            let result = Err(error);
            self.perform(Event::Appended { append_id, result });
        }
    }

    fn settle_first(&mut self, result: Result<(), AppendError>) -> bool {
        let Some(StagedEntries { append_id, entries }) = self.under_way.pop_front() else {
            return false;
        };
        let offset = self.log_end();
        if result.is_ok() {
            self.log.extend(entries);
        }
        match append_id {
            Some(append_id) => {
                let result = result.map(|()| offset);
                self.perform(Event::Appended { append_id, result });
            }
            None => self.report_markers(offset),
        }
        true
    }

    fn log_end(&self) -> Offset {
        Offset::new(self.log.len().try_into().expect("tests are short"))
    }

    /// Tells the coordinator about the markers since this offset.
    fn report_markers(&mut self, since: Offset) {
        for (entry, offset) in self.log.clone().into_iter().zip(0..) {
            let offset = Offset::new(offset);
            if let Entry::Marker {
                producer_id,
                commits,
            } = entry
                && offset >= since
            {
                self.perform(Event::TransactionEnded {
                    producer_id,
                    commits,
                    offset,
                });
            }
        }
    }

    /// The entries that are not in the log yet.
    pub(crate) fn under_way(&self) -> impl Iterator<Item = &Entry> {
        self.under_way.iter().flat_map(|staged| &staged.entries)
    }

    pub(crate) fn is_outstanding(&self, token: Token) -> bool {
        self.outstanding.contains(&token)
    }

    /// Ends the coordinator, because another broker leads the partition. No request may be left
    /// waiting.
    pub(crate) fn resign(&mut self) {
        self.handle(Event::Resigned);
        self.under_way.clear();
        assert_eq!(self.outstanding, BTreeSet::new(), "everyone is answered");
    }

    /// Ends the process with all its connections, and loads the log in a new one.
    pub(crate) fn restart(&mut self) {
        self.outstanding.clear();
        self.under_way.clear();
        self.jobs.clear();
        self.lives += 1;
        let now = self.now();
        let mut effects = Vec::new();
        self.coordinator = self.load(0..self.log.len(), now, &mut effects);
        self.take(effects);
        // Markers may become visible only after they were loaded.
        self.report_markers(Offset::ZERO);
    }

    /// A coordinator loaded from these entries of the current log.
    pub(crate) fn reloaded(&self, indexes: impl Iterator<Item = usize>) -> GroupCoordinator {
        self.load(indexes, self.now(), &mut Vec::new())
    }

    fn load(
        &self,
        indexes: impl Iterator<Item = usize>,
        now: CurrentTime,
        effects: &mut Vec<Effect>,
    ) -> GroupCoordinator {
        let mut loader = Loader::new();
        for index in indexes {
            let offset = Offset::new(index.try_into().expect("tests are short"));
            match &self.log[index] {
                Entry::Record {
                    record,
                    producer,
                    timestamp,
                } => {
                    let producer = *producer;
                    let timestamp = *timestamp;
                    let origin = RecordOrigin {
                        offset,
                        timestamp,
                        producer,
                    };
                    loader
                        .replay(origin, Some(&record.key), record.value.as_deref())
                        .expect("we wrote it");
                }
                Entry::Marker {
                    producer_id,
                    commits,
                } => loader.end_transaction(*producer_id, *commits, offset),
            }
        }
        let catalog = Arc::new(self.topics.clone());
        loader.finish(self.config.clone(), catalog, [self.lives; 32], now, effects)
    }

    pub(crate) fn now(&self) -> CurrentTime {
        let millis = i64::try_from(self.elapsed.as_millis()).expect("tests are short");
        CurrentTime {
            instant: Instant::after_start(self.elapsed),
            wall: Timestamp(EPOCH_MS).plus_millis(millis),
        }
    }

    fn handle(&mut self, event: Event) {
        self.perform(event);
        self.settle_unless_holding();
    }

    fn settle_unless_holding(&mut self) {
        while !self.holding && self.settle_first(Ok(())) {}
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
                    assert!(
                        self.outstanding.remove(&token),
                        "{token:?} is answered once"
                    );
                    self.replies.push((token, reply));
                }
                Effect::Notice(notice) => self.notices.push(notice),
                Effect::Compute(job) => self.jobs.push(job),
                Effect::Append {
                    append_id,
                    producer,
                    records,
                } => {
                    let entries = records.into_iter();
                    let timestamp = self.now().wall;
                    let entries = entries.map(|record| Entry::Record {
                        record,
                        producer,
                        timestamp,
                    });
                    self.under_way.push_back(StagedEntries {
                        append_id: Some(append_id),
                        entries: entries.collect(),
                    });
                }
            }
        }
    }
}
