//! Describes groups of all types in one form. Each type has its own request.

use klamm_model::BrokerId;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::GroupId;
use klamm_protocol::messages::consumer_group_describe_request::ConsumerGroupDescribeRequest;
use klamm_protocol::messages::describe_groups_request::DescribeGroupsRequest;
use klamm_protocol::messages::list_groups_request::ListGroupsRequest;
use klamm_protocol::messages::{consumer_group_describe_response, describe_groups_response};
use klamm_view::assignment;
use klamm_view::group::{DEAD, Description, Member};

use crate::error::{UnreachableBroker, code_of};
use crate::kafka::Kafka;

/// Describes groups of one coordinator, in the order of `names`. An unknown group is dead.
pub(super) async fn describe(
    kafka: &Kafka,
    coordinator: BrokerId,
    names: Vec<GroupId>,
) -> Result<Vec<Result<Description, ErrorCode>>, UnreachableBroker> {
    let request = DescribeGroupsRequest::default().with_groups(names.clone());
    let described = kafka.call(coordinator, &request).await?.groups;
    let mut groups: Vec<_> = described.into_iter().map(classic).collect();
    // Groups of other types look dead, too.
    let is_dead = |group: &Result<Description, _>| group.as_ref().is_ok_and(|it| it.state == DEAD);
    if !groups.iter().any(is_dead) {
        return Ok(groups);
    }
    let listed = kafka
        .call(coordinator, &ListGroupsRequest::default())
        .await?;
    let types = listed.groups.into_iter();
    let types: std::collections::BTreeMap<_, _> =
        types.map(|one| (one.group_id, one.group_type)).collect();
    let of_type = |wanted: &str| -> (Vec<usize>, Vec<GroupId>) {
        let has_type = |name: &GroupId| types.get(name).is_some_and(|one| one.as_str() == wanted);
        let names = names.iter().cloned().enumerate();
        names.filter(|(_, name)| has_type(name)).unzip()
    };
    let (places, ids) = of_type("consumer");
    if !ids.is_empty() {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids);
        let described = kafka.call(coordinator, &request).await?.groups;
        for (place, group) in places.into_iter().zip(described) {
            groups[place] = consumer(group);
        }
    }
    Ok(groups)
}

fn checked(code: i16, description: Description) -> Result<Description, ErrorCode> {
    match code {
        0 => Ok(description),
        code => Err(code_of(code)),
    }
}

fn classic(group: describe_groups_response::DescribedGroup) -> Result<Description, ErrorCode> {
    let members = group.members.iter().map(|member| Member {
        id: member.member_id.to_string(),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        partitions: assignment::parse(&member.member_assignment),
    });
    let description = Description {
        name: group.group_id.to_string(),
        group_type: "classic",
        state: group.group_state.to_string(),
        kind: group.protocol_type.to_string(),
        assignor: group.protocol_data.to_string(),
        members: members.collect(),
    };
    checked(group.error_code, description)
}

fn consumer(
    group: consumer_group_describe_response::DescribedGroup,
) -> Result<Description, ErrorCode> {
    let members = group.members.iter().map(|member| {
        let topics = member.assignment.topic_partitions.iter();
        let partitions = topics.flat_map(|topic| {
            let numbers = topic.partitions.iter();
            numbers.map(|number| (topic.topic_name.to_string(), *number))
        });
        Member {
            id: member.member_id.to_string(),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            partitions: Some(partitions.collect()),
        }
    });
    let description = Description {
        name: group.group_id.to_string(),
        group_type: "consumer",
        state: group.group_state.to_string(),
        kind: "consumer".to_owned(),
        assignor: group.assignor_name.to_string(),
        members: members.collect(),
    };
    checked(group.error_code, description)
}
