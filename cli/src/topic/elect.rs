//! `klamm topic elect-leaders`: preferred and unclean elections.

use clap::Args;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::elect_leaders_request::{ElectLeadersRequest, TopicPartitions};
use klamm_protocol::messages::elect_leaders_response::PartitionResult;
use klamm_protocol::messages::{TopicName, text_of};
use serde::Serialize;

use crate::cluster::Cluster;
use crate::error::{CliError, FAILED};
use crate::output::{Printer, TypedColumn, cell};
use crate::wire::{WireClient, check, explain};

/// Kafka's election types.
const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

#[derive(Debug, Args)]
pub(super) struct ElectLeaders {
    /// The topic
    #[arg(required_unless_present = "all")]
    topic: Option<String>,
    /// Only these partitions, separated by commas
    #[arg(long, value_delimiter = ',')]
    partition: Vec<i32>,
    /// All partitions of all topics
    #[arg(long, conflicts_with_all = ["topic", "partition"])]
    all: bool,
    /// Give partitions without a leader to a surviving replica, even if it lacks acknowledged records
    #[arg(long, requires = "accept_loss")]
    unclean: bool,
    /// Confirm that --unclean may lose acknowledged records
    #[arg(long, requires = "unclean")]
    accept_loss: bool,
}

#[derive(Serialize)]
struct ElectionRow {
    topic: String,
    partition: i32,
    result: &'static str,
    error: Option<String>,
}

const COLUMNS: &[TypedColumn<ElectionRow>] = &[
    ("TOPIC", |row| cell(&row.topic)),
    ("PARTITION", |row| cell(row.partition)),
    ("RESULT", |row| {
        cell(row.error.as_deref().unwrap_or(row.result))
    }),
];

impl ElectLeaders {
    pub(super) fn run(
        &self,
        client: &mut WireClient<'_>,
        printer: &mut Printer,
    ) -> Result<(), CliError> {
        let request = ElectLeadersRequest::default()
            .with_election_type(if self.unclean { UNCLEAN } else { PREFERRED })
            .with_topic_partitions(self.partitions(client.cluster)?)
            .with_timeout_ms(
                i32::try_from(client.cluster.timeout().as_millis()).unwrap_or(i32::MAX),
            );
        let response = client.call_controller(&request)?;
        check("election", response.error_code, None)?;
        let mut rows = Vec::new();
        for topic in &response.replica_election_results {
            rows.extend(
                topic
                    .partition_result
                    .iter()
                    .map(|result| row(&topic.topic, result)),
            );
        }
        rows.sort_by_cached_key(|row| (row.topic.clone(), row.partition));
        printer.rows(COLUMNS, &rows, "no partition needs an election")?;
        let total = rows.len() as u64;
        match rows.iter().filter(|row| row.error.is_some()).count() as u64 {
            0 => Ok(()),
            failed if failed == total => Err(CliError::rejected(
                FAILED,
                "no election has succeeded".to_owned(),
            )),
            failed => Err(CliError::Partly {
                failed,
                total,
                what: "elections have failed",
            }),
        }
    }

    /// `None` stands for all partitions of the cluster.
    fn partitions(&self, cluster: &Cluster) -> Result<Option<Vec<TopicPartitions>>, CliError> {
        let Some(topic) = &self.topic else {
            assert!(self.all, "clap requires a topic or --all");
            return Ok(None);
        };
        let partitions = match self.partition.is_empty() {
            true => Cluster::partitions(cluster.topic(topic)?),
            false => self.partition.clone(),
        };
        Ok(Some(vec![
            TopicPartitions::default()
                .with_topic(TopicName(text_of(topic)))
                .with_partitions(partitions),
        ]))
    }
}

fn row(topic: &str, election: &PartitionResult) -> ElectionRow {
    let row = |result, error| ElectionRow {
        topic: topic.to_owned(),
        partition: election.partition_id,
        result,
        error,
    };
    match ErrorCode::from_code(election.error_code) {
        Some(ErrorCode::None) => row("elected", None),
        Some(ErrorCode::ElectionNotNeeded) => row("not needed", None),
        _ => row(
            "failed",
            Some(explain(
                election.error_code,
                election.error_message.as_deref(),
            )),
        ),
    }
}
