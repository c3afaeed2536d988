//! Gives [`klamm_replay`] its [`Client`], which is librdkafka. All functions block, so their futures are ready at once.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_replay::{Client, Header, Position, Reader, ReaderEvent, Record, Refusal, TopicSettings};
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{BorrowedMessage, Headers as _, Message as _};
use rdkafka::{Offset, TopicPartitionList};

use crate::clock::{self, Deadline};
use crate::cluster::{self, BEGIN, Cluster, END, ErrorRecorder};
use crate::config::{self, Resource};
use crate::connection::Connection;
use crate::consume::is_permanent;
use crate::error::CliError;
use crate::native::topics::{self, NewTopic};
use crate::output::note;

/// Longest wait for a record before checking for an interrupt.
const INTERRUPT_CHECK_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The source or the target of a replay.
pub(super) struct ReplayClient {
    connection: Connection,
    pub(super) cluster: Cluster,
}

impl ReplayClient {
    pub(super) fn connect(connection: Connection) -> Result<Self, CliError> {
        Ok(Self {
            cluster: Cluster::connect(&connection)?,
            connection,
        })
    }

    /// Two addresses may lead to one cluster. Topic ids would not tell, because a recovery or a drill keeps them.
    pub(super) fn may_share_cluster_with(&self, other: &Self) -> bool {
        let id_of = |cluster: &Cluster| {
            cluster
                .consumer()
                .client()
                .fetch_cluster_id(cluster.timeout())
        };
        let ids = id_of(&self.cluster).zip(id_of(&other.cluster));
        ids.is_none_or(|(id, other_id)| id == other_id)
    }

    /// Repeats a request while its broker is unreachable, until the timeout. A replay must outlast a restart.
    fn retrying<T>(&self, request: impl Fn() -> Result<T, CliError>) -> Result<T, CliError> {
        let deadline = Deadline::after(self.cluster.timeout());
        loop {
            match request() {
                Err(CliError::Silent { .. }) if !deadline.has_passed() => clock::sleep(RETRY_PAUSE),
                result => return result,
            }
        }
    }
}

impl From<Refusal> for CliError {
    fn from(Refusal { what, why }: Refusal) -> Self {
        Self::Refused { what, why }
    }
}

impl Client for ReplayClient {
    type Error = CliError;
    type Reader = Consumer;

    async fn partitions(&self, topic: &str) -> Result<Option<Vec<i32>>, CliError> {
        Ok(self.cluster.topic(topic).ok().map(Cluster::partitions))
    }

    async fn topic_id(&self, topic: &str) -> Result<Option<String>, CliError> {
        // librdkafka asks the controller that it knows, even if that has died during the replay.
        topics::id(&self.cluster, topic)
            .or_else(|_| self.retrying(|| topics::id(&Cluster::connect(&self.connection)?, topic)))
    }

    async fn settings(&self, topic: &str) -> Result<TopicSettings, CliError> {
        let entries = match config::entries(&self.cluster, &Resource::Topic(topic.to_owned())) {
            Err(CliError::Refused { .. }) => Vec::new(),
            entries => entries?,
        };
        let values = entries
            .into_iter()
            .filter_map(|entry| Some((entry.name, entry.value?)));
        Ok(TopicSettings(values.collect()))
    }

    async fn create_topic(
        &mut self,
        topic: &str,
        partitions: usize,
        settings: &[(String, String)],
    ) -> Result<(), CliError> {
        let new = NewTopic {
            name: topic,
            partitions: Some(i32::try_from(partitions).unwrap_or(i32::MAX)),
            replicas: None,
            settings,
        };
        if let Some(Err(refusal)) = topics::create(&self.cluster, &[new])?.into_iter().next()
            && refusal.code != RDKafkaErrorCode::TopicAlreadyExists
        {
            return Err(refusal.of("topic"));
        }
        // A `Cluster` keeps the metadata of its first answer.
        self.cluster = Cluster::connect(&self.connection)?;
        Ok(())
    }

    async fn offsets(
        &self,
        topic: &str,
        partitions: &[i32],
        position: Position,
    ) -> Result<Vec<i64>, CliError> {
        let named = Vec::from_iter(partitions.iter().map(|id| (topic.to_owned(), *id)));
        let at = match position {
            Position::Beginning => BEGIN,
            Position::End => END,
            Position::Time(millis) => millis,
        };
        self.retrying(|| self.cluster.offsets(&named, at))
    }

    fn reader(&self, topic: &str) -> Result<Consumer, CliError> {
        let mut config = self.cluster.config();
        config.set("enable.partition.eof", "true");
        // A follower may report its end before it has all records of the span.
        config.remove("client.rack");
        config.set("enable.auto.commit", "false");
        // The client must not skip deleted records by itself, because they have to be reported.
        config.set("auto.offset.reset", "error");
        // librdkafka requires a group id even of a consumer that joins no group.
        config.set("group.id", "klamm-replay");
        Ok(Consumer {
            consumer: cluster::client(&config)?,
            topic: topic.to_owned(),
            timeout: self.cluster.timeout(),
        })
    }

    fn now_ms(&self) -> u64 {
        clock::unix_ms()
    }

    async fn sleep(&self, time: Duration) {
        clock::sleep(time);
    }

    fn note(&self, text: &str) {
        note(text);
    }
}

/// A consumer of one topic.
pub(super) struct Consumer {
    consumer: BaseConsumer<ErrorRecorder>,
    topic: String,
    timeout: Duration,
}

impl Consumer {
    fn failed(&self, error: &KafkaError) -> CliError {
        let what = format!("topic {}", self.topic);
        CliError::of_cluster(what, error, self.timeout.as_secs())
    }
}

impl Reader for Consumer {
    type Error = CliError;
    type Record<'a> = ConsumedRecord<'a>;

    fn assign(&mut self, offsets: &BTreeMap<i32, i64>) -> Result<(), CliError> {
        let mut begin_at = TopicPartitionList::new();
        for (partition, offset) in offsets {
            begin_at
                .add_partition_offset(&self.topic, *partition, Offset::Offset(*offset))
                .map_err(|error| self.failed(&error))?;
        }
        let assigned = self.consumer.assign(&begin_at);
        assigned.map_err(|error| self.failed(&error))
    }

    async fn poll(&mut self) -> Result<ReaderEvent<ConsumedRecord<'_>>, CliError> {
        match self.consumer.poll(INTERRUPT_CHECK_INTERVAL) {
            Some(Ok(message)) => Ok(ReaderEvent::Record(ConsumedRecord(message))),
            Some(Err(KafkaError::PartitionEOF(partition))) => Ok(ReaderEvent::EndOf(partition)),
            Some(Err(KafkaError::MessageConsumption(RDKafkaErrorCode::AutoOffsetReset))) => {
                Ok(ReaderEvent::OutOfRange)
            }
            Some(Err(error)) if is_permanent(&error) => Err(self.failed(&error)),
            Some(Err(_)) | None => Ok(ReaderEvent::Nothing),
        }
    }
}

/// A record in librdkafka's buffers.
pub(super) struct ConsumedRecord<'a>(pub(super) BorrowedMessage<'a>);

impl ConsumedRecord<'_> {
    /// Size of the key and the value in bytes.
    pub(super) fn size(&self) -> u64 {
        (self.0.key_len() + self.0.payload_len()) as u64
    }
}

impl Record for ConsumedRecord<'_> {
    fn partition(&self) -> i32 {
        self.0.partition()
    }

    fn offset(&self) -> i64 {
        self.0.offset()
    }

    fn timestamp(&self) -> Option<i64> {
        self.0.timestamp().to_millis()
    }

    fn key(&self) -> Option<&[u8]> {
        self.0.key()
    }

    fn value(&self) -> Option<&[u8]> {
        self.0.payload()
    }

    fn headers(&self) -> impl Iterator<Item = Header<'_>> {
        let headers = self.0.headers().into_iter();
        let headers = headers.flat_map(|headers| headers.iter());
        headers.map(|header| Header {
            name: header.key,
            value: header.value,
        })
    }
}

#[cfg(test)]
mod tests {
    use pollster::block_on;
    use rdkafka::types::RDKafkaApiKey::{Fetch, ListOffsets};

    use super::*;
    use crate::mock::{DISCONNECTION, Mock, NO_ERROR, OUT_OF_RANGE, TOPIC};

    #[test]
    fn a_request_for_offsets_outlasts_lost_connections() {
        let mock = Mock::start();
        mock.fill(1);
        let client = ReplayClient::connect(mock.arguments(&[])).expect("it answers");
        mock.0.request_errors(ListOffsets, &[DISCONNECTION; 3]);
        let ends = block_on(client.offsets(TOPIC, &[0], Position::End));
        assert_eq!(ends.expect("it asks again"), [2]);
    }

    #[test]
    fn each_record_is_read_once_although_an_offset_is_out_of_range_for_a_moment() {
        let mock = Mock::start();
        mock.fill(3);
        let client = ReplayClient::connect(mock.arguments(&[])).expect("it answers");
        // The first batch is read. Then the client stops, and is assigned again.
        mock.0.request_errors(Fetch, &[NO_ERROR, OUT_OF_RANGE]);
        let mut reader = client.reader(TOPIC).expect("it opens");
        reader.assign(&[(0, 0)].into()).expect("it exists");
        let mut read = Vec::new();
        let mut stops = 0;
        loop {
            match block_on(reader.poll()).expect("it continues") {
                ReaderEvent::Record(record) => {
                    read.push(record.offset());
                    continue;
                }
                ReaderEvent::Nothing => continue,
                ReaderEvent::EndOf(_) => break,
                ReaderEvent::OutOfRange => stops += 1,
            }
            let next = read.last().map_or(0, |last| last + 1);
            reader.assign(&[(0, next)].into()).expect("it exists");
        }
        assert_eq!(stops, 1);
        assert_eq!(read, [0, 1, 2, 3, 4, 5]);
    }
}
