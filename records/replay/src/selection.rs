//! Selects the records to replay.

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use regex::bytes::Regex;

use crate::client::{Client, Position, Record, Refusal};
use crate::scope::Scope;
use crate::source::Span;
use crate::topic_settings::TopicSettings;

/// The conditions for a record. Each is an option of `klamm replay`, and the default selects all records.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// The earliest timestamp, in milliseconds since 1970.
    pub from: Option<i64>,
    /// The first timestamp that is too late.
    pub until: Option<i64>,
    /// The first offsets.
    pub from_offsets: Vec<PartitionOffset>,
    /// The offsets after the last ones.
    pub until_offsets: Vec<PartitionOffset>,
    /// Empty for all partitions.
    pub partitions: Vec<i32>,
    /// How long after its timestamp a record may have been written.
    pub late_by: Option<Duration>,
    /// A filter for keys.
    pub key: Option<Regex>,
    /// A filter for values.
    pub value: Option<Regex>,
    /// Filters that all have to match.
    pub headers: Vec<HeaderFilter>,
}

/// An offset of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionOffset {
    /// The number of the partition.
    pub partition: i32,
    /// The offset in it.
    pub offset: i64,
}

impl FromStr for PartitionOffset {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once(':');
        let point = parts.and_then(|(partition, offset)| {
            Some(Self {
                partition: partition.parse().ok()?,
                offset: offset.parse().ok()?,
            })
        });
        point.ok_or_else(|| "expected PARTITION:OFFSET".to_owned())
    }
}

fn offset_in(points: &[PartitionOffset], partition: i32) -> Option<i64> {
    let found = points.iter().find(|point| point.partition == partition);
    found.map(|point| point.offset)
}

/// A condition: the record has this header, with a value that matches.
#[derive(Clone, Debug)]
pub struct HeaderFilter {
    name: String,
    value: Regex,
}

impl FromStr for HeaderFilter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, value) = text.split_once('=').ok_or("expected NAME=REGEX")?;
        Ok(Self {
            name: name.to_owned(),
            value: Regex::new(value).map_err(|error| error.to_string())?,
        })
    }
}

impl Selection {
    /// The selection in one partition.
    pub(crate) fn scope(&self, topic_id: Option<String>, partition: i32) -> Scope {
        Scope {
            topic_id,
            from: self.from,
            until: self.until,
            from_offset: self.first_offset(partition),
            filters: self.checksum_of_filters(),
        }
    }

    /// `--from-offset` for a partition.
    pub(crate) fn first_offset(&self, partition: i32) -> Option<i64> {
        offset_in(&self.from_offsets, partition)
    }

    /// Whether `--until-offset` allows a record at this offset.
    pub(crate) fn may_reach(&self, partition: i32, offset: i64) -> bool {
        offset_in(&self.until_offsets, partition).is_none_or(|end| offset < end)
    }

    /// `None` if there are no filters. The order of the headers does not matter.
    fn checksum_of_filters(&self) -> Option<u32> {
        if self.key.is_none() && self.value.is_none() && self.headers.is_empty() {
            return None;
        }
        let headers = self.headers.iter();
        let headers = headers.map(|header| [header.name.as_str(), header.value.as_str()]);
        let filters = serde_json::json!([
            self.key.as_ref().map(Regex::as_str),
            self.value.as_ref().map(Regex::as_str),
            BTreeSet::from_iter(headers),
        ]);
        Some(crc32fast::hash(filters.to_string().as_bytes()))
    }

    /// The selected ones of a topic's partitions.
    pub(crate) fn partitions(&self, topic: &str, existing: &[i32]) -> Result<Vec<i32>, Refusal> {
        let named = self.partitions.iter();
        let offsets = self.from_offsets.iter().chain(&self.until_offsets);
        let mut named = named.copied().chain(offsets.map(|point| point.partition));
        if let Some(unknown) = named.find(|id| !existing.contains(id)) {
            return Err(Refusal::of_topic(
                topic,
                format!("it has no partition {unknown}"),
            ));
        }
        let is_selected = |id: &i32| self.partitions.is_empty() || self.partitions.contains(id);
        Ok(existing.iter().copied().filter(is_selected).collect())
    }

    /// The offset range of each partition that contains all selected records up to now. Timestamps
    /// need not be in order, so records after the time range may belong to it, too.
    pub(crate) async fn spans<C: Client>(
        &self,
        client: &C,
        topic: &str,
        settings: &TopicSettings,
        partitions: &[i32],
    ) -> Result<Vec<Span>, C::Error> {
        let start = self.from.map_or(Position::Beginning, Position::Time);
        let end = self
            .end_of_search(settings)
            .map_or(Position::End, Position::Time);
        // The ends come first. If no record is as late as `from`, a client needs a second request for the start. A record that
        // arrives between those two is before the start, and would be skipped for good if a later one were copied.
        let ends = client.offsets(topic, partitions, end).await?;
        let starts = client.offsets(topic, partitions, start).await?;
        let found = partitions.iter().zip(starts.into_iter().zip(ends));
        let spans = found.map(|(&partition, (from, to))| {
            // A start beyond the end has passed new records, and would be mistaken for one that has passed old ones.
            let from = from.min(to);
            let begin = self.first_offset(partition).unwrap_or(from);
            let end = offset_in(&self.until_offsets, partition).unwrap_or(to);
            Span {
                partition,
                from: from.max(begin),
                to: to.min(end),
            }
        });
        Ok(spans.collect())
    }

    /// A timestamp that only records have which were written after all selected ones; `None` if there is none.
    ///
    /// The first record beyond `--until` plus `--late-by` proves nothing, because its producer's clock may be fast. But the
    /// topic limits by how much.
    fn end_of_search(&self, settings: &TopicSettings) -> Option<i64> {
        let late_by_ms = i64::try_from(self.late_by?.as_millis()).ok()?;
        let last_arrival = self.until?.checked_add(late_by_ms)?;
        last_arrival.checked_add(settings.timestamp_lead_max_ms()?)
    }

    /// Milliseconds since the beginning of the time range, if there is one.
    pub(crate) fn age(&self, now_ms: u64) -> Option<u64> {
        let from = u64::try_from(self.from?).unwrap_or(0);
        Some(now_ms.saturating_sub(from))
    }

    /// Whether a record within the spans is selected.
    pub(crate) fn matches(&self, record: &impl Record) -> bool {
        let time = record.timestamp();
        let is_in_time = self.from.is_none_or(|from| time >= Some(from))
            && self.until.is_none_or(|until| time < Some(until));
        let matches = |filter: &Option<Regex>, bytes: Option<&[u8]>| {
            let Some(filter) = filter else { return true };
            bytes.is_some_and(|bytes| filter.is_match(bytes))
        };
        is_in_time
            && matches(&self.key, record.key())
            && matches(&self.value, record.value())
            && self.headers.iter().all(|filter| filter.is_met_by(record))
    }
}

impl HeaderFilter {
    fn is_met_by(&self, record: &impl Record) -> bool {
        let mut named = record.headers().filter(|header| header.name == self.name);
        named.any(|header| self.value.is_match(header.value.unwrap_or_default()))
    }
}
