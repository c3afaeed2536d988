//! Asks other brokers about a mirror, and answers them.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use klamm_admin_api::UnreachableBroker;
use klamm_admin_api::mirror::Mirrors as Statuses;
use klamm_data_plane::partition::AckWhen;
use klamm_data_plane::peer::{Answer, Request};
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
use klamm_protocol::ErrorCode;
use klamm_source::Landmark;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::leading::{self, LedPartition};
use super::{Mirror, Mirrors, exporting, groups};
use crate::controller::requests::await_known;

/// How long a broker may take for what it knows, and for what it has to ask the source.
const ANSWER_TIME: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));
/// How long the source may take to name its log ends.
const LOOKUP_TIME: Duration = Duration::from_millis(800);

impl Mirrors {
    /// Answers another broker's [`Query`].
    pub(crate) async fn answer(&self, query: &[u8]) -> Answer {
        let answering = async {
            let query: Query = serde_json::from_slice(query).map_err(|error| error.to_string())?;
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
    }

    /// The status of one mirror, or of all.
    pub(crate) async fn status(&self, name: Option<&str>) -> Statuses {
        let mut all = self.all();
        all.retain(|mirror| name.is_none_or(|name| mirror.name == name));
        let reports = join_all(
            all.iter()
                .map(|mirror| gather(mirror, &[], ReportKind::Current)),
        )
        .await;
        let shard = &self.context.shard;
        let (image, conditions) = (
            shard.image(),
            Conditions {
                quiet: QUIET_TIME_DEFAULT,
                fence: Fence::Size,
                now: shard.clock.wall(),
            },
        );
        let mirrors = all.iter().zip(&reports).map(|(mirror, reports)| {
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
    }
}

/// Asks a broker, which may be this one.
pub(super) async fn ask<T: DeserializeOwned>(
    mirror: &Rc<Mirror>,
    broker: BrokerId,
    subject: Question,
    limit: Duration,
) -> Result<T, String> {
    let shard = mirror.shard();
    let asking = async {
        if broker == shard.node_id {
            // As for another broker, the work goes on if nobody waits for it any more.
            let (mirror, (sender, answered)) = (mirror.clone(), tokio::sync::oneshot::channel());
            tasks::spawn(
                async move { drop(sender.send(Box::pin(answer(&mirror, subject)).await)) },
            );
            return answered.await.map_err(|error| error.to_string())?;
        }
        let query = Query {
            mirror: mirror.name.clone(),
            applied: mirror.context.controller.applied_offset().get(),
            subject,
        };
        match shard
            .peers
            .ask(broker, &Request::Mirror(encoded(&query)))
            .await
        {
            Some(Answer::Document(document)) => Ok(document),
            Some(Answer::Refused { reason, .. }) => Err(reason),
            _ => Err("it is not connected".to_owned()),
        }
    };
    let document = tokio::time::timeout(limit, asking)
        .await
        .map_err(|_| "it does not respond".to_owned())??;
    serde_json::from_slice(&document).map_err(|error| error.to_string())
}

/// Asks all brokers.
pub(super) async fn ask_all<T: DeserializeOwned>(
    mirror: &Rc<Mirror>,
    subject: &Question,
    limit: Duration,
) -> Vec<(BrokerId, Result<T, String>)> {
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
        ANSWER_TIME.1
    } else {
        ANSWER_TIME.0
    };
    // From before the question, so that a slow answer makes nothing look newer.
    let (mut reports, now) = (Reports::default(), mirror.shard().clock.wall().millis());
    for (broker, report) in
        ask_all::<BrokerReport>(mirror, &Question::Report(topics.to_vec(), kind), limit).await
    {
        match report {
            Ok(report) => reports.add(broker.0, report.on_clock(now)),
            Err(reason) => drop(reports.missing.insert(broker.0, reason)),
        }
    }
    reports
}

/// The partitions that are failing or stopped, as far as their leaders answer.
pub(super) async fn failing_partitions(mirror: &Rc<Mirror>) -> PartitionSet {
    let answers = ask_all::<PartitionSet>(mirror, &Question::Failing, ANSWER_TIME.0).await;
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
) -> Result<(), String> {
    let controller = &mirror.context.controller;
    let subject = Question::Home(group.to_owned(), home.map(|home| home == GroupHome::Here));
    let applied = ask(
        mirror,
        controller.reachable().ok_or("there is no controller")?,
        subject,
        ANSWER_TIME.1,
    )
    .await?;
    await_known(controller, applied, &[]).await;
    Ok(())
}

fn encoded(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value)
        .expect("its maps have texts or numbers as keys")
        .into()
}

async fn answer(mirror: &Rc<Mirror>, subject: Question) -> Result<Bytes, String> {
    let context = &mirror.context;
    Ok(match subject {
        Question::Report(topics, kind) => encoded(&report(mirror, &topics, kind).await),
        Question::Home(group, is_here) => {
            let home = is_here.map(|is_here| {
                if is_here {
                    GroupHome::Here
                } else {
                    GroupHome::Source
                }
            });
            let recorded = context.change(|decider| {
                decider
                    .image
                    .mirror(&mirror.name)
                    .ok_or(Refusal::MirrorChanged)?;
                Ok(Decision {
                    records: vec![MetadataRecord::MirrorGroup {
                        mirror: mirror.name.clone(),
                        group,
                        home,
                    }],
                    reply: (),
                })
            });
            recorded.await.map_err(|error| error.to_string())?;
            encoded(&context.controller.applied_offset().get())
        }
        Question::Failing => {
            let mut failing = mirror.leading.all();
            failing.retain(|led| {
                led.state.borrow().problem.is_some()
                    && led.phase().is_some_and(MirrorPhase::is_mirror)
            });
            encoded(&Vec::from_iter(failing.iter().map(|led| &led.key)))
        }
        Question::Take(group) => encoded(&groups::take(mirror, &group).await?),
        Question::Offsets(topics) => {
            encoded(&groups::offsets_in(context, &topics).map_err(|error| error.to_string())?)
        }
        Question::Translate(topic, index, offsets) => {
            let led = mirror
                .leading
                .all()
                .into_iter()
                .find(|led| led.topic() == topic && led.index() == index);
            encoded(
                &exporting::translate(
                    mirror,
                    &*led.ok_or("it does not lead the partition")?,
                    &offsets,
                )
                .await?,
            )
        }
    })
}

async fn report(mirror: &Rc<Mirror>, topics: &[String], kind: ReportKind) -> BrokerReport {
    let now = mirror.shard().clock.wall().millis();
    let unread = match kind {
        ReportKind::FreshGroups => groups::refresh(mirror).await,
        ReportKind::Current | ReportKind::FinalEnds => None,
    };
    leading::refresh_partitions(mirror);
    let topics = BTreeSet::from_iter(topics);
    let mut led = mirror.leading.all();
    led.retain(|led| topics.is_empty() || topics.contains(&led.key.0));
    let mut report = BrokerReport {
        now,
        ..BrokerReport::default()
    };
    let mut source_ends = vec![None; led.len()];
    if kind == ReportKind::FinalEnds {
        led.iter()
            .filter(|led| led.phase() == Some(MirrorPhase::Forcing))
            .for_each(|led| abort_transactions(mirror, led));
        report.replica_ends = sync_replicas(mirror, &topics);
        if let (Ok(source), true) = (
            mirror.source(),
            led.iter()
                .all(|led| led.phase() == Some(MirrorPhase::Promoting)),
        ) {
            let keys: Vec<_> = led.iter().map(|led| led.key.clone()).collect();
            let found =
                tokio::time::timeout(LOOKUP_TIME, source.offsets(&keys, Landmark::LogEnd)).await;
            source_ends
                .iter_mut()
                .zip(found.unwrap_or_default())
                .for_each(|(end, found)| *end = found.ok().flatten());
        }
    }
    let leading = led
        .iter()
        .zip(source_ends)
        .filter(|(led, _)| led.is_leading());
    report.partitions = leading
        .map(|(led, source_end)| partition_report(mirror, led, source_end))
        .collect();
    (report.groups, report.groups_problem) = (
        groups::reports(mirror),
        mirror.groups.problem.borrow().clone().or(unread),
    );
    if mirror.shard().is_controller() {
        (report.problems, report.late_records) = (
            [
                mirror.copier.rounds.problems(),
                mirror.rules.rounds.problems(),
            ]
            .concat(),
            mirror.copier.late_records.borrow().clone(),
        );
    }
    report
}

/// Ends the transactions whose markers the source will not send any more.
fn abort_transactions(mirror: &Mirror, led: &LedPartition) {
    let (shard, mut end) = (mirror.shard(), led.partition.driver().log_end_offset());
    for open in led.open_transactions() {
        // This fails while batches are staged, which may contain the markers.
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

/// Starts to sync all replicas of the topics. Returns the ends of those that do not lead.
fn sync_replicas(mirror: &Mirror, topics: &BTreeSet<&String>) -> Vec<(String, i32, i64)> {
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
    let following = replicas
        .iter()
        .filter(|replica| !replica.driver().is_leader());
    following
        .map(|one| {
            (
                one.id().topic.to_string(),
                one.id().partition.0,
                one.driver().log_end_offset().get(),
            )
        })
        .collect()
}

pub(super) fn partition_report(
    mirror: &Mirror,
    led: &LedPartition,
    source_end: Option<Offset>,
) -> PartitionReport {
    let (driver, state, now) = (
        led.partition.driver(),
        led.state.borrow(),
        mirror.shard().clock.now(),
    );
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);

    PartitionReport {
        topic: led.topic().to_owned(),
        partition: led.index(),
        epoch: led.epoch.0,
        end: driver.staged_offset().get(),
        committed: driver.committed_offset().get(),
        source_start: state.progress.source_start.map(Offset::get),
        source_end: state.progress.source_end.map(Offset::get),
        source_log_end: source_end.filter(|_| state.is_confirmed).map(Offset::get),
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
            .map(|one| (one.producer_id.0, one.first.get()))
            .collect(),
        watched_ms: millis(state.writers.watched_for(now)),
        foreign: state
            .writers
            .foreign_producers(now)
            .map(|(producer, ago)| (producer, millis(ago)))
            .collect(),
        tiny_batch_age_ms: state.writers.tiny_batch_at.map(|at| millis(now.since(at))),
        forwarded_records: state.writers.forwarded_records,
        foreign_records: state.writers.foreign_records,
        exported: led.exported().map(Offset::get),
        has_met_foreign_writes: state.has_met_foreign_writes && led.is_stopped(),
    }
}
