//! A member of a share group (KIP-932). It accepts and releases records, loses its sessions, and dies.
//! A record whose acceptance was confirmed is never delivered again.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic,
};
use kafka_protocol::messages::share_fetch_response::AcquiredRecords;
use kafka_protocol::messages::{GroupId, ShareFetchRequest, ShareGroupHeartbeatRequest};
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_model::RecordBatch;
use klamm_protocol::messages::Uuid;
use klamm_simulation::history::event::Partition;
use tokio::time::sleep;

use super::super::rules::DATA;
use super::{Client, text, topic_name};

const GROUP: &str = "sharers";
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;

/// When the acceptance of each record was confirmed, by its partition and its offset.
pub(super) type Acceptances = BTreeMap<(i32, i64), u64>;

/// Runs one member after the other until the clients end. Each reads one partition.
pub(in super::super) async fn run(mut client: Client) {
    for life in 0.. {
        if client.is_ending() {
            break;
        }
        let id = format!("{} {life}", client.name);
        live(&mut client, &id).await;
        // Ends the session, or leaves its records locked.
        if client.world.one_in(2) {
            client.connections.clear();
        }
        client.back_off().await;
    }
}

async fn live(client: &mut Client, id: &str) -> Option<()> {
    let world = client.world.clone();
    let (topic_id, index) = join(client, id).await?;
    let leader = client.leader(&Partition::new(DATA, index)).await?.place;
    let mut held: Vec<AcquiredRecords> = Vec::new();
    for epoch in 0..world.below(30) as i32 {
        let verdict = if world.one_in(5) { RELEASE } else { ACCEPT };
        let request = fetch((id, epoch), (topic_id, index), &held, verdict)
            .with_max_records(world.any_of(&[1, 500]));
        let begun_us = world.now_us();
        let mut response = client
            .call(leader, 1, &request)
            .await
            .filter(|response| response.error_code == 0)?;
        let found = response
            .responses
            .pop()
            .and_then(|mut topic| topic.partitions.pop());
        let found = found.unwrap_or_default();
        let accepted = &world.clients.accepted;
        if verdict == ACCEPT && found.acknowledge_error_code == 0 {
            for offset in held
                .iter()
                .flat_map(|range| range.first_offset..=range.last_offset)
            {
                accepted
                    .borrow_mut()
                    .entry((index, offset))
                    .or_insert(world.now_us());
                world.count("records accepted by share groups");
            }
        }
        (found.error_code == 0).then_some(())?;
        held = found.acquired_records;
        let mut bytes = found.records.unwrap_or_default();
        let mut present = BTreeSet::new();
        while !bytes.is_empty() {
            let batch = RecordBatch::parse(&mut bytes).expect("a whole batch");
            assert!(!batch.header().is_control(), "markers are not delivered");
            present.extend(batch.base_offset().get()..batch.next_offset().get());
        }
        for offset in held
            .iter()
            .flat_map(|range| range.first_offset..=range.last_offset)
        {
            assert!(
                present.contains(&offset),
                "an acquired record is in the response"
            );
            let is_repeated = accepted
                .borrow()
                .get(&(index, offset))
                .is_some_and(|at| *at < begun_us);
            assert!(
                !is_repeated || world.rules.loses_majority || world.rules.sabotage.is_some(),
                "{index}@{offset} was accepted"
            );
        }
        sleep(world.millis(1, 300)).await;
    }
    Some(())
}

/// Joins the group, and chooses one of the assigned partitions.
async fn join(client: &mut Client, id: &str) -> Option<(Uuid, i32)> {
    let request = ShareGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text(GROUP)))
        .with_member_id(text(id))
        .with_subscribed_topic_names(Some(vec![topic_name(DATA)]));
    let coordinator = client.coordinator(OFFSETS_TOPIC).await?;
    let topic = client
        .call(coordinator, 1, &request)
        .await?
        .assignment?
        .topic_partitions
        .pop()?;
    Some((topic.topic_id, client.world.any_of(&topic.partitions)))
}

fn fetch(
    (id, epoch): (&str, i32),
    (topic_id, index): (Uuid, i32),
    held: &[AcquiredRecords],
    verdict: i8,
) -> ShareFetchRequest {
    let batches = held.iter().map(|range| {
        AcknowledgementBatch::default()
            .with_first_offset(range.first_offset)
            .with_last_offset(range.last_offset)
            .with_acknowledge_types(vec![verdict])
    });
    let partition = FetchPartition::default()
        .with_partition_index(index)
        .with_acknowledgement_batches(batches.collect());
    ShareFetchRequest::default()
        .with_group_id(Some(GroupId(text(GROUP))))
        .with_member_id(Some(text(id)))
        .with_share_session_epoch(epoch)
        .with_max_wait_ms(100)
        .with_topics(vec![
            FetchTopic::default()
                .with_topic_id(topic_id)
                .with_partitions(vec![partition]),
        ])
}
