//! Logs of several segments: compaction, DeleteRecords, and lookups of offsets.

use klamm_protocol::ApiKey;
use serde_json::{Value, json};

use crate::comparison::cluster::{LATEST, Topic};
use crate::comparison::consumer::{EARLIEST, Position, UNLIMITED};
use crate::comparison::producer::{Kind, Producer};
use crate::comparison::records::{Batches, Contents, records_of};
use crate::comparison::request::{Request, elements, number};
use crate::comparison::session::{Result, Session};

/// Segments of about five batches.
pub(super) const SMALL_SEGMENTS: &str = "internal.segment.bytes=1024";
/// The size of a value whose batch shares a segment with no other.
const WHOLE_SEGMENT: usize = 930;

/// The special timestamps of ListOffsets, each with its first version.
const SPECIAL_TIMES: [(i64, i16); 6] = [
    (LATEST, 1),
    (EARLIEST, 1),
    (-3, 7),
    (-4, 8),
    (-5, 9),
    (-6, 11),
];

/// Producers overwrite and delete a few keys, and consumers read what compaction has left.
pub(super) fn compaction(s: &mut Session) -> Result {
    let keeps_tombstones = s.one_in(2);
    let tombstones = format!(
        "delete.retention.ms={}",
        i64::from(keeps_tombstones) * 86_400_000
    );
    let settings = [
        "cleanup.policy=compact",
        "min.cleanable.dirty.ratio=0",
        "flush.ms=50",
    ];
    let topic = s.create_topic(
        "a",
        &[&settings[..], &[SMALL_SEGMENTS, &tombstones]].concat(),
    )?;
    let mut producers = Vec::new();
    for kind in &[Kind::Idempotent, Kind::Protocol1, Kind::Protocol2][..s.seed as usize % 4] {
        let alias = format!("producer-{}", producers.len());
        producers.push(Producer::start(s, *kind, &alias, &topic)?);
    }
    for nth in 0..24 {
        let mut contents = s.compressed_contents();
        match s.between(0..=7) {
            0 => contents.records[0].value = None,
            1 => contents.records[0].key = Some(format!("once-{nth}")),
            _ => {}
        }
        // They stop early, so that their last batches are overwritten.
        let place = s.between(0..=3) as usize;
        let Some(producer) = producers.get_mut(place).filter(|_| nth < 16) else {
            s.call(topic.produce(&[(0, contents.plain())]))?;
            continue;
        };
        let mut write = producer.append(&topic, 0, &contents);
        if producer.kind != Kind::Idempotent && s.one_in(2) {
            write.push(producer.end(s.one_in(2)));
        }
        producer.send(s, write)?;
    }
    for producer in producers
        .iter_mut()
        .filter(|producer| producer.kind != Kind::Idempotent)
    {
        let end = producer.end(s.one_in(2));
        producer.send(s, vec![end])?;
    }
    // The first compaction of a tombstone only starts its time.
    compact(s, &topic)?;
    let end = compact(s, &topic)?;
    for bytes_max in [1, 200, UNLIMITED] {
        for offset in [0, s.between(0..=end)] {
            let position = Position {
                bytes_max,
                ..Position::at(0, offset)
            };
            let is_committed = s.one_in(2);
            s.consume(&topic, position, is_committed)?;
        }
    }
    let times = [EARLIEST, LATEST, s.aliases.base_time + s.between(0..=1000)];
    let mut lookups = times.map(|time| topic.list_offsets(0, time)).to_vec();
    // A lookup by time also finds markers. Which expired markers are left depends on how often the
    // cleaner has run.
    if !keeps_tombstones
        && producers
            .iter()
            .any(|producer| producer.kind != Kind::Idempotent)
    {
        lookups.pop();
    }
    s.send(lookups)?;
    // Producers continue although their records are gone.
    for producer in &mut producers {
        let write = producer.append(&topic, 0, &s.contents());
        producer.send(s, write)?;
    }
    Ok(())
}

/// Waits until all records so far are compacted. Returns an offset after them.
///
/// The last closed segment gets a record that its neighbour overwrites. Segments are replaced from
/// the oldest to the newest, so the compaction is complete when this record is gone.
fn compact(s: &mut Session, topic: &Topic) -> Result<i64> {
    let mut twice = Contents::of(vec![s.draft(5), s.draft(5)]);
    let mut closing = Contents::of(vec![s.draft(WHOLE_SEGMENT)]);
    for record in twice.records.iter_mut().chain(&mut closing.records) {
        record.key = Some("last".to_owned());
    }
    let write = [twice, closing].map(|contents| topic.produce(&[(0, contents.plain())]));
    let offset = number(&s.send(write.to_vec())?[0], "baseOffset");
    let is_gone = |response: &Value| {
        let batches = elements(response, "partitions").iter();
        let batches = batches.flat_map(|partition| Batches::of(partition).whole);
        let first = batches.flat_map(|batch| records_of(&batch)).next();
        first.is_some_and(|record| record.offset.get() > offset)
    };
    s.poll(&topic.fetch(&[Position::at(0, offset)]), is_gone)?;
    Ok(offset)
}

/// DeleteRecords inside batches, at the ends of the log and inside open transactions, while
/// producers continue.
pub(super) fn delete_records(s: &mut Session) -> Result {
    let topic = s.create_topic("a", &[SMALL_SEGMENTS])?;
    let kind = s.pick(&[Kind::Protocol1, Kind::Protocol2]);
    let mut idempotent = Producer::start(s, Kind::Idempotent, "idempotent", &topic)?;
    let mut transactional = Producer::start(s, kind, "transactional", &topic)?;
    let mut start = 0;
    let mut end = 0;
    for _ in 0..8 {
        let producer = match s.one_in(2) {
            true => &mut idempotent,
            false => &mut transactional,
        };
        let mut write = Vec::new();
        for _ in 0..s.between(1..=4) {
            write.extend(producer.append(&topic, 0, &s.contents()));
        }
        let retry = write.last().cloned();
        let inside = s.between(start..=end + 1);
        write.push(topic.delete_records(0, s.pick(&[inside, inside, inside, LATEST, 0, 999])));
        write.extend(retry.filter(|_| s.one_in(2)));
        producer.send(s, write)?;
        if s.one_in(3) {
            let end = transactional.end(s.one_in(2));
            transactional.send(s, vec![end])?;
        }
        let ends = s.send(
            [EARLIEST, LATEST]
                .map(|timestamp| topic.list_offsets(0, timestamp))
                .to_vec(),
        )?;
        start = number(&ends[0], "offset");
        end = number(&ends[1], "offset");
        let time = s.aliases.base_time + s.between(0..=1000);
        let reads = vec![
            topic.fetch(&[Position::at(0, start - 1)]),
            topic.list_offsets(0, LATEST).committed(true),
            topic.list_offsets(0, time).committed(s.one_in(2)),
            topic.describe_producers(),
        ];
        s.send(reads)?;
        let is_committed = s.one_in(2);
        s.consume(&topic, Position::at(0, start), is_committed)?;
    }
    s.send(vec![
        topic.delete_records(7, 0),
        topic.delete_records(1, -2),
    ])?;
    s.consume_all(&topic)
}

/// Offsets for times that are not in order, and for leader epochs.
pub(super) fn offset_lookups(s: &mut Session) -> Result {
    let interval = format!("index.interval.bytes={}", s.pick(&[1, 300, 4096]));
    let topic = s.create_topic("a", &[SMALL_SEGMENTS, &interval])?;
    let special = |(time, version): (i64, i16)| topic.list_offsets(0, time).since(version);
    s.note(
        "FirstLeaderEpoch",
        Value::Null,
        json!({"epoch": topic.leader_epoch}),
    );
    s.send(SPECIAL_TIMES.map(special).to_vec())?;
    s.call(end_of_epoch(&topic, 0))?;
    for round in 0..8 {
        let mut write = Vec::new();
        for _ in 0..s.between(1..=3) {
            write.push(topic.produce(&[(0, s.compressed_contents().plain())]));
        }
        if round == 5 {
            write.push(topic.delete_records(0, s.between(1..=6)));
        }
        for _ in 0..4 {
            let time = s.aliases.base_time + 5 * s.between(-1..=200);
            let special = special(s.pick(&SPECIAL_TIMES));
            write.push(s.pick(&[topic.list_offsets(0, time), special]));
        }
        s.send(write)?;
    }
    let mut write = SPECIAL_TIMES.map(special).to_vec();
    write.extend([topic.list_offsets(0, 0), topic.list_offsets(7, LATEST)]);
    for later in [0, 1] {
        let epoch = topic.leader_epoch + later;
        let mut list = topic.list_offsets(0, LATEST).since(4);
        list.body["topics"][0]["partitions"][0]["currentLeaderEpoch"] = epoch.into();
        write.extend([list, end_of_epoch(&topic, later)]);
        for field in ["currentLeaderEpoch", "lastFetchedEpoch"] {
            let offset = s.pick(&[8, 999]);
            let mut fetch = topic.fetch(&[Position::at(0, offset)]).since(12);
            fetch.body["topics"][0]["partitions"][0][field] = epoch.into();
            write.push(fetch);
        }
    }
    s.send(write).map(drop)
}

/// Asks where the current leader epoch, or a later one, ends in partition 0.
fn end_of_epoch(topic: &Topic, later: i64) -> Request {
    let partitions = [json!({"partition": 0, "leaderEpoch": topic.leader_epoch + later})];
    let body =
        json!({"replicaId": -1, "topics": [{"topic": topic.name, "partitions": partitions}]});
    topic.request(ApiKey::OffsetForLeaderEpoch, body)
}
