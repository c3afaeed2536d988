//! `klamm topic empty` and `delete-records`: move the start of partitions forward.

use clap::Args;
use rdkafka::{Offset, TopicPartitionList};
use serde_json::json;

use super::print_answers;
use crate::cluster::Cluster;
use crate::error::CliError;
use crate::output::Printer;

#[derive(Debug, Args)]
pub(super) struct DeleteRecords {
    /// The topic
    topic: String,
    /// The partition
    #[arg(long)]
    partition: i32,
    /// The offset of the first record to keep
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    before: i64,
}

impl DeleteRecords {
    pub(super) fn run(self, cluster: &Cluster, printer: &mut Printer) -> Result<(), CliError> {
        let Self {
            topic,
            partition,
            before,
        } = self;
        cluster.partition(&topic, partition)?;
        delete_before(
            cluster,
            &topic,
            &[partition],
            Offset::Offset(before),
            "is not shortened",
        )?;
        let object = json!({"topic": topic, "partition": partition, "before": before});
        printer.say(
            &object,
            &format!("{topic}-{partition} has no records before offset {before}"),
        )
    }
}

pub(super) fn empty(cluster: &Cluster, topic: &str, printer: &mut Printer) -> Result<(), CliError> {
    let partitions = Cluster::partitions(cluster.topic(topic)?);
    delete_before(cluster, topic, &partitions, Offset::End, "is not emptied")?;
    print_answers(
        printer,
        "topic",
        vec![Ok(topic.to_owned())],
        "emptied",
        None,
    )
}

/// `failure` follows the name of the topic or partition in an error.
fn delete_before(
    cluster: &Cluster,
    topic: &str,
    partitions: &[i32],
    offset: Offset,
    failure: &str,
) -> Result<(), CliError> {
    let failed = |error| cluster.failed(format!("topic {topic} {failure}"), &error);
    let mut starts = TopicPartitionList::new();
    for partition in partitions {
        starts
            .add_partition_offset(topic, *partition, offset)
            .map_err(failed)?;
    }
    let admin = cluster.admin()?;
    let results = pollster::block_on(admin.delete_records(&starts, &cluster.admin_options()));
    for result in results.map_err(failed)?.elements() {
        let what = format!("{topic}-{} {failure}", result.partition());
        result
            .error()
            .map_err(|error| cluster.failed(what, &error))?;
    }
    Ok(())
}
