//! One partition of a fetcher: what is asked for it, and how the response continues its log.

use std::rc::Rc;
use std::time::Duration;

use klamm_archive::deleting::delete_before;
use klamm_archive::pressure::{self, Pressure};
use klamm_data_plane::partition::AckWhen;
use klamm_data_plane::partition::acks::AckTarget;
use klamm_data_plane::tasks;
use klamm_metadata::MirrorPhase;
use klamm_mirror::following::{StopReason, Tail};
use klamm_model::record_batch::BatchHeader;
use klamm_model::{Instant, Offset, RecordBatch};
use klamm_partition::AppendOrigin;
use klamm_protocol::ErrorCode;
use klamm_source::{FetchedPartition, Landmark, Route, Source, SourceError};

use super::FetchMode;
use crate::mirrors::leading::{CopyError, LedPartition};
use crate::mirrors::{Mirror, reading};

/// A partition is not fetched while it has more bytes that are not replicated.
const UNACKNOWLEDGED_BYTES_MAX: usize = 4 << 20;
/// The bytes that are staged before other tasks may run.
const TURN_BYTES: usize = 256 << 10;
/// A partition has a backlog if it was not complete for this long.
const BACKLOG_MS: i64 = 1_000;
/// How often the log start follows the source's.
const TRIM_INTERVAL: Duration = Duration::from_secs(5);
/// How often a damaged batch is fetched.
const DAMAGES_MAX: u32 = 3;

/// A partition in the hands of a fetcher.
pub(super) struct FollowedPartition {
    pub(super) led: Rc<LedPartition>,
    pub(super) route: Route,
    pub(super) mode: FetchMode,
    /// When the last request that the source has answered was sent.
    pub(super) asked_at: Instant,
    /// When the partition last had new records.
    pub(super) active_at: Instant,
    /// Whether the source has sent nothing when the partition was last the first of a request for backlogs.
    pub(super) has_missed_turn: bool,
    /// The end up to which the source's log is known to be the same.
    confirmed: Option<Offset>,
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
            confirmed: None,
            source_start: None,
            ready_at: None,
        }
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.confirmed.is_some()
    }

    /// A broker may restart with a shorter log. Only a connection that was already open at its last response is
    /// sure to lead to the same process.
    pub(super) fn forget_confirmation_before(&mut self, opened_at: Instant) {
        if self.asked_at < opened_at {
            self.confirmed = None;
            self.led.state.borrow_mut().is_confirmed = false;
        }
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.led.phase().is_some_and(MirrorPhase::fetches)
    }

    /// `None` if the partition cannot take records at the moment.
    pub(super) async fn tail(&mut self, mirror: &Mirror) -> Result<Option<Tail>, CopyError> {
        let (partition, clock) = (&self.led.partition, mirror.shard().clock);
        let config = partition.config();
        if pressure::on(&mirror.context.archiver, partition) == Pressure::Full
            && !config.remote.drops_oldest
        {
            return Err(CopyError::local(
                "the disk is nearly full of records that are not archived yet",
            ));
        }
        let (end, is_written) = {
            let driver = partition.driver();
            (
                driver.staged_offset(),
                driver.staged_offset() == driver.log_end_offset(),
            )
        };
        let is_ready = partition
            .driver()
            .check_leadership(AppendOrigin::Mirror)
            .is_ok()
            && self.led.unacknowledged.get() <= UNACKNOWLEDGED_BYTES_MAX
            && self.ready_at.is_none_or(|at| at <= clock.now())
            && (is_written || self.confirmed == Some(end) && self.source_start.is_none());
        let Some(link) = partition.link().filter(|_| is_ready) else {
            return Ok(None);
        };
        let complete_at = self
            .led
            .state
            .borrow()
            .progress
            .complete_at
            .map_or(link.complete_at, |at| at.max(link.complete_at));
        let age_ms = u64::try_from(clock.wall().millis() - complete_at.millis()).unwrap_or(0);
        Ok(Some(Tail {
            end,
            unconfirmed: match self.confirmed == Some(end) {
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

    /// Whether the topic keeps records that the source has deleted.
    fn keeps_history(&self, mirror: &Mirror) -> bool {
        self.led.partition.config().remote.is_enabled
            || mirror.compiled().definition.has_own_retention()
    }

    /// The batch before `end`, if the source has sent it.
    async fn last_batch(
        &self,
        mirror: &Mirror,
        end: Offset,
    ) -> Result<Option<BatchHeader>, CopyError> {
        let staged = self
            .led
            .state
            .borrow()
            .last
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
                read.map_err(CopyError::local)?
                    .last()
                    .map(|batch| *batch.header())
            }
            staged => staged,
        };
        Ok(last.filter(|last| last.record_count() > 0))
    }

    /// Finds out why the source does not have the offset.
    pub(super) async fn handle_out_of_range(
        &mut self,
        source: &Source,
        tail: &Tail,
    ) -> Result<(), CopyError> {
        let start = source.offset(&self.led.key, Landmark::Start).await?;
        if start > tail.fetch_offset() {
            // The source may have no records left, for which a backlog would wait long.
            self.mode = FetchMode::Live;
            // There is nothing left to compare.
            (self.confirmed, self.source_start) = (
                Some(tail.end),
                Some(start).filter(|start| *start > tail.end),
            );
            return Ok(());
        }
        self.check_end(source, tail).await?;
        Err(SourceError::Refused(ErrorCode::OffsetOutOfRange, None).into())
    }

    async fn check_end(&self, source: &Source, tail: &Tail) -> Result<(), CopyError> {
        match source.offset(&self.led.key, Landmark::LogEnd).await? < tail.end {
            true => Err(StopReason::Diverged(tail.end).into()),
            false => Ok(()),
        }
    }

    /// Stages the batches of a response. Returns the share of them that has reduced a backlog.
    pub(super) async fn take(
        &mut self,
        mirror: &Rc<Mirror>,
        source: &Source,
        tail: &Tail,
        fetched: FetchedPartition,
    ) -> Result<f64, CopyError> {
        let (clock, found) = (mirror.shard().clock, fetched.parsed);
        let next = tail.continuation(
            found.batches,
            fetched.high_watermark.map_or(-1, Offset::get),
            clock.wall(),
        )?;
        if let Some(damage) = found.damage.filter(|_| next.batches.is_empty()) {
            let mut state = self.led.state.borrow_mut();
            state.damages += 1;
            return Err(match state.damages >= DAMAGES_MAX {
                true => StopReason::Damage(damage).into(),
                false => CopyError::Retriable("protocol", damage),
            });
        }
        if !next.is_confirmed {
            // The batch may be in the source's tiered store.
            let is_left_out = fetched
                .high_watermark
                .is_some_and(|shown| shown > tail.fetch_offset());
            self.mode = if is_left_out {
                FetchMode::Backlog
            } else {
                FetchMode::Live
            };
            // A new leader may not know its high watermark yet.
            return match fetched.high_watermark.is_some_and(|shown| shown < tail.end) {
                true => self.check_end(source, tail).await.map(|()| 0.0),
                false => Ok(0.0),
            };
        }
        if let Some(source_end) = fetched.high_watermark {
            self.led
                .state
                .borrow_mut()
                .writers
                .start_watching(source_end, clock.now());
        }
        let has_records = !next.batches.is_empty();
        let Some(end) = self.stage(mirror, tail.end, next.batches).await? else {
            return Ok(0.0);
        };
        (self.confirmed, self.source_start) = (Some(end), None);
        self.led.succeeded(mirror);
        if next.skipped > 0 {
            tracing::warn!(mirror = mirror.name, partition = %self.led.partition.id(), from = %tail.end, offsets = next.skipped,
                aborted = next.aborted.len(), "the source has deleted records before they were copied");
        }
        if has_records {
            let mut counts = mirror.counts.borrow_mut();
            counts.bytes += fetched.bytes as u64;
            counts.skipped_offsets += next.skipped;
            counts.converted_batches += found.converted;
        }
        if let Pressure::Slow(pause) = pressure::on(&mirror.context.archiver, &self.led.partition) {
            self.ready_at = Some(clock.now() + pause);
        }
        if let Some(start) = fetched.log_start {
            self.trim(mirror, start);
        }
        let mut state = self.led.state.borrow_mut();
        (state.is_confirmed, state.damages) = (true, 0);
        state.aborted.extend(next.aborted);
        state.progress.source_start = fetched.log_start;
        let Some(source_end) = fetched.high_watermark else {
            return Ok(0.0);
        };
        let share = state.progress.note(tail.end..end, source_end, clock.wall());
        let is_late = state
            .progress
            .complete_at
            .is_none_or(|at| clock.wall().millis() - at.millis() > BACKLOG_MS);
        if has_records {
            self.active_at = clock.now();
        }
        if has_records || end >= source_end {
            state.progress_at = Some(clock.now());
        }
        self.mode = match self.mode {
            mode if end < source_end && (mode == FetchMode::Backlog || is_late) => {
                FetchMode::Backlog
            }
            FetchMode::Idle if !has_records => FetchMode::Idle,
            _ => FetchMode::Live,
        };
        Ok(share)
    }

    /// Returns the new end; `None` if the log or the phase has changed since the request.
    async fn stage(
        &self,
        mirror: &Mirror,
        mut end: Offset,
        batches: Vec<RecordBatch>,
    ) -> Result<Option<Offset>, CopyError> {
        let (shard, led) = (mirror.shard(), &self.led);
        let (mut batches, now) = (batches.into_iter().peekable(), shard.clock.now());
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
                led.unacknowledged
                    .set(led.unacknowledged.get() + if is_last { bytes } else { 0 });
                let mut state = led.state.borrow_mut();
                mirror.counts.borrow_mut().foreign_records +=
                    state.writers.note_fetched(&header, now);
                (state.last, end) = (Some(header), header.last_offset().plus(1));
            }
            if batches.peek().is_none() {
                return Ok(Some(end));
            }
            tokio::task::yield_now().await;
        }
    }

    /// Deletes the records that the source has deleted.
    fn trim(&self, mirror: &Rc<Mirror>, source_start: Offset) {
        let (partition, now) = (&self.led.partition, mirror.shard().clock.now());
        let before = source_start.min(partition.driver().high_watermark());
        let is_due = self
            .led
            .state
            .borrow()
            .trimmed_at
            .is_none_or(|at| now.since(at) >= TRIM_INTERVAL);
        if before > partition.driver().earliest_offset() && is_due && !self.keeps_history(mirror) {
            self.led.state.borrow_mut().trimmed_at = Some(now);
            let (archiver, partition) = (mirror.context.archiver.clone(), partition.clone());
            // A failure is repeated with a later response.
            tasks::spawn(async move {
                delete_before(&archiver, &partition, before).await.ok();
            });
        }
    }
}
