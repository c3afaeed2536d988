//! The values of a streams group's [records](super::modern).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::RecordError;
use super::modern::{
    MemberAssignment, MemberProfile, Part, PartValue, decode_numbers, encode_numbers,
};
use super::wire::{Reader, Writer};
use crate::Epoch;
use crate::streams::{
    CopartitionGroup, Endpoint, Instance, InternalTopic, Role, Subtopology, Task, Topology,
};

pub(super) fn decode(part: &Part, reader: &mut Reader<'_>) -> Result<PartValue, RecordError> {
    Ok(match part {
        Part::Member(_) => PartValue::Member(Box::new(MemberProfile {
            instance_id: reader.compact_nullable_string()?,
            rack: reader.compact_nullable_string()?,
            client_id: reader.compact_string()?,
            client_host: reader.compact_string()?,
            rebalance_timeout_ms: reader.i32()?,
            streams: Some(Instance {
                topology_epoch: reader.i32()?,
                process_id: reader.compact_string()?,
                endpoint: reader.nullable_structure(|reader| {
                    let host = reader.compact_string()?;
                    let port = reader.i16()?.cast_unsigned();
                    Ok(Endpoint { host, port })
                })?,
                tags: decode_pairs(reader)?,
            }),
            ..MemberProfile::default()
        })),
        Part::Target(_) => {
            PartValue::TaskTarget(decode_tasks(reader, Epoch::JOIN)?.into_keys().collect())
        }
        Part::Assignment(_) => {
            let mut assignment = MemberAssignment::decode_head(reader, 1)?;
            assignment.assigned = decode_tasks(reader, assignment.epoch)?;
            assignment.revoking = decode_tasks(reader, assignment.epoch)?;
            PartValue::TaskAssignment(assignment)
        }
        _ => PartValue::Topology(Arc::new(Topology {
            epoch: reader.i32()?,
            subtopologies: reader.structures(decode_subtopology)?,
        })),
    })
}

pub(super) fn encode(value: &PartValue, writer: &mut Writer) {
    match value {
        PartValue::Member(profile) => {
            writer.compact_nullable_string(profile.instance_id.as_deref());
            writer.compact_nullable_string(profile.rack.as_deref());
            writer.compact_string(&profile.client_id);
            writer.compact_string(&profile.client_host);
            writer.i32(profile.rebalance_timeout_ms);
            let instance = profile.streams.clone().unwrap_or_default();
            writer.i32(instance.topology_epoch);
            writer.compact_string(&instance.process_id);
            writer.nullable_structure(instance.endpoint, |writer, endpoint| {
                writer.compact_string(&endpoint.host);
                writer.i16(endpoint.port.cast_signed());
            });
            encode_pairs(writer, &instance.tags);
        }
        PartValue::TaskTarget(target) => {
            encode_tasks(writer, target.iter().map(|task| (task, None)))
        }
        PartValue::TaskAssignment(assignment) => {
            assignment.encode_head(writer, 1);
            for tasks in [&assignment.assigned, &assignment.revoking] {
                encode_tasks(
                    writer,
                    tasks.iter().map(|(task, epoch)| (task, Some(*epoch))),
                );
            }
        }
        PartValue::Topology(topology) => {
            writer.i32(topology.epoch);
            writer.structures(topology.subtopologies.iter(), encode_subtopology);
        }
        other => unreachable!("a streams group has no {other:?}"),
    }
    writer.no_tagged_fields();
}

/// Reads one list for each role.
fn decode_tasks(
    reader: &mut Reader<'_>,
    received: Epoch,
) -> Result<BTreeMap<Task, Epoch>, RecordError> {
    let mut tasks = BTreeMap::new();
    for role in Role::ALL {
        let name = |reader: &mut Reader<'_>| reader.compact_string().map(Arc::<str>::from);
        for ((subtopology, partition), epoch) in decode_numbers(reader, name, received)? {
            tasks.insert(Task::new(subtopology, partition, role), epoch);
        }
    }
    Ok(tasks)
}

fn encode_tasks<'a>(
    writer: &mut Writer,
    tasks: impl Iterator<Item = (&'a Task, Option<Epoch>)> + Clone,
) {
    for role in Role::ALL {
        let tasks = tasks.clone().filter(|(task, _)| task.role == role);
        let tasks = tasks.map(|(task, epoch)| ((&*task.subtopology, task.partition), epoch));
        encode_numbers(writer, Writer::compact_string, tasks);
    }
}

fn decode_subtopology(reader: &mut Reader<'_>) -> Result<Subtopology, RecordError> {
    let id = reader.compact_string()?.into();
    let sources = reader.compact_array(Reader::compact_string)?;
    let _patterns: Vec<_> = reader.compact_array(Reader::compact_string)?;
    Ok(Subtopology {
        id,
        sources,
        changelogs: reader.structures(decode_topic)?,
        repartition_sinks: reader.compact_array(Reader::compact_string)?,
        repartition_sources: reader.structures(decode_topic)?,
        copartition_groups: reader.structures(|reader| {
            let sources = reader.compact_array(Reader::i16)?;
            let _patterns: Vec<_> = reader.compact_array(Reader::i16)?;
            let repartition_sources = reader.compact_array(Reader::i16)?;
            Ok(CopartitionGroup {
                sources,
                repartition_sources,
            })
        })?,
    })
}

fn encode_subtopology(writer: &mut Writer, subtopology: &Subtopology) {
    writer.compact_string(&subtopology.id);
    writer.compact_strings(subtopology.sources.iter());
    writer.compact_length(Some(0));
    writer.structures(subtopology.changelogs.iter(), encode_topic);
    writer.compact_strings(subtopology.repartition_sinks.iter());
    writer.structures(subtopology.repartition_sources.iter(), encode_topic);
    writer.structures(subtopology.copartition_groups.iter(), |writer, group| {
        for indexes in [&group.sources[..], &[], &group.repartition_sources] {
            writer.compact_array(indexes.iter().copied(), Writer::i16);
        }
    });
}

fn decode_topic(reader: &mut Reader<'_>) -> Result<InternalTopic, RecordError> {
    Ok(InternalTopic {
        name: reader.compact_string()?,
        partitions: reader.i32()?,
        replication_factor: reader.i16()?,
        configs: decode_pairs(reader)?,
    })
}

fn encode_topic(writer: &mut Writer, topic: &InternalTopic) {
    writer.compact_string(&topic.name);
    writer.i32(topic.partitions);
    writer.i16(topic.replication_factor);
    encode_pairs(writer, &topic.configs);
}

fn decode_pairs(reader: &mut Reader<'_>) -> Result<BTreeMap<String, String>, RecordError> {
    reader.structures(|reader| Ok((reader.compact_string()?, reader.compact_string()?)))
}

fn encode_pairs(writer: &mut Writer, pairs: &BTreeMap<String, String>) {
    writer.structures(pairs.iter(), |writer, (key, value)| {
        writer.compact_string(key);
        writer.compact_string(value);
    });
}
