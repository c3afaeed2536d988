//! Describes groups of the consumer protocol (KIP-848), which the crate `rdkafka` reports as dead.
#![expect(unsafe_code, reason = "see the parent module")]

use klamm_view::group::{Description, Member};
use rdkafka::bindings as native;
use rdkafka::types::RDKafkaErrorCode;

use super::{ask, explained, failure, refused, text, words};
use crate::cluster::Cluster;
use crate::error::CliError;

/// The consumer group with this name; `None` if there is none.
///
/// # Errors
/// The group's coordinator refuses, or does not answer in time.
pub(crate) fn describe(cluster: &Cluster, group: &str) -> Result<Option<Description>, CliError> {
    let (what, name) = (format!("group {group}"), text(group)?);
    let api = native::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_DESCRIBECONSUMERGROUPS;
    let event = ask(cluster, &what, api, None, |client, options, queue| {
        // SAFETY: all pointers are valid, and librdkafka copies the name before it returns.
        unsafe {
            native::rd_kafka_DescribeConsumerGroups(client, &mut name.as_ptr(), 1, options, queue);
        }
    })?;
    let result = event.result(&what, native::rd_kafka_event_DescribeConsumerGroups_result)?;
    // SAFETY: the arrays have as many valid elements as their counts say, and live as long as the
    // event.
    unsafe {
        let mut count = 0;
        let groups = native::rd_kafka_DescribeConsumerGroups_result_groups(result, &mut count);
        let Some(found) = (count > 0).then(|| *groups) else {
            return Ok(None);
        };
        match failure(
            String::new(),
            native::rd_kafka_ConsumerGroupDescription_error(found),
        ) {
            Some(error) if error.code == RDKafkaErrorCode::GroupIdNotFound => return Ok(None),
            Some(error) => return Err(refused(&what, explained(error.code, &error.why))),
            None => {}
        }
        let state = native::rd_kafka_ConsumerGroupDescription_state(found);
        let members = 0..native::rd_kafka_ConsumerGroupDescription_member_count(found);
        let members = members.map(|index| {
            member(native::rd_kafka_ConsumerGroupDescription_member(
                found, index,
            ))
        });
        let description = Description {
            name: group.to_owned(),
            group_type: "consumer",
            // librdkafka has no names for the two states of a rebalance.
            state: match words(native::rd_kafka_consumer_group_state_name(state)) {
                state if state == "Unknown" => "Reconciling".to_owned(),
                state => state,
            },
            kind: "consumer".to_owned(),
            assignor: words(native::rd_kafka_ConsumerGroupDescription_partition_assignor(found)),
            members: members.collect(),
        };
        Ok(Some(description).filter(Description::exists))
    }
}

/// # Safety
/// The member must be valid.
unsafe fn member(member: *const native::rd_kafka_MemberDescription_t) -> Member {
    // SAFETY: the caller guarantees that the member is valid, and its list has as many valid
    // elements as its count says.
    unsafe {
        let assignment = native::rd_kafka_MemberDescription_assignment(member);
        let list = native::rd_kafka_MemberAssignment_partitions(assignment).as_ref();
        let partitions = list.map(|list| {
            let all = (0..usize::try_from(list.cnt).unwrap_or(0)).map(|at| &*list.elems.add(at));
            all.map(|one| (words(one.topic), one.partition)).collect()
        });
        Member {
            id: words(native::rd_kafka_MemberDescription_consumer_id(member)),
            client_id: words(native::rd_kafka_MemberDescription_client_id(member)),
            host: words(native::rd_kafka_MemberDescription_host(member)),
            partitions,
        }
    }
}
