//! Finds the selected records that a replay cannot copy, because the source has deleted them.

use std::collections::BTreeMap;

use crate::client::{Client, Position};
use crate::lineage::Lineage;
use crate::scope::Scope;
use crate::selection::Selection;
use crate::source::{Span, offsets};
use crate::topic_settings::TopicSettings;

/// Partitions that a message names.
const NAMED_MAX: usize = 10;

/// For each partition that may lack selected records, the offset before which they are deleted.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Gaps(pub BTreeMap<i32, i64>);

/// The result of [`Gaps::at_start`].
pub(crate) struct GapsAtStart {
    pub(crate) gaps: Gaps,
    /// Deleted records that were probably not selected.
    pub(crate) doubtful: Gaps,
}

/// A partition in which a replay continues after its last copy.
pub(crate) struct Continuation<'a> {
    pub(crate) span: Span,
    pub(crate) scope: &'a Scope,
    pub(crate) last: &'a Lineage,
    pub(crate) log_start: i64,
}

impl Gaps {
    /// Finds the partitions in which the selection begins before the oldest remaining record. A selection without a start
    /// begins at that record, unless it ends before it.
    pub(crate) async fn at_start<C: Client>(
        client: &C,
        topic: &str,
        settings: &TopicSettings,
        selection: &Selection,
        spans: &[Span],
    ) -> Result<GapsAtStart, C::Error> {
        let mut gaps = Self::default();
        let mut doubtful = Self::default();
        let log_starts = offsets(client, topic, spans, Position::Beginning).await?;
        let age = selection.age(client.now_ms());
        let is_within_retention = age.is_some_and(|age| settings.keeps_all_for(age));
        let has_times = selection.from.is_some() || selection.until.is_some();
        let may_have_gaps =
            has_times && !is_within_retention && log_starts.iter().any(|start| *start > 0);
        // Compaction or an erasure may have removed the records at the start. The lookup may need the archive, so it is
        // made only if the result depends on it.
        let oldest_records = match may_have_gaps {
            true => offsets(client, topic, spans, Position::Time(0)).await?,
            false => log_starts.clone(),
        };
        let first_too_late = match selection.until {
            Some(until) => offsets(client, topic, spans, Position::Time(until)).await?,
            None => vec![i64::MAX; spans.len()],
        };
        for (index, span) in spans.iter().enumerate() {
            let partition = span.partition;
            let log_start = log_starts[index];
            let oldest_record = oldest_records[index].max(log_start);
            let first_offset = selection.first_offset(partition);
            // Otherwise an earlier record remains that is not selected.
            let begins_with_log = log_start > 0 && span.from <= oldest_record;
            if !begins_with_log || first_offset.is_some_and(|offset| offset >= log_start) {
                continue;
            }
            let ends_before_log = first_too_late[index] <= oldest_record
                || !selection.may_reach(partition, log_start);
            if is_within_retention {
                // A quiet partition has no record just before the window either, so this is the usual case.
                doubtful.note(partition, log_start);
            } else if age.is_some() || first_offset.is_some() || ends_before_log {
                gaps.note(partition, log_start);
            }
        }
        Ok(GapsAtStart { gaps, doubtful })
    }

    /// Corrects the gap of a partition with what its last copy says.
    pub(crate) fn continue_after(
        &mut self,
        selection: &Selection,
        continuation: &Continuation<'_>,
    ) {
        let Continuation {
            span,
            scope,
            last,
            log_start,
        } = *continuation;
        let next = last.offset + 1;
        let is_overtaken = next < log_start && selection.may_reach(span.partition, next);
        let earlier_gap = last.gap.filter(|offset| *offset > 0);
        let gap = is_overtaken.then_some(log_start).or(earlier_gap);
        let is_complete = match gap {
            None => last.gap.is_some() && last.scope.as_ref() == Some(scope),
            Some(gap) => !is_overtaken && scope.from_offset >= Some(gap),
        };
        // Selected records that are deleted now were still there when they were copied.
        if is_complete {
            self.0.remove(&span.partition);
        }
        // With a later start than the last process had, the records before it are not selected.
        let has_later_time = last
            .scope
            .as_ref()
            .is_some_and(|earlier| earlier.from < scope.from);
        let begins_after =
            |gap: &i64| has_later_time && span.from > log_start || scope.from_offset >= Some(*gap);
        if let Some(gap) = gap.filter(|gap| !begins_after(gap)) {
            self.note(span.partition, gap);
        }
    }

    /// Notes that records of a partition were deleted before the replay could read them.
    pub(crate) fn note(&mut self, partition: i32, log_start: i64) {
        let known = self.0.entry(partition).or_default();
        *known = log_start.max(*known);
    }

    /// A sentence about the gaps; `None` if there are none.
    pub fn describe(&self, topic: &str) -> Option<String> {
        let places = self.places(topic)?;
        Some(format!(
            "records may be missing, because the selection begins before the oldest remaining ones: they are expired or deleted in {places}"
        ))
    }

    /// Like [`describe`](Self::describe), for gaps that are [doubtful](GapsAtStart::doubtful).
    pub(crate) fn describe_doubt(&self, topic: &str) -> Option<String> {
        let places = self.places(topic)?;
        Some(format!(
            "the records in {places} are gone. Today's retention keeps the selected times, but if it was shorter, or \
             records were deleted by hand, some of them were selected"
        ))
    }

    fn places(&self, topic: &str) -> Option<String> {
        let named = self.0.iter().take(NAMED_MAX);
        let named =
            named.map(|(partition, start)| format!("{topic}-{partition} before offset {start}"));
        let mut places = Vec::from_iter(named).join(", ");
        if let unnamed @ 1.. = self.0.len().saturating_sub(NAMED_MAX) {
            places += &format!(", and {unnamed} more");
        }
        (!self.0.is_empty()).then_some(places)
    }
}
