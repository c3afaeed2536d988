//! One partition of a fetcher: the offset to request, and the handling of the response.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use klamm_archive::deleting::delete_before;
use klamm_archive::pressure::{self, Pressure};
use klamm_data_plane::partition::AckWhen;
use klamm_data_plane::partition::acks::AckTarget;
use klamm_data_plane::tasks;
use klamm_metadata::{MirrorLink, MirrorPhase, RelayMode};
use klamm_mirror::following::{Continuation, StopReason, Tail};
use klamm_mirror_client::{FetchedPartition, Route, Source, SourceError};
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Instant, Offset, RecordBatch};
use klamm_partition::AppendOrigin;
use klamm_protocol::{ErrorCode, OffsetSpec};

use super::FetchMode;
use crate::leading::{CopyError, LedPartition};
use crate::{Mirror, reading};

/// A partition is not fetched while more bytes than this wait for replication.
const UNACKNOWLEDGED_BYTES_MAX: usize = 4 << 20;
/// The same while they wait for the relay. It applies only to written batches, which take no memory here.
const RELAYED_BYTES_MAX: usize = 16 << 20;
/// The bytes that are staged before other tasks may run.
const TURN_BYTES: usize = 256 << 10;
/// A partition has a backlog if it was not complete for this long.
const BACKLOG_MS: i64 = 1_000;
/// How often the log start follows the source's.
const TRIM_INTERVAL: Duration = Duration::from_secs(5);
/// How often a damaged batch is fetched.
const DAMAGED_FETCHES_MAX: u32 = 3;

/// A partition while it is assigned to a fetcher.
pub(super) struct FollowedPartition {
    pub(super) led: Rc<LedPartition>,
    pub(super) route: Route,
    pub(super) mode: FetchMode,
    /// When the last request that the source has answered was sent.
    pub(super) asked_at: Instant,
    /// When the partition last had new records.
    pub(super) active_at: Instant,
    /// Whether the source sent no records the last time that the partition came first in a backlog request.
    pub(super) has_missed_turn: bool,
    /// The end up to which the source's log is known to be the same.
    confirmed_end: Option<Offset>,
    /// The source's log start, if that is beyond the end.
    source_start: Option<Offset>,
    /// Before this time, the disk cannot take more.
    ready_at: Option<Instant>,
}

impl FollowedPartition {
    pub(super) fn new(led: Rc<LedPartition>, route: Route, now: Instant) -> Self {
        led.state.borrow_mut().progress_at = Some(now);
        Self {
            led,
            route,
            mode: FetchMode::Live,
            asked_at: now,
            active_at: now,
            has_missed_turn: false,
            confirmed_end: None,
            source_start: None,
            ready_at: None,
        }
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.confirmed_end.is_some()
    }

    /// Makes the partition compare its last batch again, if the connection is newer than its last response. The
    /// source's broker may have restarted in between, with a shorter log.
    pub(super) fn forget_confirmation_before(&mut self, opened_at: Instant) {
        if self.asked_at < opened_at {
            self.confirmed_end = None;
            self.led.state.borrow_mut().is_confirmed = false;
        }
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.led.phase().is_some_and(MirrorPhase::fetches)
    }

    /// The state of the log for the next fetch; `None` if the partition cannot take records at the moment.
    pub(super) async fn tail(&mut self, mirror: &Mirror) -> Result<Option<Tail>, CopyError> {
        let partition = &self.led.partition;
        let config = partition.config();
        if pressure::on(&mirror.context.archiver, partition) == Pressure::Full
            && !config.remote.drops_oldest
        {
            return Err(CopyError::local(
                "the disk is nearly full of records that are not archived yet",
            ));
        }
        let end = partition.driver().staged_offset();
        let is_ready = self.can_take_records(mirror);
        let Some(link) = partition.link().filter(|_| is_ready) else {
            return Ok(None);
        };
        let age_ms = self.copy_age_ms(mirror, &link);
        Ok(Some(Tail {
            end,
            unconfirmed: match self.confirmed_end == Some(end) {
                true => None,
                false => self.last_batch(mirror, end).await?,
            },
            source_start: self.source_start.filter(|start| *start > end),
            open: self
                .source_start
                .map(|_| self.led.open_transactions())
                .unwrap_or_default(),
            is_compacted: config.cleanup_policy.compact,
            needs_all_records: self.keeps_history(mirror) && !link.accepts_gap,
            is_overdue: config.cleanup_policy.compact
                && !link.accepts_gap
                && age_ms > config.delete_retention_ms,
        }))
    }

    fn can_take_records(&self, mirror: &Mirror) -> bool {
        let driver = self.led.partition.driver();
        let end = driver.staged_offset();
        // The last batch and the open transactions are read from the log, which lacks the batches that are only staged.
        let needs_written_log = self.confirmed_end != Some(end) || self.source_start.is_some();
        let bytes_max = match self.led.partition.relay_mode() {
            RelayMode::All if end == driver.log_end_offset() => RELAYED_BYTES_MAX,
            _ => UNACKNOWLEDGED_BYTES_MAX,
        };
        driver.check_leadership(AppendOrigin::Mirror).is_ok()
            && self.led.unacknowledged_bytes.get() <= bytes_max
            && self
                .ready_at
                .is_none_or(|at| at <= mirror.shard().clock.now())
            && (!needs_written_log || end == driver.log_end_offset())
    }

    /// The time since the partition last had all of the source's records.
    fn copy_age_ms(&self, mirror: &Mirror, link: &MirrorLink) -> u64 {
        let complete_at = self
            .led
            .state
            .borrow()
            .progress
            .complete_at
            .map_or(link.complete_at, |at| at.max(link.complete_at));
        u64::try_from(mirror.shard().clock.wall().millis() - complete_at.millis()).unwrap_or(0)
    }

    /// Whether the topic keeps records that the source has deleted.
    fn keeps_history(&self, mirror: &Mirror) -> bool {
        self.led.partition.config().remote.is_enabled
            || mirror.compiled().definition.has_own_retention()
    }

    /// The header of the batch before `end`; `None` if there is none, or if it is empty and so may be a placeholder.
    async fn last_batch(
        &self,
        mirror: &Mirror,
        end: Offset,
    ) -> Result<Option<BatchHeader>, CopyError> {
        let staged = self
            .led
            .state
            .borrow()
            .last_staged
            .filter(|last| last.last_offset().plus(1) == end);
        let last = match staged {
            None if self.led.partition.driver().log_start_offset() < end => {
                let read = reading::from_disk(
                    mirror.shard(),
                    &self.led.partition,
                    Offset::new(end.get() - 1)..end,
                    0,
                )
                .await;
                read?.last().map(|batch| *batch.header())
            }
            staged => staged,
        };
        Ok(last.filter(|last| last.record_count() > 0))
    }

    /// Finds out whether the source has deleted the requested offset, or has been truncated.
    pub(super) async fn handle_out_of_range(
        &mut self,
        source: &Source,
        tail: &Tail,
    ) -> Result<(), CopyError> {
        let start = source.offset(&self.led.key, OffsetSpec::LogStart).await?;
        if start > tail.fetch_offset() {
            // The source may have no records left, and a backlog request would wait long for some.
            self.mode = FetchMode::Live;
            // The source has deleted the last copied batch, so it cannot be compared.
            self.confirmed_end = Some(tail.end);
            self.source_start = Some(start).filter(|start| *start > tail.end);
            return Ok(());
        }
        self.check_not_truncated(source, tail).await?;
        Err(SourceError::Refused(ErrorCode::OffsetOutOfRange, None).into())
    }

    async fn check_not_truncated(&self, source: &Source, tail: &Tail) -> Result<(), CopyError> {
        match source.offset(&self.led.key, OffsetSpec::LogEnd).await? < tail.end {
            true => Err(StopReason::Diverged(tail.end).into()),
            false => Ok(()),
        }
    }

    /// Stages the batches of a response. Returns the fraction of them that has reduced a backlog.
    pub(super) async fn handle_response(
        &mut self,
        mirror: &Rc<Mirror>,
        source: &Source,
        tail: &Tail,
        mut fetched: FetchedPartition,
    ) -> Result<f64, CopyError> {
        let clock = mirror.shard().clock;

        // 1. Find the batches that continue the log. Damage counts only once the batches before it are copied.
        let batches = std::mem::take(&mut fetched.parsed.batches);
        let high_watermark = fetched.high_watermark.map_or(-1, Offset::get);
        let mut continuation = tail.continuation(batches, high_watermark, clock.wall())?;
        let has_records = !continuation.batches.is_empty();
        if !has_records && let Some(damage) = fetched.parsed.damage.take() {
            return Err(self.damage_error(damage));
        }

        // 2. Nothing is appended until the source has shown that it still has the last copied batch.
        if !continuation.is_confirmed {
            self.handle_unconfirmed(source, tail, fetched.high_watermark)
                .await?;
            return Ok(0.0);
        }

        // 3. Stage the batches.
        if let Some(source_end) = fetched.high_watermark {
            self.led
                .state
                .borrow_mut()
                .writers
                .start_watching(source_end, clock.now());
        }
        let batches = std::mem::take(&mut continuation.batches);
        let Some(end) = self.stage(mirror, tail.end, batches).await? else {
            return Ok(0.0);
        };
        self.confirmed_end = Some(end);
        self.source_start = None;
        self.led.clear_problem(mirror);
        if has_records {
            self.count_copied(mirror, tail, &continuation, &fetched);
        }

        // 4. Slow down if the disk is filling up, and delete the records that the source has deleted.
        if let Pressure::Slow(pause) = pressure::on(&mirror.context.archiver, &self.led.partition) {
            self.ready_at = Some(clock.now() + pause);
        }
        if let Some(start) = fetched.log_start {
            self.follow_log_start(mirror, start);
        }

        // 5. Update the state that reports are made from.
        {
            let mut state = self.led.state.borrow_mut();
            state.is_confirmed = true;
            state.damaged_fetches = 0;
            state.aborted.extend(continuation.aborted);
            state.progress.source_start = fetched.log_start;
        }
        Ok(fetched.high_watermark.map_or(0.0, |source_end| {
            self.update_lag(mirror, tail.end..end, source_end)
        }))
    }

    /// A damaged batch is fetched a few times before it stops the partition.
    fn damage_error(&self, damage: String) -> CopyError {
        let mut state = self.led.state.borrow_mut();
        state.damaged_fetches += 1;
        if state.damaged_fetches >= DAMAGED_FETCHES_MAX {
            return StopReason::Damage(damage).into();
        }
        CopyError::Retriable {
            kind: "protocol",
            reason: damage,
        }
    }

    /// Handles a response that lacks the batch that was to be compared.
    async fn handle_unconfirmed(
        &mut self,
        source: &Source,
        tail: &Tail,
        high_watermark: Option<Offset>,
    ) -> Result<(), CopyError> {
        // If the source has the batch, it may be in the tiered store. Only a backlog's request waits long enough
        // for that.
        let is_left_out = high_watermark.is_some_and(|offset| offset > tail.fetch_offset());
        self.mode = if is_left_out {
            FetchMode::Backlog
        } else {
            FetchMode::Live
        };
        // A new leader's high watermark may be behind, so only its log end can prove a truncation.
        if high_watermark.is_some_and(|offset| offset < tail.end) {
            self.check_not_truncated(source, tail).await?;
        }
        Ok(())
    }

    fn count_copied(
        &self,
        mirror: &Mirror,
        tail: &Tail,
        continuation: &Continuation,
        fetched: &FetchedPartition,
    ) {
        if continuation.skipped > 0 {
            tracing::warn!(
                mirror = mirror.name,
                partition = %self.led.partition.id(),
                from = %tail.end,
                offsets = continuation.skipped,
                aborted = continuation.aborted.len(),
                "the source has deleted records before they were copied"
            );
        }
        let mut counts = mirror.counts.borrow_mut();
        counts.bytes += fetched.bytes as u64;
        counts.skipped_offsets += continuation.skipped;
        counts.converted_batches += fetched.parsed.converted;
    }

    /// Updates the lag, and chooses the mode of the next fetch. Returns the fraction of the `copied` offsets that
    /// has reduced a backlog.
    fn update_lag(&mut self, mirror: &Mirror, copied: Range<Offset>, source_end: Offset) -> f64 {
        let clock = mirror.shard().clock;
        let has_records = !copied.is_empty();
        let is_caught_up = copied.end >= source_end;
        let mut state = self.led.state.borrow_mut();
        let backlog_fraction = state.progress.note(copied, source_end, clock.wall());
        let is_late = state
            .progress
            .complete_at
            .is_none_or(|at| clock.wall().millis() - at.millis() > BACKLOG_MS);
        if has_records {
            self.active_at = clock.now();
        }
        if has_records || is_caught_up {
            state.progress_at = Some(clock.now());
        }
        self.mode = match self.mode {
            mode if !is_caught_up && (mode == FetchMode::Backlog || is_late) => FetchMode::Backlog,
            FetchMode::Idle if !has_records => FetchMode::Idle,
            _ => FetchMode::Live,
        };
        backlog_fraction
    }

    /// Stages batches, and lets other tasks run in between. Returns the new end; `None` if the log or the phase has
    /// changed since the request.
    async fn stage(
        &self,
        mirror: &Mirror,
        mut end: Offset,
        batches: Vec<RecordBatch>,
    ) -> Result<Option<Offset>, CopyError> {
        let shard = mirror.shard();
        let led = &self.led;
        let mut batches = batches.into_iter().peekable();
        let now = shard.clock.now();
        loop {
            if !self.is_wanted() || led.partition.driver().staged_offset() != end {
                return Ok(None);
            }
            let mut bytes = 0;
            while bytes < TURN_BYTES
                && let Some(batch) = batches.next()
            {
                let header = *batch.header();
                bytes += header.size_bytes();
                // Only the last batch of a turn asks for an acknowledgement, which covers the bytes of all.
                let is_last = bytes >= TURN_BYTES || batches.peek().is_none();
                let target = is_last.then(|| (led.clone() as Rc<dyn AckTarget>, bytes));
                shard
                    .append(
                        &led.partition,
                        batch,
                        AppendOrigin::Mirror,
                        AckWhen::Visible,
                        target,
                    )
                    .map_err(CopyError::local)?;
                led.unacknowledged_bytes
                    .set(led.unacknowledged_bytes.get() + if is_last { bytes } else { 0 });
                let mut state = led.state.borrow_mut();
                mirror.counts.borrow_mut().foreign_records +=
                    state.writers.note_fetched(&header, now);
                state.last_staged = Some(header);
                end = header.last_offset().plus(1);
            }
            if batches.peek().is_none() {
                return Ok(Some(end));
            }
            tokio::task::yield_now().await;
        }
    }

    /// Deletes the records that the source has deleted.
    fn follow_log_start(&self, mirror: &Rc<Mirror>, source_start: Offset) {
        let partition = &self.led.partition;
        let now = mirror.shard().clock.now();
        let before = source_start.min(partition.driver().high_watermark());
        let is_due = self
            .led
            .state
            .borrow()
            .trimmed_at
            .is_none_or(|at| now.since(at) >= TRIM_INTERVAL);
        if before > partition.driver().earliest_offset() && is_due && !self.keeps_history(mirror) {
            self.led.state.borrow_mut().trimmed_at = Some(now);
            let archiver = mirror.context.archiver.clone();
            let partition = partition.clone();
            // After a failure, a later response starts the deletion again.
            tasks::spawn(async move {
                delete_before(&archiver, &partition, before).await.ok();
            });
        }
    }
}
