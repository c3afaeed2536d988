//! A test run: clients, the faults that happen meanwhile, and the check of the history.

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{ListOffsetsRequest, TopicName};

use crate::cluster::bed::Bed;
use crate::cluster::clients::own::{OwnClients, Task, drain, send_bytes, send_one};
use crate::cluster::clients::real::{Programs, RealClients};
use crate::cluster::history::History;
use crate::cluster::history::checker::check;
use crate::cluster::history::event::{Entry, Partition};
use crate::cluster::history::figures::Figures;
use crate::cluster::replicas;
use crate::requests::text;
use crate::support::eventually;

pub(crate) const TOPIC: &str = "t";
pub(crate) const PARTITIONS: i32 = 4;
/// The first number of the producers that send the last record of each partition.
const LAST_PRODUCERS: u32 = 1_000_000;

/// The clients to run.
#[derive(Clone, Copy)]
pub(crate) enum Clients<'a> {
    /// Our own clients.
    Own,
    /// Our own clients and the real ones.
    AndReal(&'a Programs),
}

/// The first number of the real clients' producers.
const REAL_PRODUCERS: u32 = 1_000;

/// Runs clients while `faults` injects faults, then heals the cluster. Panics unless the history is
/// free of anomalies and all replicas are equal.
pub(crate) fn run(bed: &mut Bed, clients: Clients<'_>, faults: impl FnOnce(&mut Bed)) -> History {
    run_beside(bed, clients, None, faults)
}

/// The topic of [`run_with_large_log`], with one partition.
const LARGE_TOPIC: &str = "large";
/// Its initial size. From 16 MiB on, every empty replica copies the files of a log.
pub(crate) const LARGE_BYTES: usize = 17 << 20;
/// The number of the producer that fills it. The next number keeps appending to it.
const LARGE_PRODUCER: u32 = 100;

/// Like [`run`], with one more partition that is so large that new replicas copy its files. Only
/// our own clients use it.
pub(crate) fn run_with_large_log(
    bed: &mut Bed,
    clients: Clients<'_>,
    faults: impl FnOnce(&mut Bed),
) -> History {
    bed.create_topic_with_segments(LARGE_TOPIC, 1, 4 << 20);
    let task = Task::of(bed, Partition::new(LARGE_TOPIC, 0));
    let filling = send_bytes(&task, LARGE_PRODUCER, LARGE_BYTES);
    run_beside(bed, clients, Some(filling), faults)
}

/// `filling` are the operations that have filled the large log, if there is one.
fn run_beside(
    bed: &mut Bed,
    clients: Clients<'_>,
    filling: Option<Vec<Entry>>,
    faults: impl FnOnce(&mut Bed),
) -> History {
    bed.create_topic(TOPIC, PARTITIONS);
    let mut partitions: Vec<_> = (0..PARTITIONS)
        .map(|index| Partition::new(TOPIC, index))
        .collect();
    let mut own = vec![OwnClients::start(bed, TOPIC, PARTITIONS, 1)];
    if filling.is_some() {
        partitions.push(Partition::new(LARGE_TOPIC, 0));
        own.push(OwnClients::start(bed, LARGE_TOPIC, 1, LARGE_PRODUCER + 1));
    }
    let real = match clients {
        Clients::Own => None,
        Clients::AndReal(programs) => Some(RealClients::start(bed, programs, REAL_PRODUCERS)),
    };
    faults(bed);
    bed.heal();
    bed.all_led(TOPIC, PARTITIONS);
    let mut logs = Vec::from_iter(filling);
    logs.extend(own.into_iter().flat_map(OwnClients::stop));
    logs.extend(real.into_iter().flat_map(RealClients::stop));
    for (producer, partition) in (LAST_PRODUCERS..).zip(&partitions) {
        logs.extend(read_to_the_end(bed, partition, producer));
    }
    let history = History::of(logs);
    let figures = Figures::of(&history, 0);
    let anomalies = check(&history);
    assert!(anomalies.is_empty(), "{figures}\n{anomalies:#?}");
    for partition in &partitions {
        replicas::assert_equal(bed, &partition.topic, partition.index);
    }
    println!("{figures}");
    history
}

/// Waits until each partition has grown, so that the next change meets clients that are at work.
/// All brokers must be reachable.
pub(crate) fn await_records(bed: &Bed) {
    /// Several batches of our own producer.
    const RECORDS: i64 = 20;
    let end = |partition| eventually("the leader tells its end", || end_offset(bed, partition));
    let ends: Vec<_> = (0..PARTITIONS).map(end).collect();
    for (partition, before) in (0..).zip(ends) {
        eventually(&format!("{TOPIC}-{partition} grows"), || {
            (end(partition) >= before + RECORDS).then_some(())
        });
    }
}

fn end_offset(bed: &Bed, partition: i32) -> Option<i64> {
    const LATEST: i64 = -1;
    let wanted = ListOffsetsPartition::default()
        .with_partition_index(partition)
        .with_timestamp(LATEST);
    let topic = ListOffsetsTopic::default()
        .with_name(TopicName(text(TOPIC)))
        .with_partitions(vec![wanted]);
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![topic]);
    let mut leader = bed.client(bed.leader(TOPIC, partition))?;
    let answer = leader.try_call(1, &request).ok()?;
    let found = answer.topics.first()?.partitions.first()?;
    (found.error_code == 0).then_some(found.offset)
}

/// Appends another record, which must succeed after healing, and reads the whole partition.
fn read_to_the_end(bed: &Bed, partition: &Partition, producer: u32) -> [Vec<Entry>; 2] {
    let task = Task::of(bed, partition.clone());
    let (last, sent) = send_one(&task, producer);
    let last = last.unwrap_or_else(|| panic!("nothing can be appended to {}", task.partition));
    [sent, drain(&task, last)]
}
