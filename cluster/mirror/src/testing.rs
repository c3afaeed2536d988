//! Batches and metadata for tests.

use std::ops::Range;

use klamm_metadata::{
    LinkedPartition, MetadataImage, MetadataRecord, MirrorLink, MirrorPhase, PartitionImage,
};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, RecordBatch, Term,
    Timestamp, TopicId, TopicName,
};

use crate::report::{BrokerReport, PartitionReport, Reports};

fn at(offset: i64, builder: BatchBuilder) -> RecordBatch {
    let mut batch = builder.build();
    batch.stamp(Offset::new(offset), LeaderEpoch(0));
    batch
}

/// Batches with another `content` have another checksum.
pub(crate) fn batch(offsets: Range<i64>, content: u64) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for _ in offsets.clone() {
        builder.append(Timestamp(5), None, Some(&content.to_be_bytes()), &[]);
    }
    at(offsets.start, builder)
}

pub(crate) fn keyed(offset: i64, key: &str, value: Option<&str>) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    builder.append(
        Timestamp(5),
        Some(key.as_bytes()),
        value.map(str::as_bytes),
        &[],
    );
    at(offset, builder)
}

pub(crate) fn of_transaction(offset: i64, producer: i64) -> RecordBatch {
    let mut builder = BatchBuilder::new()
        .producer(ProducerId(producer), ProducerEpoch(0), 0)
        .transactional();
    builder.append(Timestamp(5), None, None, &[]);
    at(offset, builder)
}

/// A cluster whose mirror `old` has the topic `orders`, with one partition on brokers 1 and 2. A promotion was at
/// offset 100.
pub(crate) fn image(phase: MirrorPhase, is_forced: bool) -> MetadataImage {
    let id = TopicId::from_bytes([7; 16]);
    let end = (!phase.is_mirror()).then_some(Offset::new(100));
    let link = MirrorLink {
        phase,
        is_forced,
        partitions: vec![LinkedPartition {
            start: Offset::ZERO,
            term: Term::new(9),
            end,
        }],
        ..MirrorLink::new("old", TopicId::ZERO, "source".to_owned(), Timestamp(0))
    };
    let mut image = MetadataImage::default();
    for record in [
        MetadataRecord::Topic {
            name: TopicName::new("orders").unwrap(),
            id,
        },
        MetadataRecord::partition(
            id,
            PartitionIndex(0),
            PartitionImage::of_brokers(vec![BrokerId(1), BrokerId(2)]),
        ),
        MetadataRecord::link(id, Some(&link.into())),
    ] {
        image.apply(&record).unwrap();
    }
    image
}

/// The report of a leader that is ready for everything, after a change.
pub(crate) fn reports(change: impl FnOnce(&mut PartitionReport)) -> Reports {
    let mut partition = PartitionReport {
        topic: "orders".to_owned(),
        epoch: 5,
        end: 100,
        committed: 100,
        source_log_end: Some(100),
        exported: Some(100),
        complete_at: Some(60_000),
        watched_ms: 60_000,
        ..PartitionReport::default()
    };
    change(&mut partition);
    let mut reports = Reports::default();
    reports.add(
        1,
        BrokerReport {
            partitions: vec![partition],
            ..BrokerReport::default()
        },
    );
    reports
}
