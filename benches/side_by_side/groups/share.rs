//! Members of a share group that accept a backlog as fast as they can, with Java's default limits.

use std::io::{Error, Result};
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic,
};
use kafka_protocol::messages::{
    GroupId, IncrementalAlterConfigsRequest, ShareFetchRequest, ShareGroupHeartbeatRequest,
    TopicName,
};

use super::{Figures, NOT_READY, PATIENCE, coordinator, text};
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::contestant::{Contestant, PARTITIONS};
use crate::statistics::median;
use crate::{admin, filling, machine};

const TOPIC: &str = "queue";
const RECORDS: i64 = 3_000_000;
const RECORD_BYTES: usize = 100;
const ROUNDS: usize = 3;
const GROUP_RESOURCE: i8 = 32;
const ACCEPT: i8 = 1;

pub(super) fn run(contestant: Contestant, broker: &Cluster) -> Result<Figures> {
    admin::create_topic(broker, TOPIC, PARTITIONS, &[]).map_err(Error::other)?;
    filling::fill(broker, TOPIC, RECORDS.unsigned_abs(), RECORD_BYTES, None)
        .map_err(Error::other)?;
    let mut groups = (0..).map(|number| format!("queue-{number}"));
    let mut drain = |members| drain(broker, &groups.next().expect("numbers do not end"), members);
    let warm = Instant::now() + contestant.warm_up();
    while Instant::now() < warm {
        drain(10)?;
    }
    let mut figures = Vec::new();
    for members in [1, 50] {
        let rounds = (0..ROUNDS).map(|_| drain(members));
        let (rates, costs): (Vec<_>, Vec<_>) = rounds.collect::<Result<_>>()?;
        let name = |what: &str| format!("share group of {members}: {what}");
        figures.push((name("accepted records/s"), median(&rates)));
        figures.push((name("broker CPU per 1,000 records, µs"), median(&costs)));
    }
    Ok(figures)
}

/// Lets a new group accept all records. Returns their number per second, and the broker's CPU time in
/// µs for a thousand of them.
fn drain(broker: &Cluster, group: &str, members: usize) -> Result<(f64, f64)> {
    let topic = subscribe(broker, group)?;
    let accepted = AtomicI64::new(0);
    let cpu_time = || machine::cpu_time(broker.pid()).map_err(Error::other);
    let address = broker.address();
    let before = cpu_time()?;
    let begun = Instant::now();
    let ends = std::thread::scope(|scope| {
        let address = &address;
        let topic = &topic;
        let accepted = &accepted;
        let running = (0..members)
            .map(|member| scope.spawn(move || accept(address, (group, member), topic, accepted)));
        let running: Vec<_> = running.collect();
        running
            .into_iter()
            .map(|thread| thread.join().expect("members do not panic"))
            .collect::<Result<Vec<_>>>()
    })?;
    let took = ends.into_iter().min().unwrap_or(begun) - begun;
    let cpu = (cpu_time()? - before).as_secs_f64() * 1e9 / RECORDS as f64;
    Ok((RECORDS as f64 / took.as_secs_f64(), cpu))
}

/// Creates a group that begins at the first record, and returns all of its partitions.
fn subscribe(broker: &Cluster, group: &str) -> Result<FetchTopic> {
    let mut connection = coordinator(broker)?;
    let earliest = AlterableConfig::default()
        .with_name(text("share.auto.offset.reset"))
        .with_value(Some(text("earliest")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(GROUP_RESOURCE)
        .with_resource_name(text(group))
        .with_configs(vec![earliest]);
    connection.call(
        1,
        &IncrementalAlterConfigsRequest::default().with_resources(vec![resource]),
    )?;
    let mut request = ShareGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_member_id(text("member-0"))
        .with_subscribed_topic_names(Some(vec![TopicName(text(TOPIC))]));
    let end = Instant::now() + PATIENCE;
    while Instant::now() < end {
        let response = connection.call(1, &request)?;
        match response.error_code {
            0 => request.member_epoch = response.member_epoch,
            code if NOT_READY.contains(&code) => {}
            code => return Err(Error::other(format!("a heartbeat has error {code}"))),
        }
        let mut topics = response
            .assignment
            .into_iter()
            .flat_map(|assignment| assignment.topic_partitions);
        if let Some(topic) = topics.find(|topic| topic.partitions.len() == PARTITIONS as usize) {
            let partitions = topic
                .partitions
                .iter()
                .map(|index| FetchPartition::default().with_partition_index(*index));
            return Ok(FetchTopic::default()
                .with_topic_id(topic.topic_id)
                .with_partitions(partitions.collect()));
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err(Error::other("the share group has not got its partitions"))
}

/// Fetches and accepts records until all members together have accepted all. Returns when that was.
fn accept(
    address: &str,
    (group, member): (&str, usize),
    topic: &FetchTopic,
    accepted: &AtomicI64,
) -> Result<Instant> {
    let mut connection = Connection::open(address)?;
    let mut request = ShareFetchRequest::default()
        .with_group_id(Some(GroupId(text(group))))
        .with_member_id(Some(text(&format!("member-{member}"))))
        .with_max_wait_ms(20)
        .with_min_bytes(1)
        .with_max_bytes(50 << 20)
        .with_max_records(500)
        .with_batch_size(500)
        .with_topics(vec![topic.clone()]);
    let end = Instant::now() + PATIENCE;
    let mut held = 0;
    while accepted.load(Ordering::Relaxed) < RECORDS {
        let response = connection.call(1, &request)?;
        let partitions: Vec<_> = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions)
            .collect();
        if response.error_code != 0
            || partitions
                .iter()
                .any(|partition| partition.acknowledge_error_code != 0)
            || Instant::now() > end
        {
            return Err(Error::other(format!(
                "the records were not accepted: error {}",
                response.error_code
            )));
        }
        accepted.fetch_add(std::mem::take(&mut held), Ordering::Relaxed);
        let acknowledged = partitions
            .iter()
            .filter(|partition| !partition.acquired_records.is_empty())
            .map(|partition| {
                let batches = partition.acquired_records.iter().map(|acquired| {
                    held += acquired.last_offset - acquired.first_offset + 1;
                    AcknowledgementBatch::default()
                        .with_first_offset(acquired.first_offset)
                        .with_last_offset(acquired.last_offset)
                        .with_acknowledge_types(vec![ACCEPT])
                });
                FetchPartition::default()
                    .with_partition_index(partition.partition_index)
                    .with_acknowledgement_batches(batches.collect())
            });
        request.topics[0].partitions = acknowledged.collect();
        request.share_session_epoch += 1;
    }
    Ok(Instant::now())
}
