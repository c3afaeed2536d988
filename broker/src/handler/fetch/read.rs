//! Reads the partitions of a fetch once.

use std::ops::Range;

use bytes::Bytes;
use klamm_archive::reading::ArchiveFetch;
use klamm_data_plane::partition::errors;
use klamm_model::{LeaderEpoch, Offset, ProducerId};
use klamm_partition::{Intake, PartitionDriver};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::{
    AbortedTransaction, EpochEndOffset, FetchRequest, FetchablePartition,
};
use klamm_storage::PopulateTicket;

use super::plan::{Plan, PlannedPartition};
use super::records::{self, Limits, ReadObstacle, Source, of_read};
use crate::handler::call::RecordSources;
use crate::handler::leader_epoch;

/// The first version whose clients know the error code for a failed disk (KIP-112).
const STORAGE_ERROR_FROM: i16 = 6;

/// How many bytes of logs are planned between two polls of the sockets. The data plane does not copy them,
/// but it checks that they are in memory, and finds where their batches end.
const STEP_BYTES: usize = 4 << 20;

/// The result of reading all partitions of a plan once.
pub(super) struct PlanReadResult {
    /// Index of each partition in the plan, in ascending order, and what was found. Partitions
    /// whose state the client knows already are left out.
    pub(super) partitions: Vec<(usize, PartitionReadResult)>,
    pub(super) bytes: usize,
    /// The bytes that count towards `min_bytes`.
    pub(super) available_bytes: usize,
    /// Whether the client should get the response without waiting.
    pub(super) urgent: bool,
    /// Some partition has no known leader yet. The response says nothing about it until then.
    pub(super) awaits_successor: bool,
    /// Records that are not in memory, with the index of their partition in the plan. If there are
    /// any, this result is incomplete: load them, then read again.
    pub(super) cold: Vec<(usize, PopulateTicket)>,
    /// Records that are only in the archive, likewise.
    pub(super) archived: Vec<(usize, ArchiveFetch)>,
    pub(super) sources: RecordSources,
    /// Number of partitions that are still to be read, by [`read_more`].
    pub(super) partitions_left: usize,
    /// The bytes that the response may still get.
    budget: usize,
    /// The bytes that come from the archive, or were requested there.
    archived_bytes: usize,
}

impl PlanReadResult {
    /// Whether the result is complete, so that it can be sent.
    pub(super) fn is_whole(&self) -> bool {
        self.partitions_left == 0 && !self.lacks_records()
    }

    fn lacks_records(&self) -> bool {
        !self.cold.is_empty() || !self.archived.is_empty()
    }

    /// Adds what was found in the partition with this index in the plan.
    fn add(&mut self, plan: &Plan, nth: usize, mut found: PartitionReadResult) {
        self.budget = self.budget.saturating_sub(found.bytes);
        self.bytes += found.bytes;
        self.available_bytes += found.available_bytes;
        match &mut found.source {
            Source::Recent => self.sources.memory_bytes += found.bytes,
            Source::Log(file) => self.sources.files.extend(file.take().map(|file| *file)),
            Source::Archive => {
                self.sources.memory_bytes += found.bytes;
                self.archived_bytes += found.bytes;
            }
        }
        let partition = &found.partition;
        self.urgent |= partition.error_code != 0 && !plan.partitions[nth].is_set_aside()
            || partition.diverging_epoch.is_some()
            || partition.preferred_read_replica >= 0;
        if plan.has_changes(nth, partition) {
            self.partitions.push((nth, found));
        }
    }
}

/// The result of reading one partition.
pub(super) struct PartitionReadResult {
    pub(super) partition: FetchablePartition,
    /// Number of records in the batches that were found.
    pub(super) records: u64,
    /// Size of those batches.
    pub(super) bytes: usize,
    /// How much the partition counts towards `min_bytes`. As in Kafka, this includes records that a
    /// limit or the end of a segment has kept out of the response.
    available_bytes: usize,
    source: Source,
}

/// Begins to read the partitions of the plan, within its limits. At least one batch is returned however
/// large it is, so that no client gets stuck. `waits` is the last resort: this thread then blocks
/// on the disk.
pub(super) fn read_plan(plan: &Plan, waits: bool) -> PlanReadResult {
    let mut result = PlanReadResult {
        partitions: Vec::with_capacity(plan.answer_capacity()),
        bytes: 0,
        available_bytes: 0,
        urgent: false,
        awaits_successor: false,
        cold: Vec::new(),
        archived: Vec::new(),
        sources: RecordSources::default(),
        partitions_left: plan.partitions.len(),
        budget: plan.bytes_max,
        archived_bytes: 0,
    };
    read_more(plan, &mut result, waits);
    result
}

/// Reads the next partitions, until they have [`STEP_BYTES`] or none is left.
pub(super) fn read_more(plan: &Plan, result: &mut PlanReadResult, waits: bool) {
    let budget_before = result.budget;
    while result.partitions_left > 0 && budget_before - result.budget < STEP_BYTES {
        let nth = plan.partitions.len() - result.partitions_left;
        result.partitions_left -= 1;
        let planned = &plan.partitions[nth];
        let limits = Limits {
            bytes: result.budget.min(planned.bytes_max),
            at_least_one: result.bytes == 0 && !result.lacks_records()
                // These clients always ask in the same order, so a later partition would never come first.
                || plan.version < FetchRequest::MAX_BYTES_FROM && result.budget > 0,
            waits,
        };
        let found = match read_partition(plan, planned, limits) {
            Ok(found) => found,
            Err(ReadObstacle::Refused(error)) if plan.awaits_successor(planned, error) => {
                result.awaits_successor = true;
                between_leaders(planned).into()
            }
            Err(ReadObstacle::Refused(error)) => {
                refused(planned.index, as_told(plan.version, error)).into()
            }
            Err(ReadObstacle::Cold(ticket)) => {
                // These records will take their share of the response. So partitions that no longer
                // fit do not have to be loaded.
                result.budget = result
                    .budget
                    .saturating_sub(ticket.size_bytes().min(limits.bytes));
                result.cold.push((nth, ticket));
                refused(planned.index, ErrorCode::None).into()
            }
            Err(ReadObstacle::Archived(wanted))
                if result.archived_bytes > 0
                    && result.archived_bytes + wanted.bytes_max > plan.archived_bytes_max() =>
            {
                // These records are left for the next response.
                unread(planned).into()
            }
            Err(ReadObstacle::Archived(wanted)) => {
                result.archived_bytes += wanted.bytes_max;
                result.budget = result.budget.saturating_sub(limits.bytes);
                result.archived.push((nth, wanted));
                refused(planned.index, ErrorCode::None).into()
            }
        };
        result.add(plan, nth, found);
    }
}

fn read_partition(
    plan: &Plan,
    planned: &PlannedPartition,
    limits: Limits,
) -> Result<PartitionReadResult, ReadObstacle> {
    let partition = planned.partition.as_ref().map_err(|error| *error)?;
    // The partition may have been deleted or reassigned to other brokers while the consumer waited.
    if partition.has_left() {
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    if partition.is_deleted() {
        return Err(plan.unknown_topic().into());
    }
    if planned.unreadable.get() {
        return Err(ErrorCode::KafkaStorageError.into());
    }
    let mut driver = partition.driver_mut();
    match read_from(plan, planned, &mut driver, limits) {
        // The offset may come from a newer leader. Reporting it as out of range would reset the consumer's
        // position.
        Err(ReadObstacle::Refused(ErrorCode::OffsetOutOfRange))
            if driver.may_be_replaced(plan.shard.clock.now()) =>
        {
            Err(ErrorCode::NotLeaderOrFollower.into())
        }
        result => result,
    }
}

/// Replaces an error code that older clients do not know: they would give up, but look for another
/// leader after `NotLeaderOrFollower`.
fn as_told(version: i16, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::KafkaStorageError if version < STORAGE_ERROR_FROM => {
            ErrorCode::NotLeaderOrFollower
        }
        error => error,
    }
}

/// The response for a partition that has nothing but an error.
fn refused(index: i32, error: ErrorCode) -> FetchablePartition {
    FetchablePartition {
        index,
        error_code: error.code(),
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        diverging_epoch: None,
        current_leader: None,
        aborted_transactions: None,
        preferred_read_replica: -1,
        records: Vec::new(),
    }
}

/// The response for a partition without records and without an error.
fn unread(planned: &PlannedPartition) -> FetchablePartition {
    match &planned.partition {
        Ok(partition) => with_watermarks(planned.index, planned.fetch_offset, &partition.driver()),
        Err(_) => refused(planned.index, ErrorCode::None),
    }
}

/// The response for a partition that waits for its next leader. It has no watermarks: after a restart, this replica's
/// may be as low as the consumer's position, which the consumer would take for the end of the partition.
fn between_leaders(planned: &PlannedPartition) -> FetchablePartition {
    FetchablePartition {
        high_watermark: -1,
        last_stable_offset: -1,
        ..unread(planned)
    }
}

/// The response with the partition's offsets, but no records, for a consumer at `position`.
fn with_watermarks(index: i32, position: i64, driver: &PartitionDriver) -> FetchablePartition {
    let is_behind = if driver.is_leader() {
        driver.is_high_watermark_behind()
    } else {
        // librdkafka reports the end of the partition if the high watermark equals its position. That must not happen
        // while acknowledged records are known to be on their way, for example through the relay.
        let is_false_end =
            position == driver.high_watermark().get() && driver.lacks_visible_entries();
        // A power loss may have destroyed records that this replica served while it was the leader.
        is_false_end || driver.is_recovering()
    };
    let high_watermark = driver.high_watermark();
    let is_known = is_told(high_watermark, position, is_behind);
    let told = |offset: Offset| if is_known { offset.get() } else { -1 };
    FetchablePartition {
        high_watermark: told(high_watermark),
        last_stable_offset: told(driver.last_stable_offset()),
        log_start_offset: driver.earliest_offset().get(),
        ..refused(index, ErrorCode::None)
    }
}

/// Whether the client may see this high watermark. After a crash a replica does not know the high
/// watermark, and a new leader may know a lower one than its predecessor. Clients compute their lag
/// from it, so it is hidden until the leader has caught up, and if it is below the consumer's own
/// position: that consumer has seen a higher one elsewhere.
fn is_told(high_watermark: Offset, fetch_offset: i64, is_behind: bool) -> bool {
    !is_behind && high_watermark.get() >= fetch_offset
}

fn read_from(
    plan: &Plan,
    planned: &PlannedPartition,
    driver: &mut PartitionDriver,
    limits: Limits,
) -> Result<PartitionReadResult, ReadObstacle> {
    if let Some(reason) = driver.offline() {
        return Err(errors::of_offline(reason).into());
    }
    // A replica that is cut off gets no new records, so consumers that believe it to be the leader
    // must not wait here.
    let may_serve = driver.is_leader() || plan.may_follow && driver.knows_leader();
    if !may_serve {
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    leader_epoch::check(planned.current_leader_epoch, driver.leader_epoch())?;
    let mut found = with_watermarks(planned.index, planned.fetch_offset, driver);
    if let Some(nearby) = planned.nearby {
        // The consumer gets no records while it waits for a relayed follower. Otherwise it would stay ahead of that
        // follower for good, and pay for reading from another rack.
        if nearby.reaches(driver, planned.fetch_offset) {
            found.preferred_read_replica = nearby.broker.0;
        }
        return Ok(found.into());
    }
    let from = Offset::checked(planned.fetch_offset).ok_or(ErrorCode::OffsetOutOfRange)?;
    if from > driver.log_end_offset()
        && !driver.is_leader()
        && let Ok(partition) = &planned.partition
        && plan.shard.may_be_in_relay(partition, from)
    {
        return Ok(found.into());
    }
    if let Some(diverging) = diverging_epoch(planned, driver, from)? {
        // The consumer goes back to where the logs diverge.
        found = with_watermarks(planned.index, diverging.end_offset.min(from.get()), driver);
        found.diverging_epoch = Some(diverging);
        return Ok(found.into());
    }
    let from = driver.after_gap(from);
    if driver.needs_archive(from) && !driver.may_be_archived(from)
        // A consumer that comes from the source may be ahead of the mirror.
        || from > driver.log_end_offset() && driver.intake() != Intake::Mirror
    {
        return Err(ErrorCode::OffsetOutOfRange.into());
    }
    let upper = if plan.read_committed {
        driver.last_stable_offset()
    } else {
        driver.high_watermark()
    };
    let read = records::read(plan, planned, driver, from..upper, limits)?;
    if plan.read_committed {
        found.aborted_transactions = Some(aborted(
            planned,
            driver,
            &read.source,
            from..read.next_offset,
        )?);
    }
    found.records = read.pieces;
    let found = PartitionReadResult::from(found);
    let available_bytes = if read.next_offset >= upper {
        driver.note_consumer_at_end();
        found.bytes
    } else if matches!(read.source, Source::Archive) || driver.log().segment_end(from) < upper {
        // New records go to another segment, so waiting would add nothing.
        plan.bytes_min
    } else {
        found.bytes.max(limits.bytes)
    };
    Ok(PartitionReadResult {
        records: read.records,
        source: read.source,
        available_bytes,
        ..found
    })
}

impl From<FetchablePartition> for PartitionReadResult {
    fn from(partition: FetchablePartition) -> Self {
        Self {
            records: 0,
            bytes: partition.records.iter().map(Bytes::len).sum(),
            available_bytes: 0,
            source: Source::Log(None),
            partition,
        }
    }
}

/// The aborted transactions among the offsets that were read.
///
/// They have to come from the same place as the records. The log and the archive are compacted at different times, and
/// a client that is told of a transaction whose marker is gone skips its producer's later records, too.
fn aborted(
    planned: &PlannedPartition,
    driver: &mut PartitionDriver,
    source: &Source,
    offsets: Range<Offset>,
) -> Result<Vec<AbortedTransaction>, ErrorCode> {
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    let mut all = match (source, &*planned.archived.borrow()) {
        (Source::Archive, Some(Ok(Some(archived)))) => archived.aborted.clone(),
        _ => {
            let in_log = driver
                .log_mut()
                .aborted_transactions(offsets.start, offsets.end);
            in_log.map_err(|error| of_read(planned, &error))?
        }
    };
    // Clients expect them in the order in which they began.
    all.sort_unstable_by_key(|transaction| (transaction.first_offset, transaction.producer_id));
    let told = all.into_iter().map(|transaction| {
        let ProducerId(producer_id) = transaction.producer_id;
        AbortedTransaction {
            producer_id,
            first_offset: transaction.first_offset.get(),
        }
    });
    Ok(told.collect())
}

/// The point where the consumer's log diverges from this one (KIP-595). If the epoch of its last
/// record ended here before the offset it wants to read next, it has records that were never
/// committed.
///
/// # Errors
///
/// If this replica does not know the epoch, `OFFSET_OUT_OF_RANGE`, as in Kafka.
fn diverging_epoch(
    planned: &PlannedPartition,
    driver: &PartitionDriver,
    from: Offset,
) -> Result<Option<EpochEndOffset>, ErrorCode> {
    let last_fetched = LeaderEpoch(planned.last_fetched_epoch);
    if last_fetched.term().is_none() {
        return Ok(None);
    }
    let partition = planned.partition.as_ref().map_err(|error| *error)?;
    let ended = partition.epoch_end_offset(driver, last_fetched);
    let (epoch, end) = ended.ok_or(ErrorCode::OffsetOutOfRange)?;
    let diverges = epoch < last_fetched || end < from;
    Ok(diverges.then(|| EpochEndOffset {
        epoch: epoch.0,
        end_offset: end.get(),
    }))
}

#[test]
fn a_high_watermark_below_the_consumers_position_is_hidden() {
    let known = Offset::checked(7).expect("not negative");
    assert!(is_told(known, 7, false));
    assert!(!is_told(known, 8, false), "the consumer knows better");
    assert!(
        !is_told(known, 5, true),
        "another leader may have told more"
    );
}
