//! Removes those fields of a response that the requested version does not have.
//!
//! Handlers fill in everything they know, whatever version was requested. The `kafka-protocol`
//! crate drops most fields that a version lacks, but refuses to encode a few that the schema does
//! not mark as ignorable; these are removed here. Where versions differ in structure (OffsetFetch
//! before 8, FindCoordinator before 4), the handler decides.

use kafka_protocol::messages as kafka;

use super::Response;

/// The value of `topic_authorized_operations` and similar fields if the client did not request
/// them.
const OPERATIONS_UNKNOWN: i32 = i32::MIN;

pub(super) fn to_version(response: &mut Response, version: i16) {
    match response {
        Response::ListOffsets(message) if version < 4 => {
            let topics = message.topics.iter_mut();
            topics
                .flat_map(|topic| &mut topic.partitions)
                .for_each(|partition| partition.leader_epoch = -1);
        }
        Response::Metadata(message) => downgrade_metadata(message, version),
        Response::JoinGroup(message) if version < 9 => message.skip_assignment = false,
        Response::LeaveGroup(message) if version < 3 => message.members.clear(),
        Response::DescribeGroups(message) => downgrade_groups(message, version),
        Response::ElectLeaders(message) if version < 1 => message.error_code = 0,
        Response::DescribeQuorum(message) if version < 2 => message.nodes.clear(),
        Response::DescribeCluster(message) => downgrade_cluster(message, version),
        _ => {}
    }
}

fn downgrade_metadata(message: &mut kafka::MetadataResponse, version: i16) {
    if !(8..=10).contains(&version) {
        message.cluster_authorized_operations = OPERATIONS_UNKNOWN;
    }
    if version < 8 {
        for topic in &mut message.topics {
            topic.topic_authorized_operations = OPERATIONS_UNKNOWN;
        }
    }
}

fn downgrade_groups(message: &mut kafka::DescribeGroupsResponse, version: i16) {
    for group in &mut message.groups {
        if version < 6 {
            group.error_message = None;
        }
        if version < 3 {
            group.authorized_operations = OPERATIONS_UNKNOWN;
        }
    }
}

fn downgrade_cluster(message: &mut kafka::DescribeClusterResponse, version: i16) {
    if version < 1 {
        message.endpoint_type = kafka::DescribeClusterResponse::default().endpoint_type;
    }
    if version < 2 {
        for broker in &mut message.brokers {
            broker.is_fenced = false;
        }
    }
}
