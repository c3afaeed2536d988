//! Encodes the versions that Kafka 4 has removed, and whose fields differ from those of the next version.
//!
//! Source: the schemas of Kafka 3.9.

use kafka_protocol::messages::{
    CreateTopicsResponse, DeleteAclsResponse, DeleteTopicsResponse, DescribeAclsResponse,
    DescribeConfigsResponse, ListOffsetsResponse, OffsetForLeaderEpochResponse,
    WriteTxnMarkersResponse,
};

use crate::config_codes::{SET_ON_TOPIC, TOPIC_RESOURCE};
use crate::wire::Writer;

/// Kafka's number for the source of a value that is set nowhere.
const BUILT_IN_DEFAULT: i8 = 5;

pub(super) fn list_offsets(message: &ListOffsetsResponse, writer: &mut Writer) {
    writer.array(&message.topics, |writer, topic| {
        writer.text(&topic.name);
        writer.array(&topic.partitions, |writer, partition| {
            writer.int32(partition.partition_index);
            writer.int16(partition.error_code);
            let offset = (partition.offset >= 0).then_some(partition.offset);
            writer.array(offset.as_slice(), |writer, offset| writer.int64(*offset));
        });
    });
}

pub(super) fn create_topics(message: &CreateTopicsResponse, writer: &mut Writer, version: i16) {
    writer.array(&message.topics, |writer, topic| {
        writer.text(&topic.name);
        writer.int16(topic.error_code);
        if version >= 1 {
            writer.shortened_text(topic.error_message.as_deref());
        }
    });
}

pub(super) fn delete_topics(message: &DeleteTopicsResponse, writer: &mut Writer) {
    writer.array(&message.responses, |writer, topic| {
        writer.text(topic.name.as_ref().map_or("", |name| name));
        writer.int16(topic.error_code);
    });
}

pub(super) fn offset_for_leader_epoch(
    message: &OffsetForLeaderEpochResponse,
    writer: &mut Writer,
    version: i16,
) {
    writer.array(&message.topics, |writer, topic| {
        writer.text(&topic.topic);
        writer.array(&topic.partitions, |writer, partition| {
            writer.int16(partition.error_code);
            writer.int32(partition.partition);
            if version >= 1 {
                writer.int32(partition.leader_epoch);
            }
            writer.int64(partition.end_offset);
        });
    });
}

pub(super) fn write_txn_markers(message: &WriteTxnMarkersResponse, writer: &mut Writer) {
    writer.array(&message.markers, |writer, marker| {
        writer.int64(marker.producer_id.0);
        writer.array(&marker.topics, |writer, topic| {
            writer.text(&topic.name);
            writer.array(&topic.partitions, |writer, partition| {
                writer.int32(partition.partition_index);
                writer.int16(partition.error_code);
            });
        });
    });
}

pub(super) fn describe_acls(message: &DescribeAclsResponse, writer: &mut Writer) {
    writer.int32(message.throttle_time_ms);
    writer.int16(message.error_code);
    writer.shortened_text(message.error_message.as_deref());
    writer.array(&message.resources, |writer, resource| {
        writer.int8(resource.resource_type);
        writer.shortened_text(Some(&resource.resource_name));
        writer.array(&resource.acls, |writer, acl| {
            writer.shortened_text(Some(&acl.principal));
            writer.shortened_text(Some(&acl.host));
            writer.int8(acl.operation);
            writer.int8(acl.permission_type);
        });
    });
}

pub(super) fn delete_acls(message: &DeleteAclsResponse, writer: &mut Writer) {
    writer.int32(message.throttle_time_ms);
    writer.array(&message.filter_results, |writer, filter| {
        writer.int16(filter.error_code);
        writer.shortened_text(filter.error_message.as_deref());
        writer.array(&filter.matching_acls, |writer, acl| {
            writer.int16(acl.error_code);
            writer.shortened_text(acl.error_message.as_deref());
            writer.int8(acl.resource_type);
            writer.shortened_text(Some(&acl.resource_name));
            writer.shortened_text(Some(&acl.principal));
            writer.shortened_text(Some(&acl.host));
            writer.int8(acl.operation);
            writer.int8(acl.permission_type);
        });
    });
}

pub(super) fn describe_configs(message: &DescribeConfigsResponse, writer: &mut Writer) {
    writer.int32(message.throttle_time_ms);
    writer.array(&message.results, |writer, result| {
        writer.int16(result.error_code);
        writer.shortened_text(result.error_message.as_deref());
        writer.int8(result.resource_type);
        writer.text(&result.resource_name);
        writer.array(&result.configs, |writer, config| {
            // Clients take all other values for the topic's own.
            let is_default = match result.resource_type {
                TOPIC_RESOURCE => config.config_source != SET_ON_TOPIC,
                _ => config.config_source == BUILT_IN_DEFAULT,
            };
            writer.shortened_text(Some(&config.name));
            writer.shortened_text(config.value.as_deref());
            writer.boolean(config.read_only);
            writer.boolean(is_default);
            writer.boolean(config.is_sensitive);
        });
    });
}
