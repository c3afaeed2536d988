//! Passes the batches of producers on to the source, whose topic is still the writable one.
//!
//! The source removes duplicates, and the records return by mirroring. A connection always uses the same
//! lane. A lane works in *rounds*: it sends its batches in order, and waits for all results before it sends more.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::{Partition, errors};
use klamm_data_plane::tasks;
use klamm_metadata::MirrorPhase;
use klamm_mirror_client::{AppendedBatch, SourceError};
use klamm_model::record_batch::TimestampType;
use klamm_model::{Instant, RecordBatch, Timestamp};
use klamm_partition::StageError;
use klamm_protocol::ErrorCode;

use super::leading::LedPartition;
use super::{Mirror, Mirrors};

const LANES: usize = 8;
/// How long a producer waits for the next phase, or for a leader at the source. Then it has to retry.
const PRODUCER_WAIT_MAX: Duration = Duration::from_secs(10);
/// The pause before a batch is sent again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// A round takes no further batch once it has this size.
const ROUND_BYTES_MAX: usize = 8 << 20;
/// The most batches in a round. Their responses must fit into a socket's buffers.
const ROUND_BATCHES_MAX: usize = 500;

/// The result of forwarding one batch.
pub type ForwardResult = Result<AppendedBatch, ForwardError>;

/// The error that a producer gets for its batch.
pub struct ForwardError {
    /// Kafka's error code.
    pub code: ErrorCode,
    /// The reason, for the producer's log.
    pub message: String,
}

impl From<StageError> for ForwardError {
    fn from(error: StageError) -> Self {
        Self {
            code: errors::of_stage(&error),
            message: error.to_string(),
        }
    }
}

#[derive(Default)]
pub(super) struct Lanes([Lane; LANES]);

/// A queue of batches, which one task sends in order.
#[derive(Default)]
struct Lane {
    queue: RefCell<VecDeque<ForwardedBatch>>,
    is_running: Cell<bool>,
}

struct ForwardedBatch {
    led: Rc<LedPartition>,
    batch: RecordBatch,
    arrived_at: Timestamp,
    deadline: Instant,
    retry_at: Instant,
    respond: Box<dyn FnOnce(ForwardResult)>,
}

/// Clients retry this error without looking for another leader.
fn retriable(reason: impl ToString) -> ForwardError {
    ForwardError {
        code: ErrorCode::NotEnoughReplicas,
        message: reason.to_string(),
    }
}

impl Mirrors {
    /// Returns true while a write has to wait to learn whether it is appended here or forwarded.
    pub fn must_hold_writes(&self, partition: &Partition) -> bool {
        let has_fresh_metadata = || {
            self.mirror_of(partition)
                .and_then(|mirror| mirror.leading.get(partition))
                .is_some_and(|led| led.has_fresh_metadata.get())
        };
        partition.driver().is_leader()
            && partition.link().is_some_and(|link| {
                link.phase.holds_writes()
                    || link.phase == MirrorPhase::Following && !has_fresh_metadata()
            })
    }

    /// Waits while [`must_hold_writes`](Self::must_hold_writes) is true, but at most [`PRODUCER_WAIT_MAX`].
    pub fn wait_while_holding_writes<'a>(
        &'a self,
        partition: &'a Partition,
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let waiting = async {
                while self.must_hold_writes(partition) {
                    // Poll as well, because losing the leadership sends no notification.
                    tokio::time::timeout(RETRY_PAUSE * 2, self.context.changed.notified())
                        .await
                        .ok();
                }
            };
            tokio::time::timeout(PRODUCER_WAIT_MAX, waiting).await.ok();
        })
    }

    /// Sends a valid batch from the connection with this number to the source. `respond` is called once.
    pub fn forward(
        &self,
        partition: &Partition,
        mut batch: RecordBatch,
        connection: u64,
        arrived_at: Timestamp,
        respond: Box<dyn FnOnce(ForwardResult)>,
    ) {
        let (mirror, led) = match self.check_forwarding(partition, &batch) {
            Ok(found) => found,
            Err(refusal) => return respond(Err(refusal)),
        };
        // Kafka refuses batches that have a broker's time already.
        if batch.header().timestamp_type() == TimestampType::LogAppendTime {
            batch.stamp_create_time();
        }
        // A promotion sets its fence only when this count is back at zero.
        led.state.borrow_mut().writers.forwarding += 1;
        let now = mirror.shard().clock.now();
        let lane_index = connection as usize % LANES;
        let lane = &mirror.lanes.0[lane_index];
        lane.queue.borrow_mut().push_back(ForwardedBatch {
            led,
            batch,
            arrived_at,
            deadline: now + PRODUCER_WAIT_MAX,
            retry_at: now,
            respond,
        });
        if !lane.is_running.replace(true) {
            tasks::spawn(run(mirror.clone(), lane_index));
        }
    }

    /// Checks that a batch may be forwarded, and returns its mirror and partition.
    fn check_forwarding(
        &self,
        partition: &Partition,
        batch: &RecordBatch,
    ) -> Result<(Rc<Mirror>, Rc<LedPartition>), ForwardError> {
        let found = self
            .mirror_of(partition)
            .and_then(|mirror| Some((mirror.leading.get(partition)?, partition.link()?, mirror)));
        let Some((led, link, mirror)) = found else {
            let error = if partition.driver().is_leader() {
                StageError::Mirrored
            } else {
                StageError::NotLeader
            };
            return Err(error.into());
        };
        let header = batch.header();
        let reason = match link.phase {
            MirrorPhase::Following if !mirror.compiled().definition.forward => {
                "it takes no writes until it is promoted, or the mirror has --forward"
            }
            MirrorPhase::Following if header.is_transactional() => {
                "transactions are not forwarded, so it has to be promoted first"
            }
            MirrorPhase::Following
                if (0..link.shared_ids_end.0).contains(&header.producer_id().0) =>
            {
                "this producer is older than the mirror, and the source may have another \
                    with its id: restart it, or promote the topic"
            }
            MirrorPhase::Following if led.is_stopped() => {
                "its copy has stopped: see `klamm mirror status`"
            }
            MirrorPhase::Following if led.has_fresh_metadata.get() => return Ok((mirror, led)),
            _ => "it takes no writes at the moment: see `klamm mirror status`",
        };
        Err(retriable(format!(
            "the topic belongs to the mirror {}; {reason}",
            mirror.name
        )))
    }
}

/// Sends the batches of a lane until it is empty.
async fn run(mirror: Rc<Mirror>, lane_index: usize) {
    let lane = &mirror.lanes.0[lane_index];
    let clock = mirror.shard().clock;
    while !lane.queue.borrow().is_empty() {
        let sendable = take_sendable(&mirror, lane);
        if sendable.is_empty() {
            tokio::time::sleep(RETRY_PAUSE / 10).await;
            continue;
        }
        let source = match mirror.source() {
            Ok(source) => source,
            Err(reason) => {
                sendable
                    .into_iter()
                    .for_each(|queued| queued.finish(&mirror, Err(retriable(&reason))));
                continue;
            }
        };
        let mut keys = Vec::new();
        let mut batches = Vec::new();
        for of_partition in sendable.chunk_by(|left, right| left.led.key == right.led.key) {
            keys.push(of_partition[0].led.key.clone());
            batches.push(Vec::from_iter(
                of_partition.iter().map(|queued| queued.batch.to_bytes()),
            ));
        }
        let results = source.produce(&keys, &batches).await.into_iter().flatten();
        let mut retries = Vec::new();
        for (mut queued, result) in sendable.into_iter().zip(results) {
            match result {
                Err(error) if queued.is_safe_to_retry(&error) && clock.now() < queued.deadline => {
                    queued.retry_at = clock.now() + RETRY_PAUSE;
                    retries.push(queued);
                }
                result => queued.finish(&mirror, result.map_err(|error| producer_error(&error))),
            }
        }
        // In their old order, and before all newer batches.
        for queued in retries.into_iter().rev() {
            lane.queue.borrow_mut().push_front(queued);
        }
    }
    lane.is_running.set(false);
}

/// Takes the batches of the next round, sorted by partition. Fails the batches that must not be sent any more.
///
/// An idempotent producer has at most one batch of a partition in a round, because its next batch must not be written
/// if this one fails. Other producers do not wait for responses, so with one batch a round they would outrun a slow
/// source.
fn take_sendable(mirror: &Mirror, lane: &Lane) -> Vec<ForwardedBatch> {
    let mut sendable = Vec::new();
    // The partitions and producers whose further batches wait for a later round.
    let mut blocked = BTreeSet::new();
    let mut bytes = 0;
    let now = mirror.shard().clock.now();
    for queued in lane.queue.take() {
        let writer = (
            queued.led.partition.group(),
            queued.batch.header().producer_id(),
        );
        let has_room = bytes < ROUND_BYTES_MAX && sendable.len() < ROUND_BATCHES_MAX;
        if blocked.contains(&writer) {
            lane.queue.borrow_mut().push_back(queued);
        } else if let Err(refusal) = queued.check_still_allowed() {
            queued.finish(mirror, Err(refusal));
        } else if queued.retry_at <= now && has_room {
            if queued.is_idempotent() {
                blocked.insert(writer);
            }
            bytes += queued.batch.size_bytes();
            sendable.push(queued);
        } else {
            blocked.insert(writer);
            lane.queue.borrow_mut().push_back(queued);
        }
    }
    // The sort is stable, so the batches of a partition keep their order.
    sendable.sort_by(|left, right| left.led.key.cmp(&right.led.key));
    sendable
}

impl ForwardedBatch {
    fn is_idempotent(&self) -> bool {
        self.batch.header().producer_id().0 >= 0
    }

    fn check_still_allowed(&self) -> Result<(), ForwardError> {
        match self.led.phase() {
            None => Err(StageError::NotLeader.into()),
            Some(phase) if !phase.fetches() => Err(StageError::Mirrored.into()),
            // A batch must not overtake a failed one of its producer. Kafka lets an unknown producer start at any
            // sequence number, and would then refuse the earlier batch forever. The error is retriable, because
            // another leader may have forwarded that batch. An error about the order would then be fatal.
            Some(_) if self.may_overtake_refused() => {
                Err(retriable("an earlier batch of this producer was refused"))
            }
            Some(_) => Ok(()),
        }
    }

    fn may_overtake_refused(&self) -> bool {
        let driver = self.led.partition.driver();
        let producers = driver.log().producers();
        producers.may_overtake_refused(self.batch.header(), self.arrived_at)
    }

    /// Whether the error is temporary, and a second attempt cannot append the batch twice.
    fn is_safe_to_retry(&self, error: &SourceError) -> bool {
        match error {
            SourceError::Unreachable(..)
            | SourceError::Refused(ErrorCode::LeaderNotAvailable, _) => true,
            _ if !self.is_idempotent() => false,
            SourceError::Interrupted(..) => true,
            _ => error
                .code()
                .is_some_and(|code| code.is_retriable() && code != ErrorCode::CorruptMessage),
        }
    }

    fn finish(self, mirror: &Mirror, result: ForwardResult) {
        let header = self.batch.header();
        if result.is_ok() {
            self.led
                .partition
                .driver_mut()
                .log_mut()
                .note_accepted(header.producer_id());
            mirror.counts.borrow_mut().forwarded_records +=
                u64::from(header.record_count().unsigned_abs());
        }
        let appended = result
            .as_ref()
            .ok()
            .and_then(|appended| Some((appended.base_offset?, header.record_count())));
        let foreign = self
            .led
            .state
            .borrow_mut()
            .writers
            .note_forward_result(appended, mirror.shard().clock.now());
        mirror.counts.borrow_mut().foreign_records += foreign;
        (self.respond)(result);
    }
}

/// Passes on errors about the batch itself. Others, such as a failed login or a fence, are not the producer's
/// fault, so it gets a retriable error.
fn producer_error(error: &SourceError) -> ForwardError {
    let message = format!("the batch was forwarded, and {error}");
    match error.code() {
        Some(
            code @ (ErrorCode::OutOfOrderSequenceNumber
            | ErrorCode::DuplicateSequenceNumber
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::UnknownProducerId
            | ErrorCode::InvalidRecord
            | ErrorCode::InvalidTimestamp
            | ErrorCode::CorruptMessage
            | ErrorCode::RecordListTooLarge
            | ErrorCode::UnsupportedCompressionType
            | ErrorCode::UnsupportedForMessageFormat),
        ) => ForwardError { code, message },
        // Clients know that a batch may have been written after this error.
        _ => ForwardError {
            code: ErrorCode::NotEnoughReplicasAfterAppend,
            message,
        },
    }
}
