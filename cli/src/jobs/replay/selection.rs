//! The options that select the records to replay.

use clap::Args;
use klamm_replay::{HeaderFilter, PartitionOffset, Selection};
use klamm_view::time;
use regex::bytes::Regex;

use crate::cluster::{Cluster, END};
use crate::connection::duration;
use crate::error::CliError;
use crate::position::{self, check_end};

/// Options that select records.
#[derive(Debug, Args)]
pub(super) struct SelectionOptions {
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

impl SelectionOptions {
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

    /// Refuses offsets that are obviously meant as times, and reports others beyond the end.
    pub(super) fn check_offsets(&self, cluster: &Cluster, topic: &str) -> Result<(), CliError> {
        // A range may end beyond the end of the partition.
        let is_time = |point: &&PartitionOffset| time::likely(point.offset).is_some();
        let ends = self.until_offset.iter().filter(is_time);
        // The search for the window refuses the other partitions. Here, they would take the whole timeout.
        let exists = |point: &&PartitionOffset| cluster.partition(topic, point.partition).is_ok();
        for point in self.from_offset.iter().chain(ends).filter(exists) {
            let partition = [(topic.to_owned(), point.partition)];
            check_end(point.offset, &partition, &cluster.offsets(&partition, END)?)?;
        }
        Ok(())
    }

    pub(super) fn to_selection(&self) -> Selection {
        Selection {
            from: self.from,
            until: self.until,
            from_offsets: self.from_offset.clone(),
            until_offsets: self.until_offset.clone(),
            partitions: self.partition.clone(),
            late_by: self.late_by,
            key: self.key.clone(),
            value: self.value.clone(),
            headers: self.headers.clone(),
        }
    }
}
