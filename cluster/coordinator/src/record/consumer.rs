//! The values of a consumer group's [records](super::modern).

use std::sync::Arc;

use klamm_model::Timestamp;

use super::RecordError;
use super::modern::{
    ClassicProfile, MemberAssignment, MemberProfile, Part, PartValue, decode_numbers,
    encode_numbers,
};
use super::wire::{Reader, Writer};
use crate::Epoch;
use crate::request::Protocol;

pub(super) fn decode(part: &Part, reader: &mut Reader<'_>) -> Result<PartValue, RecordError> {
    let partitions =
        |reader: &mut Reader<'_>, epoch| decode_numbers(reader, |reader| reader.uuid(), epoch);
    Ok(match part {
        Part::Pattern(_) => {
            let topics = Arc::new(reader.compact_array(Reader::compact_string)?);
            let _metadata_version = reader.i64()?;
            let resolved_at = Timestamp(reader.i64()?);
            PartValue::Pattern {
                topics,
                resolved_at,
            }
        }
        Part::Member(_) => PartValue::Member(Box::new(MemberProfile {
            instance_id: reader.compact_nullable_string()?,
            rack: reader.compact_nullable_string()?,
            client_id: reader.compact_string()?,
            client_host: reader.compact_string()?,
            topics: Arc::new(reader.compact_array(Reader::compact_string)?),
            pattern: reader.compact_nullable_string()?.unwrap_or_default(),
            rebalance_timeout_ms: reader.i32()?,
            assignor: reader.compact_nullable_string()?,
            classic: reader.first_tag(decode_classic)?.flatten(),
            streams: None,
        })),
        Part::Target(_) => {
            let target = partitions(reader, Epoch::JOIN)?.into_iter();
            PartValue::Target(target.map(|(partition, _)| partition).collect())
        }
        Part::Assignment(_) => {
            let mut assignment = MemberAssignment::decode_head(reader, 0)?;
            assignment
                .assigned
                .extend(partitions(reader, assignment.epoch)?);
            assignment
                .revoking
                .extend(partitions(reader, assignment.epoch)?);
            PartValue::Assignment(assignment)
        }
        _ => PartValue::PartitionCounts,
    })
}

pub(super) fn encode(value: &PartValue, writer: &mut Writer) {
    match value {
        PartValue::Pattern {
            topics,
            resolved_at,
        } => {
            writer.compact_strings(topics.iter());
            // Kafka's version of the metadata. A loaded pattern is always resolved again.
            writer.i64(0);
            writer.i64(resolved_at.millis());
        }
        PartValue::Member(profile) => {
            writer.compact_nullable_string(profile.instance_id.as_deref());
            writer.compact_nullable_string(profile.rack.as_deref());
            writer.compact_string(&profile.client_id);
            writer.compact_string(&profile.client_host);
            writer.compact_strings(profile.topics.iter());
            writer.compact_string(&profile.pattern);
            writer.i32(profile.rebalance_timeout_ms);
            writer.compact_nullable_string(profile.assignor.as_deref());
            return writer.first_tag(profile.classic.as_ref(), encode_classic);
        }
        PartValue::Target(target) => {
            encode_numbers(
                writer,
                Writer::uuid,
                target.iter().map(|partition| (*partition, None)),
            );
        }
        PartValue::Assignment(assignment) => {
            assignment.encode_head(writer, 0);
            for partitions in [&assignment.assigned, &assignment.revoking] {
                let partitions = partitions
                    .iter()
                    .map(|(partition, epoch)| (*partition, Some(*epoch)));
                encode_numbers(writer, Writer::uuid, partitions);
            }
        }
        other => unreachable!("a consumer group has no {other:?}"),
    }
    writer.no_tagged_fields();
}

fn decode_classic(reader: &mut Reader<'_>) -> Result<Option<ClassicProfile>, RecordError> {
    reader.nullable_structure(|reader| {
        let session_timeout_ms = reader.i32()?;
        let protocols = reader.structures(|reader| {
            let name = reader.compact_string()?;
            let metadata = reader.compact_bytes()?;
            Ok(Protocol { name, metadata })
        })?;
        Ok(ClassicProfile {
            session_timeout_ms,
            protocols,
        })
    })
}

fn encode_classic(writer: &mut Writer, classic: &ClassicProfile) {
    writer.nullable_structure(Some(classic), |writer, classic| {
        writer.i32(classic.session_timeout_ms);
        writer.structures(classic.protocols.iter(), |writer, protocol| {
            writer.compact_string(&protocol.name);
            writer.compact_bytes(&protocol.metadata);
        });
    });
}
