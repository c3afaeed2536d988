//! Decodes the versions that Kafka 4 has removed, and whose fields differ from those of the next version. The result is the
//! request that a newer client would have sent.
//!
//! Source: the schemas of Kafka 3.9.

use kafka_protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use kafka_protocol::messages::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use kafka_protocol::messages::describe_acls_request::DescribeAclsRequest;
use kafka_protocol::messages::describe_configs_request::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use kafka_protocol::messages::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use crate::wire::{Fault, Reader};

/// The fewest bytes of a topic's name, and the count of its partitions.
const TOPIC_BYTES_MIN: usize = 6;
/// The fewest bytes of an ACL: three codes, and three texts.
const ACL_BYTES_MIN: usize = 9;
/// The pattern type of all ACLs in version 0.
const LITERAL: i8 = 3;

pub(super) fn list_offsets(reader: &mut Reader) -> Result<ListOffsetsRequest, Fault> {
    let partition = |reader: &mut Reader| {
        let partition = ListOffsetsPartition::default()
            .with_partition_index(reader.int32()?)
            .with_timestamp(reader.int64()?);
        // The most offsets that the client wants. It always gets one.
        reader.int32()?;
        Ok(partition)
    };
    let topic = |reader: &mut Reader| {
        Ok(ListOffsetsTopic::default()
            .with_name(reader.text()?.into())
            .with_partitions(reader.array(16, partition)?))
    };
    Ok(ListOffsetsRequest::default()
        .with_replica_id(reader.int32()?.into())
        .with_topics(reader.array(TOPIC_BYTES_MIN, topic)?))
}

pub(super) fn offset_commit(reader: &mut Reader) -> Result<OffsetCommitRequest, Fault> {
    let partition = |reader: &mut Reader| {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(reader.int32()?)
            .with_committed_offset(reader.int64()?);
        // The time of the commit. The broker's own is used, so that a client's clock cannot make the offset expire.
        reader.int64()?;
        Ok(partition.with_committed_metadata(reader.nullable_text()?))
    };
    let topic = |reader: &mut Reader| {
        Ok(OffsetCommitRequestTopic::default()
            .with_name(reader.text()?.into())
            .with_partitions(reader.array(22, partition)?))
    };
    Ok(OffsetCommitRequest::default()
        .with_group_id(reader.text()?.into())
        .with_generation_id_or_member_epoch(reader.int32()?)
        .with_member_id(reader.text()?)
        .with_topics(reader.array(TOPIC_BYTES_MIN, topic)?))
}

pub(super) fn create_topics(reader: &mut Reader) -> Result<CreateTopicsRequest, Fault> {
    let assignment = |reader: &mut Reader| {
        Ok(CreatableReplicaAssignment::default()
            .with_partition_index(reader.int32()?)
            .with_broker_ids(reader.array(4, |reader| Ok(reader.int32()?.into()))?))
    };
    let config = |reader: &mut Reader| {
        Ok(CreatableTopicConfig::default()
            .with_name(reader.text()?)
            .with_value(reader.nullable_text()?))
    };
    let topic = |reader: &mut Reader| {
        Ok(CreatableTopic::default()
            .with_name(reader.text()?.into())
            .with_num_partitions(reader.int32()?)
            .with_replication_factor(reader.int16()?)
            .with_assignments(reader.array(8, assignment)?)
            .with_configs(reader.array(4, config)?))
    };
    Ok(CreateTopicsRequest::default()
        .with_topics(reader.array(16, topic)?)
        .with_timeout_ms(reader.int32()?))
}

pub(super) fn offset_for_leader_epoch(
    reader: &mut Reader,
) -> Result<OffsetForLeaderEpochRequest, Fault> {
    let partition = |reader: &mut Reader| {
        Ok(OffsetForLeaderPartition::default()
            .with_partition(reader.int32()?)
            .with_leader_epoch(reader.int32()?))
    };
    let topic = |reader: &mut Reader| {
        Ok(OffsetForLeaderTopic::default()
            .with_topic(reader.text()?.into())
            .with_partitions(reader.array(8, partition)?))
    };
    Ok(OffsetForLeaderEpochRequest::default().with_topics(reader.array(TOPIC_BYTES_MIN, topic)?))
}

pub(super) fn describe_acls(reader: &mut Reader) -> Result<DescribeAclsRequest, Fault> {
    Ok(DescribeAclsRequest::default()
        .with_resource_type_filter(reader.int8()?)
        .with_resource_name_filter(reader.nullable_text()?)
        .with_pattern_type_filter(LITERAL)
        .with_principal_filter(reader.nullable_text()?)
        .with_host_filter(reader.nullable_text()?)
        .with_operation(reader.int8()?)
        .with_permission_type(reader.int8()?))
}

pub(super) fn create_acls(reader: &mut Reader) -> Result<CreateAclsRequest, Fault> {
    let creation = |reader: &mut Reader| {
        Ok(AclCreation::default()
            .with_resource_type(reader.int8()?)
            .with_resource_name(reader.text()?)
            .with_resource_pattern_type(LITERAL)
            .with_principal(reader.text()?)
            .with_host(reader.text()?)
            .with_operation(reader.int8()?)
            .with_permission_type(reader.int8()?))
    };
    Ok(CreateAclsRequest::default().with_creations(reader.array(ACL_BYTES_MIN, creation)?))
}

pub(super) fn delete_acls(reader: &mut Reader) -> Result<DeleteAclsRequest, Fault> {
    let filter = |reader: &mut Reader| {
        Ok(DeleteAclsFilter::default()
            .with_resource_type_filter(reader.int8()?)
            .with_resource_name_filter(reader.nullable_text()?)
            .with_pattern_type_filter(LITERAL)
            .with_principal_filter(reader.nullable_text()?)
            .with_host_filter(reader.nullable_text()?)
            .with_operation(reader.int8()?)
            .with_permission_type(reader.int8()?))
    };
    Ok(DeleteAclsRequest::default().with_filters(reader.array(ACL_BYTES_MIN, filter)?))
}

pub(super) fn describe_configs(reader: &mut Reader) -> Result<DescribeConfigsRequest, Fault> {
    let resource = |reader: &mut Reader| {
        Ok(DescribeConfigsResource::default()
            .with_resource_type(reader.int8()?)
            .with_resource_name(reader.text()?)
            .with_configuration_keys(reader.nullable_array(2, Reader::text)?))
    };
    Ok(DescribeConfigsRequest::default().with_resources(reader.array(7, resource)?))
}
