//! The topic of the load: a temporary one, which is deleted at the end, or an existing one of the
//! user's.

use rdkafka::TopicPartitionList;
use rdkafka::consumer::Consumer as _;
use rdkafka::topic_partition_list::Offset;

use super::plan::Plan;
use crate::clock::{self, Deadline};
use crate::cluster::{Cluster, END, Partition};
use crate::error::CliError;
use crate::native::topics::{self, NewTopic};
use crate::output::note;

/// A topic that exists, has leaders for all partitions, and whose end offsets are known.
pub(super) struct Topic {
    pub(super) name: String,
    /// Each partition, with its end offset before the load.
    pub(super) ends: Vec<(i32, i64)>,
    is_temporary: bool,
}

impl Topic {
    /// Creates the topic, or uses the existing one.
    ///
    /// # Errors
    /// The cluster refuses, or partitions have no leaders in time.
    pub(super) fn prepare(plan: &Plan, cluster: &Cluster) -> Result<Self, CliError> {
        let is_temporary = plan.topic.is_none();
        let name = plan.topic.clone().unwrap_or_else(|| {
            let process = std::process::id();
            format!("klamm-bench-{}-{process}", clock::unix_ms())
        });
        let exists = cluster.topics().any(|topic| topic.name() == name);
        if !exists {
            create(plan, cluster, &name)?;
        }
        match await_leaders(cluster, &name) {
            Ok(ends) => Ok(Self {
                name,
                ends,
                is_temporary,
            }),
            Err(error) => {
                let ends = Vec::new();
                Self {
                    name,
                    ends,
                    is_temporary,
                }
                .clean_up(cluster);
                Err(error)
            }
        }
    }

    /// A topic that another process has prepared and will clean up.
    pub(super) fn known(name: String, ends: Vec<(i32, i64)>) -> Self {
        let is_temporary = false;
        Self {
            name,
            ends,
            is_temporary,
        }
    }

    /// The number of consumers that can have a partition, if `wanted` are requested.
    pub(super) fn consumers(&self, wanted: u64) -> u64 {
        wanted.min(self.ends.len() as u64)
    }

    /// The partitions that one of the consumers reads, with their start offsets.
    pub(super) fn share(
        &self,
        consumer: u64,
        consumer_count: u64,
    ) -> Result<TopicPartitionList, CliError> {
        let mut share = TopicPartitionList::new();
        for (partition, end) in (self.ends.iter().zip(0..))
            .filter(|(_, nth)| nth % consumer_count == consumer)
            .map(|(end, _)| end)
        {
            share
                .add_partition_offset(&self.name, *partition, Offset::Offset(*end))
                .map_err(|error| CliError::of_cluster("offsets", &error, 0))?;
        }
        Ok(share)
    }

    /// Deletes the topic if it was created for the load.
    pub(super) fn clean_up(&self, cluster: &Cluster) {
        if !self.is_temporary {
            return;
        }
        let deleted = cluster.admin().and_then(|admin| {
            let options = cluster.admin_options();
            pollster::block_on(admin.delete_topics(&[&self.name], &options))
                .map_err(|error| cluster.failed("topic", &error))
        });
        if !matches!(deleted.as_deref(), Ok([Ok(_)])) {
            note(&format!("topic {} could not be deleted", self.name));
        }
    }
}

fn create(plan: &Plan, cluster: &Cluster, name: &str) -> Result<(), CliError> {
    let topic = NewTopic {
        name,
        partitions: Some(plan.partitions),
        replicas: plan.replication,
        settings: &[],
    };
    for answer in topics::create(cluster, &[topic])? {
        answer.map_err(|refusal| refusal.of("topic"))?;
    }
    Ok(())
}

/// Waits until all partitions have leaders, and returns their end offsets.
pub(super) fn await_leaders(cluster: &Cluster, name: &str) -> Result<Vec<(i32, i64)>, CliError> {
    let deadline = Deadline::after(cluster.timeout());
    loop {
        let metadata = cluster
            .consumer()
            .fetch_metadata(Some(name), cluster.timeout())
            .map_err(|error| cluster.failed(format!("topic {name}"), &error))?;
        let topic = metadata.topics().first();
        let ids = topic.map(Cluster::partitions).unwrap_or_default();
        let all: Vec<Partition> = ids.iter().map(|id| (name.to_owned(), *id)).collect();
        let led = topic.is_some_and(|topic| {
            topic
                .partitions()
                .iter()
                .all(|partition| partition.leader() >= 0)
        });
        if led && !all.is_empty() {
            let ends = cluster.known_offsets(&all, END)?;
            let ends: Option<Vec<_>> = ids
                .into_iter()
                .zip(ends)
                .map(|(id, end)| Some((id, end?)))
                .collect();
            if let Some(ends) = ends {
                return Ok(ends);
            }
        }
        if deadline.has_passed() {
            return Err(CliError::TimedOut {
                what: format!("leaders of topic {name}"),
                seconds: cluster.timeout().as_secs(),
            });
        }
        clock::sleep(std::time::Duration::from_millis(50));
    }
}
