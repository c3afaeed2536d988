//! The copies that a replay still has to write.

use std::collections::BTreeMap;

use crate::client::{Client, Position, Record as _};
use crate::gaps::{Continuation, Gaps};
use crate::lineage::Lineage;
use crate::scope::Scope;
use crate::source::{ReadOutcome, RecordOf, Span, offsets};
use crate::topic_settings::TopicSettings;
use crate::window::{Scan, Window};
use crate::{resume, target};

/// Where a replay writes its copies, and under which name.
#[derive(Clone, Debug)]
pub struct Replay {
    /// A replay with the same name continues after the last copy.
    pub name: String,
    /// The topic that receives the copies.
    pub to: String,
    /// Whether that topic is the source. A topic with the same name in another cluster is not.
    pub is_within_topic: bool,
    /// Whether to create that topic if it does not exist.
    pub creates_target: bool,
    /// Whether the copies get the current time instead of their original's.
    pub has_new_timestamps: bool,
}

/// The copies that earlier processes have made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EarlierCopies {
    /// Their number in all selected partitions.
    pub count: u64,
    /// Whether there may be more, because an earlier version did not count them.
    pub is_lower_bound: bool,
}

/// The result of [`Copies::next`].
pub enum NextCopy<R> {
    /// A record to write to the partition with the same number. Its copy also needs the headers of the lineage.
    Copy(R, Lineage),
    /// No record yet.
    Nothing,
    /// All copies have been returned.
    End,
}

/// See the [module](self).
///
/// The caller's producer must never skip or reorder a copy, because the next process continues after the last one.
pub struct Copies<'a, C: Client> {
    replay: &'a Replay,
    topic: &'a str,
    scan: Scan<'a, C>,
    /// One for each span.
    scopes: Vec<Scope>,
    /// The number of copies in each partition that has any. `None` if its last copy has no count in its headers.
    counts: BTreeMap<i32, Option<u64>>,
    /// The partitions that may have a gap of which this process is not sure.
    doubtful: Gaps,
    /// The part of the window that earlier processes have not copied.
    pub remaining: Vec<Span>,
    /// What earlier processes have copied.
    pub earlier: EarlierCopies,
    /// The settings of the target.
    pub target_settings: TopicSettings,
}

impl<'a, C: Client> Copies<'a, C> {
    /// Prepares the target, and skips what earlier processes have copied.
    ///
    /// `target` has to read uncommitted records. Otherwise another producer's open transaction would hide the copies after it.
    ///
    /// # Errors
    /// The target cannot keep the copies, continuing would skip records, or a cluster does not answer.
    pub async fn resume(
        replay: &'a Replay,
        mut window: Window<'a, C>,
        target: &mut C,
    ) -> Result<Self, C::Error> {
        let source = window.topic.client;
        let topic = window.topic.name;
        let target_settings = target::prepare(target, replay, &window).await?;
        let topic_id = &window.topic.id;
        let scope_of = |span: &Span| window.selection.scope(topic_id.clone(), span.partition);
        let scopes = Vec::from_iter(window.spans.iter().map(scope_of));
        resume::wait_for_relay(target, &target_settings).await;
        let copies = resume::last_copies(target, replay, topic, &window.spans).await?;
        for (span, scope) in window.spans.iter().zip(&scopes) {
            if let Some(last) = copies.get(&span.partition) {
                resume::check_continuation(source, &last.lineage, scope)?;
            }
        }
        resume::check_originals(source, replay, topic, &copies).await?;
        let last_copies: BTreeMap<i32, Lineage> = copies
            .into_iter()
            .map(|(partition, copy)| (partition, copy.lineage))
            .collect();
        if !last_copies.is_empty() {
            source.note(&format!(
                "continuing {} where it was interrupted",
                replay.name
            ));
        }
        let log_starts = offsets(source, topic, &window.spans, Position::Beginning).await?;
        for ((span, scope), log_start) in window.spans.iter().zip(&scopes).zip(log_starts) {
            if let Some(last) = last_copies.get(&span.partition) {
                let continuation = Continuation {
                    span: *span,
                    scope,
                    last,
                    log_start,
                };
                window.gaps.continue_after(window.selection, &continuation);
            }
        }
        // The search may have taken long, and a copy of the wrong record cannot be taken back.
        window.topic.check_is_same().await?;
        for span in &mut window.spans {
            if let Some(last) = last_copies.get(&span.partition) {
                span.from = span.from.max(last.offset + 1);
            }
        }
        let counts = last_copies
            .iter()
            .map(|(partition, copy)| (*partition, copy.count));
        let counts = BTreeMap::from_iter(counts);
        Ok(Self {
            replay,
            topic,
            scopes,
            earlier: EarlierCopies {
                count: counts.values().map(|count| count.unwrap_or(1)).sum(),
                is_lower_bound: counts.values().any(Option::is_none),
            },
            counts,
            target_settings,
            doubtful: std::mem::take(&mut window.doubtful),
            remaining: window.spans.clone(),
            scan: match replay.is_within_topic {
                true => window.scan_originals()?,
                false => window.scan()?,
            },
        })
    }

    /// Waits briefly for the next record to copy.
    ///
    /// # Errors
    /// The error is permanent. Unreachable brokers are waited for instead.
    pub async fn next(&mut self) -> Result<NextCopy<RecordOf<'_, C>>, C::Error> {
        let (origin, record) = match self.scan.next().await? {
            ReadOutcome::Record(origin, record) => (origin, record),
            ReadOutcome::Nothing => return Ok(NextCopy::Nothing),
            ReadOutcome::End => return Ok(NextCopy::End),
        };
        let count = self.counts.entry(record.partition()).or_insert(Some(0));
        *count = count.map(|count| count + 1);
        // A copy must not deny a gap about which this process has warned. The next one may be sure of it.
        let is_doubtful = self.doubtful.0.contains_key(&record.partition());
        let lineage = Lineage {
            replay: self.replay.name.clone(),
            topic: self.topic.to_owned(),
            partition: record.partition(),
            offset: record.offset(),
            count: *count,
            scope: Some(self.scopes[origin.span_index].clone()),
            gap: origin.gap.or((!is_doubtful).then_some(0)),
        };
        Ok(NextCopy::Copy(record, lineage))
    }

    /// The number of offsets of [`remaining`](Self::remaining) that have been passed.
    pub fn passed(&self) -> u64 {
        self.scan.passed()
    }

    /// The selected records that could not be copied.
    pub fn into_gaps(self) -> Gaps {
        self.scan.into_gaps()
    }
}
