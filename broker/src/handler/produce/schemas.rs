//! Validates a request in which some topic checks schema ids. Other requests never come here.
//!
//! A batch with an unknown id is validated again after the lookup. Keeping its decompressed records meanwhile would
//! take too much memory.

use std::time::Duration;

use bytes::Bytes;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::tasks;
use klamm_model::Timestamp;
use klamm_protocol::validate::ProduceRules;

use super::IncomingBatch;
use super::validation::{Validator, Verdict, workers_for};
use crate::handler::call::Call;
use crate::schema_validation::SchemaScan;

/// Whether the topic of any batch checks schema ids.
#[inline]
pub(super) fn are_checked(batches: &[IncomingBatch]) -> bool {
    let mut partitions = batches.iter().flat_map(|batch| &batch.partition);
    partitions.any(|partition| partition.config().validation.is_enabled())
}

/// A request on its way to being staged.
pub(super) struct CheckedRequest {
    pub(super) call: Call,
    pub(super) batches: Vec<IncomingBatch>,
    /// Whether a worker validates the batches.
    pub(super) is_bulk: bool,
    /// The time that validation has taken after the handler returned.
    pub(super) extra_time: Duration,
}

/// The validation of one batch, as plain data for a worker.
struct BatchCheck {
    records: Option<Bytes>,
    rules: ProduceRules,
    scan: Option<SchemaScan>,
    /// By Kafka's own rules; `None` before the first run.
    verdict: Option<Verdict>,
}

impl CheckedRequest {
    /// Gives each batch that has a partition its verdict, and then calls `stage`.
    #[inline(never)]
    pub(super) fn validate(mut self, stage: impl FnOnce(Self) + 'static) {
        let mut checks = self.checks();
        if !self.is_bulk {
            let now = self.call.broker.shard.clock.wall();
            run(&mut checks, Validator::new(&self.call), now);
            if !checks.iter().any(BatchCheck::needs_lookup) {
                return stage(self.with_verdicts(checks));
            }
        }
        // The batches of later requests must not overtake these.
        let hold = self.call.slot.connection().hold();
        tasks::spawn(async move {
            if self.is_bulk {
                checks = self.run_timed(checks).await;
            }
            if checks.iter().any(BatchCheck::needs_lookup) {
                let waiting = checks.iter_mut().filter(|check| check.needs_lookup());
                let scans = waiting.flat_map(|check| &mut check.scan).collect();
                let broker = &self.call.broker;
                broker
                    .schema_validation
                    .look_up(&broker.registry, scans)
                    .await;
                checks = self.run_timed(checks).await;
            }
            stage(self.with_verdicts(checks));
            drop(hold);
        });
    }

    /// Includes the partitions that this broker does not lead, since it may be elected while the request waits.
    fn checks(&self) -> Vec<BatchCheck> {
        let broker = &self.call.broker;
        let validator = Validator::new(&self.call);
        let checks = self.batches.iter().filter_map(|batch| {
            let partition = batch.partition.as_ref().ok()?;
            let topic = &partition.id().topic;
            let config = partition.config();
            Some(BatchCheck {
                records: batch.records.clone(),
                rules: validator.rules(&config),
                scan: broker
                    .schema_validation
                    .scan(&broker.registry, topic, config.validation),
                verdict: None,
            })
        });
        checks.collect()
    }

    async fn run_timed(&mut self, mut checks: Vec<BatchCheck>) -> Vec<BatchCheck> {
        let shard = &self.call.broker.shard;
        let validator = Validator::new(&self.call);
        let clock = shard.clock;
        let now = clock.wall();
        let work = move || {
            clock.timed(|| {
                run(&mut checks, validator, now);
                checks
            })
        };
        let (checks, took) = match self.is_bulk {
            true => workers_for(&self.call).start(work).await,
            false => work(),
        };
        self.extra_time += took;
        checks
    }

    fn with_verdicts(mut self, checks: Vec<BatchCheck>) -> Self {
        let mut checks = checks.into_iter();
        for batch in &mut self.batches {
            if let Ok(partition) = &batch.partition {
                let check = checks.next().expect("each partition has a check");
                batch.verdict = Some(check.into_verdict(&self.call, partition));
            }
        }
        self
    }
}

/// Validates the batches whose outcome is open.
fn run(checks: &mut [BatchCheck], mut validator: Validator, now: Timestamp) {
    let is_open = |check: &&mut BatchCheck| check.verdict.is_none() || check.needs_lookup();
    for check in checks.iter_mut().filter(is_open) {
        let records = check.records.clone();
        check.verdict = Some(match &mut check.scan {
            Some(scan) => validator.validate(
                records,
                check.rules,
                now,
                Some(&mut |records| scan.run(records)),
            ),
            None => validator.validate(records, check.rules, now, None),
        });
    }
}

impl BatchCheck {
    fn needs_lookup(&self) -> bool {
        matches!(self.verdict, Some(Ok(_)))
            && self.scan.as_ref().is_some_and(SchemaScan::needs_lookup)
    }

    fn into_verdict(self, call: &Call, partition: &Partition) -> Verdict {
        let valid = self.verdict.expect("each check has run")?;
        let Some(error) = self.scan.and_then(|scan| scan.error()) else {
            return Ok(valid);
        };
        // The schema may have been deleted since the original was written. After an error, the producer would take
        // the records for lost, and give their sequence numbers to others.
        if partition.driver().is_duplicate(&valid.batch) {
            return Ok(valid);
        }
        // Some clients show only the error code.
        let broker = &call.broker;
        if let Some(times) = broker
            .schema_validation
            .refusals
            .count(broker.shard.clock.now())
        {
            tracing::warn!(partition = %partition.id(), client = call.client_id(), times, reason = %error,
                "schema validation refuses a batch");
        }
        Err(error)
    }
}
