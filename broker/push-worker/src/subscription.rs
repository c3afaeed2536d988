//! Runs one subscription: connects its consumer, its dispatcher and its endpoint.
//!
//! Invariant: a partition is handed over only after its calls have ended and a commit of its progress was
//! attempted. If that commit fails, the next owner repeats some deliveries.

mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{FutureExt, LocalBoxFuture};
use futures_util::stream::{FuturesUnordered, StreamExt};
use klamm_push::{
    CallId, Commit, DeadLetter, Dispatcher, IncomingRecord, NextCall, SourcePartition, Subscription,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until, timeout};

use self::status::Status;
use crate::dead_letters;
use crate::endpoint::{CallResult, Endpoint};
use crate::host::{Consumer, Event, Host, Producer, StartedConsumer};
use crate::member::Member;
use crate::record::Record;
use crate::worker::Reports;

/// How often progress is committed, and so how many deliveries a crash repeats.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a consumer that has failed is replaced.
const RESTART_PAUSE: Duration = Duration::from_secs(2);
/// The limit for the unfinished records of all partitions. A partition that exceeds its share is paused.
const BUFFER_BYTES: usize = 32 << 20;
/// The smallest part of the buffer that a partition gets, however many partitions there are.
const PARTITION_BYTES_MIN: usize = 256 << 10;
/// While the buffer is at most half full, a partition may hold this much even if its share is smaller. This keeps a
/// large failing record from pausing the partition.
const BORROWED_BYTES_MAX: usize = 4 << 20;

/// When a paused partition is read again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Resume {
    /// At half of its limit; checked after each event. A pause discards prefetched records, so pauses must be rare.
    AtHalf,
    /// Anywhere below its limit; checked once a second, because failing records can keep it above half.
    BelowLimit,
}

pub(crate) struct Context {
    pub(crate) name: String,
    pub(crate) cluster: String,
    pub(crate) address: String,
    pub(crate) subscription: Subscription,
    pub(crate) host: Rc<dyn Host>,
    pub(crate) reports: Rc<Reports>,
}

/// The result of an operation that has run in the background.
enum Completion {
    Call {
        id: CallId,
        result: CallResult,
        began_at_ms: i64,
    },
    DeadLetter(CallId, Result<(), String>),
    Commit(Vec<(SourcePartition, Commit)>, Result<(), String>),
    SuccessLookup {
        /// When the last successful call of any member began.
        began_at_ms: Option<i64>,
    },
}

/// The state of one membership in the group.
struct Membership<'a> {
    context: &'a Context,
    status: &'a mut Status,
    member: Arc<Member>,
    consumer: Rc<dyn Consumer>,
    endpoint: Rc<Endpoint>,
    dead_letters: Option<Box<dyn Producer>>,
    dispatcher: Dispatcher<Rc<Record>>,
    running: FuturesUnordered<LocalBoxFuture<'static, Completion>>,
    committed: BTreeMap<SourcePartition, Commit>,
    is_committing: bool,
    /// By partition: when its last successful call began. Other members read this from the commits.
    successes: BTreeMap<i32, i64>,
    is_looking_up_success: bool,
    paused: BTreeSet<SourcePartition>,
    started: Instant,
}

/// Delivers until `stopped` completes.
pub(crate) async fn run(context: Context, mut stopped: oneshot::Receiver<()>) {
    let mut status = Status::new(&context);
    while let Err(problem) = join(&context, &mut status, &mut stopped).await {
        status.fail(problem);
        if timeout(RESTART_PAUSE, &mut stopped).await.is_ok() {
            break;
        }
    }
}

/// Joins the group, delivers until the subscription is stopped or fails, and leaves the group.
async fn join(
    context: &Context,
    status: &mut Status,
    stopped: &mut oneshot::Receiver<()>,
) -> Result<(), String> {
    let endpoint = Rc::new(Endpoint::new(context)?);
    let member = Arc::new(Member::new(&context.name, &context.subscription));
    let StartedConsumer {
        consumer,
        mut events,
        has_left,
    } = context
        .host
        .start_consumer(member.clone(), &context.subscription)?;
    let options = context.subscription.definition.options.clone();
    let mut membership = Membership {
        context,
        status,
        member,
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
        .map(|partition| partition.source)
        .collect();
    membership.hand_over(&all).await;
    // Dropping the consumer's last handle blocks until the coordinator answers, so the polling thread has to do
    // it. That thread ends when `events` is dropped, so this task's handle goes first.
    drop(membership);
    drop(events);
    has_left.await;
    result
}

/// The hash that selects a lane. A partitioner's hash would not do: its low bits are alike within a partition.
fn hash_key(key: &[u8]) -> u32 {
    crc32fast::hash(key).wrapping_mul(0x9e37_79b1) >> 16
}

impl Membership<'_> {
    async fn deliver(
        &mut self,
        events: &mut mpsc::Receiver<Event>,
        stopped: &mut oneshot::Receiver<()>,
    ) -> Result<(), String> {
        let mut ticks = interval(COMMIT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut timer = pin!(sleep_until(self.started));
        let mut received = Vec::new();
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

    /// Begins the calls that are due, including retries. Returns when the next one may be due.
    fn begin_calls(&mut self) -> Option<Instant> {
        while !self.status.is_gone() {
            match self.dispatcher.poll(self.now()) {
                NextCall::Ready(call) => {
                    let endpoint = self.endpoint.clone();
                    let began_at_ms = self.context.host.wall().millis();
                    let calling = async move {
                        let result = endpoint.call(&call.records).await;
                        Completion::Call {
                            id: call.id,
                            result,
                            began_at_ms,
                        }
                    };
                    self.running.push(calling.boxed_local());
                }
                NextCall::Wait { until } => return until.map(|at| self.started + at.since_start()),
            }
        }
        None
    }

    async fn handle(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Record(source, offset, record) => {
                let incoming = IncomingRecord {
                    source,
                    offset,
                    key_hash: record.key.as_deref().map(hash_key),
                    bytes: self.endpoint.size_in_call(&record),
                    record: Rc::new(record),
                };
                self.dispatcher.push(self.now(), incoming);
            }
            Event::Position(source, position) => self.dispatcher.advance_to(source, position),
            Event::Assigned(source, progress) => {
                self.dispatcher.assign(source, progress);
                self.status.publish(&self.dispatcher);
            }
            // The consumer keeps the partitions until `_handed_over` is dropped, after the handover.
            Event::Revoked(sources, _handed_over) => self.hand_over(&sources).await,
            // Another member may be delivering these partitions already, so it is too late for a handover.
            Event::Lost(sources) => self.forget(&sources),
            Event::Problem(problem) => self.status.note_client_problem(problem),
            Event::Failed(problem) => return Err(problem),
        }
        Ok(())
    }

    fn complete(&mut self, completion: Completion) {
        match completion {
            Completion::Call {
                id,
                result,
                began_at_ms,
            } => self.call_ended(id, &result, began_at_ms),
            Completion::DeadLetter(id, result) => self.dead_letter_ended(id, result),
            Completion::SuccessLookup { began_at_ms } => self.success_lookup_ended(began_at_ms),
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

    /// Reports a call to the dispatcher. Records that need a retry come back from [`Dispatcher::poll`].
    fn call_ended(&mut self, id: CallId, result: &CallResult, began_at_ms: i64) {
        let effects = self.dispatcher.call_ended(self.now(), id, &result.outcome);
        self.status.note_call(result, &effects.delivered);
        for record in effects
            .delivered
            .iter()
            .filter(|record| !record.is_redriven)
        {
            self.successes.insert(record.partition, began_at_ms);
        }
        for dead_letter in effects.dead_letters {
            self.write_dead_letter(dead_letter, &result.text);
        }
        if !self.paused.is_empty() {
            self.apply_backpressure(Resume::AtHalf);
        }
    }

    fn write_dead_letter(&mut self, dead_letter: DeadLetter<Rc<Record>>, error: &str) {
        let context = self.context;
        let topic = context
            .subscription
            .definition
            .options
            .dead_letters
            .as_deref();
        let letter = dead_letters::letter(
            &dead_letter.record,
            &context.name,
            dead_letter.attempts,
            error,
        );
        let writing = self
            .dead_letter_producer()
            .map(|producer| producer.write(topic.unwrap_or_default(), letter));
        let written = async move { writing?.await };
        let completion = written.map(move |result| Completion::DeadLetter(dead_letter.id, result));
        self.running.push(completion.boxed_local());
    }

    /// Creates the producer when it is first needed, and again after a failed write.
    fn dead_letter_producer(&mut self) -> Result<&dyn Producer, String> {
        let producer = match self.dead_letters.take() {
            Some(producer) => producer,
            None => self
                .context
                .host
                .start_producer(&self.context.subscription)?,
        };
        Ok(&**self.dead_letters.insert(producer))
    }

    fn dead_letter_ended(&mut self, id: CallId, result: Result<(), String>) {
        if result.is_ok() {
            self.dispatcher.dead_letter_written(id);
        } else {
            self.dispatcher.dead_letter_failed(self.now(), id);
            // An idempotent producer does not recover from some errors.
            if let Some(failed) = self.dead_letters.take() {
                failed.close();
            }
        }
        self.status.note_dead_letter(result);
    }

    fn success_lookup_ended(&mut self, began_at_ms: Option<i64>) {
        self.is_looking_up_success = false;
        // Commits have wall-clock times, but the dispatcher counts from the start of this membership.
        let since_start = began_at_ms.and_then(|began_at_ms| {
            let age_ms = self
                .context
                .host
                .wall()
                .millis()
                .saturating_sub(began_at_ms)
                .max(0);
            self.started
                .elapsed()
                .checked_sub(Duration::from_millis(age_ms as u64))
        });
        let began_at = klamm_model::Instant::after_start(since_start.unwrap_or_default());
        self.dispatcher.note_success_elsewhere(began_at);
    }

    /// Commits the progress that has changed, unless a commit is running.
    fn commit(&mut self) {
        let id = self.context.subscription.definition.id;
        let commits = self.dispatcher.sources().map(|partition| {
            let source = partition.source;
            let success = self.successes.get(&source.partition).copied();
            (
                source,
                partition.progress.commit(id, success.unwrap_or_default()),
            )
        });
        let commits: Vec<_> = commits
            .filter(|(source, commit)| self.committed.get(source) != Some(commit))
            .collect();
        if self.is_committing || commits.is_empty() {
            return;
        }
        self.is_committing = true;
        let offsets = commits
            .iter()
            .map(|(source, commit)| self.member.group_offset(*source, commit));
        let committing = self.consumer.commit(offsets.collect());
        let completion = committing.map(|result| Completion::Commit(commits, result));
        self.running.push(completion.boxed_local());
    }

    /// Reads the commits of other members, if a failing record needs proof that the endpoint works.
    fn look_up_success_elsewhere(&mut self) {
        if !self.dispatcher.is_awaiting_proof() || self.is_looking_up_success {
            return;
        }
        self.is_looking_up_success = true;
        let member = self.member.clone();
        let partitions = self.context.subscription.partitions;
        let lookup = self.consumer.committed(member.topic(), partitions);
        let lookup = lookup.map(move |offsets| {
            let commits = offsets.iter().flatten();
            let commits = commits.filter_map(|offset| member.commit_of(offset));
            Completion::SuccessLookup {
                began_at_ms: commits.filter_map(|commit| commit.success()).max(),
            }
        });
        self.running.push(lookup.boxed_local());
    }

    /// Pauses the partitions that have too many unfinished records, and resumes others.
    fn apply_backpressure(&mut self, resume: Resume) {
        let share =
            (BUFFER_BYTES / self.dispatcher.sources().count().max(1)).max(PARTITION_BYTES_MIN);
        let total: usize = self
            .dispatcher
            .sources()
            .map(|partition| partition.unfinished_bytes)
            .sum();
        for partition in self.dispatcher.sources() {
            let source = partition.source;
            let bytes = partition.unfinished_bytes;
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
            let set_paused = || {
                let topic = self.member.topic_of(source);
                self.consumer.set_paused(topic, source.partition, is_full)
            };
            if is_full != is_paused && set_paused().is_ok() {
                if is_full {
                    self.paused.insert(source);
                } else {
                    self.paused.remove(&source);
                }
            }
        }
    }

    /// Prepares partitions for their next owner.
    async fn hand_over(&mut self, sources: &[SourcePartition]) {
        // 1. Begin no further calls for these partitions, so that the wait in step 2 ends.
        for source in sources {
            self.dispatcher.stop(*source);
        }
        // 2. Wait for their calls and dead letters. A call that was still running could arrive after the next
        //    owner's calls with later records of its key. Wait for a running commit too: step 3 would be
        //    skipped.
        while self.is_committing
            || sources
                .iter()
                .any(|source| self.dispatcher.is_busy(*source))
        {
            self.complete_next().await;
        }
        // 3. Commit the final progress. If that fails, the next owner only repeats some deliveries.
        self.commit();
        while self.is_committing {
            self.complete_next().await;
        }
        // 4. Drop the unfinished records. The next owner reads them from the log.
        self.forget(sources);
    }

    /// Waits for one running operation, and keeps the partitions going that are not being handed over.
    async fn complete_next(&mut self) {
        let completion = self.running.next().await;
        self.complete(completion.expect("something is running"));
        self.begin_calls();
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
