//! A cluster that has answered: its topics, the offsets of its partitions, and clients for it.

mod recorder;

use std::collections::BTreeMap;
use std::time::Duration;

use rdkafka::admin::{AdminClient, AdminOptions};
use rdkafka::config::FromClientConfigAndContext;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::metadata::{Metadata, MetadataPartition, MetadataTopic};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};

pub(crate) use self::recorder::ErrorRecorder;
use crate::clock::{self, Deadline};
use crate::connection::Connection;
use crate::error::{CliError, UNREACHABLE, error_text};
use crate::output::note;

/// How long one attempt to reach the cluster takes before checking for errors.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to keep trying after all addresses have failed. A host name may have two addresses, and
/// the second one may work although the first one refuses connections.
const SECOND_ADDRESS_WAIT: Duration = Duration::from_secs(2);
/// Pause before asking again for the leader of a partition.
const PAUSE: Duration = Duration::from_millis(100);

/// A partition of a topic.
pub(crate) type Partition = (String, i32);
/// The first offset of a partition, and the offset that the next record will get.
pub(crate) type Bounds = (i64, i64);

/// A cluster that has answered at least once.
pub(crate) struct Cluster {
    config: ClientConfig,
    timeout: Duration,
    consumer: BaseConsumer<ErrorRecorder>,
    /// The metadata from the first answer.
    pub(crate) metadata: Metadata,
}

impl Cluster {
    /// Connects to the cluster and fetches its metadata.
    ///
    /// # Errors
    /// librdkafka does not know a property, or no broker answers; the text says where and why.
    pub(crate) fn connect(connection: &Connection) -> Result<Self, CliError> {
        Self::connect_with(connection, connection.properties()?)
    }

    /// Like [`Self::connect`], but partitions end behind their open transactions, as in Kafka's tools.
    /// Otherwise a transaction that hangs would hide the lag that it causes.
    pub(crate) fn connect_to_describe(connection: &Connection) -> Result<Self, CliError> {
        const ISOLATION: &str = "isolation.level";
        let mut config = connection.properties()?;
        if config.get(ISOLATION).is_none() {
            config.set(ISOLATION, "read_uncommitted");
        }
        Self::connect_with(connection, config)
    }

    fn connect_with(connection: &Connection, config: ClientConfig) -> Result<Self, CliError> {
        let mut own = config.clone();
        // Describing a topic must not create it.
        own.set("allow.auto.create.topics", "false");
        let consumer: BaseConsumer<ErrorRecorder> = client(&own)?;
        let metadata = fetch_first_metadata(&consumer, connection, &config)?;
        Ok(Self {
            config,
            timeout: connection.timeout,
            consumer,
            metadata,
        })
    }

    /// The properties for another client of this cluster.
    pub(crate) fn config(&self) -> ClientConfig {
        self.config.clone()
    }

    /// A client for requests about topics, settings and groups.
    pub(crate) fn admin(&self) -> Result<AdminClient<ErrorRecorder>, CliError> {
        client(&self.config)
    }

    /// Options with the timeout that the user chose for a request.
    pub(crate) fn admin_options(&self) -> AdminOptions {
        AdminOptions::new()
            .request_timeout(Some(self.timeout))
            .operation_timeout(Some(self.timeout))
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// A consumer that belongs to no group.
    pub(crate) fn consumer(&self) -> &BaseConsumer<ErrorRecorder> {
        &self.consumer
    }

    /// The error of the cluster, or of the client, for the request `what`.
    pub(crate) fn failed(&self, what: impl Into<String>, error: &KafkaError) -> CliError {
        let error = CliError::of_cluster(what, error, self.timeout.as_secs());
        if error.code() == UNREACHABLE {
            recorder::record_queued_errors(&self.consumer);
            let recorder = self.consumer.client().context();
            if let Some(why) = recorder.last_error().filter(|_| recorder.is_refused()) {
                note(&format!("TLS or the login has failed at a broker: {why}"));
            }
        }
        error
    }

    /// The metadata of a topic.
    ///
    /// # Errors
    /// There is no such topic.
    pub(crate) fn topic(&self, name: &str) -> Result<&MetadataTopic, CliError> {
        let found = self
            .metadata
            .topics()
            .iter()
            .find(|topic| topic.name() == name);
        found.ok_or_else(|| CliError::Refused {
            what: format!("topic {name}"),
            why: "there is no such topic, or this client may not see it: see `klamm topic list`"
                .to_owned(),
        })
    }

    /// The metadata of a partition.
    pub(crate) fn partition(&self, topic: &str, id: i32) -> Result<&MetadataPartition, CliError> {
        let found = self
            .topic(topic)?
            .partitions()
            .iter()
            .find(|partition| partition.id() == id);
        found.ok_or_else(|| CliError::Refused {
            what: format!("topic {topic}"),
            why: format!("there is no partition {id}"),
        })
    }

    /// All topics, sorted by name.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &MetadataTopic> {
        let mut topics: Vec<_> = self.metadata.topics().iter().collect();
        topics.sort_by_key(|topic| topic.name());
        topics.into_iter()
    }

    /// The partition numbers of a topic, in order.
    pub(crate) fn partitions(topic: &MetadataTopic) -> Vec<i32> {
        let mut ids: Vec<_> = topic
            .partitions()
            .iter()
            .map(|partition| partition.id())
            .collect();
        ids.sort_unstable();
        ids
    }

    /// The offsets of partitions at a time in milliseconds, [`BEGIN`] or [`END`]. A partition that
    /// has no record as late as the time has its end offset. Waits for partitions without a leader.
    ///
    /// # Errors
    /// A partition still has no leader after the timeout, or a leader does not respond.
    pub(crate) fn offsets(&self, partitions: &[Partition], at: i64) -> Result<Vec<i64>, CliError> {
        let deadline = Deadline::after(self.timeout);
        loop {
            let known = self.known_offsets(partitions, at)?;
            let Some(missing) = known.iter().position(Option::is_none) else {
                return Ok(known.into_iter().flatten().collect());
            };
            let (topic, partition) = &partitions[missing];
            if deadline.has_passed() {
                return Err(CliError::Refused {
                    what: format!("{topic}-{partition}"),
                    why: "it has no leader".to_owned(),
                });
            }
            clock::sleep(PAUSE);
            // The client does not look for a new leader by itself if there was none. If this
            // request fails, so does the next one for offsets.
            let _ = self.consumer.fetch_metadata(Some(topic), self.timeout);
        }
    }

    /// Like [`Self::offsets`], but does not wait: `None` for a partition that has no leader or whose
    /// leader has just changed.
    pub(crate) fn known_offsets(
        &self,
        partitions: &[Partition],
        at: i64,
    ) -> Result<Vec<Option<i64>>, CliError> {
        let found = self.request_offsets(partitions, at)?;
        if !found.contains(&Some(END)) {
            return Ok(found);
        }
        let ends = self.request_offsets(partitions, END)?;
        let pairs = found.into_iter().zip(ends);
        let known = pairs.map(|(offset, end)| if offset == Some(END) { end } else { offset });
        Ok(known.collect())
    }

    /// Sends one request to each leader. The answer is [`END`] for a partition that has no record as
    /// late as `at`, and `None` for one without a leader.
    fn request_offsets(
        &self,
        partitions: &[Partition],
        at: i64,
    ) -> Result<Vec<Option<i64>>, CliError> {
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        let what = "offsets of partitions";
        let failed = |error| self.failed(what, &error);
        let mut asked = TopicPartitionList::new();
        for (topic, partition) in partitions {
            // The request has its time in the field where the answer has its offset.
            let time = Offset::from_raw(at);
            asked
                .add_partition_offset(topic, *partition, time)
                .map_err(failed)?;
        }
        let answered = match self.consumer.offsets_for_times(asked, self.timeout) {
            Ok(answered) => answered,
            // librdkafka fails the whole call if one partition has a new leader, or if none has one.
            Err(error) if error.rdkafka_error_code().is_some_and(has_no_leader_yet) => {
                return Ok(vec![None; partitions.len()]);
            }
            Err(error) => return Err(failed(error)),
        };
        let found = |(topic, partition): &Partition| {
            let element = answered.find_partition(topic, *partition)?;
            match (element.error(), element.offset()) {
                (Ok(()), Offset::Offset(offset)) => Some(offset),
                (Ok(()), Offset::End) if at != END => Some(END),
                _ => None,
            }
        };
        Ok(partitions.iter().map(found).collect())
    }

    /// The first and the next offset of partitions, where they are known. Partitions without a
    /// leader are skipped, and a leader that does not respond is reported, but is not an error.
    pub(crate) fn known_bounds(&self, partitions: &[Partition]) -> BTreeMap<Partition, Bounds> {
        let all = self.metadata.topics().iter().flat_map(|topic| {
            let partitions = topic.partitions().iter();
            partitions.map(|partition| ((topic.name(), partition.id()), partition.leader()))
        });
        let leaders: BTreeMap<_, _> = all.filter(|(_, leader)| *leader >= 0).collect();
        let mut led: BTreeMap<i32, Vec<Partition>> = BTreeMap::new();
        for partition in partitions {
            if let Some(leader) = leaders.get(&(&partition.0[..], partition.1)) {
                led.entry(*leader).or_default().push(partition.clone());
            }
        }
        let mut known = BTreeMap::new();
        for (leader, partitions) in led {
            let begins = self.known_offsets(&partitions, BEGIN);
            let ends = || self.known_offsets(&partitions, END);
            let bounds = begins.and_then(|begins| Ok((begins, ends()?)));
            match bounds {
                Ok((begins, ends)) => {
                    let bounds = begins.into_iter().zip(ends);
                    let bounds = bounds.map(|(begin, end)| Some((begin?, end?)));
                    let found = partitions.into_iter().zip(bounds);
                    known.extend(found.filter_map(|(name, bounds)| Some((name, bounds?))));
                }
                Err(error) => note(&format!("broker {leader}: {error}")),
            }
        }
        known
    }
}

/// Requests the first available offset, in place of a time.
pub(crate) const BEGIN: i64 = -2;
/// Requests the offset that the next record will get, in place of a time.
pub(crate) const END: i64 = -1;

/// A client whose context remembers errors, so that commands can report them.
///
/// # Errors
/// librdkafka does not know or accept a property.
pub(crate) fn client<T: FromClientConfigAndContext<ErrorRecorder>>(
    config: &ClientConfig,
) -> Result<T, CliError> {
    client_with(config, ErrorRecorder::default())
}

/// Like [`client`], with another context.
pub(crate) fn client_with<C, T>(config: &ClientConfig, context: C) -> Result<T, CliError>
where
    C: rdkafka::ClientContext,
    T: FromClientConfigAndContext<C>,
{
    config
        .create_with_context(context)
        .map_err(|error| CliError::Usage(refused_property(&error)))
}

fn refused_property(error: &KafkaError) -> String {
    match error {
        // The value may be a secret.
        KafkaError::ClientConfig(_, why, key, _) => {
            let why = why.trim_end_matches('.');
            format!(
                "client property {key}: {why}; -X takes librdkafka's names, a file also those of Java \
                 clients"
            )
        }
        other => format!("cannot create the client: {other}"),
    }
}

/// Whether asking again soon is likely to help.
fn has_no_leader_yet(code: RDKafkaErrorCode) -> bool {
    matches!(
        code,
        RDKafkaErrorCode::LeaderNotAvailable
            | RDKafkaErrorCode::NotLeaderForPartition
            | RDKafkaErrorCode::FencedLeaderEpoch
            | RDKafkaErrorCode::UnknownLeaderEpoch
            | RDKafkaErrorCode::OffsetNotAvailable
            // The client's own code if no partition has a leader.
            | RDKafkaErrorCode::UnknownPartition
    )
}

fn fetch_first_metadata(
    consumer: &BaseConsumer<ErrorRecorder>,
    connection: &Connection,
    config: &ClientConfig,
) -> Result<Metadata, CliError> {
    let deadline = Deadline::after(connection.timeout);
    let second_address = Deadline::after(SECOND_ADDRESS_WAIT.min(connection.timeout));
    let recorder = consumer.client().context();
    loop {
        let error = match consumer.fetch_metadata(None, ATTEMPT_TIMEOUT.min(deadline.left())) {
            Ok(metadata) => return Ok(metadata),
            Err(error) => error,
        };
        recorder::record_queued_errors(consumer);
        let is_permanent =
            recorder.is_refused() || recorder.is_down() && second_address.has_passed();
        if is_permanent || deadline.has_passed() {
            return Err(connection_error(recorder, config, &error));
        }
    }
}

/// Why there is no first answer.
fn connection_error(
    recorder: &ErrorRecorder,
    config: &ClientConfig,
    error: &KafkaError,
) -> CliError {
    /// librdkafka takes the first bytes of `HTTP/1.1` for the size of a response.
    const HTTP_AS_SIZE: &str = "Invalid response size 1213486160";
    let bootstrap = config.get("bootstrap.servers").unwrap_or_default();
    let mut why = recorder.last_error().unwrap_or_else(|| error_text(error));
    let text = match recorder.failed_login() {
        Some(why) => format!("the login at {bootstrap} has failed: {why}"),
        None if recorder.is_refused() => format!("TLS with {bootstrap} has failed: {why}"),
        None if why.contains(HTTP_AS_SIZE) => format!(
            "{bootstrap} speaks HTTP, like an admin port: --bootstrap takes the port for Kafka's clients"
        ),
        None => {
            if config.get("security.protocol").is_none() && !why.contains("refused") {
                why += "; a port with TLS or logins needs --client-config";
            }
            let bootstrap = bootstrap.to_owned();
            return CliError::Unreachable { bootstrap, why };
        }
    };
    CliError::rejected(UNREACHABLE, text)
}

#[cfg(test)]
mod tests {
    use rdkafka::types::RDKafkaApiKey::ListOffsets;

    use super::*;
    use crate::mock::{Mock, NOT_LEADER, TOPIC};

    const TIME: i64 = 1_700_000_000_000;

    #[test]
    fn a_change_of_leaders_is_not_the_end_of_a_partition() {
        let mock = Mock::start();
        mock.fill(1);
        let cluster = mock.connect();
        let partitions = [(TOPIC.to_owned(), 0)];
        let offsets = |at| cluster.known_offsets(&partitions, at).expect("it answers");
        assert_eq!(offsets(TIME), [Some(2)], "no record is as late");
        mock.0.request_errors(ListOffsets, &[NOT_LEADER]);
        assert_eq!(offsets(TIME), [None]);
        mock.0.request_errors(ListOffsets, &[NOT_LEADER]);
        let waited = cluster.offsets(&partitions, END).expect("it answers");
        assert_eq!(waited, [2]);
    }

    #[test]
    fn offsets_wait_until_a_partition_has_a_leader() {
        let mock = Mock::start();
        let leader = |id| mock.0.partition_leader(TOPIC, 1, id).expect("it exists");
        leader(None);
        let mut cluster = mock.connect();
        leader(Some(1));
        let partitions = [0, 1].map(|id| (TOPIC.to_owned(), id));
        assert_eq!(cluster.offsets(&partitions, END).expect("it waits"), [0, 0]);

        leader(None);
        cluster = mock.connect();
        cluster.timeout = Duration::ZERO;
        let refused = cluster
            .offsets(&partitions[1..], END)
            .expect_err("it has none");
        assert_eq!(refused.to_string(), "orders-1: it has no leader");
    }
}
