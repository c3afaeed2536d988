//! What a replay needs of a Kafka client.
#![expect(
    async_fn_in_trait,
    reason = "a replay runs on one thread, so its futures need not be Send"
)]

use std::collections::BTreeMap;
use std::time::Duration;

use crate::topic_settings::TopicSettings;

/// A client of one cluster. Its requests wait for leaders, up to a timeout.
pub trait Client {
    /// Why a replay stops.
    type Error: From<Refusal>;
    /// A consumer without a group.
    type Reader: Reader<Error = Self::Error>;

    /// The partitions of a topic, in order; `None` if there is no such topic.
    async fn partitions(&self, topic: &str) -> Result<Option<Vec<i32>>, Self::Error>;

    /// The id of a topic; `None` if the cluster has no ids.
    async fn topic_id(&self, topic: &str) -> Result<Option<String>, Self::Error>;

    /// The settings of a topic; none if the user may not read them. That is no error, because reading and writing records
    /// needs other permissions.
    async fn settings(&self, topic: &str) -> Result<TopicSettings, Self::Error>;

    /// Creates a topic, unless it exists.
    async fn create_topic(
        &mut self,
        topic: &str,
        partitions: usize,
        settings: &[(String, String)],
    ) -> Result<(), Self::Error>;

    /// The offset of a position in each of these partitions.
    async fn offsets(
        &self,
        topic: &str,
        partitions: &[i32],
        position: Position,
    ) -> Result<Vec<i64>, Self::Error>;

    /// A reader of a topic, without partitions yet.
    fn reader(&self, topic: &str) -> Result<Self::Reader, Self::Error>;

    /// Milliseconds since 1970.
    fn now_ms(&self) -> u64;

    /// Waits.
    async fn sleep(&self, time: Duration);

    /// Tells the user something that is no error.
    fn note(&self, text: &str);
}

/// A place in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// The oldest remaining record.
    Beginning,
    /// After the last record that the client's isolation level lets it read.
    End,
    /// The first record with this timestamp or a later one, or else the end.
    Time(i64),
}

/// Reads partitions of one topic. It never skips deleted records by itself.
pub trait Reader {
    /// As in [`Client`].
    type Error;
    /// A record, which may borrow the reader's buffers.
    type Record<'a>: Record
    where
        Self: 'a;

    /// From now on, reads only these partitions, each from its offset.
    fn assign(&mut self, offsets: &BTreeMap<i32, i64>) -> Result<(), Self::Error>;

    /// Waits briefly for the next event.
    ///
    /// # Errors
    /// The error is permanent. Unreachable brokers are waited for instead.
    async fn poll(&mut self) -> Result<ReaderEvent<Self::Record<'_>>, Self::Error>;
}

/// The result of [`Reader::poll`].
pub enum ReaderEvent<R> {
    /// The next record of a partition.
    Record(R),
    /// The leader of this partition has no further record.
    EndOf(i32),
    /// Some partition lacks the next offset. It is not read until it is assigned again.
    OutOfRange,
    /// Nothing has happened yet.
    Nothing,
}

/// A record that was read.
pub trait Record {
    /// Its partition.
    fn partition(&self) -> i32;
    /// Its offset.
    fn offset(&self) -> i64;
    /// Milliseconds since 1970, if it has a timestamp.
    fn timestamp(&self) -> Option<i64>;
    /// Its key.
    fn key(&self) -> Option<&[u8]>;
    /// Its value; `None` for a tombstone.
    fn value(&self) -> Option<&[u8]>;
    /// Its headers, in their order.
    fn headers(&self) -> impl Iterator<Item = Header<'_>>;
}

/// A header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'a> {
    /// Several headers may have the same name.
    pub name: &'a str,
    /// `None` is not the same as an empty value.
    pub value: Option<&'a [u8]>,
}

/// A reason why a replay cannot do what it was asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The topic, partition or replay that it is about.
    pub what: String,
    /// The reason, and what the user can do.
    pub why: String,
}

impl Refusal {
    pub(crate) fn of_topic(topic: &str, why: impl Into<String>) -> Self {
        Self {
            what: format!("topic {topic}"),
            why: why.into(),
        }
    }
}

/// The partitions of a topic that has to exist.
pub(crate) async fn existing_partitions<C: Client>(
    client: &C,
    topic: &str,
) -> Result<Vec<i32>, C::Error> {
    const WHY: &str =
        "there is no such topic, or this client may not see it: see `klamm topic list`";
    let partitions = client.partitions(topic).await?;
    partitions.ok_or_else(|| Refusal::of_topic(topic, WHY).into())
}
