//! Selects the records to replay.

use std::collections::BTreeSet;
use std::str::FromStr;

use clap::Args;
use klamm_view::time;
use rdkafka::message::{BorrowedMessage, Headers as _, Message as _};
use regex::bytes::Regex;

use super::scope::Scope;
use super::source::Span;
use super::topic_settings::TopicSettings;
use crate::clock;
use crate::cluster::{BEGIN, Cluster, END, Partition};
use crate::connection::duration;
use crate::error::CliError;
use crate::position::{self, check_end};

/// Options that select records.
#[derive(Debug, Args)]
pub(super) struct Selection {
    /// Only records with this timestamp or later, such as 2026-12-18T18:00:00Z,
    /// 2026-12-18T19:00:00+01:00, 10m for ten minutes ago, or milliseconds since 1970
    #[arg(long, value_name = "TIME", value_parser = position::time, allow_hyphen_values = true)]
    from: Option<i64>,
    /// Only records with an earlier timestamp than this
    #[arg(long, value_name = "TIME", value_parser = position::time, allow_hyphen_values = true)]
    until: Option<i64>,
    /// Only records from these offsets on, such as 0:1200,1:900
    #[arg(long, value_name = "PARTITION:OFFSET", value_delimiter = ',')]
    from_offset: Vec<PartitionOffset>,
    /// Only records before these offsets
    #[arg(long, value_name = "PARTITION:OFFSET", value_delimiter = ',')]
    until_offset: Vec<PartitionOffset>,
    /// Only these partitions, such as 0,2
    #[arg(short, long, value_delimiter = ',')]
    partition: Vec<i32>,
    /// How long after its timestamp a record may have been written. With this limit, a replay does
    /// not have to search all records after the time range
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    late_by: Option<std::time::Duration>,
    /// Only records whose key matches this regular expression
    #[arg(long, value_name = "REGEX")]
    key: Option<Regex>,
    /// Only records whose value matches this regular expression
    #[arg(long, value_name = "REGEX")]
    value: Option<Regex>,
    /// Only records with a header that matches; repeatable
    #[arg(long = "header", value_name = "NAME=REGEX")]
    headers: Vec<HeaderFilter>,
}

/// An offset of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PartitionOffset {
    partition: i32,
    offset: i64,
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
struct HeaderFilter {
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
    /// # Errors
    /// A range ends before it begins.
    pub(super) fn check(&self) -> Result<(), CliError> {
        if let Some((from, until)) = self.from.zip(self.until)
            && until < from
        {
            let from = time::format(from);
            let until = time::format(until);
            let text = format!("--until {until} is before --from {from}");
            return Err(CliError::Usage(text));
        }
        for PartitionOffset { partition, offset } in &self.from_offset {
            let is_before =
                |end: &PartitionOffset| end.partition == *partition && end.offset < *offset;
            if self.until_offset.iter().any(is_before) {
                return Err(CliError::Usage(format!(
                    "--until-offset is before --from-offset in partition {partition}"
                )));
            }
        }
        Ok(())
    }

    /// The time range as command line arguments, with relative times such as `10m` made absolute.
    pub(super) fn time_arguments(&self) -> String {
        let times = [("from", self.from), ("until", self.until)].into_iter();
        let options =
            times.filter_map(|(name, point)| Some(format!(" --{name} {}", time::format(point?))));
        options.collect()
    }

    /// The selection in one partition.
    pub(super) fn scope(&self, topic_id: Option<String>, partition: i32) -> Scope {
        Scope {
            topic_id,
            from: self.from,
            until: self.until,
            from_offset: self.first_offset(partition),
            filters: self.checksum_of_filters(),
        }
    }

    /// `--until`, in milliseconds since 1970.
    pub(super) fn until(&self) -> Option<i64> {
        self.until
    }

    /// `--from-offset` for a partition.
    pub(super) fn first_offset(&self, partition: i32) -> Option<i64> {
        offset_in(&self.from_offset, partition)
    }

    /// Whether `--until-offset` allows a record at this offset.
    pub(super) fn may_reach(&self, partition: i32, offset: i64) -> bool {
        offset_in(&self.until_offset, partition).is_none_or(|end| offset < end)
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

    /// The selected partitions.
    pub(super) fn partitions(&self, cluster: &Cluster, topic: &str) -> Result<Vec<i32>, CliError> {
        let existing = Cluster::partitions(cluster.topic(topic)?);
        let named = self.partition.iter();
        let offsets = self.from_offset.iter().chain(&self.until_offset);
        let mut named = named.copied().chain(offsets.map(|point| point.partition));
        if let Some(unknown) = named.find(|id| !existing.contains(id)) {
            return Err(CliError::Refused {
                what: format!("topic {topic}"),
                why: format!("it has no partition {unknown}"),
            });
        }
        let is_selected = |id: &i32| self.partition.is_empty() || self.partition.contains(id);
        Ok(existing.into_iter().filter(is_selected).collect())
    }

    /// The offset range of each partition that contains all selected records up to now. Timestamps
    /// need not be in order, so records after the time range may belong to it, too.
    pub(super) fn spans(
        &self,
        cluster: &Cluster,
        topic: &str,
        settings: &TopicSettings,
        partitions: &[i32],
    ) -> Result<Vec<Span>, CliError> {
        self.check_offsets(cluster, topic)?;
        let named: Vec<Partition> = partitions
            .iter()
            .map(|id| (topic.to_owned(), *id))
            .collect();
        let starts = match self.from {
            Some(time) => cluster.offsets(&named, time)?,
            None => cluster.offsets(&named, BEGIN)?,
        };
        let ends = cluster.offsets(&named, self.end_of_search(settings).unwrap_or(END))?;
        let found = partitions.iter().zip(starts.into_iter().zip(ends));
        let spans = found.map(|(&partition, (from, to))| {
            let begin = self.first_offset(partition).unwrap_or(from);
            let end = offset_in(&self.until_offset, partition).unwrap_or(to);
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

    /// Refuses offsets that are obviously meant as times, and reports others beyond the end.
    fn check_offsets(&self, cluster: &Cluster, topic: &str) -> Result<(), CliError> {
        // A range may end beyond the end of the partition.
        let is_time = |point: &&PartitionOffset| time::likely(point.offset).is_some();
        let ends = self.until_offset.iter().filter(is_time);
        for point in self.from_offset.iter().chain(ends) {
            let partition = [(topic.to_owned(), point.partition)];
            check_end(point.offset, &partition, &cluster.offsets(&partition, END)?)?;
        }
        Ok(())
    }

    /// Milliseconds since the beginning of the time range, if there is one.
    pub(super) fn age(&self) -> Option<u64> {
        let from = u64::try_from(self.from?).unwrap_or(0);
        Some(clock::unix_ms().saturating_sub(from))
    }

    /// Whether a record within the spans is selected.
    pub(super) fn matches(&self, message: &BorrowedMessage<'_>) -> bool {
        let time = message.timestamp().to_millis();
        let is_in_time = self.from.is_none_or(|from| time >= Some(from))
            && self.until.is_none_or(|until| time < Some(until));
        let matches = |filter: &Option<Regex>, bytes: Option<&[u8]>| {
            let Some(filter) = filter else { return true };
            bytes.is_some_and(|bytes| filter.is_match(bytes))
        };
        is_in_time
            && matches(&self.key, message.key())
            && matches(&self.value, message.payload())
            && self.headers.iter().all(|filter| filter.is_met_by(message))
    }
}

impl HeaderFilter {
    fn is_met_by(&self, message: &BorrowedMessage<'_>) -> bool {
        let headers = message
            .headers()
            .into_iter()
            .flat_map(|headers| headers.iter());
        let mut named = headers.filter(|header| header.key == self.name);
        named.any(|header| self.value.is_match(header.value.unwrap_or_default()))
    }
}
