//! Producers that send several requests in one write, some of which fail.

use crate::comparison::cluster::{LATEST, PARTITIONS, Topic};
use crate::comparison::consumer::Position;
use crate::comparison::producer::{Kind, Producer};
use crate::comparison::records::Contents;
use crate::comparison::request::Request;
use crate::comparison::session::{Result, Session};
use crate::comparison::transcript::FUTURE_MS;

/// The setting that makes a broker refuse the batches of [`too_large`].
pub(super) const SMALL_BATCHES: &str = "max.message.bytes=600";

/// Two records that fit into a batch only one at a time.
fn too_large(s: &mut Session) -> Contents {
    Contents::of(vec![s.draft(400), s.draft(400)])
}

/// Records that are refused for their size or their timestamp.
fn refused(s: &mut Session) -> Contents {
    if s.one_in(2) {
        return too_large(s);
    }
    let mut contents = s.compressed_contents();
    let place = s.place(&contents.records);
    contents.records[place].timestamp += FUTURE_MS;
    contents
}

/// A producer without an id, with every `acks`, and reads in between.
pub(super) fn plain(s: &mut Session) -> Result {
    let settings = [
        "cleanup.policy=delete",
        "cleanup.policy=compact",
        "message.timestamp.type=LogAppendTime",
    ];
    let topic = s.create_topic("a", &[SMALL_BATCHES, settings[s.seed as usize % 3]])?;
    for _ in 0..10 {
        let mut write = Vec::new();
        for _ in 0..s.between(1..=5) {
            let partition = s.pick(&PARTITIONS);
            let mut contents = s.compressed_contents();
            match s.between(0..=9) {
                0 | 1 => write.push(topic.produce(&[(partition, refused(s).plain())])),
                2 => {
                    contents.records[0].key = None;
                    let batches = [(0, contents), (7, s.contents()), (1, s.contents())];
                    write
                        .push(topic.produce(&batches.map(|(at, contents)| (at, contents.plain()))));
                }
                // Only the response for `acks=all` says that consumers can see the records.
                3 | 4 => {
                    let request = topic.produce(&[(partition, contents.plain())]);
                    write.push(request.with("acks", s.between(0..=1)));
                    write.push(topic.produce(&[(partition, s.contents().plain())]));
                }
                5 => write.push(topic.list_offsets(partition, LATEST)),
                6 => write.push(topic.fetch(&[Position::at(partition, 0)])),
                _ => write.push(topic.produce(&[(partition, contents.plain())])),
            }
        }
        s.send(write)?;
    }
    s.consume_all(&topic)
}

/// Up to five Produce requests as a client has them in flight. Some batches are refused, some are
/// lost on the way, and some are sent twice.
pub(super) fn pipeline(s: &mut Session, producer: &mut Producer, topic: &Topic) -> Vec<Request> {
    let partitions = s.pick(&[&[0][..], &[0], &[1], &[0, 1]]);
    let adding = partitions.iter();
    let adding = adding.filter_map(|partition| producer.add_partition(topic, *partition));
    let mut write: Vec<_> = adding.collect();
    let count = s.between(1..=5);
    for nth in 1..=count {
        let batch = |partition: &i64| {
            let contents = match s.one_in(8) {
                true => refused(s),
                false => s.compressed_contents(),
            };
            (*partition, producer.batch(topic, *partition, &contents))
        };
        let batches: Vec<_> = partitions.iter().map(batch).collect();
        let request = producer.produce(topic, &batches);
        match s.between(0..=11) {
            0 if nth < count => {}
            1 => write.extend([request.clone(), request]),
            _ => write.push(request),
        }
    }
    write
}

/// Two idempotent producers that repeat old requests and begin new epochs.
pub(super) fn idempotent(s: &mut Session) -> Result {
    let topic = s.create_topic("a", &[SMALL_BATCHES])?;
    let mut producers = Vec::new();
    for alias in ["first", "second"] {
        producers.push((
            Producer::start(s, Kind::Idempotent, alias, &topic)?,
            Vec::new(),
        ));
    }
    for _ in 0..16 {
        let place = s.place(&producers);
        let (producer, sent) = &mut producers[place];
        if s.one_in(6) {
            producer.bump_epoch();
        }
        let mut write = pipeline(s, producer, &topic);
        sent.extend(write.clone());
        if s.one_in(2) {
            // Brokers remember the last five batches.
            let late = s.pick(&sent[sent.len().saturating_sub(12)..]);
            let place = s.place(&write);
            write.insert(place, late);
        }
        if s.one_in(4) {
            write.push(topic.describe_producers());
        }
        producer.send(s, write)?;
    }
    s.consume_all(&topic)
}

/// A producer's first batch in a partition is too large while others follow it. The producer splits
/// it, and sends everything again.
pub(super) fn refused_first_batch(s: &mut Session, kind: Kind) -> Result {
    let topic = s.create_topic("a", &[SMALL_BATCHES])?;
    if s.seed % 2 == 1 {
        let batch = s.contents().plain();
        s.call(topic.produce(&[(0, batch)]))?;
    }
    let mut producer = Producer::start(s, kind, "producer", &topic)?;
    // The second time, the partition knows the producer.
    for _ in 0..2 {
        let large = too_large(s);
        let halves = large
            .records
            .iter()
            .map(|record| Contents::of(vec![record.clone()]));
        let later: Vec<_> = (0..s.between(1..=4)).map(|_| s.contents()).collect();
        for first in [vec![large.clone()], halves.collect()] {
            let batches = first.iter().chain(&later);
            let write = batches.flat_map(|contents| producer.append(&topic, 0, contents));
            let write = write.collect();
            producer.send(s, write)?;
            if kind != Kind::Idempotent {
                s.call(producer.describe())?;
            }
        }
        if kind != Kind::Idempotent {
            producer.send(s, vec![producer.end(true)])?;
        }
    }
    s.consume_all(&topic)
}
