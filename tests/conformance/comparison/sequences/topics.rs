//! A topic is deleted and created again while its clients continue.

use klamm_protocol::ApiKey;
use serde_json::{Value, json};

use crate::comparison::cluster::{LATEST, Topic};
use crate::comparison::consumer::Position;
use crate::comparison::producer::{Kind, Producer};
use crate::comparison::request::{Request, number};
use crate::comparison::session::{Result, Session};

/// Producers, a fetch session and committed offsets outlive their topic.
pub(super) fn recreated(s: &mut Session) -> Result {
    let old = s.create_topic("a", &[])?;
    let other = s.create_topic("b", &[])?;
    let group = s.group("group")?;
    let kind = [Kind::Protocol1, Kind::Protocol2][s.seed as usize % 2];
    let mut idempotent = Producer::start(s, Kind::Idempotent, "idempotent", &old)?;
    let mut transactional = Producer::start(s, kind, "transactional", &old)?;
    append(s, &mut idempotent, &old)?;
    append(s, &mut transactional, &old)?;
    append(s, &mut transactional, &other)?;
    s.send(vec![group.commit(&old, 0, 1), group.commit(&other, 0, 1)])?;
    let versions = [(7, 12), (13, i16::MAX)][s.seed as usize / 2 % 2];
    let in_session = |request: Request| request.since(versions.0).until(versions.1);
    let fetch = in_session(old.fetch(&[Position::at(0, 0)])).with("sessionEpoch", 0);
    let session = number(&s.call(fetch.clone())?, "sessionId");
    let next_fetch = fetch.with("sessionId", session).with("topics", json!([]));

    s.delete_topic(&old)?;
    let is_forgotten = |response: &Value| number(response, "committedOffset") == -1;
    let offsets = group.fetch_offsets(&old).version(9);
    s.poll(&offsets, is_forgotten)?;
    s.send(vec![offsets, group.fetch_all_offsets()])?;
    use_old_id(s, &old)?;
    s.send(vec![
        group.commit(&old, 0, 2),
        next_fetch.clone().with("sessionEpoch", 1),
    ])?;
    append(s, &mut idempotent, &old)?;
    if s.one_in(2) {
        let end = transactional.end(s.one_in(2));
        transactional.send(s, vec![end])?;
    }

    let new = s.create_topic("a", &[])?;
    use_old_id(s, &old)?;
    s.send(vec![
        next_fetch.with("sessionEpoch", 2),
        group.fetch_offsets(&new),
    ])?;
    s.send(vec![
        group.commit(&old, 1, 3).since(10),
        group.fetch_offsets(&new),
    ])?;
    // Producers continue with their sequences.
    append(s, &mut idempotent, &new)?;
    append(s, &mut transactional, &new)?;
    transactional.send(s, vec![transactional.end(true)])?;
    idempotent.bump_epoch();
    append(s, &mut idempotent, &new)?;
    // The name is taken, and a setting is from Kafka 3.
    s.call(create(&new, &new.name, json!([])))?;
    let removed = json!([{"name": "message.format.version", "value": "3.0"}]);
    s.call(create(&new, "with-removed-setting", removed).until(4))?;
    s.consume_all(&new)?;
    s.consume_all(&other)
}

/// Asks the leader of a topic whether it would create a topic with this name.
fn create(topic: &Topic, name: &str, configs: Value) -> Request {
    let topics =
        [json!({"name": name, "numPartitions": 1, "replicationFactor": 1, "configs": configs})];
    let body = json!({"topics": topics, "validateOnly": true});
    topic.request(ApiKey::CreateTopics, body)
}

fn append(s: &mut Session, producer: &mut Producer, topic: &Topic) -> Result {
    let mut write = producer.append(topic, 0, &s.contents());
    write.extend(producer.append(topic, 0, &s.contents()));
    producer.send(s, write).map(drop)
}

/// Requests of clients that have not noticed the deletion, by name and by id.
fn use_old_id(s: &mut Session, old: &Topic) -> Result {
    let produce = old.produce(&[(1, s.contents().plain())]);
    let fetch = old.fetch(&[Position::at(1, 5)]);
    let write = vec![
        produce.clone().until(12),
        produce.since(13),
        fetch.clone().until(12),
        fetch.since(13),
        old.list_offsets(1, LATEST),
        old.delete_records(1, 0),
    ];
    s.send(write).map(drop)
}
