//! Reads the ranges of a plan in rounds. Each round fetches a little from every partition, so that
//! the first results come from all of them.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use klamm_client::{FetchedPartition, Isolation};
use klamm_model::BrokerId;
use klamm_protocol::{ErrorCode, OffsetSpec};
use klamm_search::Matcher;
use klamm_view::search::{Event, Problem, Progress};
use klamm_view::time::Window;
use tokio::time::Instant;

use super::held::{self, TransactionWatch};
use super::pace::CpuUsage;
use super::plan::{PartitionProblem, Plan, Range};
use super::report::{Report, SearchAbort};
use super::slice::MatchLimits;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::gateway::in_background;

/// The most partitions in one fetch.
const PARTITIONS_MAX: usize = 64;
/// Limits the output from one fetched partition. The remaining records are fetched again later. Decompressed
/// records can be a thousand times larger than their response.
const LINES_BYTES_MAX: usize = 16 << 20;
/// A search yields its core after this many records. Despite the search's low priority, a thread that wakes on the
/// same core would otherwise wait for the kernel's next tick.
const RECORDS_PER_YIELD: u32 = 16;
/// The pause after a round that has found nothing to read.
const IDLE_PAUSE: Duration = Duration::from_millis(200);
/// How long a partition may be unreadable before the search goes on without it: longer than an
/// election takes.
const FAILURE_TIME_MAX: Duration = Duration::from_secs(15);
/// How often the caller's login is checked again.
const LOGIN_INTERVAL: Duration = Duration::from_secs(2);

/// When a search ends early.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) records: u64,
    pub(super) bytes: u64,
}

#[derive(Clone, Copy)]
enum EndReason {
    Finished,
    /// Some partitions could not be read.
    Incomplete,
    RecordLimit,
    ByteLimit,
}

impl EndReason {
    /// The field `reason` of the last event.
    fn name(self) -> &'static str {
        match self {
            Self::Finished => "finished",
            Self::Incomplete => "incomplete",
            Self::RecordLimit => "limit",
            Self::ByteLimit => "bytes",
        }
    }
}

/// A running search.
pub(super) struct Scan {
    caller: Rc<Caller>,
    plan: Plan,
    /// `None` while a background thread has it.
    matcher: Option<Matcher>,
    limits: Limits,
    report: Report,
    /// The number of offsets in the plan when the search began.
    total: u64,
    /// The number of offsets that have been searched, or deleted meanwhile.
    searched: u64,
    /// The size of the fetched batches.
    bytes: u64,
    /// The number of records sent.
    matched: u64,
    failing_since: BTreeMap<i32, Instant>,
    login_checked_at: Instant,
    cpu_usage: CpuUsage,
    /// For a live view of committed records that has events.
    transactions: Option<TransactionWatch>,
}

/// The result of searching one partition's part of a response.
struct ScanResult {
    next: i64,
    lines: Vec<u8>,
    /// The offset of each line.
    offsets: Vec<i64>,
    /// Set if a damaged batch has stopped the search.
    damage: Option<String>,
}

impl Scan {
    pub(super) fn new(
        caller: Rc<Caller>,
        plan: Plan,
        matcher: Matcher,
        limits: Limits,
        report: Report,
    ) -> Self {
        let watches = report.has_events && plan.isolation == Isolation::Committed && plan.follows();
        Self {
            total: plan.offsets_left(),
            transactions: watches.then(|| TransactionWatch::new(&plan.held)),
            caller,
            plan,
            matcher: Some(matcher),
            limits,
            report,
            searched: 0,
            bytes: 0,
            matched: 0,
            failing_since: BTreeMap::new(),
            login_checked_at: Instant::now(),
            cpu_usage: CpuUsage::default(),
        }
    }

    pub(super) async fn run(mut self) -> Result<(), SearchAbort> {
        if self.report.has_events {
            let plan_event = self.plan.plan_event(&self.caller).await;
            self.report.event(&plan_event).await?;
            if !self.plan.held.is_empty() {
                let partitions = self
                    .plan
                    .partitions(self.plan.held.keys().map(|id| id.number));
                let held = held::event(&self.caller, &partitions, &self.plan.held).await;
                self.report.event(&held).await?;
            }
        }
        let mut round = 0;
        let reason = loop {
            self.recheck_login().await?;
            self.send_status().await?;
            match self.reason_to_end() {
                Some(reason) => break reason,
                None => self.read_round(round).await?,
            }
            round += 1;
        };
        // A filter may have missed records whose schema was unavailable. Without events, only a broken connection
        // can tell the client that.
        let has_missed_schemas = self
            .matcher
            .as_ref()
            .is_some_and(Matcher::has_missed_schemas);
        if has_missed_schemas && !self.report.has_events {
            return Err(SearchAbort);
        }
        let end = Event::End(self.progress(Some(reason)));
        self.report.event(&end).await?;
        self.report.finish().await
    }

    fn reason_to_end(&self) -> Option<EndReason> {
        if self.plan.ranges.is_empty() {
            return Some(if self.plan.skipped.is_empty() {
                EndReason::Finished
            } else {
                EndReason::Incomplete
            });
        }
        if self.matched >= self.limits.records {
            return Some(EndReason::RecordLimit);
        }
        // A newest-first cursor advances only by whole slices. Finish one, or a search with a small byte limit
        // would never make progress.
        let is_in_first_slice = self.searched == 0 && !self.plan.slices.is_empty();
        (self.bytes >= self.limits.bytes && !is_in_first_slice).then_some(EndReason::ByteLimit)
    }

    async fn read_round(&mut self, round: usize) -> Result<(), SearchAbort> {
        let bytes_before = self.bytes;
        for (leader, mut partitions) in self.due_partitions() {
            // A full response leaves out the last partitions, so each must be first at some time.
            let first = round % partitions.len();
            partitions.rotate_left(first);
            for partitions in partitions.chunks(PARTITIONS_MAX) {
                if self.reason_to_end().is_none() {
                    let appended = self.appended_records();
                    self.read(leader, partitions).await?;
                    self.pause_for_producers(appended).await;
                    self.recheck_login().await?;
                    self.send_status().await?;
                }
            }
        }
        if self.bytes == bytes_before && self.reason_to_end().is_none() {
            tokio::time::sleep(IDLE_PAUSE).await;
        }
        // Leaders may have changed.
        if !self.failing_since.is_empty()
            && let Ok(topic) = self.caller.kafka.topic(&self.plan.topic.name).await
        {
            self.plan.topic = topic;
        }
        Ok(())
    }

    fn appended_records(&self) -> u64 {
        self.caller.gateway().host.appended_records()
    }

    /// Pauses after a read if producers have written during it. See [`CpuUsage::pause`].
    async fn pause_for_producers(&mut self, appended_before: u64) {
        let pause = std::mem::take(&mut self.cpu_usage).pause();
        if !pause.is_zero() && self.appended_records() != appended_before {
            tokio::time::sleep(pause).await;
        }
    }

    /// The partitions for the next round, by leader. While a partition that is likely to have the searched key can
    /// be read, the others wait.
    fn due_partitions(&self) -> BTreeMap<Option<BrokerId>, Vec<i32>> {
        let is_urgent = |(number, range): &(&i32, &Range)| {
            range.is_likely_for_key
                && range.next < range.planned_end
                && !self.failing_since.contains_key(number)
        };
        let ranges = self.plan.ranges.iter();
        let has_urgent = ranges.clone().any(|entry| is_urgent(&entry));
        let mut due: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (number, _) in ranges.filter(|entry| !has_urgent || is_urgent(entry)) {
            due.entry(self.leader_of(*number).ok())
                .or_default()
                .push(*number);
        }
        due
    }

    fn leader_of(&self, partition: i32) -> Result<BrokerId, ApiError> {
        Ok(self.plan.topic.partition(partition)?.leader()?)
    }

    async fn read(
        &mut self,
        leader: Option<BrokerId>,
        partitions: &[i32],
    ) -> Result<(), SearchAbort> {
        let Some(leader) = leader else {
            for number in partitions {
                if let Err(error) = self.leader_of(*number) {
                    self.record_failure(*number, error);
                }
            }
            return Ok(());
        };
        let Plan {
            topic,
            ranges,
            isolation,
            ..
        } = &self.plan;
        let offsets: Vec<_> = partitions
            .iter()
            .map(|number| (*number, ranges[number].next))
            .collect();
        match self
            .caller
            .kafka
            .fetch(leader, &topic.name, &offsets, *isolation)
            .await
        {
            Ok(parts) => {
                let response_has_records = parts.iter().any(|part| !part.batches.is_empty());
                for part in parts {
                    self.handle_partition(part, response_has_records).await?;
                }
            }
            Err(error) => partitions
                .iter()
                .for_each(|number| self.record_failure(*number, error.clone().into())),
        }
        Ok(())
    }

    /// Searches one partition's part of a response, or handles its error.
    async fn handle_partition(
        &mut self,
        part: FetchedPartition,
        response_has_records: bool,
    ) -> Result<(), SearchAbort> {
        let number = part.partition;
        let Some(range) = self.plan.ranges.get(&number).copied() else {
            return Ok(());
        };
        let name = format!("{}-{number}", self.plan.topic.name);
        let failure = |code| ApiError::from_kafka(&name, code, None);
        match part.error {
            ErrorCode::OffsetOutOfRange => match self.begin_of(number).await {
                // Retention has deleted records since the search began.
                Some(begin) if begin > range.next => self.skip_deleted(number, begin).await?,
                _ => self.record_failure(number, failure(part.error)),
            },
            // Kafka calls this retriable, but the broker has retried already.
            ErrorCode::CorruptMessage => self.plan.skip(number, failure(part.error)),
            code if code.is_retriable() => self.record_failure(number, failure(code)),
            code if !code.is_none() => self.plan.skip(number, failure(code)),
            _ if !part.batches.is_empty() => self.search(part, range, &name).await?,
            // A live view has caught up, and waits for new records.
            _ if range.next >= range.planned_end => drop(self.failing_since.remove(&number)),
            // Other partitions may have filled the response.
            _ if response_has_records => {}
            _ => {
                let text = format!("{name} returns no records from offset {}", range.next);
                self.record_failure(number, ApiError::Unavailable(text));
            }
        }
        Ok(())
    }

    async fn search(
        &mut self,
        part: FetchedPartition,
        range: Range,
        name: &str,
    ) -> Result<(), SearchAbort> {
        let number = part.partition;
        // No partition gets more than its share of the limit at a time.
        let left = self.limits.records - self.matched;
        let share = self.limits.records.div_ceil(self.plan.ranges.len() as u64);
        let share = share.min(left);
        if share == 0 {
            return Ok(());
        }
        let read_bytes = part.batches.len() as u64;
        self.bytes += read_bytes;
        // A slice keeps its newest matches, so it has to be searched to its end.
        let matches_max = if self.plan.slices.is_empty() {
            share
        } else {
            u64::MAX
        };
        let searched = self.search_in_background(part, range, matches_max).await;
        if let Some(slice) = self.plan.slices.get_mut(&number) {
            let limits = MatchLimits {
                lines_max: share,
                bytes_max: LINES_BYTES_MAX / self.plan.ranges.len(),
            };
            slice.add(&searched.offsets, &searched.lines, read_bytes, limits);
        } else {
            self.report.records(searched.lines).await?;
            self.matched += searched.offsets.len() as u64;
        }
        self.advance(number, searched.next).await?;
        if let Some(damage) = searched.damage {
            self.plan
                .skip(number, ApiError::Refused(format!("{name}: {damage}")));
        }
        Ok(())
    }

    /// Runs [`search_part`] on a search thread, which has the matcher meanwhile.
    async fn search_in_background(
        &mut self,
        part: FetchedPartition,
        range: Range,
        matches_max: u64,
    ) -> ScanResult {
        let mut matcher = self
            .matcher
            .take()
            .expect("the matcher is put back after each use");
        let mut cpu_usage = self.cpu_usage;
        let window = self.plan.window;
        let (result, matcher, cpu_usage) = in_background(move || {
            let result =
                cpu_usage.measure(|| search_part(part, range, window, matches_max, &mut matcher));
            (result, matcher, cpu_usage)
        })
        .await;
        self.cpu_usage = cpu_usage;
        self.matcher = Some(matcher);
        result
    }

    /// Continues at the new beginning of a partition.
    async fn skip_deleted(&mut self, partition: i32, begin: i64) -> Result<(), SearchAbort> {
        let range = self
            .plan
            .ranges
            .get_mut(&partition)
            .expect("the caller has found the range");
        let begin = begin.min(range.until.unwrap_or(begin));
        let deleted = range.offsets_before(begin);
        self.searched += deleted;
        self.plan.deleted += deleted;
        range.begin = begin;
        self.advance(partition, begin).await
    }

    /// Notes that a partition has been read up to `next`.
    async fn advance(&mut self, partition: i32, next: i64) -> Result<(), SearchAbort> {
        self.failing_since.remove(&partition);
        let range = self
            .plan
            .ranges
            .get_mut(&partition)
            .expect("the caller has found the range");
        range.next = next;
        let left = self.limits.records - self.matched;
        match self.plan.slices.get_mut(&partition) {
            // Oldest first: the range shrinks from its start.
            None => {
                self.searched += range.offsets_before(next.min(range.until.unwrap_or(next)));
                range.begin = next;
            }
            // Newest first: the range shrinks from its end, whenever a slice is complete.
            Some(slice) if next >= range.planned_end && left > 0 => {
                let finished = slice.finish(range.begin, range.planned_end, left);
                self.searched += finished.until.abs_diff(range.planned_end);
                self.matched += finished.matched;
                range.until = Some(finished.until);
                range.planned_end = finished.until;
                range.next = slice.start();
                self.report.records(finished.lines).await?;
            }
            Some(_) => {}
        }
        if range.is_done() {
            self.plan.ranges.remove(&partition);
        }
        Ok(())
    }

    async fn begin_of(&self, partition: i32) -> Option<i64> {
        let partitions = [self.plan.topic.partition(partition).ok()?];
        let begins = self
            .caller
            .kafka
            .look_up_offsets(&partitions, OffsetSpec::LogStart)
            .await;
        begins.into_values().next()
    }

    /// Records a retriable failure. Skips the partition once it has been failing for [`FAILURE_TIME_MAX`].
    fn record_failure(&mut self, partition: i32, error: ApiError) {
        let since = self
            .failing_since
            .entry(partition)
            .or_insert_with(Instant::now);
        if since.elapsed() >= FAILURE_TIME_MAX {
            self.failing_since.remove(&partition);
            self.plan.skip(partition, error);
        }
    }

    /// Aborts the search if the caller's session has ended.
    async fn recheck_login(&mut self) -> Result<(), SearchAbort> {
        if self.login_checked_at.elapsed() >= LOGIN_INTERVAL {
            self.caller.check_login().await.map_err(|_| SearchAbort)?;
            self.login_checked_at = Instant::now();
        }
        Ok(())
    }

    /// Sends the problems, held offsets, progress and keep-alives that are due.
    async fn send_status(&mut self) -> Result<(), SearchAbort> {
        for PartitionProblem { partition, error } in std::mem::take(&mut self.plan.problems) {
            // Without events, the result would look complete unless the connection breaks.
            if !self.report.has_events {
                return Err(SearchAbort);
            }
            let problem = Event::Problem(Problem {
                partition,
                broker: self.leader_of(partition).ok().map(|leader| leader.0),
                error: error.to_string(),
            });
            self.report.event(&problem).await?;
        }
        if let Some(watch) = self.transactions.as_mut().filter(|watch| watch.is_due()) {
            let partitions = self.plan.partitions(self.plan.ranges.keys().copied());
            if let Some(held) = watch.check(&self.caller, &partitions).await {
                self.report.event(&held).await?;
            }
        }
        if self.report.is_progress_due() {
            let progress = Event::Progress(self.progress(None));
            self.report.event(&progress).await?;
        }
        self.report.keep_alive().await
    }

    fn progress(&self, reason: Option<EndReason>) -> Progress {
        Progress {
            searched: self.searched,
            total: self.total.max(self.searched),
            bytes: self.bytes,
            matched: self.matched,
            deleted: self.plan.deleted,
            undecoded: self.matcher.as_ref().map_or(0, Matcher::undecoded),
            cursor: self.plan.cursor(),
            reason: reason.map(|reason| reason.name().to_owned()),
        }
    }
}

/// Searches the records of a range in one part of a response, until `matches_max` have matched.
fn search_part(
    part: FetchedPartition,
    range: Range,
    window: Window,
    matches_max: u64,
    matcher: &mut Matcher,
) -> ScanResult {
    let partition = part.partition;
    let mut next = range.next;
    let mut lines = Vec::new();
    let mut offsets = Vec::new();
    let mut visited = 0;
    let walked = part.walk(&mut next, |record| {
        visited += 1;
        if visited % RECORDS_PER_YIELD == 0 {
            std::thread::yield_now();
        }
        let offset = record.offset.get();
        let is_full = offsets.len() as u64 == matches_max || lines.len() >= LINES_BYTES_MAX;
        if is_full || range.until.is_some_and(|until| offset >= until) {
            return ControlFlow::Break(());
        }
        if !window.contains(Some(record.timestamp.millis())) {
            return ControlFlow::Continue(());
        }
        let is_archived = offset < range.local_begin;
        if matcher.write_if_matches(partition, record, is_archived, &mut lines) {
            offsets.push(offset);
        }
        ControlFlow::Continue(())
    });
    ScanResult {
        next,
        lines,
        offsets,
        damage: walked.err(),
    }
}
