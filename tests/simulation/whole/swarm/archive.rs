//! Commands for the archive and the tables, and the check that both are complete in the end.
//!
//! The scanners judge the archived records, because they read them like all others.

use std::collections::BTreeSet;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use klamm_admin_api::job::{
    Erasure, ErasureRequest, ErasureStep, JobState, JobStatus, PartitionResult, Verification,
};
use klamm_data_plane::partition::Partition;
use klamm_protocol::ErrorCode;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::super::standing::METADATA;
use super::super::world::World;
use super::ending::PATIENCE;
use super::model::Target;
use super::plan::Step;
use super::{NAMES, Swarm, standby};

/// The longest time that a record waits for the archive.
pub(super) const INTERVAL_MAX_MS: u64 = 3_000;
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The refusal of an erasure after the retention was raised. The manual has a remedy, which deletes records.
pub(super) const ONLY_ON_DISKS: &str = "only on the disks";
/// What a verification says during a rebuild, and after an interrupted one.
const UNFINISHED_REBUILD: &str = "a rebuild has not ended";

impl World {
    /// Starts a job on a broker, and waits for its report as `klamm` does. The error says why there is none.
    pub(super) async fn run_job<T: DeserializeOwned>(
        &self,
        place: usize,
        line: &str,
        body: &Value,
    ) -> Result<T, String> {
        let path = line.trim_start_matches("POST ");
        let path = path.split('?').next().expect("a path");
        let life = self.hosts[place].life.get();
        let mut response = self.query_admin(place, line, body).await;
        loop {
            let status = response.map_err(|outcome| format!("{outcome:?}"))?;
            let status: JobStatus = serde_json::from_value(status).expect("the status of a job");
            if self.hosts[place].life.get() != life {
                return Err("the broker has restarted".to_owned());
            }
            if status.state != JobState::Running {
                self.note(format!("{}: {line}: {status:?}", place + 1));
                let report = status.report.ok_or(status.reason.unwrap_or_default())?;
                return Ok(serde_json::from_value(report).expect("the report of the job"));
            }
            sleep(POLL_INTERVAL).await;
            let line = format!("GET {path}?job={}", status.job.expect("it runs"));
            response = self.query_admin(place, &line, &Value::Null).await;
        }
    }

    /// Like `klamm archive verify`. Returns the problems that it reports.
    async fn verify_archive(&self, name: &str) -> Result<Vec<String>, String> {
        let line = format!("POST /archive/verification?topic={name}");
        let mut damages = Vec::new();
        for place in self.in_use() {
            let report: Vec<PartitionResult<Verification>> =
                self.run_job(place, &line, &Value::Null).await?;
            damages.extend(report.into_iter().flat_map(|row| row.result.damages));
        }
        Ok(damages)
    }

    /// Runs a step of `klamm erase` on all brokers, and merges their reports.
    pub(super) async fn erase_step(
        &self,
        request: &mut ErasureRequest,
        step: ErasureStep,
    ) -> Result<Erasure, String> {
        request.step = step;
        let mut merged = Erasure::default();
        for place in self.in_use() {
            let report: Erasure = self
                .run_job(place, "POST /archive/erasure", &json!(request))
                .await?;
            merged.partitions.extend(report.partitions);
            merged.remains.extend(report.remains);
            request.searched_files.add(report.searched_files.0);
        }
        let searched: BTreeSet<_> = merged.partitions.iter().map(|row| row.partition).collect();
        let count = merged.partitions.first().and_then(|row| row.partitions);
        if request.step != ErasureStep::Roll && count != Some(searched.len()) {
            return Err("a partition was not searched".to_owned());
        }
        merged
            .partitions
            .retain(|row| row.result.records + row.result.rows > 0);
        Ok(merged)
    }

    /// The steps of `klamm erase`. Succeeds if that command would report at most records that have arrived meanwhile.
    async fn erase_key(&self, name: &str, key: u8) -> Result<(), String> {
        let last_offsets = |report: &Erasure| {
            let rows = report.partitions.iter();
            rows.filter_map(|row| Some((row.partition, row.result.last_offset?)))
                .collect()
        };
        let mut request = erasure_of(name, key);
        let found = self.erase_step(&mut request, ErasureStep::Find).await?;
        let mut remains = Vec::new();
        if !found.partitions.is_empty() {
            request.found = last_offsets(&found);
            self.erase_step(&mut request, ErasureStep::Roll).await?;
            let erased = self.erase_step(&mut request, ErasureStep::Erase).await?;
            request.found = last_offsets(&erased);
            remains = erased.remains;
        }
        let checked = self.erase_step(&mut request, ErasureStep::Check).await?;
        remains.extend(checked.remains);
        // The writers do not stop, so the check may find new records. These do not concern the earlier ones.
        let is_earlier = |row: &PartitionResult<_>, first: Option<i64>| {
            let mut erased = request.found.iter();
            erased.any(|(partition, last)| *partition == row.partition && first <= Some(*last))
        };
        let mut rows = checked.partitions.iter();
        if rows.any(|row| found.partitions.is_empty() || is_earlier(row, row.result.first_offset)) {
            remains.push("the check has found records".to_owned());
        }
        remains.pop().map_or(Ok(()), Err)
    }
}

impl Swarm {
    /// A verification may fail, but must not report damage: nothing damages the store.
    pub(super) async fn verify(&self, step: &Step) {
        let name = step.text("topic");
        let mut damages = self.world.verify_archive(name).await.unwrap_or_default();
        damages.retain(|damage| !damage.contains(UNFINISHED_REBUILD));
        assert!(
            damages.is_empty(),
            "a verification reports damage that does not exist: {damages:?}"
        );
    }

    /// The scanners judge the result.
    pub(super) async fn erase(&self, step: &Step) {
        self.try_erase(step).await.ok();
    }

    pub(super) async fn try_erase(&self, step: &Step) -> Result<(), String> {
        let world = &self.world;
        let name = step.text("topic");
        let key = step.number("key");
        let id_of_topic = || Some(world.operator.image().topic(name)?.id);
        let id = id_of_topic();
        let begun = world.wall();
        let started = Instant::now();
        let deletion = world
            .model
            .borrow_mut()
            .begin_deletion(name, Target::Key(key));
        let result = world.erase_key(name, key).await;
        world.note(format!("operator: {step}: {result:?}"));
        // After a failure, a broker may still be working on its step.
        self.end_deletion(deletion, result.is_ok().then_some(ErrorCode::None));
        // With faults, a leader may be unable to confirm the retention.
        if let Err(reason) = &result
            && reason.contains(ONLY_ON_DISKS)
            && self.troubles.is_calm_since(started)
            && !self.was_interrupted.get()
            && let Some(id) = id.filter(|_| id_of_topic() == id)
        {
            let may_be_raised = world.model.borrow().has_had_other_limits(id);
            // DeleteRecords begins with the archive. Until it has ended, its records really are only on the disks.
            let are_being_deleted = world.model.borrow().was_deleting_records(name, begun);
            // The archive is compacted at other times than the log, so it may exceed a size that the log does not.
            let may_differ_in_size = world.model.borrow().compacts_within_size(id);
            assert!(
                may_be_raised || are_being_deleted || may_differ_in_size,
                "expired records block an erasure: {reason}"
            );
        }
        if let Some(id) = id.filter(|_| result.is_ok() && id_of_topic() == id) {
            world.model.borrow_mut().confirm_erasure(id, key, begun);
            tracing::debug!("an operator is told that records are erased");
        }
        result
    }

    /// The verifications judge the result.
    pub(super) async fn rebuild(&self, step: &Step) {
        self.try_rebuild(step).await.ok();
    }

    pub(super) async fn try_rebuild(&self, step: &Step) -> Result<(), String> {
        let world = &self.world;
        let body = json!({"topic": step.text("topic")});
        let result = world
            .run_job::<Value>(world.any_broker(), step.action.route, &body)
            .await;
        world.note(format!("operator: {step}: {result:?}"));
        result.map(drop)
    }

    /// Checks that the archive and the tables catch up, and have each record once.
    pub(super) async fn check_archive(&self) {
        let world = &self.world;
        let find_lagging = |world: &World| {
            let mut replicas = world.replicas();
            let lagging =
                replicas.find(|(_, replica)| replica.group() != METADATA && lags(replica));
            lagging.map(|(_, replica)| {
                let driver = replica.driver();
                let is_settled = driver.can_change_archive();
                format!(
                    "{} {:?} settled={is_settled}",
                    replica.id(),
                    driver.archive()
                )
            })
        };
        world
            .wait_for(PATIENCE, |world| find_lagging(world).is_none())
            .await;
        if let Some(partition) = find_lagging(world) {
            panic!("the archive or a table does not catch up: {partition}");
        }
        for name in NAMES {
            self.check_verification(name).await;
            self.check_current_table(name).await;
        }
        for name in standby::TOPICS {
            self.check_nothing_outlives_cut(name).await;
            self.check_verification(name).await;
            self.check_current_table(name).await;
        }
    }

    async fn check_verification(&self, name: &str) {
        let world = &self.world;
        let is_archived = || {
            let mut replicas = world.replicas();
            replicas.any(|(_, replica)| {
                replica.id().topic.as_str() == name && replica.config().remote.is_enabled
            })
        };
        let deadline = Instant::now() + PATIENCE;
        while is_archived() {
            match world.verify_archive(name).await {
                Ok(damages) if damages.is_empty() => return,
                // That is the remedy which the status names.
                Ok(damages)
                    if damages
                        .iter()
                        .any(|damage| damage.contains(UNFINISHED_REBUILD)) =>
                {
                    let body = json!({ "topic": name });
                    let result = world
                        .run_job::<Value>(world.any_broker(), "POST /iceberg/rebuild", &body)
                        .await;
                    assert!(
                        Instant::now() < deadline,
                        "a rebuild cannot be repeated: {result:?}"
                    );
                }
                Ok(damages) => panic!("the archive or a table is damaged: {damages:?}"),
                Err(reason) => assert!(
                    Instant::now() < deadline,
                    "a verification keeps failing: {reason}"
                ),
            }
            sleep(5 * POLL_INTERVAL).await;
        }
    }
}

pub(super) fn erasure_of(name: &str, key: u8) -> ErasureRequest {
    ErasureRequest {
        topic: name.to_owned(),
        keys: vec![BASE64_STANDARD.encode([key])],
        ..ErasureRequest::default()
    }
}

/// Whether a leader has records that are not in the archive or the table yet.
fn lags(replica: &Partition) -> bool {
    let config = replica.config();
    let driver = replica.driver();
    if !driver.is_leader() || !config.remote.is_enabled {
        return false;
    }
    let start = driver.log_start_offset();
    let archive_end = driver.archive().map_or(start, |state| state.end());
    let table_end = driver.archive().map_or(start, |state| state.table_end());
    let end = driver.decided_offset();
    archive_end < end || config.table.is_enabled && table_end < end
}
