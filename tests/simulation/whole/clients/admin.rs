//! A client that creates the topics, and then reassigns partitions to other brokers.

use std::rc::Rc;
use std::time::Duration;

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, CreateTopicsRequest, DeleteTopicsRequest,
    FindCoordinatorRequest, IncrementalAlterConfigsRequest, MetadataRequest,
};
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_protocol::ErrorCode;
use tokio::time::sleep;

use super::super::rules::{DATA, PARTITIONS, broker_id, place_of};
use super::super::world::World;
use super::{CALL_TIMEOUT, Client, error, text, topic_name};

/// A topic without records, which gives a planner more to choose from.
const IDLE: (&str, i32) = ("idle", 3);

pub(in super::super) async fn run(mut client: Client) {
    let world = client.world.clone();
    let mut topics = vec![(DATA, PARTITIONS)];
    topics.extend(world.rules.is_operated.then_some(IDLE));
    for topic in &topics {
        create(&mut client, *topic).await;
    }
    for (key_type, topic) in [(0, OFFSETS_TOPIC), (1, TRANSACTIONS_TOPIC)] {
        let find = FindCoordinatorRequest::default()
            .with_key(text("any"))
            .with_key_type(key_type);
        while client
            .call_any(3, &find)
            .await
            .is_none_or(|found| found.error_code != 0)
        {
            client.back_off().await;
        }
        topics.push((topic, 1));
    }
    // The planner does not balance topics that a client has reassigned.
    let moves = if world.rules.is_operated {
        world.one_in(3)
    } else {
        world.hosts.len() > 3 || world.one_in(2)
    };
    let pause_ms = 1_000 + world.below(4_000);
    while moves && !world.clients.keeps_replicas.get() && !client.is_ending() {
        if let Some(request) = reassignment(&world, world.any_of(&topics)) {
            client.call_any(0, &request).await;
        }
        sleep(world.millis(0, 2 * pause_ms)).await;
    }
}

/// Has `clients` ask one broker other than the controller whether a topic could be created, all at
/// once. Returns the time until the last response.
pub(in super::super) async fn validate_topics(world: &Rc<World>, clients: usize) -> Duration {
    let mut clients: Vec<_> = (0..clients).map(|_| Client::new(world, "asker")).collect();
    let metadata = clients[0].call_any(9, &MetadataRequest::default()).await;
    let controller = metadata.expect("the broker runs").controller_id;
    let place = (place_of(klamm_model::BrokerId(controller.0)) + 1) % 3;
    let request = creation(("new", 1)).with_validate_only(true);
    let begun = world.elapsed();
    for client in &mut clients {
        client.send(place, 5, &request);
    }
    for client in &mut clients {
        let response = client.receive::<CreateTopicsRequest>(place, 5, CALL_TIMEOUT);
        assert_eq!(response.await.expect("in time").topics[0].error_code, 0);
    }
    world.elapsed() - begun
}

/// Starts to move a partition to these brokers.
pub(in super::super) async fn reassign(world: &Rc<World>, partition: (&str, i32), to: &[usize]) {
    let brokers = to.iter().map(|place| BrokerId(broker_id(*place).0));
    let request = moving(partition, Some(brokers.collect()));
    let response = Client::new(world, "mover").call_any(0, &request).await;
    let response = response.expect("the broker runs");
    assert_eq!(response.responses[0].partitions[0].error_code, 0);
}

/// Changes a setting of a topic.
pub(in super::super) async fn configure(
    world: &Rc<World>,
    topic: &str,
    name: &str,
    value: impl ToString,
) {
    let error_code = try_to_configure(world, topic, name, &value.to_string()).await;
    assert_eq!(error_code, Some(0), "{name}");
}

/// Asks any broker to change a setting of a topic. Returns the error code, if there is a response.
pub(in super::super) async fn try_to_configure(
    world: &Rc<World>,
    topic: &str,
    name: &str,
    value: &str,
) -> Option<i16> {
    try_to_configure_all(world, topic, &[(name, value)]).await
}

/// Like [`try_to_configure`], for several settings. Either all of them change, or none.
pub(in super::super) async fn try_to_configure_all(
    world: &Rc<World>,
    topic: &str,
    settings: &[(&str, &str)],
) -> Option<i16> {
    const TOPIC: i8 = 2;
    let settings = settings.iter().map(|(name, value)| {
        AlterableConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic))
        .with_configs(settings.collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let response = Client::new(world, "setter").call_any(1, &request).await;
    Some(response?.responses[0].error_code)
}

fn creation((name, partitions): (&str, i32)) -> CreateTopicsRequest {
    let topic = CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(partitions)
        .with_replication_factor(3);
    CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(1_000)
}

/// Creates a topic with three replicas, as soon as there are three brokers.
pub(in super::super) async fn create(client: &mut Client, topic: (&str, i32)) {
    let mut request = creation(topic);
    if client.world.rules.is_archived && topic.0 == DATA {
        request.topics[0].configs.push(archiving());
    }
    create_with(client, &request).await;
}

/// Like [`create`], for an archived topic with one partition.
pub(in super::super) async fn create_archived(client: &mut Client, name: &str) {
    let mut request = creation((name, 1));
    request.topics[0].configs.push(archiving());
    create_with(client, &request).await;
}

fn archiving() -> CreatableTopicConfig {
    CreatableTopicConfig::default()
        .with_name(text("remote.storage.enable"))
        .with_value(Some(text("true")))
}

async fn create_with(client: &mut Client, request: &CreateTopicsRequest) {
    loop {
        let response = client.call_any(5, request).await;
        match response.map(|response| error(response.topics[0].error_code)) {
            Some(ErrorCode::None | ErrorCode::TopicAlreadyExists) => return,
            _ => client.back_off().await,
        }
    }
}

/// Moves a partition to three random brokers, or cancels its move.
fn reassignment(
    world: &World,
    (name, partitions): (&str, i32),
) -> Option<AlterPartitionReassignmentsRequest> {
    let mut brokers = world.in_use();
    let mut draw = || {
        let at = world.random().place(&brokers);
        (at < brokers.len()).then(|| BrokerId(broker_id(brokers.remove(at)).0))
    };
    let replicas = vec![draw()?, draw()?, draw()?];
    let index = world.below(partitions as u64) as i32;
    let replicas = (!world.one_in(5)).then_some(replicas);
    world.note(format!("admin: reassigns {name}-{index} to {replicas:?}"));
    Some(moving((name, index), replicas))
}

fn moving(
    (name, index): (&str, i32),
    replicas: Option<Vec<BrokerId>>,
) -> AlterPartitionReassignmentsRequest {
    let partition = ReassignablePartition::default()
        .with_partition_index(index)
        .with_replicas(replicas);
    let topic = ReassignableTopic::default()
        .with_name(topic_name(name))
        .with_partitions(vec![partition]);
    AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])
}

/// Creates a topic with one partition and one replica.
pub(in super::super) async fn create_single(client: &mut Client, name: &str) {
    let mut request = creation((name, 1));
    request.topics[0].replication_factor = 1;
    create_with(client, &request).await;
}

pub(in super::super) async fn delete(client: &mut Client, name: &str) {
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(name)]);
    let response = client.call_any(5, &request).await;
    assert_eq!(
        response.expect("the broker runs").responses[0].error_code,
        0
    );
}
