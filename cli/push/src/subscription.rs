//! Runs one subscription: connects its consumer, its dispatcher and its endpoint.
//!
//! Invariant: a partition is handed over only after its calls have ended and its progress is committed.

mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{FutureExt, LocalBoxFuture};
use futures_util::stream::{FuturesUnordered, StreamExt};
use klamm_delivery::{CallId, Commit, DeadLetter, Dispatcher, SourcePartition, Subscription};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until, timeout};

use self::status::Status;
use crate::consumer::{Consumer, Event};
use crate::dead_letters::DeadLetterProducer;
use crate::endpoint::{CallResult, Clients, Endpoint};
use crate::record::Record;
use crate::{Reports, clock};

/// How often progress is committed, and so how many deliveries a crash repeats.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a consumer that has failed is replaced.
const RESTART_PAUSE: Duration = Duration::from_secs(2);
/// The unfinished records of all partitions. One is no longer read when it has more than its share.
const BUFFER_BYTES: usize = 32 << 20;
const SHARE_BYTES_MIN: usize = 256 << 10;
/// Minimum limit per partition while the buffer is at most half full, so that a large failing record cannot pause it.
const BORROWED_BYTES_MAX: usize = 4 << 20;

/// When a paused partition is read again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Resume {
    /// After any event. Each pause discards what the consumer has fetched ahead, so pauses have to be rare.
    AtHalf,
    /// Once a second, because records that keep failing can take more than half.
    BelowLimit,
}

pub(crate) struct Context {
    pub(crate) name: String,
    pub(crate) cluster: String,
    pub(crate) address: String,
    pub(crate) subscription: Subscription,
    pub(crate) clients: Rc<Clients>,
    pub(crate) reports: Rc<Reports>,
}

/// The end of something that runs in the background.
enum Completion {
    /// With the time at which it began.
    Call(CallId, CallResult, i64),
    DeadLetter(CallId, Result<(), String>),
    Commit(Vec<(SourcePartition, Commit)>, Result<(), String>),
    /// When the last successful call of any member began.
    Success(Option<i64>),
}

/// The state of one membership in the group.
struct Membership<'a> {
    context: &'a Context,
    status: &'a mut Status,
    consumer: Consumer,
    endpoint: Rc<Endpoint>,
    dead_letters: Option<DeadLetterProducer>,
    dispatcher: Dispatcher<Rc<Record>>,
    running: FuturesUnordered<LocalBoxFuture<'static, Completion>>,
    committed: BTreeMap<SourcePartition, Commit>,
    is_committing: bool,
    /// By partition: when its last successful call began.
    successes: BTreeMap<i32, i64>,
    is_looking_up_success: bool,
    paused: BTreeSet<SourcePartition>,
    started: Instant,
}

/// Delivers until `stopped` completes.
pub(crate) async fn run(context: Context, mut stopped: oneshot::Receiver<()>) {
    let mut status = Status::new(context.name.clone(), context.reports.clone());
    while let Err(problem) = join(&context, &mut status, &mut stopped).await {
        status.fail(problem);
        if timeout(RESTART_PAUSE, &mut stopped).await.is_ok() {
            break;
        }
    }
}

async fn join(
    context: &Context,
    status: &mut Status,
    stopped: &mut oneshot::Receiver<()>,
) -> Result<(), String> {
    let endpoint = Rc::new(Endpoint::new(context)?);
    let (consumer, mut events, has_left) = Consumer::start(&context.name, &context.subscription)?;
    let options = context.subscription.definition.options.clone();
    let mut membership = Membership {
        context,
        status,
        consumer,
        endpoint,
        dead_letters: None,
        dispatcher: Dispatcher::new(options, context.subscription.partitions),
        running: FuturesUnordered::new(),
        committed: BTreeMap::new(),
        is_committing: false,
        successes: BTreeMap::new(),
        is_looking_up_success: false,
        paused: BTreeSet::new(),
        started: Instant::now(),
    };
    let result = membership.deliver(&mut events, stopped).await;
    let all: Vec<_> = membership
        .dispatcher
        .sources()
        .map(|(source, ..)| source)
        .collect();
    membership.hand_over(&all).await;
    // The consumer's own thread has to drop it last: that waits for the coordinator.
    drop(membership);
    drop(events);
    has_left.await.ok();
    result
}

impl Membership<'_> {
    async fn deliver(
        &mut self,
        events: &mut mpsc::Receiver<Event>,
        stopped: &mut oneshot::Receiver<()>,
    ) -> Result<(), String> {
        let mut ticks = interval(COMMIT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut timer, mut received) = (pin!(sleep_until(self.started)), Vec::new());
        loop {
            let wake_at = self.begin_calls();
            if let Some(at) = wake_at.filter(|at| *at != timer.deadline()) {
                timer.as_mut().reset(at);
            }
            tokio::select! {
                biased;
                _ = &mut *stopped => return Ok(()),
                _ = ticks.tick() => {
                    self.commit();
                    self.look_up_success_elsewhere();
                    self.apply_backpressure(Resume::BelowLimit);
                    self.status.publish(&self.dispatcher);
                }
                Some(completion) = self.running.next() => self.complete(completion),
                count = events.recv_many(&mut received, usize::MAX) => {
                    if count == 0 {
                        return Err("the consumer has ended".to_owned());
                    }
                    for event in received.drain(..) {
                        self.handle(event).await?;
                    }
                    self.apply_backpressure(Resume::AtHalf);
                }
                () = &mut timer, if wake_at.is_some() => {}
            }
        }
    }

    fn now(&self) -> klamm_model::Instant {
        klamm_model::Instant::after_start(self.started.elapsed())
    }

    /// Begins the calls that are due. Returns when the next one may be.
    fn begin_calls(&mut self) -> Option<Instant> {
        while !self.status.is_gone() {
            match self.dispatcher.poll(self.now()) {
                Ok(call) => {
                    let (endpoint, began_at_ms) = (self.endpoint.clone(), clock::wall().millis());
                    let calling = async move {
                        Completion::Call(call.id, endpoint.call(&call.records).await, began_at_ms)
                    };
                    self.running.push(calling.boxed_local());
                }
                Err(wake_at) => return wake_at.map(|at| self.started + at.since_start()),
            }
        }
        None
    }

    async fn handle(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Record(source, offset, record) => {
                // Not the hash of a partitioner, whose low bits are alike within a partition.
                let key = record
                    .key
                    .as_ref()
                    .map(|key| crc32fast::hash(key).wrapping_mul(0x9e37_79b1) >> 16);
                self.dispatcher.push(
                    self.now(),
                    (source, offset),
                    key,
                    self.endpoint.size_in_call(&record),
                    Rc::new(record),
                );
            }
            Event::Position(source, position) => self.dispatcher.advance_to(source, position),
            Event::Assigned(source, progress) => {
                self.dispatcher.assign(source, progress);
                self.status.publish(&self.dispatcher);
            }
            Event::Revoked(sources, _handed_over) => self.hand_over(&sources).await,
            Event::Lost(sources) => self.forget(&sources),
            Event::Problem(problem) => self.status.note_client_problem(problem),
            Event::Failed(problem) => return Err(problem),
        }
        Ok(())
    }

    fn complete(&mut self, completion: Completion) {
        match completion {
            Completion::Call(id, result, began_at_ms) => {
                let (finished, dead_letters) =
                    self.dispatcher.call_ended(self.now(), id, &result.outcome);
                self.status.note_call(&result, &finished);
                let delivered = finished.iter().filter(|record| !record.is_redriven);
                self.successes
                    .extend(delivered.map(|record| (record.partition, began_at_ms)));
                dead_letters
                    .into_iter()
                    .for_each(|dead_letter| self.write_dead_letter(dead_letter, &result.text));
                if !self.paused.is_empty() {
                    self.apply_backpressure(Resume::AtHalf);
                }
            }
            Completion::DeadLetter(id, result) => {
                self.dispatcher.buried(self.now(), id, result.is_ok());
                if result.is_err() {
                    // An idempotent producer does not recover from some errors. Dropping it waits.
                    let failed = self.dead_letters.take();
                    spawn_blocking(|| drop(failed));
                }
                self.status.note_dead_letter(result);
            }
            Completion::Success(began_at_ms) => {
                self.is_looking_up_success = false;
                let age = began_at_ms
                    .map(|began_at_ms| clock::wall().millis().saturating_sub(began_at_ms).max(0));
                let at = age.and_then(|age| {
                    self.started
                        .elapsed()
                        .checked_sub(Duration::from_millis(age as u64))
                });
                self.dispatcher
                    .note_success_elsewhere(klamm_model::Instant::after_start(
                        at.unwrap_or_default(),
                    ));
            }
            Completion::Commit(commits, result) => {
                self.is_committing = false;
                match result {
                    Ok(()) => self.committed.extend(commits),
                    Err(error) => self
                        .status
                        .note_client_problem(format!("the progress cannot be committed: {error}")),
                }
            }
        }
    }

    fn write_dead_letter(&mut self, dead_letter: DeadLetter<Rc<Record>>, error: &str) {
        let Context {
            name, subscription, ..
        } = self.context;
        let topic = subscription
            .definition
            .options
            .dead_letters
            .as_deref()
            .unwrap_or_default();
        let producer = self.dead_letters.take().map_or_else(
            || DeadLetterProducer::new(&subscription.properties, topic, name),
            Ok,
        );
        let writing = producer.map(|producer| {
            self.dead_letters.insert(producer).write(
                &dead_letter.record,
                dead_letter.attempts,
                error,
            )
        });
        let written = async move { writing?.await };
        self.running.push(
            written
                .map(move |result| Completion::DeadLetter(dead_letter.id, result))
                .boxed_local(),
        );
    }

    /// Commits the progress that has changed, unless a commit is running.
    fn commit(&mut self) {
        let id = self.context.subscription.definition.id;
        let commits = self.dispatcher.sources().map(|(source, progress, _)| {
            let success = self.successes.get(&source.partition).copied();
            (source, progress.commit(id, success.unwrap_or_default()))
        });
        let commits: Vec<_> = commits
            .filter(|(source, commit)| self.committed.get(source) != Some(commit))
            .collect();
        if self.is_committing || commits.is_empty() {
            return;
        }
        self.is_committing = true;
        let consumer = self.consumer.clone();
        let committing = spawn_blocking(move || {
            let result = consumer.commit(&commits).map_err(|error| error.to_string());
            Completion::Commit(commits, result)
        });
        self.running.push(
            committing
                .map(|done| done.expect("committing does not panic"))
                .boxed_local(),
        );
    }

    /// Looks up whether the endpoint takes the records of other members, while it takes none of ours.
    fn look_up_success_elsewhere(&mut self) {
        if !self.dispatcher.is_awaiting_proof()
            || std::mem::replace(&mut self.is_looking_up_success, true)
        {
            return;
        }
        let (consumer, partitions) = (self.consumer.clone(), self.context.subscription.partitions);
        let asking = spawn_blocking(move || consumer.last_success(partitions));
        let asking = asking.map(|done| Completion::Success(done.ok().flatten()));
        self.running.push(asking.boxed_local());
    }

    /// Pauses the partitions that have too many unfinished records, and resumes others.
    fn apply_backpressure(&mut self, resume: Resume) {
        let share = (BUFFER_BYTES / self.dispatcher.sources().count().max(1)).max(SHARE_BYTES_MIN);
        let total: usize = self.dispatcher.sources().map(|(_, _, bytes)| bytes).sum();
        for (source, _, bytes) in self.dispatcher.sources() {
            let is_paused = self.paused.contains(&source);
            let limit = |bytes_max: usize| {
                if is_paused && resume == Resume::AtHalf {
                    bytes_max / 2
                } else {
                    bytes_max
                }
            };
            let may_borrow = total <= limit(BUFFER_BYTES / 2) && bytes <= limit(BORROWED_BYTES_MAX);
            let is_full = bytes > limit(share) && !may_borrow;
            if is_full != is_paused
                && self.consumer.set_paused(source, is_full).is_ok()
                && !self.paused.remove(&source)
            {
                self.paused.insert(source);
            }
        }
    }

    /// Waits for the calls of these partitions, commits, and forgets them.
    async fn hand_over(&mut self, sources: &[SourcePartition]) {
        let mut has_committed = false;
        loop {
            let busy = sources
                .iter()
                .filter(|source| !self.dispatcher.drain(**source))
                .count();
            if busy == 0 && !self.is_committing && !std::mem::replace(&mut has_committed, true) {
                self.commit();
            }
            if busy == 0 && !self.is_committing {
                return self.forget(sources);
            }
            let completion = self.running.next().await;
            self.complete(completion.expect("something is running"));
            self.begin_calls();
        }
    }

    fn forget(&mut self, sources: &[SourcePartition]) {
        for source in sources {
            self.dispatcher.remove(*source);
            self.committed.remove(source);
            self.paused.remove(source);
        }
        self.status.publish(&self.dispatcher);
    }
}
