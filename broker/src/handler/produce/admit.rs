//! Checks the records that a produce request holds for one partition, and stages them as a batch.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_archive::pressure::{self, Pressure};
use klamm_control_plane::coordinator::transactions::Enlistments;
use klamm_coordinator::transactions::{TransactionError, TransactionVersion};
use klamm_data_plane::net::connection::Connection;
use klamm_data_plane::partition::errors;
use klamm_data_plane::partition::{AckWhen, Partition};
use klamm_data_plane::shard::Shard;
use klamm_metadata::TopicConfig;
use klamm_model::Timestamp;
use klamm_model::record_batch::BatchHeader;
use klamm_partition::{AppendOrigin, Intake, StageError, StagedBatch};
use klamm_protocol::ErrorCode;
use klamm_protocol::validate::{ProduceError, ValidBatch};

use super::pending::{PartitionReply, PendingProduce};
use super::transaction::Transaction;
use super::validation::{Validator, Verdict};
use super::{Acks, mirrored};
use crate::broker::Broker;
use crate::handler::call::Call;

/// A replica counts for `min.insync.replicas` if the leader has heard from it within this time.
/// Replicas report every 100 ms.
const RESPONSE_TIME: Duration = Duration::from_secs(2);

/// The client-id of Kafka's own admin client. No other client may write to internal topics.
const ADMIN_CLIENT: &str = "__admin_client";

/// Checks and stages the batches of one request.
pub(super) struct Admission {
    broker: Rc<Broker>,
    connection: Rc<Connection>,
    acks: Acks,
    transaction: Option<Transaction>,
    validator: Cell<Validator>,
    now: Timestamp,
    internal_topics_allowed: bool,
    pause: Cell<Duration>,
}

/// The message for a full disk. The error code alone would mean that the disk has failed.
const NO_ROOM: &str =
    "the broker's disk is nearly full of records that are not archived yet: try again later";

const DISK_IS_BEHIND: &str = "the broker's disk is too slow or does not respond: try again later";

const FENCED: &str =
    "the topic is fenced: try again, or write to the cluster that has taken it over";

fn refused_at_staging(partition: &Partition, error: &StageError) -> PartitionReply {
    refused_by_log(partition, errors::of_stage(error), error.to_string())
}

/// Replaces the refusal of a gap in the sequence numbers if a newer leader may have the missing batches. A producer that
/// believed it would change its epoch and write duplicates, or abort its transaction.
#[cold]
fn doubt_gap(shard: &Shard, partition: &Partition, error: StageError) -> StageError {
    let is_gap = errors::of_stage(&error) == ErrorCode::OutOfOrderSequenceNumber;
    match is_gap && partition.driver().may_be_replaced(shard.clock.now()) {
        true => StageError::NotLeader,
        false => error,
    }
}

/// The reply for a batch that the partition does not take. As in Kafka, it has the log start offset,
/// from which a producer can tell that its records were deleted, unless the error is about the broker
/// or about the batch as a whole.
fn refused_by_log(partition: &Partition, error: ErrorCode, message: String) -> PartitionReply {
    let is_without_offset = matches!(
        error,
        ErrorCode::NotLeaderOrFollower
            | ErrorCode::KafkaStorageError
            | ErrorCode::MessageTooLarge
            | ErrorCode::RecordListTooLarge
            | ErrorCode::CorruptMessage
    );
    PartitionReply {
        log_start_offset: (!is_without_offset).then(|| partition.driver().log_start_offset()),
        message: Some(message),
        ..PartitionReply::error(error)
    }
}

/// Keeps the batches behind a refused one out of the log, if its producer will send it again. A
/// transactional producer may do so after any error, for example in two halves if it was too large.
fn note_refusal(partition: &Partition, header: &BatchHeader, error: ErrorCode, now: Timestamp) {
    if header.is_transactional() || error.is_retriable() && error != ErrorCode::CorruptMessage {
        partition.driver_mut().log_mut().note_refused(header, now);
    }
}

/// A valid batch that is about to be staged.
#[derive(Clone)]
pub(super) struct AdmittedBatch {
    shard: Rc<Shard>,
    pub(super) partition: Rc<Partition>,
    pub(super) validated: ValidBatch,
    when: AckWhen,
    pub(super) pending: Rc<PendingProduce>,
    pub(super) part: usize,
}

impl AdmittedBatch {
    /// Stages or refuses a batch that has waited.
    pub(super) fn stage_late(self, origin: Result<AppendOrigin, PartitionReply>, now: Timestamp) {
        let pending = self.pending.clone();
        let part = self.part;
        let partition = self.partition.clone();
        let header = *self.validated.batch.header();
        match origin.and_then(|origin| {
            self.stage(origin)
                .map_err(|error| refused_at_staging(&partition, &error))
        }) {
            Ok(reply) => pending.staged(part, reply),
            Err(reply) => {
                note_refusal(&partition, &header, reply.error, now);
                pending.finish_late(part, reply);
            }
        }
    }

    fn stage(self, origin: AppendOrigin) -> Result<PartitionReply, StageError> {
        // The batch may have waited for a worker, or for its coordinator.
        if self.partition.is_deleted() {
            return Err(StageError::NotLeader);
        }
        let log_append_time = self.validated.log_append_time;
        let target = Some((self.pending as Rc<_>, self.part));
        let batch = self.validated.batch;
        let staged = self
            .shard
            .append(&self.partition, batch, origin, self.when, target)
            .map_err(|error| doubt_gap(&self.shard, &self.partition, error))?;
        let (base_offset, log_append_time) = match staged {
            StagedBatch::Appended { base_offset, .. } => (base_offset, log_append_time),
            // The same response as for the original.
            StagedBatch::Duplicate {
                base_offset,
                timestamp,
                ..
            } if log_append_time != Timestamp::NONE => (base_offset, timestamp),
            StagedBatch::Duplicate { base_offset, .. } => (base_offset, Timestamp::NONE),
        };
        Ok(PartitionReply {
            base_offset: Some(base_offset),
            log_append_time,
            log_start_offset: Some(self.partition.driver().log_start_offset()),
            ..PartitionReply::error(ErrorCode::None)
        })
    }
}

impl Admission {
    pub(super) fn new(call: &Call, acks: Acks, transaction: Option<Transaction>) -> Self {
        let shard = &call.broker.shard;
        Self {
            acks,
            transaction,
            internal_topics_allowed: call.client_id() == ADMIN_CLIENT,
            validator: Cell::new(Validator::new(call)),
            pause: Cell::default(),
            now: shard.clock.wall(),
            broker: call.broker.clone(),
            connection: call.slot.connection().clone(),
        }
    }

    /// Stages the batch. `pending` is notified, with the number `part`, once the batch is
    /// replicated far enough. Returns `None` if the batch has to wait for the coordinator of its
    /// transaction; `pending` gets the reply later. `verdict` is a worker's, if there is one.
    pub(super) fn admit(
        &self,
        partition: &Rc<Partition>,
        records: Option<Bytes>,
        verdict: Option<Verdict>,
        pending: &Rc<PendingProduce>,
        part: usize,
    ) -> Result<Option<PartitionReply>, PartitionReply> {
        let header = records.as_deref().map(BatchHeader::peek);
        // Checked here, so that the refusal is noted: the lease may be back for the producer's next batch.
        let admitted = match self.broker.shard.has_lease_on(partition.group().topic_id) {
            true => self.try_admit(partition, records, verdict, pending, part),
            false => Err(PartitionReply::error(ErrorCode::NotLeaderOrFollower)),
        };
        let (Err(reply), Some(Ok(header))) = (&admitted, header) else {
            return admitted;
        };
        note_refusal(partition, &header, reply.error, self.now);
        let Some(transaction) = self
            .transaction
            .as_ref()
            .filter(|_| header.is_transactional())
        else {
            return admitted;
        };
        if reply.error == ErrorCode::InvalidProducerEpoch {
            // Kafka checks the epoch of a transaction before it turns to the log.
            return Err(PartitionReply {
                log_start_offset: None,
                ..reply.clone()
            });
        }
        if !self.is_enlisted_although_refused(transaction, partition, &header, reply.error) {
            return admitted;
        }
        let reply = reply.clone();
        let pending = pending.clone();
        self.enlist(transaction, partition, move |enlisted| {
            pending.finish_late(part, enlisted.err().unwrap_or(reply));
        });
        Ok(None)
    }

    /// Whether the coordinator has to be asked about a batch that was refused for its contents. Kafka
    /// asks before it looks at the batch. So a transaction that has only refused batches can be
    /// committed, and a fenced producer learns that first.
    fn is_enlisted_although_refused(
        &self,
        transaction: &Transaction,
        partition: &Partition,
        header: &BatchHeader,
        error: ErrorCode,
    ) -> bool {
        let is_of_contents = matches!(
            error,
            ErrorCode::MessageTooLarge
                | ErrorCode::RecordListTooLarge
                | ErrorCode::InvalidTimestamp
                | ErrorCode::InvalidRecord
                | ErrorCode::OutOfOrderSequenceNumber
        );
        let driver = partition.driver();
        let known = driver.log().producers().get(header.producer_id());
        let is_open = known.is_some_and(|known| {
            known.epoch() == header.producer_epoch() && known.transaction_start().is_some()
        });
        is_of_contents && !is_open && self.asks_coordinator(transaction)
    }

    fn asks_coordinator(&self, transaction: &Transaction) -> bool {
        let config = self.broker.shard.config();
        transaction.client() == TransactionVersion::V2 || config.transactions.verifies_partitions
    }

    /// Asks the coordinator to add the partition to the transaction, or whether the client has done so.
    /// The connection is held meanwhile: the next batch would be checked against a log that lacks this
    /// one.
    fn enlist(
        &self,
        transaction: &Transaction,
        partition: &Partition,
        then: impl FnOnce(Result<(), PartitionReply>) + 'static,
    ) {
        let owned_transaction = transaction.clone();
        let hold = self.connection.hold();
        let resume = move |enlisted: Result<(), TransactionError>| {
            then(enlisted.map_err(|error| PartitionReply::error(owned_transaction.refusal(error))));
            drop(hold);
        };
        let coordinators = &self.broker.coordinators;
        let client = transaction.client();
        let partition = partition.id().clone();
        Enlistments::add(
            coordinators,
            &partition,
            &transaction.transactional_id,
            transaction.producer,
            client,
            Box::new(resume),
        );
    }

    fn try_admit(
        &self,
        partition: &Rc<Partition>,
        records: Option<Bytes>,
        verdict: Option<Verdict>,
        pending: &Rc<PendingProduce>,
        part: usize,
    ) -> Result<Option<PartitionReply>, PartitionReply> {
        if partition.id().topic.is_internal() && !self.internal_topics_allowed {
            return Err(PartitionReply::error(ErrorCode::InvalidTopicException));
        }
        // Before all other checks: a producer that has reached the wrong broker has to look for the
        // leader.
        let led = partition.driver().check_leadership(AppendOrigin::Client);
        led.map_err(|error| refused_at_staging(partition, &error))?;
        let config = partition.config();
        self.check_replicas(partition)?;
        self.check_memory(partition)?;
        self.check_room(partition, &config)?;
        let validated = self
            .validate(records, verdict, &config)
            .map_err(|error| self.refusal(partition, &error))?;
        let staging = AdmittedBatch {
            shard: self.broker.shard.clone(),
            partition: partition.clone(),
            validated,
            when: self.acks.when(),
            pending: pending.clone(),
            part,
        };
        if partition.driver().intake() != Intake::Own {
            mirrored::divert(&self.broker.mirrors, &self.connection, staging, self.now);
            return Ok(None);
        }
        match &self.transaction {
            Some(transaction) => self.stage_in(transaction, staging),
            None => staging.stage(AppendOrigin::Client).map(Some),
        }
        .map_err(|error| refused_at_staging(partition, &error))
    }

    /// Stages a batch of a transaction. The first one in a partition has to wait until the
    /// coordinator knows about the partition.
    fn stage_in(
        &self,
        transaction: &Transaction,
        staging: AdmittedBatch,
    ) -> Result<Option<PartitionReply>, StageError> {
        match staging.clone().stage(AppendOrigin::Client) {
            Ok(reply) => return Ok(Some(reply)),
            Err(StageError::NotEnlisted) => {}
            Err(error) => return Err(error),
        }
        if !self.asks_coordinator(transaction) {
            return staging.stage(AppendOrigin::Verified).map(Some);
        }
        let origin = match transaction.client() {
            TransactionVersion::V1 => AppendOrigin::Verified,
            TransactionVersion::V2 => AppendOrigin::Enlisted,
        };
        let partition = staging.partition.clone();
        let now = self.now;
        self.enlist(transaction, &partition, move |enlisted| {
            staging.stage_late(enlisted.map(|()| origin), now);
        });
        Ok(None)
    }

    /// Checks whether the disk has room, for a topic whose records stay until they are archived.
    fn check_room(
        &self,
        partition: &Partition,
        config: &TopicConfig,
    ) -> Result<(), PartitionReply> {
        match pressure::on(&self.broker.archiver, partition) {
            Pressure::None | Pressure::Tight => {}
            Pressure::Slow(pause) => self.pause.set(self.pause.get().max(pause)),
            Pressure::Full if config.remote.drops_oldest => {}
            Pressure::Full => {
                return Err(PartitionReply {
                    message: Some(NO_ROOM.to_owned()),
                    ..PartitionReply::error(ErrorCode::KafkaStorageError)
                });
            }
        }
        Ok(())
    }

    /// How long the producer is throttled because the disk is filling up.
    pub(super) fn pause(&self) -> Duration {
        self.pause.get()
    }

    /// Checks whether enough replicas respond and are in sync for the topic to acknowledge
    /// anything.
    fn check_replicas(&self, partition: &Partition) -> Result<(), PartitionReply> {
        let wanted = partition.replicas_wanted();
        let is_enough = || {
            let now = self.broker.shard.clock.now();
            partition.driver().responsive_voters(now, RESPONSE_TIME) >= wanted
                && partition.has_enough_in_sync()
        };
        // The leader itself always counts.
        match self.acks == Acks::All && wanted > 1 && !is_enough() {
            true => Err(PartitionReply::error(ErrorCode::NotEnoughReplicas)),
            false => Ok(()),
        }
    }

    /// Checks that not too many batches wait for a slow or hanging disk.
    fn check_memory(&self, partition: &Partition) -> Result<(), PartitionReply> {
        if self.broker.shard.has_room_for_batches(partition) {
            return Ok(());
        }
        tracing::debug!(partition = %partition.id(), "a batch is refused: too many wait for the disk");
        Err(PartitionReply {
            message: Some(DISK_IS_BEHIND.to_owned()),
            ..PartitionReply::error(ErrorCode::KafkaStorageError)
        })
    }

    /// Validates the records, unless a worker has.
    fn validate(
        &self,
        records: Option<Bytes>,
        verdict: Option<Verdict>,
        config: &TopicConfig,
    ) -> Verdict {
        let Some(verdict) = verdict else {
            let mut validator = self.validator.get();
            let verdict = validator.validate(records, validator.rules(config), self.now, None);
            self.validator.set(validator);
            return verdict;
        };
        let mut valid = verdict?;
        // Other batches may have been appended meanwhile, and the times in a log must not go back.
        if ![Timestamp::NONE, self.now].contains(&valid.log_append_time) {
            valid.batch.stamp_log_append_time(self.now);
            valid.log_append_time = self.now;
        }
        Ok(valid)
    }

    fn refusal(&self, partition: &Partition, error: &ProduceError) -> PartitionReply {
        tracing::debug!(partition = %partition.id(), %error, "batch refused");
        // A mirror fences a topic with a limit of 0. "Too large" would make devices drop records that they have to keep for
        // the other cluster.
        if self.validator.get().is_from_devices && partition.config().max_message_bytes == 0 {
            return refused_by_log(partition, ErrorCode::PolicyViolation, FENCED.to_owned());
        }
        PartitionReply {
            record_errors: error.record_errors(),
            ..refused_by_log(partition, error.code(), error.message(partition.id()))
        }
    }
}
