//! Damaged responses and records, as the source of a mirror could send them.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::fetch_response::{
    AbortedTransaction, FetchableTopicResponse, PartitionData,
};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{FetchResponse, MetadataResponse, ResponseHeader};
use kafka_protocol::protocol::{Encodable, HeaderVersion};
use klamm_mirror::comparison::{Comparison, OffsetHeader, committed, reencode};
use klamm_mirror::following::{SourceBatches, Tail};
use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_protocol::foreign::decode_as_every_response;

use crate::batches::{CODECS, repair, sample_batch};
use crate::budget::{allocated, alone, rounds};
use crate::damage::{Draw, damage};

fn frame<R: Encodable + HeaderVersion>(response: &R, version: i16) -> Vec<u8> {
    let mut frame = BytesMut::new();
    ResponseHeader::default()
        .encode(&mut frame, R::header_version(version))
        .expect("it can be encoded");
    response
        .encode(&mut frame, version)
        .expect("it can be encoded");
    frame.to_vec()
}

#[test]
fn damaged_responses_neither_panic_nor_allocate_by_their_counts() {
    let _alone = alone();
    let partitions = vec![
        PartitionData::default()
            .with_records(Some(Bytes::from_static(b"records")))
            .with_aborted_transactions(Some(vec![AbortedTransaction::default()]));
        2
    ];
    let fetch = FetchResponse::default().with_responses(vec![
        FetchableTopicResponse::default().with_partitions(partitions),
    ]);
    let topic = MetadataResponseTopic::default().with_partitions(vec![
        MetadataResponsePartition::default().with_isr_nodes(vec![1.into()]),
    ]);
    let metadata = MetadataResponse::default()
        .with_brokers(vec![MetadataResponseBroker::default()])
        .with_topics(vec![topic]);
    for round in 0..rounds(200_000) / 40 {
        let mut draw = Draw(round);
        let mut bytes = match draw.below(3) {
            0 => frame(&fetch, 4 + draw.below(8) as i16),
            1 => frame(&metadata, 4 + draw.below(9) as i16),
            // Small numbers look like the counts of any response.
            _ => (0..4 + draw.below(80))
                .map(|at| {
                    if at >= 4 && draw.below(4) == 0 {
                        draw.below(4) as u8
                    } else {
                        0
                    }
                })
                .collect(),
        };
        damage(&mut bytes, 4, &mut draw);
        let bytes = Bytes::from(bytes);
        let ((), allocated) = allocated(|| decode_as_every_response(&bytes));
        assert!(
            allocated <= (1 << 20) + 1_000 * bytes.len(),
            "round={round} allocated={allocated}"
        );
    }
}

/// An entry of format 0 or 1, whose checksum is added after any damage.
fn legacy_entry(draw: &mut Draw, offset: i64, (magic, codec): (u8, u8), value: &[u8]) -> Vec<u8> {
    let mut body = vec![magic, codec];
    body.extend((magic == 1).then_some([0; 8]).iter().flatten());
    body.put_i32(-1);
    body.put_i32(value.len() as i32);
    body.extend(value);
    if draw.below(4) == 0 {
        damage(&mut body, 0, draw);
    }
    [
        &offset.to_be_bytes()[..],
        &(body.len() as i32 + 4).to_be_bytes(),
        &crc32fast::hash(&body).to_be_bytes(),
        &body,
    ]
    .concat()
}

fn records(draw: &mut Draw) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut offset = 0;
    for _ in 0..=draw.below(3) {
        offset += [0, 0, 0, 5, 1 << 33, 1 << 45, -3][draw.below(7)];
        if draw.below(2) == 0 {
            let magic = draw.below(2) as u8;
            let codec = draw.below(4);
            let value = match codec {
                0 => b"value".to_vec(),
                _ => {
                    let inner = [offset, offset + 1]
                        .map(|inner| legacy_entry(draw, inner, (magic, 0), b"value"))
                        .concat();
                    offset += 1;
                    CODECS[codec]
                        .deflate(CODECS[codec].default_level(), &inner)
                        .to_vec()
                }
            };
            bytes.extend(legacy_entry(draw, offset, (magic, codec as u8), &value));
            offset += 1;
            continue;
        }
        let mut batch = sample_batch(draw);
        batch.stamp(Offset::new(offset.max(0)), LeaderEpoch(0));
        offset = batch.next_offset().get();
        let mut batch = batch.to_bytes().to_vec();
        if draw.below(2) == 0 {
            damage(&mut batch, 0, draw);
            repair(&mut batch);
        }
        bytes.extend(batch);
    }
    bytes
}

#[test]
fn damaged_records_continue_a_log_without_gaps_or_not_at_all() {
    let _alone = alone();
    let rounds = rounds(200_000) / 20;
    let mut continued = 0;
    let mut converted = 0;
    for round in 0..rounds {
        let mut draw = Draw(round);
        let found = SourceBatches::parse(records(&mut draw).into());
        converted += found.converted;
        for batch in committed(found.batches.clone(), &[(-1, 0)]) {
            reencode(&batch, OffsetHeader::Add).ok();
            Comparison::new(true).add(Some(&batch), None).ok();
        }
        let tail = Tail {
            end: Offset::new(draw.below(3) as i64),
            source_start: (draw.below(4) == 0).then_some(Offset::new(5)),
            is_compacted: draw.below(2) == 0,
            ..Tail::default()
        };
        let Ok(next) = tail.continuation(
            found.batches,
            draw.next() as i64 >> draw.below(64),
            Timestamp(0),
        ) else {
            continue;
        };
        let mut end = tail.end;
        for batch in next.batches {
            assert!(
                batch.base_offset() == end && batch.next_offset() > end,
                "round={round}"
            );
            end = batch.next_offset();
            continued += 1;
        }
    }
    assert!(
        continued > rounds / 4 && converted > rounds / 10,
        "{continued} and {converted} of {rounds}"
    );
}
