//! Creates, changes and deletes topics.

use std::time::Duration;

use rdkafka::admin::{
    AdminClient, AdminOptions, AlterConfig, NewTopic, ResourceSpecifier, TopicReplication,
};
use rdkafka::client::DefaultClientContext;
use rdkafka::error::{KafkaResult, RDKafkaErrorCode};

use crate::cluster::Brokers;

const PATIENCE: Duration = Duration::from_secs(60);

type Settings<'a> = &'a [(&'a str, &'a str)];

/// Creates a topic with a replica on every broker.
pub(crate) fn create_topic(
    brokers: &dyn Brokers,
    name: &str,
    partitions: i32,
    settings: Settings<'_>,
) -> Result<(), String> {
    let replicas = i32::try_from(brokers.pids().len()).expect("a handful of brokers");
    create_topic_with(brokers, name, partitions, replicas, settings)
}

/// Creates a topic with this number of replicas.
pub(crate) fn create_topic_with(
    brokers: &dyn Brokers,
    name: &str,
    partitions: i32,
    replicas: i32,
    settings: Settings<'_>,
) -> Result<(), String> {
    let mut topic = NewTopic::new(name, partitions, TopicReplication::Fixed(replicas));
    for (key, value) in settings {
        topic = topic.set(key, value);
    }
    create(brokers, &topic)
}

/// Creates a topic whose partitions are on these brokers. The first of each is the preferred leader.
pub(crate) fn create_topic_on(
    brokers: &dyn Brokers,
    name: &str,
    replicas: &[Vec<i32>],
) -> Result<(), String> {
    let replicas: Vec<_> = replicas.iter().map(Vec::as_slice).collect();
    let partitions = i32::try_from(replicas.len()).expect("a few partitions");
    let topic = NewTopic::new(name, partitions, TopicReplication::Variable(&replicas));
    create(brokers, &topic)
}

fn create(brokers: &dyn Brokers, topic: &NewTopic<'_>) -> Result<(), String> {
    let admin = admin(brokers)?;
    let created = block_on(admin.create_topics([topic], &options()));
    all_done(topic.name, created)
}

pub(crate) fn delete_topic(brokers: &dyn Brokers, name: &str) -> Result<(), String> {
    let admin = admin(brokers)?;
    let deleted = block_on(admin.delete_topics(&[name], &options()));
    all_done(name, deleted)
}

/// Replaces all settings of a topic.
pub(crate) fn set_topic(
    brokers: &dyn Brokers,
    name: &str,
    settings: Settings<'_>,
) -> Result<(), String> {
    let mut change = AlterConfig::new(ResourceSpecifier::Topic(name));
    for (key, value) in settings {
        change = change.set(key, value);
    }
    let admin = admin(brokers)?;
    let changed = block_on(admin.alter_configs([&change], &options()));
    all_done(name, changed)
}

/// Gives a setting of all topics each of the values in turn, with one request for each value.
pub(crate) fn set_topics_in_turn(
    brokers: &dyn Brokers,
    names: &[String],
    key: &str,
    values: impl Iterator<Item = String>,
) -> Result<(), String> {
    let admin = admin(brokers)?;
    for value in values {
        let changes = names.iter().map(|name| ResourceSpecifier::Topic(name));
        let changes = changes.map(|topic| AlterConfig::new(topic).set(key, &value));
        let changes: Vec<_> = changes.collect();
        all_done(key, block_on(admin.alter_configs(&changes, &options())))?;
    }
    Ok(())
}

/// Returns an error if the request or any of its parts failed.
fn all_done<T, W>(
    topic: &str,
    answer: KafkaResult<Vec<Result<T, (W, RDKafkaErrorCode)>>>,
) -> Result<(), String> {
    for result in answer.map_err(|error| error.to_string())? {
        result.map_err(|(_, code)| format!("{topic}: {code}"))?;
    }
    Ok(())
}

/// Creating a thousand partitions on each of three brokers takes a while.
fn options() -> AdminOptions {
    AdminOptions::new()
        .request_timeout(Some(PATIENCE))
        .operation_timeout(Some(PATIENCE))
}

fn admin(brokers: &dyn Brokers) -> Result<AdminClient<DefaultClientContext>, String> {
    brokers.client().create().map_err(|error| error.to_string())
}

/// Polls a future of librdkafka, whose own thread does the work.
fn block_on<F: Future>(future: F) -> F::Output {
    let mut future = std::pin::pin!(future);
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    loop {
        if let std::task::Poll::Ready(output) = future.as_mut().poll(&mut context) {
            return output;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}
