//! One process of a replay: the steps of `klamm replay run`, with an idempotent producer that never gives up.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::replay::ReplayProgress;
use klamm_coordinator::transactions::Producer;
use klamm_model::TopicId;
use klamm_model::record_batch::BatchBuilder;
use klamm_replay::{Copies, Lineage, NextCopy, Record as _, Window};
use tokio::sync::watch;
use tokio::time::sleep;

use super::super::super::clients::reading::Isolation;
use super::super::super::clients::{Client, producer};
use super::super::Swarm;
use super::super::workload::{WRITE_TIMEOUT, locate, produce};
use super::client::{Failure, FetchedRecord, ReplayClient, find_leader};
use super::request::Request;
use super::verdict::{Claim, FinalState};

/// A header that only the simulation adds to a copy: the number of its process.
pub(super) const PROCESS_HEADER: &str = "process";
const BATCH_RECORDS_MAX: usize = 5;

/// What a process has done.
pub(super) struct History {
    /// Its place among all processes.
    pub(super) number: usize,
    pub(super) request: Request,
    /// The processes that one broker starts in a row share this channel.
    pub(super) progress: watch::Sender<Option<ReplayProgress>>,
    /// The topic that had the source's name when it began. A lagging broker may describe an earlier one.
    pub(super) current_topic_id: Option<TopicId>,
    /// The topic that it has found under the source's name.
    pub(super) topic_id: Cell<Option<TopicId>>,
    /// Whether it was told that retention keeps all selected times. Other deletions then cause at most a warning.
    pub(super) is_within_retention: Cell<bool>,
    /// The partitions and offsets of the originals whose copies were sent, but not acknowledged.
    pub(super) unacknowledged: RefCell<BTreeSet<(i32, i64)>>,
    /// Only for a process that has read its whole window.
    pub(super) claim: OnceCell<Claim>,
}

impl Swarm {
    /// Runs one process, and returns its last report. Dropping the future kills it.
    pub(super) async fn run_replay(
        self: &Rc<Self>,
        request: &Request,
        progress: &watch::Sender<Option<ReplayProgress>>,
    ) -> Result<ReplayProgress, Failure> {
        let world = &self.world;
        // A process takes a while to start.
        sleep(world.millis(20, 200)).await;
        let history = Rc::new(History {
            number: self.replays.processes.borrow().len(),
            request: request.clone(),
            progress: progress.clone(),
            current_topic_id: world
                .operator
                .image()
                .topic(&request.topic)
                .map(|topic| topic.id),
            topic_id: Cell::new(None),
            is_within_retention: Cell::new(false),
            unacknowledged: RefCell::default(),
            claim: OnceCell::new(),
        });
        self.replays.processes.borrow_mut().push(history.clone());
        let name = format!("replay {}", history.number);
        world.note(format!("{name}: {request:?}"));
        // No process runs through the days for which a cluster is down. Its producer id would expire.
        let epoch = world.epoch.get();
        let result = tokio::select! {
            biased;
            true = world.wait_for(Duration::from_secs(3_600), |world| world.epoch.get() != epoch) => Err(Failure::Interrupted),
            result = self.copy_records(&history, &name) => result,
        };
        world.note(format!("{name}: {result:?}"));
        if let Err(Failure::Refused(reason)) = &result {
            self.check_refusal(&history, reason);
        }
        result
    }

    async fn copy_records(&self, history: &History, name: &str) -> Result<ReplayProgress, Failure> {
        let world = &self.world;
        let request = &history.request;
        let begun = world.wall();
        let stable_ends = self.stable_ends(&request.topic);
        let earlier_topics = world.model.borrow().deleted_topics(&request.topic);
        let source = ReplayClient::new(world, name, Isolation::Committed);
        let mut target = ReplayClient::new(world, name, Isolation::Uncommitted);
        let selection = request.selection();
        let replay = request.replay();
        let window = Window::find(&source, &request.topic, &selection).await?;
        let described = source.first_topic_id.get().copied();
        // No broker serves a deleted topic once its name is in use again, but one that is cut off still describes it.
        let is_outdated = described.is_some_and(|id| earlier_topics.contains(&id));
        let current = history.current_topic_id.filter(|_| is_outdated);
        history.topic_id.set(current.or(described));
        let settings = source.first_settings.get().expect("it has asked");
        history
            .is_within_retention
            .set(request.is_within_retention(settings, begun));
        let spans = window.spans.clone();
        let mut copies = Copies::resume(&replay, window, &mut target).await?;
        let mut writer = Writer::start(self, history, Client::new(world, name)).await;
        loop {
            match copies.next().await? {
                NextCopy::Copy(original, lineage) => writer.add(original, lineage).await,
                NextCopy::Nothing => {}
                NextCopy::End => break,
            }
            history.progress.send_replace(Some(ReplayProgress {
                position: Some(copies.passed()),
                ..ReplayProgress::default()
            }));
        }
        writer.flush().await;
        let copied = copies.earlier.count + writer.delivered;
        let gaps = copies.into_gaps();
        let missing = gaps.describe(&request.topic);
        let state = FinalState {
            stable_ends,
            spans,
            gaps,
        };
        history.claim.get_or_init(|| self.claim_of(history, &state));
        Ok(ReplayProgress {
            copied: Some(copied),
            is_incomplete: missing.is_some(),
            trouble: Some(missing),
            ..ReplayProgress::default()
        })
    }
}

struct Writer<'a> {
    swarm: &'a Swarm,
    history: &'a History,
    client: Client,
    producer: Producer,
    sequences: BTreeMap<i32, i32>,
    /// The next batch. All of its records have the same partition.
    pending: Vec<(FetchedRecord, Lineage)>,
    delivered: u64,
}

impl<'a> Writer<'a> {
    async fn start(swarm: &'a Swarm, history: &'a History, mut client: Client) -> Self {
        Self {
            producer: producer::initialize(&mut client).await,
            swarm,
            history,
            client,
            sequences: BTreeMap::new(),
            pending: Vec::new(),
            delivered: 0,
        }
    }

    async fn add(&mut self, original: FetchedRecord, lineage: Lineage) {
        sleep(Duration::from_secs(1) / self.history.request.rate).await;
        let first = self.pending.first();
        let is_of_other_partition =
            first.is_some_and(|(_, first)| first.partition != lineage.partition);
        if is_of_other_partition || self.pending.len() == BATCH_RECORDS_MAX {
            self.flush().await;
        }
        self.pending.push((original, lineage));
    }

    /// Repeats the pending batch until it is acknowledged.
    async fn flush(&mut self) {
        let pending = std::mem::take(&mut self.pending);
        let Some(partition) = pending.first().map(|(_, lineage)| lineage.partition) else {
            return;
        };
        let sequence = self.sequences.entry(partition).or_default();
        let mut batch =
            BatchBuilder::new().producer(self.producer.id, self.producer.epoch, *sequence);
        *sequence += pending.len() as i32;
        for (original, lineage) in &pending {
            let mut texts = Vec::from_iter(lineage.headers());
            texts.push((PROCESS_HEADER, self.history.number.to_string()));
            let headers = texts
                .iter()
                .map(|(name, value)| (*name, Some(value.as_bytes())));
            let timestamp = original.record.timestamp;
            batch.append(
                timestamp,
                original.key(),
                original.value(),
                &Vec::from_iter(headers),
            );
        }
        let batch = batch.build().to_bytes();
        let originals = pending
            .iter()
            .map(|(_, lineage)| (partition, lineage.offset));
        self.history.unacknowledged.replace(originals.collect());
        let to = &self.history.request.to;
        loop {
            if let Some(leader) = find_leader(&locate(&mut self.client, to).await, partition) {
                self.check_is_alone();
                let sent = produce(&mut self.client, to, leader, batch.clone(), WRITE_TIMEOUT);
                if let Some(offset) = sent.await {
                    let first = pending[0].1.offset;
                    self.client.note(format!(
                        "copies from {first} are at {offset} of {to}-{partition}"
                    ));
                    break;
                }
            }
            self.client.back_off().await;
        }
        self.history.unacknowledged.take();
        self.delivered += pending.len() as u64;
    }

    fn check_is_alone(&self) {
        let processes = self.swarm.replays.processes.borrow();
        let name = &self.history.request.name;
        let mut later = processes[self.history.number + 1..].iter();
        assert!(
            later.all(|other| other.request.name != *name),
            "two processes copy for one replay: {name}"
        );
    }
}
