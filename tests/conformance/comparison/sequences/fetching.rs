//! The byte limits of fetches, the reasons for which they wait, and their sessions.

use serde_json::json;

use super::logs::SMALL_SEGMENTS;
use crate::comparison::cluster::{LATEST, PARTITIONS, Topic};
use crate::comparison::consumer::{Position, UNLIMITED};
use crate::comparison::producer::{Kind, Producer};
use crate::comparison::records::Contents;
use crate::comparison::request::{Request, number};
use crate::comparison::session::{LONG_WAIT_MS, Result, SHORT_WAIT_MS, Session};

/// The first version of Fetch with sessions.
const SESSIONS_FROM: i16 = 7;
/// The first version of Fetch that names topics by id. A session cannot change between the two.
const TOPIC_IDS_FROM: i16 = 13;

/// The base offset and size of a batch in the log.
type StoredBatch = (i64, i64);

/// Fills a partition, several batches in a write.
fn fill(
    s: &mut Session,
    topic: &Topic,
    partition: i64,
    contents: &[Contents],
) -> Result<Vec<StoredBatch>> {
    let mut stored = Vec::new();
    for contents in contents.chunks(4) {
        let batches: Vec<_> = contents.iter().map(Contents::plain).collect();
        let write = batches
            .iter()
            .map(|batch| topic.produce(&[(partition, batch.clone())]));
        let responses = s.send(write.collect())?;
        let offsets = responses
            .iter()
            .map(|response| number(response, "baseOffset"));
        stored.extend(offsets.zip(batches.iter().map(|batch| batch.size_bytes() as i64)));
    }
    Ok(stored)
}

/// The size of the first few of these batches, or a byte more or less.
fn near_batch_end(s: &mut Session, batches: &[StoredBatch]) -> i64 {
    let count = s.between(1..=6) as usize;
    let size: i64 = batches.iter().take(count).map(|(_, size)| size).sum();
    size + s.pick(&[-1, 0, 0, 1])
}

/// Fetches whose minimum and limits are at the ends of batches and segments.
pub(super) fn limits(s: &mut Session) -> Result {
    let topic = s.create_topic("a", &[SMALL_SEGMENTS])?;
    let contents: Vec<_> = (0..14).map(|_| s.contents()).collect();
    let stored = fill(s, &topic, 0, &contents)?;
    for _ in 0..14 {
        let rest = &stored[s.place(&stored)..];
        let limit = near_batch_end(s, rest);
        let position = Position {
            bytes_max: s.pick(&[limit, limit, 1, UNLIMITED]),
            ..Position::at(0, rest[0].0 + s.between(0..=1))
        };
        let other = near_batch_end(s, rest);
        let bytes_min = s.pick(&[1, limit, limit, other, UNLIMITED]);
        let fetch = topic.fetch(&[position]).waiting(bytes_min, SHORT_WAIT_MS);
        let fetch = fetch.with("maxBytes", s.pick(&[limit, UNLIMITED, UNLIMITED]));
        let fetch = fetch.committed(s.one_in(3));
        s.call(fetch)?;
    }
    let end = number(&s.call(topic.list_offsets(0, LATEST))?, "offset");
    let outside = [
        Position::at(0, end + 1),
        Position::at(0, -1),
        Position::at(7, 0),
    ];
    let fetches = outside.map(|position| {
        topic
            .fetch(&[Position::at(1, 0), position])
            .waiting(1, SHORT_WAIT_MS)
    });
    s.send(fetches.to_vec())?;
    shared_limit(s)
}

/// Two partitions share the limit of a response. All batches have the same size, and all limits are
/// multiples of it, because the part of a batch that Kafka sends would count against the limit.
fn shared_limit(s: &mut Session) -> Result {
    let topic = s.create_topic("b", &[])?;
    let contents: Vec<_> = (0..4).map(|_| Contents::of(vec![s.draft(50)])).collect();
    let size = fill(s, &topic, 0, &contents)?[0].1;
    fill(s, &topic, 1, &contents)?;
    for _ in 0..6 {
        let positions = s.pick(&[[0, 1], [1, 0]]).map(|partition| Position {
            bytes_max: size * s.between(0..=4),
            ..Position::at(partition, s.between(0..=4))
        });
        let fetch = topic
            .fetch(&positions)
            .waiting(size * s.between(0..=3), SHORT_WAIT_MS);
        let fetch = fetch.with("maxBytes", size * s.between(0..=6));
        s.call(fetch)?;
    }
    Ok(())
}

/// Fetches that wait until records, a marker or the end of their time come.
pub(super) fn waiting(s: &mut Session) -> Result {
    let topic = s.create_topic("a", &[])?;
    let kind = s.pick(&[Kind::Protocol1, Kind::Protocol2]);
    let mut producer = Producer::start(s, kind, "producer", &topic)?;

    let batches = [(); 3].map(|()| s.contents().plain());
    let size: usize = batches.iter().map(|batch| batch.size_bytes()).sum();
    let fetch = topic.fetch(&PARTITIONS.map(|partition| Position::at(partition, 0)));
    let pending = s.begin("consumer", vec![fetch.waiting(size as i64, LONG_WAIT_MS)])?;
    for batch in batches {
        let partition = s.pick(&PARTITIONS);
        s.call(topic.produce(&[(partition, batch)]))?;
    }
    s.finish(pending)?;

    let end = number(&s.call(topic.list_offsets(0, LATEST))?, "offset");
    let fetch = topic.fetch(&[Position::at(0, end)]).committed(true);
    let write = producer.append(&topic, 0, &Contents::of(vec![s.draft(500)]));
    producer.send(s, write)?;
    s.call(fetch.clone().waiting(1, SHORT_WAIT_MS))?;
    // The marker is smaller than the minimum, but the transaction is not.
    let pending = s.begin("consumer", vec![fetch.waiting(500, LONG_WAIT_MS)])?;
    let end = producer.end(s.one_in(2));
    producer.send(s, vec![end])?;
    s.finish(pending)?;

    // A client with one connection for everything.
    let end = number(&s.call(topic.list_offsets(1, LATEST))?, "offset");
    let fetch = topic
        .fetch(&[Position::at(1, end)])
        .waiting(1, SHORT_WAIT_MS);
    let produce = topic.produce(&[(1, s.contents().plain())]);
    s.send(vec![fetch.clone(), produce.clone(), produce, fetch])?;
    Ok(())
}

/// A consumer with a fetch session (KIP-227), whose responses only have partitions with changes.
pub(super) fn sessions(s: &mut Session) -> Result {
    let topic = s.create_topic("a", &[])?;
    let has_ids = s.one_in(2);
    let fetch = |positions: &[Position], id: i64, epoch: i64| -> Request {
        let mut request = topic
            .fetch(positions)
            .with("sessionId", id)
            .with("sessionEpoch", epoch);
        if positions.is_empty() {
            request = request.with("topics", json!([]));
        }
        match has_ids {
            true => request.since(TOPIC_IDS_FROM),
            false => request.since(SESSIONS_FROM).until(TOPIC_IDS_FROM - 1),
        }
    };
    let positions = PARTITIONS.map(|partition| Position::at(partition, 0));
    let id = number(&s.call(fetch(&positions, 0, 0))?, "sessionId");
    let mut ends = [0, 0];
    for epoch in 1..=14 {
        let partition = s.pick(&PARTITIONS);
        let end = &mut ends[partition as usize];
        let mut request = fetch(&[], id, epoch);
        match s.between(0..=7) {
            0..=2 => {
                let contents = s.contents();
                *end += contents.records.len() as i64;
                s.call(topic.produce(&[(partition, contents.plain())]))?;
            }
            3 | 4 => request = fetch(&[Position::at(partition, *end)], id, epoch),
            5 => {
                let topics =
                    json!([{"topic": topic.name, "topicId": topic.id, "partitions": [partition]}]);
                request = request.with("forgottenTopicsData", topics);
            }
            6 => drop(s.call(topic.delete_records(partition, *end))?),
            _ => drop(s.call(fetch(&[], id, epoch + 1))?),
        }
        s.call(request)?;
    }
    s.send(vec![fetch(&positions, id, -1), fetch(&[], id, 15)])?;
    Ok(())
}
