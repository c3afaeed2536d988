//! Makes this broker's report, and collects those of all brokers.
//!
//! Reports are requested when they are needed rather than sent regularly. So they are never out of
//! date, and a new controller does not have to wait for them.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::health::HealthProblem;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_model::{BrokerId, Instant};
use klamm_operations::{Condition, ReplicaReport, Report};

use super::{Operations, alarms, stopping};

/// How long a broker may take to report. One that hangs must not delay the answer to `status`.
pub(super) const TIMEOUT: Duration = Duration::from_millis(800);
/// The number of replicas that are described before other tasks may run.
const REPLICAS_PER_YIELD: usize = 256;

/// The reports of the brokers that have answered.
pub(super) type Reports = BTreeMap<BrokerId, Report>;

/// Asks all reachable brokers for their reports.
pub(super) async fn collect(operations: &Rc<Operations>, timeout: Duration) -> Reports {
    let shard = &operations.shard;
    let asking = shard
        .peers
        .ask_each(shard.peers.alive(), &Request::Report, timeout);
    let (answers, own) = tokio::join!(biased; asking, own(operations));
    let others = answers.into_iter().filter_map(|(id, answer)| match answer {
        Answer::Document(bytes) => Some((id, Report::decode(&bytes)?)),
        _ => None,
    });
    let reports: Reports = others.chain([(shard.node_id, own)]).collect();
    let limits = reports.iter();
    let limits = limits.filter_map(|(id, report)| Some((*id, report.replicas_max?)));
    let known = &operations.controller.reported_replicas_max;
    known.borrow_mut().extend(limits);
    reports
}

/// The report of this broker.
pub fn own(operations: &Operations) -> LocalBoxFuture<'_, Report> {
    Box::pin(async move {
        let shard = &operations.shard;
        let now = shard.clock.now();
        let mut copies = operations.copies.progress();
        let mut replicas = Vec::new();
        for chunk in shard.partitions().chunks(REPLICAS_PER_YIELD) {
            replicas.extend(chunk.iter().map(|partition| {
                let copied = copies.remove(&partition.group());
                replica_report(partition, now, copied.unwrap_or(0))
            }));
            tokio::task::yield_now().await;
        }
        // These partitions are closed while their copies replace their logs.
        replicas.extend(
            copies
                .into_iter()
                .map(|(group, bytes)| report_without_traffic(group, bytes)),
        );
        let mut total_bytes = 0_u64;
        let mut free_bytes = 0_u64;
        for space in shard.disks.spaces().flatten() {
            // Without the space that is reserved for the system.
            let usable_bytes = space.used_bytes.saturating_add(space.available_bytes);
            total_bytes = total_bytes.saturating_add(usable_bytes);
            free_bytes = free_bytes.saturating_add(space.available_bytes);
        }
        Report {
            condition: match stopping::is_reserved(operations, now) {
                true => Condition::Stopping,
                false => condition(operations.shard.health.ready(now)),
            },
            version: env!("CARGO_PKG_VERSION").to_owned(),
            total_bytes,
            free_bytes,
            deleted_bytes: shard.disks.deleted_bytes(now),
            moved_bytes: shard.counters().moved_bytes.load(Ordering::Relaxed),
            replicas,
            replicas_max: operations.controller.replicas_max(),
            alarms: alarms::all(operations),
        }
    })
}

fn replica_report(partition: &Partition, now: Instant, copied_bytes: u64) -> ReplicaReport {
    let driver = partition.driver();
    let (in_rate, out_rate) = partition.load().rates(now);
    let knows_end = driver.is_leader() && !driver.is_high_watermark_behind();
    ReplicaReport {
        in_rate,
        out_rate,
        end_offset: knows_end.then(|| driver.high_watermark()),
        ..report_without_traffic(
            partition.group(),
            driver.log().size_bytes().max(copied_bytes),
        )
    }
}

fn report_without_traffic(group: Group, size_bytes: u64) -> ReplicaReport {
    ReplicaReport {
        key: (group.topic_id, group.partition),
        size_bytes,
        in_rate: 0,
        out_rate: 0,
        end_offset: None,
    }
}

fn condition(readiness: Result<(), HealthProblem>) -> Condition {
    match readiness {
        // A data plane that reports is no longer stuck. A withdrawal is among the alarms, because older
        // brokers reject a report with a new condition.
        Ok(()) | Err(HealthProblem::Stuck { .. } | HealthProblem::Withdrawn(_)) => Condition::Ready,
        Err(
            HealthProblem::Starting
            | HealthProblem::SeeksCluster
            | HealthProblem::SeeksController
            | HealthProblem::FoundLostCluster
            | HealthProblem::BehindArchive
            | HealthProblem::SeeksLostCluster,
        ) => Condition::Starting,
        Err(
            HealthProblem::LacksController
            | HealthProblem::OpensReplicas
            | HealthProblem::CatchingUp,
        ) => Condition::CatchingUp,
        Err(HealthProblem::Stopping) => Condition::Stopping,
        Err(HealthProblem::DiskFull) => Condition::DiskFull,
        Err(HealthProblem::DiskFailed) => Condition::DiskFailed,
    }
}
