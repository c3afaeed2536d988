//! Metadata of a cluster, as clients see it: brokers, leaders and in-sync replicas.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _};

/// Time limit for a response. A broker that was just killed does not respond.
const PATIENCE: Duration = Duration::from_secs(1);

/// A client that only requests metadata.
pub(crate) struct Watcher(BaseConsumer);

/// A partition in the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    pub(crate) id: i32,
    /// The leader's broker ID; negative if there is none.
    pub(crate) leader: i32,
    /// The number of in-sync replicas.
    pub(crate) in_sync: usize,
}

/// The brokers of partitions, by topic and number. The first of each is the preferred leader.
pub(crate) type Assignment = BTreeMap<(String, i32), Vec<i32>>;

impl Watcher {
    pub(crate) fn new(addresses: &str) -> Result<Self, String> {
        let client: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", addresses)
            .set("allow.auto.create.topics", "false")
            .set("reconnect.backoff.ms", "10")
            .set("reconnect.backoff.max.ms", "100")
            .set("log_level", "0")
            .create()
            .map_err(|error| error.to_string())?;
        Ok(Self(client))
    }

    /// Returns the port of each broker by its ID; empty if no broker responds.
    pub(crate) fn brokers(&self) -> BTreeMap<i32, u16> {
        let Ok(metadata) = self.0.fetch_metadata(None, PATIENCE) else {
            return BTreeMap::new();
        };
        let brokers = metadata.brokers().iter();
        brokers
            .filter_map(|broker| Some((broker.id(), u16::try_from(broker.port()).ok()?)))
            .collect()
    }

    /// Returns the partitions of all topics whose names begin with `prefix`; empty if no broker
    /// responds.
    pub(crate) fn partitions(&self, prefix: &str) -> Vec<Partition> {
        let Ok(metadata) = self.0.fetch_metadata(None, PATIENCE) else {
            return Vec::new();
        };
        let topics = metadata.topics().iter();
        topics
            .filter(|topic| topic.name().starts_with(prefix))
            .flat_map(|topic| topic.partitions())
            .map(|partition| Partition {
                id: partition.id(),
                leader: partition.leader(),
                in_sync: partition.isr().len(),
            })
            .collect()
    }

    /// Returns the brokers of all partitions; `None` if no broker responds.
    pub(crate) fn assignment(&self) -> Option<Assignment> {
        let metadata = self.0.fetch_metadata(None, PATIENCE).ok()?;
        let partitions = metadata.topics().iter().flat_map(|topic| {
            let partitions = topic.partitions().iter();
            partitions.map(|partition| {
                (
                    (topic.name().to_owned(), partition.id()),
                    partition.replicas().to_vec(),
                )
            })
        });
        Some(partitions.collect())
    }

    /// Requests metadata until there are `count` partitions and `all` is true for each of them.
    /// Returns the time that this took.
    pub(crate) fn wait_for_all(
        &self,
        prefix: &str,
        count: usize,
        limit: Duration,
        what: &str,
        all: impl Fn(&Partition) -> bool,
    ) -> Result<Duration, String> {
        const POLL: Duration = Duration::from_millis(10);
        let started = Instant::now();
        loop {
            let partitions = self.partitions(prefix);
            let so = partitions.iter().filter(|partition| all(partition)).count();
            if so == count {
                return Ok(started.elapsed());
            }
            if started.elapsed() > limit {
                return Err(format!(
                    "after {limit:?}: {so} of {count} partitions {what}"
                ));
            }
            std::thread::sleep(POLL);
        }
    }
}
