//! Asks other brokers about a mirror, and answers them.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{LocalBoxFuture, join_all};
use klamm_admin_api::UnreachableBroker;
use klamm_admin_api::mirror::Mirrors as Statuses;
use klamm_archive::cutting::has_cut_objects;
use klamm_control_plane::controller::requests::await_known;
use klamm_data_plane::partition::AckWhen;
use klamm_data_plane::peer::{Answer, NoAnswer, Request};
use klamm_data_plane::tasks;
use klamm_metadata::controller::Decision;
use klamm_metadata::{Fence, GroupHome, MetadataRecord, MirrorPhase, Refusal};
use klamm_mirror::Query;
use klamm_mirror::handover::PartitionSet;
use klamm_mirror::promotion::{Conditions, QUIET_TIME_DEFAULT};
use klamm_mirror::report::{BrokerReport, PartitionReport, Question, ReportKind, Reports};
use klamm_mirror::status::StatusInputs;
use klamm_model::{BrokerId, Offset};
use klamm_partition::AppendOrigin;
use klamm_protocol::{ErrorCode, OffsetSpec};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::leading::{self, LedPartition};
use super::{Mirror, MirrorError, Mirrors, copying, exporting, groups};

/// How long a broker may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long it may take if it has to read groups from the source, or to change the metadata.
const SLOW_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the source may take to name its log ends.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(800);

impl Mirrors {
    /// Answers another broker's [`Query`].
    pub fn answer<'a>(&'a self, query: &'a [u8]) -> LocalBoxFuture<'a, Answer> {
        Box::pin(async move {
            let answering = async {
                let query: Query =
                    serde_json::from_slice(query).map_err(|error| error.to_string())?;
                // The sender takes an answer as proof that this broker obeys the topics' current phases.
                await_known(&self.context.controller, query.applied, &[]).await;
                if self.context.controller.applied_offset().get() < query.applied {
                    return Err("its metadata is behind".to_owned());
                }
                let mirror = self
                    .get(&query.mirror)
                    .ok_or("it does not know the mirror")?;
                answer(&mirror, query.subject).await
            };
            match answering.await {
                Ok(document) => Answer::Document(document),
                Err(reason) => Answer::Refused {
                    code: ErrorCode::InvalidRequest.code(),
                    reason,
                },
            }
        })
    }

    /// The status of one mirror, or of all.
    pub fn status<'a>(&'a self, name: Option<&'a str>) -> LocalBoxFuture<'a, Statuses> {
        Box::pin(async move {
            let mut selected = self.all();
            selected.retain(|mirror| name.is_none_or(|name| mirror.name == name));
            let reports = join_all(
                selected
                    .iter()
                    .map(|mirror| gather(mirror, &[], ReportKind::Current)),
            )
            .await;
            let shard = &self.context.shard;
            let image = shard.image();
            let conditions = Conditions {
                quiet: QUIET_TIME_DEFAULT,
                fence: Fence::Size,
                now: shard.clock.wall(),
            };
            let mirrors = selected.iter().zip(&reports).map(|(mirror, reports)| {
                StatusInputs {
                    name: &mirror.name,
                    definition: &mirror.compiled().definition,
                    image: &image,
                    reports,
                    conditions,
                }
                .mirror()
            });
            let missing = reports
                .first()
                .into_iter()
                .flat_map(|reports| &reports.missing);
            Statuses {
                mirrors: mirrors.collect(),
                unreachable: missing
                    .map(|(broker, reason)| UnreachableBroker {
                        broker: *broker,
                        reason: reason.clone(),
                    })
                    .collect(),
            }
        })
    }
}

/// Why a broker has not answered a [`Question`].
#[derive(Debug, thiserror::Error)]
pub(super) enum AskError {
    #[error("there is no controller")]
    NoController,
    #[error("it is not connected")]
    Disconnected,
    #[error("it does not respond")]
    TimedOut,
    /// The broker's reason, which travels as a text.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Malformed(#[from] serde_json::Error),
}

/// Asks a broker, which may be this one.
pub(super) async fn ask<T: DeserializeOwned>(
    mirror: &Rc<Mirror>,
    broker: BrokerId,
    subject: Question,
    limit: Duration,
) -> Result<T, AskError> {
    let shard = mirror.shard();
    let asking = async {
        if broker == shard.node_id {
            // The answer gets its own task, as on another broker. A timeout must not cancel a change of the metadata.
            let mirror = mirror.clone();
            let (sender, answered) = tokio::sync::oneshot::channel();
            tasks::spawn(
                async move { drop(sender.send(Box::pin(answer(&mirror, subject)).await)) },
            );
            let answer = answered.await.map_err(|_| AskError::Disconnected)?;
            return answer.map_err(AskError::Refused);
        }
        let query = Query {
            mirror: mirror.name.clone(),
            applied: mirror.context.controller.applied_offset().get(),
            subject,
        };
        match shard
            .peers
            .ask(broker, &Request::Mirror(encode(&query)), limit)
            .await
        {
            Ok(Answer::Document(document)) => Ok(document),
            Ok(Answer::Refused { reason, .. }) => Err(AskError::Refused(reason)),
            Err(NoAnswer::TimedOut) => Err(AskError::TimedOut),
            _ => Err(AskError::Disconnected),
        }
    };
    let document = tokio::time::timeout(limit, asking)
        .await
        .map_err(|_| AskError::TimedOut)??;
    Ok(serde_json::from_slice(&document)?)
}

/// Asks all brokers.
pub(super) async fn ask_all<T: DeserializeOwned>(
    mirror: &Rc<Mirror>,
    subject: &Question,
    limit: Duration,
) -> Vec<(BrokerId, Result<T, AskError>)> {
    let brokers: Vec<_> = mirror
        .shard()
        .image()
        .brokers()
        .map(|broker| broker.id)
        .collect();
    let answers = join_all(
        brokers
            .iter()
            .map(|id| ask(mirror, *id, subject.clone(), limit)),
    )
    .await;
    brokers.into_iter().zip(answers).collect()
}

/// The reports of all brokers on these topics, or on all if there are none.
pub(super) async fn gather(mirror: &Rc<Mirror>, topics: &[String], kind: ReportKind) -> Reports {
    let limit = if kind == ReportKind::FreshGroups {
        SLOW_ANSWER_TIMEOUT
    } else {
        ANSWER_TIMEOUT
    };
    // The time is read before the question, so that a slow answer cannot make a copy look more recent than it is.
    let mut reports = Reports::default();
    let now = mirror.shard().clock.wall().millis();
    for (broker, report) in
        ask_all::<BrokerReport>(mirror, &Question::Report(topics.to_vec(), kind), limit).await
    {
        match report {
            Ok(report) => reports.add(broker.0, report.on_clock(now)),
            Err(reason) => {
                reports.missing.insert(broker.0, reason.to_string());
            }
        }
    }
    reports
}

/// The partitions that are failing or stopped, as far as their leaders answer.
pub(super) async fn failing_partitions(mirror: &Rc<Mirror>) -> PartitionSet {
    let answers = ask_all::<PartitionSet>(mirror, &Question::Failing, ANSWER_TIMEOUT).await;
    answers
        .into_iter()
        .flat_map(|(_, failing)| failing.unwrap_or_default())
        .collect()
}

/// Has the controller record where a group runs, and waits until this broker knows it.
pub(super) async fn record_home(
    mirror: &Rc<Mirror>,
    group: &str,
    home: Option<GroupHome>,
) -> Result<(), AskError> {
    let controller = &mirror.context.controller;
    let subject = Question::Home(group.to_owned(), home.map(|home| home == GroupHome::Here));
    let applied = ask(
        mirror,
        controller.reachable().ok_or(AskError::NoController)?,
        subject,
        SLOW_ANSWER_TIMEOUT,
    )
    .await?;
    await_known(controller, applied, &[]).await;
    Ok(())
}

fn encode(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value)
        .expect("its maps have texts or numbers as keys")
        .into()
}

async fn answer(mirror: &Rc<Mirror>, subject: Question) -> Result<Bytes, String> {
    let context = &mirror.context;
    Ok(match subject {
        Question::Report(topics, kind) => encode(&report(mirror, &topics, kind).await),
        Question::Home(group, is_here) => {
            let home = is_here.map(|is_here| {
                if is_here {
                    GroupHome::Here
                } else {
                    GroupHome::Source
                }
            });
            store_home(mirror, group, home)
                .await
                .map_err(|error| error.to_string())?;
            encode(&context.controller.applied_offset().get())
        }
        Question::Failing => {
            let mut failing = mirror.leading.all();
            failing.retain(|led| {
                led.state.borrow().problem.is_some()
                    && led.phase().is_some_and(MirrorPhase::is_mirror)
            });
            encode(&Vec::from_iter(failing.iter().map(|led| &led.key)))
        }
        Question::Take(group) => encode(
            &groups::take(mirror, &group)
                .await
                .map_err(|error| error.to_string())?,
        ),
        Question::Offsets(topics) => {
            encode(&groups::offsets_in(context, &topics).map_err(|error| error.to_string())?)
        }
        Question::Translate(topic, index, offsets) => {
            let led = led_partition(mirror, &topic, index)?;
            encode(&exporting::translate(mirror, &led, &offsets).await?)
        }
        Question::Cut(topic, index) => {
            let led = led_partition(mirror, &topic, index)?;
            encode(&exporting::propose_cut(mirror, &led).await?)
        }
        Question::SourceCopy(topic, index) => {
            let led = led_partition(mirror, &topic, index)?;
            let compared = copying::compare_source_copy(mirror, &led).await;
            encode(&compared.map_err(|error| error.to_string())?)
        }
        Question::ReturnGroups(topic) => encode(
            &groups::return_groups(mirror, &topic)
                .await
                .map_err(|error| error.to_string())?,
        ),
        Question::DeleteOffsets(topic) => encode(
            &groups::delete_offsets(mirror, &topic)
                .await
                .map_err(|error| error.to_string())?,
        ),
    })
}

fn led_partition(mirror: &Mirror, topic: &str, index: i32) -> Result<Rc<LedPartition>, String> {
    let mut all = mirror.leading.all().into_iter();
    let found = all.find(|led| led.topic() == topic && led.index() == index);
    found.ok_or_else(|| "it does not lead the partition".to_owned())
}

/// Writes a group's home to the metadata, on the controller.
async fn store_home(
    mirror: &Mirror,
    group: String,
    home: Option<GroupHome>,
) -> Result<(), MirrorError> {
    let record = MetadataRecord::MirrorGroup {
        mirror: mirror.name.clone(),
        group,
        home,
    };
    mirror
        .context
        .change(|decider| match decider.image.mirror(&mirror.name) {
            Some(_) => Ok(Decision {
                records: vec![record],
                reply: (),
            }),
            None => Err(Refusal::MirrorChanged),
        })
        .await
}

/// This broker's report on these topics, or on all if there are none.
async fn report(mirror: &Rc<Mirror>, topics: &[String], kind: ReportKind) -> BrokerReport {
    let mut report = BrokerReport {
        now: mirror.shard().clock.wall().millis(),
        ..BrokerReport::default()
    };
    let refresh_problem = match kind {
        ReportKind::FreshGroups => groups::refresh(mirror).await,
        ReportKind::Current | ReportKind::FinalEnds => None,
    };
    leading::refresh_partitions(mirror);
    let topics = BTreeSet::from_iter(topics.iter().map(String::as_str));
    let mut partitions = mirror.leading.all();
    partitions.retain(|led| topics.is_empty() || topics.contains(led.topic()));

    let mut source_ends = Vec::new();
    if kind == ReportKind::FinalEnds {
        // The markers and the sync only start here. The controller asks again until a report shows them done.
        for led in &partitions {
            if led.phase() == Some(MirrorPhase::Forcing) {
                abort_transactions(mirror, led);
            }
        }
        report.replica_ends = sync_replicas(mirror, &topics);
        source_ends = source_log_ends(mirror, &partitions).await;
    }
    for (position, led) in partitions.iter().enumerate() {
        // The leadership may have ended while the source was asked.
        if led.is_leading() {
            let source_log_end = source_ends.get(position).copied().flatten();
            report
                .partitions
                .push(partition_report(mirror, led, source_log_end));
        }
    }

    report.groups = groups::reports(mirror);
    report.groups_problem = mirror.groups.problem.borrow().clone().or(refresh_problem);
    if mirror.shard().is_controller() {
        report.problems = mirror.copier.rounds.problems();
        report.problems.extend(mirror.rules.rounds.problems());
        report.uncopied = mirror
            .copier
            .uncopied_settings(&mirror.shard().image(), &mirror.name);
        report
            .uncopied
            .extend(mirror.rules.uncopied.borrow().clone());
        report.late_records = mirror.copier.late_records.borrow().clone();
    }
    report
}

/// The source's log end for each partition of a planned promotion. Empty in other phases, or after a timeout.
async fn source_log_ends(mirror: &Mirror, partitions: &[Rc<LedPartition>]) -> Vec<Option<Offset>> {
    let Ok(source) = mirror.source() else {
        return Vec::new();
    };
    if partitions
        .iter()
        .any(|led| led.phase() != Some(MirrorPhase::Promoting))
    {
        return Vec::new();
    }
    let keys: Vec<_> = partitions.iter().map(|led| led.key.clone()).collect();
    let lookup = tokio::time::timeout(LOOKUP_TIMEOUT, source.offsets(&keys, OffsetSpec::LogEnd));
    let ends = lookup.await.unwrap_or_default();
    ends.into_iter().map(|end| end.ok().flatten()).collect()
}

/// Aborts the open transactions in a failover, since their markers will never be copied.
fn abort_transactions(mirror: &Mirror, led: &LedPartition) {
    let shard = mirror.shard();
    let mut end = led.partition.driver().log_end_offset();
    for open in led.open_transactions() {
        // A mirror's batch has to begin at the staged end, so this fails while batches are staged. That is
        // intended: they may contain the real markers. The next report tries again.
        if shard
            .append(
                &led.partition,
                open.abort_marker(end, shard.clock.wall()),
                AppendOrigin::Mirror,
                AckWhen::Visible,
                None,
            )
            .is_err()
        {
            return;
        }
        tracing::warn!(mirror = mirror.name, partition = %led.partition.id(),
            producer_id = open.producer_id.0, first = %open.first,
            "a forced promotion aborts a transaction");
        led.state.borrow_mut().aborted.push(open);
        end = end.plus(1);
    }
}

/// Starts to sync this broker's replicas of the topics. Returns the topic, partition and log end of each follower.
fn sync_replicas(mirror: &Mirror, topics: &BTreeSet<&str>) -> Vec<(String, i32, i64)> {
    let shard = mirror.shard();
    let hosted = shard.topics.borrow();
    let replicas: Vec<_> = topics
        .iter()
        .filter_map(|name| hosted.by_name(name))
        .flat_map(|topic| topic.partitions().cloned())
        .collect();
    drop(hosted);
    for replica in &replicas {
        replica.driver_mut().sync_now();
        shard.handle_pending(replica);
    }
    let followers = replicas
        .iter()
        .filter(|replica| !replica.driver().is_leader());
    followers
        .map(|replica| {
            (
                replica.id().topic.to_string(),
                replica.id().partition.0,
                replica.driver().log_end_offset().get(),
            )
        })
        .collect()
}

pub(super) fn partition_report(
    mirror: &Mirror,
    led: &LedPartition,
    source_log_end: Option<Offset>,
) -> PartitionReport {
    let driver = led.partition.driver();
    let state = led.state.borrow();
    let now = mirror.shard().clock.now();
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);

    PartitionReport {
        topic: led.topic().to_owned(),
        partition: led.index(),
        epoch: led.epoch.0,
        end: driver.staged_offset().get(),
        committed: driver.committed_offset().get(),
        source_start: state.progress.source_start.map(Offset::get),
        source_end: state.progress.source_end.map(Offset::get),
        source_log_end: source_log_end
            .filter(|_| state.is_confirmed)
            .map(Offset::get),
        complete_at: state.progress.complete_at.map(|at| at.millis()),
        problem: state.problem(now),
        is_stopped: led.is_stopped(),
        forwarding: state.writers.forwarding,
        open_transactions: driver
            .log()
            .producers()
            .open_transactions()
            .map(|(_, id)| id.0)
            .collect(),
        aborted: state
            .aborted
            .iter()
            .map(|transaction| (transaction.producer_id.0, transaction.first.get()))
            .collect(),
        watched_ms: millis(state.writers.watched_for(now)),
        foreign: state
            .writers
            .foreign_producers(now)
            .map(|(producer, age)| (producer, millis(age)))
            .collect(),
        tiny_batch_age_ms: state.writers.tiny_batch_at.map(|at| millis(now.since(at))),
        forwarded_records: state.writers.forwarded_records,
        foreign_records: state.writers.foreign_records,
        exported: led.exported().map(Offset::get),
        shared_end: led.exported().and(state.shared_end).map(Offset::get),
        can_keep_log: led.exported().and(state.kept_end).is_some(),
        has_cut_objects: has_cut_objects(&mirror.context.archiver, &led.partition),
        has_met_foreign_writes: state.has_met_foreign_writes && led.is_stopped(),
    }
}
