//! Transactions in both protocols.

use super::producing::{SMALL_BATCHES, pipeline};
use crate::comparison::cluster::{CoordinatedId, LATEST, PARTITIONS, Topic};
use crate::comparison::consumer::Position;
use crate::comparison::producer::{Kind, Producer};
use crate::comparison::request::{Request, is_ok};
use crate::comparison::session::{Result, Session};

/// The first version of OffsetFetch in which a consumer can ask for stable offsets.
const STABLE_FROM: i16 = 7;

/// Two producers whose transactions overlap in two topics and a group, while consumers read.
pub(super) fn mixed(s: &mut Session, kind: Kind) -> Result {
    let topics = [
        s.create_topic("a", &[SMALL_BATCHES])?,
        s.create_topic("b", &[SMALL_BATCHES])?,
    ];
    let group = s.group("group")?;
    let mut producers = [
        Producer::start(s, kind, "first", &topics[0])?,
        Producer::start(s, kind, "second", &topics[0])?,
    ];
    for _ in 0..24 {
        let place = s.place(&producers);
        let producer = &mut producers[place];
        let topic = s.pick(&[&topics[0], &topics[0], &topics[1]]);
        let mut write = match s.between(0..=9) {
            0..=4 => pipeline(s, producer, topic),
            5 | 6 => commit_offset(s, producer, &group, &topics[0]),
            7 => {
                let partition = s.pick(&PARTITIONS);
                let offset = s.between(0..=99);
                vec![group.commit(&topics[0], partition, offset)]
            }
            // A batch for a partition that the client may not have added.
            8 => {
                let batch = producer.batch(topic, 1, &s.contents());
                vec![producer.produce(topic, &[(1, batch)])]
            }
            _ => Vec::new(),
        };
        if !write.is_empty() && s.one_in(3) {
            write.push(observe(s, producer, &group, topic));
        }
        let end = (write.is_empty() || s.one_in(3)).then(|| producer.end(!s.one_in(3)));
        write.extend(end.clone());
        producer.send(s, write)?;
        // The response was lost. The client repeats its request, or gives up and aborts.
        if let Some(end) = end.filter(|_| s.one_in(4)) {
            let commits = end.body["committed"] == true && s.one_in(2);
            producer.send(s, vec![end.with("committed", commits)])?;
        }
        let read = observe(s, producer, &group, &topics[0]);
        s.call(read)?;
    }
    for producer in &mut producers {
        producer.send(s, vec![producer.end(true)])?;
    }
    s.call(group.fetch_offsets(&topics[0]))?;
    topics.iter().try_for_each(|topic| s.consume_all(topic))
}

fn commit_offset(
    s: &mut Session,
    producer: &Producer,
    group: &CoordinatedId,
    topic: &Topic,
) -> Vec<Request> {
    let partition = s.pick(&PARTITIONS);
    let offset = s.between(100..=199);
    producer.commit_offset(group, topic.offset_to_commit(partition, offset, ""))
}

/// A request that shows the state of transactions.
fn observe(s: &mut Session, producer: &Producer, group: &CoordinatedId, topic: &Topic) -> Request {
    let partition = s.pick(&PARTITIONS);
    match s.between(0..=6) {
        0 => topic.fetch(&[Position::at(partition, 0)]).committed(true),
        1 => topic.list_offsets(partition, LATEST).committed(true),
        2 => {
            let time = s.aliases.base_time + s.between(900..=1000);
            topic.list_offsets(partition, time).committed(s.one_in(2))
        }
        3 => topic.describe_producers(),
        4 => producer.describe(),
        5 => group.fetch_offsets(topic),
        _ => {
            let request = group.fetch_offsets(topic).since(STABLE_FROM);
            request.with("requireStable", true)
        }
    }
}

/// A producer that begins each transaction as soon as it has the response to the last one's end,
/// while the markers are still being written.
pub(super) fn busy(s: &mut Session, kind: Kind) -> Result {
    let topics = [s.create_topic("a", &[])?, s.create_topic("b", &[])?];
    let mut producer = Producer::start(s, kind, "producer", &topics[0])?;
    for _ in 0..8 {
        for topic in &topics[..s.between(1..=2) as usize] {
            let partitions: Vec<_> = (0..s.between(2..=5)).map(|_| s.pick(&[0, 0, 1])).collect();
            // Clients send no batch before its partition is added.
            let adding = partitions.iter();
            let adding = adding.filter_map(|partition| producer.add_partition(topic, *partition));
            for request in adding.collect::<Vec<_>>() {
                producer.send_with_retries(s, vec![request])?;
            }
            let batches = partitions.iter();
            let write =
                batches.flat_map(|partition| producer.append(topic, *partition, &s.contents()));
            let write = write.collect();
            producer.send_with_retries(s, write)?;
        }
        let end = producer.end(!s.one_in(4));
        producer.send_with_retries(s, vec![end])?;
    }
    producer.await_state(s, |state| state.starts_with("Complete"))?;
    topics.iter().try_for_each(|topic| s.consume_all(topic))
}

/// A producer is replaced, or recovers from an error, during or between its transactions. Requests
/// from its old epoch arrive later.
pub(super) fn fencing(s: &mut Session, kind: Kind) -> Result {
    let topic = s.create_topic("a", &[])?;
    let group = s.group("group")?;
    let mut producer = Producer::start(s, kind, "producer", &topic)?;
    for _ in 0..4 {
        let mut write = producer.append(&topic, 0, &s.contents());
        if s.one_in(2) {
            write.extend(commit_offset(s, &producer, &group, &topic));
        }
        if s.one_in(3) {
            write.push(producer.end(s.one_in(2)));
        }
        producer.send(s, write)?;
        let mut zombie = producer.clone();
        let init = s.pick(&[producer.init(), producer.recover()]);
        producer.send_with_retries(s, vec![init])?;
        producer.await_state(s, |state| !state.starts_with("Prepare"))?;
        s.call(producer.describe())?;
        late_requests(s, &mut zombie, &group, &topic)?;
        if s.one_in(2) {
            zombie.send(s, vec![zombie.recover()])?;
        }
    }
    // A copy of a batch arrives after the end of its transaction.
    let mut write = producer.append(&topic, 0, &s.contents());
    let copy = write[write.len() - 1..].to_vec();
    write.push(producer.end(true));
    producer.send(s, write)?;
    producer.send(s, copy)?;
    s.call(group.fetch_offsets(&topic))?;
    s.consume_all(&topic)?;
    // A zombie tries to recover during its successor's transaction.
    let mut zombie = producer.clone();
    producer.send(s, vec![producer.init()])?;
    let write = producer.append(&topic, 0, &s.contents());
    producer.send(s, write)?;
    zombie.send_with_retries(s, vec![zombie.recover()])?;
    producer.await_state(s, |state| !state.starts_with("Prepare"))?;
    s.call(producer.describe()).map(drop)
}

/// Requests of a producer that does not know that its epoch has ended.
fn late_requests(
    s: &mut Session,
    zombie: &mut Producer,
    group: &CoordinatedId,
    topic: &Topic,
) -> Result {
    for partition in PARTITIONS {
        let write = zombie.append(topic, partition, &s.contents());
        zombie.send(s, write)?;
    }
    let write = commit_offset(s, zombie, group, topic);
    zombie.send(s, write)?;
    let end = zombie.end(s.one_in(2));
    zombie.send(s, vec![end]).map(drop)
}

/// The coordinator aborts a transaction that takes too long, and its producer recovers.
pub(super) fn timeout(s: &mut Session) -> Result {
    let kind = [Kind::Protocol1, Kind::Protocol2][s.seed as usize % 2];
    let topic = s.create_topic("a", &[])?;
    let group = s.group("group")?;
    let mut producer = Producer::start(s, kind, "producer", &topic)?;
    let patient = std::mem::replace(&mut producer.timeout_ms, 1500);
    producer.send(s, vec![producer.init()])?;
    let write = producer.append(&topic, 0, &s.contents());
    if !producer.send(s, write)?.iter().all(is_ok) {
        s.note_disturbance();
    }
    producer.await_state(s, |state| state == "CompleteAbort")?;
    s.call(producer.describe())?;
    late_requests(s, &mut producer, &group, &topic)?;
    producer.timeout_ms = patient;
    producer.send(s, vec![producer.recover()])?;
    let mut write = producer.append(&topic, 0, &s.contents());
    write.push(producer.end(true));
    producer.send(s, write)?;
    s.consume_all(&topic)
}
