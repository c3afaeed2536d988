//! `klamm group reset`: commits new offsets for a group, as one of its consumers would.
//!
//! Only a group without members accepts them: the broker refuses commits from non-members, so a
//! consumer that joins meanwhile is safe.

use clap::Args;
use klamm_model::SeekPosition;
use klamm_model::wording::counted;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::{Offset, TopicPartitionList};
use serde_json::json;

use super::{consumer_of, fetch, note_unless_exists};
use crate::cluster::{Cluster, ErrorRecorder, Partition};
use crate::error::CliError;
use crate::native::offsets;
use crate::output::{Column, Printer};
use crate::position;

/// `klamm group reset`.
#[derive(Debug, Args)]
pub(super) struct Reset {
    /// The group; it is created if it does not exist
    group: String,
    /// A topic, or some of its partitions as TOPIC:0,1,2; repeatable
    #[arg(long = "topic", required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// The new position: beginning, end, an offset, -N for the last N offsets of each partition, a time
    /// such as 2026-11-25T10:00:00Z, or 10m for ten minutes ago
    #[arg(
        long,
        aliases = ["to-offset", "to-datetime"],
        value_name = "POSITION",
        allow_hyphen_values = true,
        required_unless_present_any = ["to_earliest", "to_latest"],
        default_value = "end",
        hide_default_value = true, value_parser = position::parse)]
    to: SeekPosition,
    #[arg(long, hide = true, conflicts_with_all = ["to", "to_latest"])]
    to_earliest: bool,
    #[arg(long, hide = true, conflicts_with = "to")]
    to_latest: bool,
    /// The default; Kafka's tool has this option for it
    #[arg(long = "dry-run", hide = true, conflicts_with = "execute")]
    _dry_run: bool,
    /// Commit the new offsets; without this they are only shown
    #[arg(long)]
    execute: bool,
}

const COLUMNS: &[Column] = &[
    ("TOPIC", "topic"),
    ("PARTITION", "partition"),
    ("COMMITTED", "committed"),
    ("NEW", "new"),
];

impl Reset {
    pub(super) fn run(&self, cluster: &Cluster, printer: &mut Printer) -> Result<(), CliError> {
        self.check_no_members(cluster)?;
        note_unless_exists(cluster, &self.group);
        let partitions = self.partitions(cluster)?;
        let consumer = consumer_of(cluster, &self.group)?;
        let before = offsets::committed(cluster, &self.group)?;
        let to = match (self.to_earliest, self.to_latest) {
            (true, _) => &SeekPosition::Beginning,
            (_, true) => &SeekPosition::End,
            _ => &self.to,
        };
        let targets = position::offsets(to, cluster, &partitions)?;
        if self.execute {
            let offsets = partitions.iter().cloned().zip(targets.iter().copied());
            commit(
                cluster,
                &consumer,
                &self.group,
                &offsets.collect::<Vec<_>>(),
            )?;
        }
        let rows = partitions.iter().zip(targets).map(|(partition, new)| {
            json!({
                "group": self.group,
                "topic": partition.0,
                "partition": partition.1,
                "committed": before.get(partition),
                "new": new,
                "executed": self.execute,
            })
        });
        printer.rows(
            COLUMNS,
            &rows.collect::<Vec<_>>(),
            "the topics have no partitions",
        )?;
        if !self.execute {
            crate::output::note("nothing was changed; add --execute to commit these offsets");
        }
        Ok(())
    }

    fn what(&self) -> String {
        format!("offsets of group {}", self.group)
    }

    fn check_no_members(&self, cluster: &Cluster) -> Result<(), CliError> {
        let list = fetch(cluster, Some(&self.group))?;
        let groups = list.iter().filter(|group| group.name == self.group);
        let members: usize = groups.map(|group| group.members.len()).sum();
        match members {
            0 => Ok(()),
            members => Err(CliError::Refused {
                what: self.what(),
                why: format!(
                    "the group has {}; stop its consumers first",
                    counted(members, "member")
                ),
            }),
        }
    }

    fn partitions(&self, cluster: &Cluster) -> Result<Vec<Partition>, CliError> {
        let mut chosen = Vec::new();
        for text in &self.topics {
            let (topic, ids) = parse_topic_partitions(text)?;
            let existing = Cluster::partitions(cluster.topic(topic)?);
            let ids = ids.unwrap_or_else(|| existing.clone());
            if let Some(unknown) = ids.iter().find(|id| !existing.contains(id)) {
                return Err(CliError::Refused {
                    what: format!("topic {topic}"),
                    why: format!("it has no partition {unknown}"),
                });
            }
            chosen.extend(ids.into_iter().map(|id| (topic.to_owned(), id)));
        }
        chosen.sort();
        chosen.dedup();
        Ok(chosen)
    }
}

/// Commits offsets for a group, as one of its consumers would.
pub(crate) fn commit(
    cluster: &Cluster,
    consumer: &BaseConsumer<ErrorRecorder>,
    group: &str,
    offsets: &[(Partition, i64)],
) -> Result<(), CliError> {
    let mut list = TopicPartitionList::new();
    for ((topic, partition), offset) in offsets {
        list.add_partition_offset(topic, *partition, Offset::Offset(*offset))
            .map_err(|error| cluster.failed("offsets", &error))?;
    }
    consumer
        .commit(&list, CommitMode::Sync)
        .map_err(|error| cluster.failed(format!("offsets of group {group}"), &error))
}

/// Parses `TOPIC` or `TOPIC:0,1`. Topic names cannot contain a colon.
fn parse_topic_partitions(text: &str) -> Result<(&str, Option<Vec<i32>>), CliError> {
    let Some((topic, ids)) = text.split_once(':') else {
        return Ok((text, None));
    };
    let ids: Result<Vec<i32>, _> = ids.split(',').map(str::parse).collect();
    match ids {
        Ok(ids) => Ok((topic, Some(ids))),
        Err(_) => Err(CliError::Usage(format!(
            "--topic {text}: give partitions as {topic}:0,1,2"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_can_be_selected() {
        assert_eq!(parse_topic_partitions("t").expect("valid"), ("t", None));
        assert_eq!(
            parse_topic_partitions("t:1,0").expect("valid"),
            ("t", Some(vec![1, 0]))
        );
        assert!(parse_topic_partitions("t:x").is_err());
    }
}
