//! Plain requests over TCP: one connection produces to one partition, another one reads it. Without
//! a library between the clock and the socket, this measures only the broker and the kernel.
//!
//! A message begins with its sequence number, and with the nanoseconds by which it was sent late.

use std::io::{Error, Result};
use std::time::{Duration, Instant};

use bytes::{Buf as _, BufMut as _};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest, ProduceRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use klamm_cli::embedded::Schedule;
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{RecordBatch, Timestamp};

use super::{Arrival, Load, STRAGGLERS, Timeline};
use crate::connection::Connection;

// The versions that the floor serves.
const PRODUCE: i16 = 3;
const FETCH: i16 = 4;
const LIST_OFFSETS: i16 = 1;

const FETCH_BYTES_MAX: i32 = 1 << 20;
const FETCH_WAIT_MS: i32 = 500;
/// Time limit until the leader serves a new topic.
const PREPARATION: Duration = Duration::from_secs(30);
/// Time until the first message, so that all threads are ready by then.
const START: Duration = Duration::from_millis(500);
/// Shortest sleep. Sleeping before each of 73,800 messages per second would use one of two cores.
/// Messages that become due meanwhile are sent late, which counts as latency.
const SLEEP_MIN: Duration = Duration::from_micros(100);

/// Sends a load to a broker. `begin` is called with the time at which the first message will be due.
pub(super) fn run<T>(
    address: &str,
    load: &Load,
    schedule: Schedule,
    begin: impl FnOnce(Instant) -> T,
) -> Result<(T, Timeline)> {
    let topic = TopicName(StrBytes::from_string(load.topic.clone()));
    let mut producer = Connection::open(address)?;
    let consumer = Connection::open(address)?;
    let end = end_offset(&mut producer, &topic)?;
    let answers = producer.try_clone()?;
    let origin = Instant::now() + START;
    let begun = begin(origin);
    let counting = std::thread::spawn(move || count_refusals(answers, schedule.total()));
    let read = topic.clone();
    let consuming = std::thread::spawn(move || consume(consumer, &read, end, origin, schedule));
    let mut payload = vec![b'k'; load.size_bytes];
    for sequence in 0..schedule.total() {
        let due = origin + schedule.due(sequence);
        if let Some(left) = due.checked_duration_since(Instant::now()) {
            std::thread::sleep(left.max(SLEEP_MIN));
        }
        let mut stamp = &mut payload[..];
        stamp.put_u64(sequence);
        stamp.put_u64(due.elapsed().as_nanos() as u64);
        producer.send(PRODUCE, &produce(&topic, &payload))?;
    }
    let timeline = Timeline {
        origin,
        schedule,
        arrivals: consuming.join().expect("it only counts")?,
        refused: counting.join().expect("it only counts")?,
    };
    Ok((begun, timeline))
}

fn produce(topic: &TopicName, payload: &[u8]) -> ProduceRequest {
    let mut batch = BatchBuilder::new();
    batch.append(Timestamp(0), None, Some(payload), &[]);
    let partition = PartitionProduceData::default().with_records(Some(batch.build().to_bytes()));
    let topic = TopicProduceData::default()
        .with_name(topic.clone())
        .with_partition_data(vec![partition]);
    ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic])
}

/// Reads all produce responses and counts the errors.
fn count_refusals(mut answers: Connection, total: u64) -> Result<u64> {
    let mut refused = 0;
    for _ in 0..total {
        let answer = answers.receive::<ProduceRequest>(PRODUCE)?;
        refused += u64::from(answer.responses[0].partition_responses[0].error_code != 0);
    }
    Ok(refused)
}

fn consume(
    mut consumer: Connection,
    topic: &TopicName,
    mut offset: i64,
    origin: Instant,
    schedule: Schedule,
) -> Result<Vec<Option<Arrival>>> {
    let mut missing = schedule.total();
    let mut arrivals = vec![None; missing as usize];
    let deadline = origin + schedule.due(missing) + STRAGGLERS;
    let partition = FetchPartition::default().with_partition_max_bytes(FETCH_BYTES_MAX);
    let topic = FetchTopic::default()
        .with_topic(topic.clone())
        .with_partitions(vec![partition]);
    let mut fetch = FetchRequest::default()
        .with_max_wait_ms(FETCH_WAIT_MS)
        .with_min_bytes(1)
        .with_max_bytes(FETCH_BYTES_MAX)
        .with_topics(vec![topic]);
    while missing > 0 && Instant::now() < deadline {
        fetch.topics[0].partitions[0].fetch_offset = offset;
        let mut answer = consumer.call(FETCH, &fetch)?;
        let records = answer.responses[0].partitions[0].records.take();
        let mut records = records.unwrap_or_default();
        while let Ok(batch) = RecordBatch::parse(&mut records) {
            offset = batch.next_offset().get();
            for record in batch
                .records(FETCH_BYTES_MAX as usize)
                .map_err(Error::other)?
            {
                let value = record.map_err(Error::other)?.value.unwrap_or_default();
                let mut stamp = &value[..];
                let sequence = stamp.try_get_u64()?;
                let late = stamp.try_get_u64()?;
                if let Some(place @ None) = arrivals.get_mut(sequence as usize) {
                    let took = (origin + schedule.due(sequence)).elapsed();
                    let late = Duration::from_nanos(late);
                    *place = Some(Arrival { late, took });
                    missing -= 1;
                }
            }
        }
    }
    Ok(arrivals)
}

/// The end offset of the topic's first partition.
fn end_offset(connection: &mut Connection, topic: &TopicName) -> Result<i64> {
    const LATEST: i64 = -1;
    let topic = ListOffsetsTopic::default()
        .with_name(topic.clone())
        .with_partitions(vec![ListOffsetsPartition::default().with_timestamp(LATEST)]);
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![topic]);
    let deadline = Instant::now() + PREPARATION;
    while Instant::now() < deadline {
        let partition = &connection.call(LIST_OFFSETS, &request)?.topics[0].partitions[0];
        if partition.error_code == 0 {
            return Ok(partition.offset);
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Err(Error::other("the topic has no leader"))
}
