//! Consumer groups with their members and offsets.

mod changes;
mod lag;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use klamm_client::{GATHER_TIMEOUT, PartitionId, UnreachableBroker, code_of, group_id};
use klamm_metadata::acl::Resource;
use klamm_model::BrokerId;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::describe_groups_request::DescribeGroupsRequest;
use klamm_protocol::messages::describe_groups_response::DescribedGroup;
use klamm_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use klamm_protocol::messages::list_groups_request::ListGroupsRequest;
use klamm_protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup};
use klamm_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use klamm_protocol::messages::{GroupId, text_of};
use klamm_view::assignment;
use klamm_view::group::{Description, Member};
use klamm_view::lag::oldest_unconsumed;
use serde_json::{Value, json};

pub(super) use self::changes::{delete, reset};
use self::lag::Lags;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::transactions;

/// A group, as its coordinator describes it.
struct Group {
    described: Description,
    committed: BTreeMap<PartitionId, i64>,
    /// The offset of the oldest record that is not consumed, for the same partitions.
    oldest: BTreeMap<PartitionId, i64>,
    /// The member that consumes each partition.
    owners: BTreeMap<PartitionId, String>,
}

pub(super) async fn list(caller: &Caller, topic: Option<&str>) -> Result<Value, ApiError> {
    let mut groups = read_all(caller).await;
    groups.retain(|group| group.exists() && topic.is_none_or(|name| group.topics().contains(name)));
    groups.sort_by(|left, right| left.name().cmp(right.name()));
    groups.dedup_by(|left, right| left.name() == right.name());
    let lags = Lags::measure(caller, &groups).await?;
    let groups: Vec<_> = groups
        .iter()
        .map(|group| group.summary(caller, &lags))
        .collect();
    Ok(json!({ "groups": groups, "unreachable": caller.unreachable_brokers() }))
}

/// Reads the groups of all coordinators. A broker whose list is incomplete is marked as unreachable.
async fn read_all(caller: &Caller) -> Vec<Group> {
    let kafka = &caller.kafka;
    let brokers = caller.brokers().into_iter();
    let requests = brokers.map(|broker| (broker, ListGroupsRequest::default()));
    let mut groups = Vec::new();
    for (broker, response) in kafka.gather(GATHER_TIMEOUT, requests).await {
        if response.error_code != 0 {
            let reason = code_of(response.error_code).message().to_owned();
            kafka.mark_unreachable(UnreachableBroker { broker, reason });
        }
        let names = response.groups.into_iter().map(|group| group.group_id);
        match Group::read(caller, broker, names.collect()).await {
            Ok(found) => {
                // A coordinator that is still loading lists groups that it cannot describe.
                let mut errors = found.iter().filter_map(|group| group.as_ref().err());
                if let Some(code) = errors.find(|code| code.is_retriable()) {
                    let reason = code.message().to_owned();
                    kafka.mark_unreachable(UnreachableBroker { broker, reason });
                }
                groups.extend(found.into_iter().flatten());
            }
            Err(error) => kafka.mark_unreachable(error),
        }
    }
    groups
}

pub(super) async fn describe(caller: &Caller, name: &str) -> Result<Value, ApiError> {
    let group = Group::find(caller, coordinator(caller, name).await?, name).await?;
    if !group.exists() {
        return Err(ApiError::NotFound(format!("there is no group {name}")));
    }
    let lags = Lags::measure(caller, std::slice::from_ref(&group)).await?;
    let partitions = lags.partitions();
    let unstable = transactions::unstable(caller, &partitions).await;
    let open = transactions::describe(caller, &partitions, &unstable).await;
    let waiting = lags
        .blocked_by_transactions(caller, &group, &unstable)
        .await;
    let rows = lags.for_group(&group).into_iter().map(|lag| {
        json!({
            "topic": *lag.id.topic,
            "partition": lag.id.number,
            "committed": lag.committed,
            "begin": lag.bounds.map(|bounds| bounds.begin),
            "end": lag.bounds.map(|bounds| bounds.end),
            "lag": lag.records(),
            "missed": lag.backlog().map(|backlog| backlog.missed),
            "lag_seconds": lag.seconds,
            "waits_for_transaction": waiting.contains(lag.id),
            "member": group.owners.get(lag.id),
        })
    });
    let mut described = group.summary(caller, &lags);
    described["members"] = group.described.member_rows().into();
    described["partitions"] = rows.collect();
    described["transactions"] = json!(open);
    described["unreachable"] = caller.unreachable_brokers();
    Ok(described)
}

async fn coordinator(caller: &Caller, group: &str) -> Result<BrokerId, ApiError> {
    let request = FindCoordinatorRequest::default().with_key(text_of(group));
    let response = caller.kafka.call_any(&request).await?;
    ApiError::check(&format!("group {group}"), response.error_code, None)?;
    Ok(BrokerId(response.node_id.0))
}

/// Brokers describe groups of all types to the gateway in this form.
fn description(group: &DescribedGroup) -> Result<Description, ErrorCode> {
    if group.error_code != 0 {
        return Err(code_of(group.error_code));
    }
    let members = group.members.iter().map(|member| Member {
        id: member.member_id.to_string(),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        partitions: assignment::parse(&member.member_assignment),
    });
    Ok(Description {
        name: group.group_id.to_string(),
        state: group.group_state.to_string(),
        protocol_type: group.protocol_type.to_string(),
        assignor: group.protocol_data.to_string(),
        members: members.collect(),
    })
}

impl Group {
    async fn find(caller: &Caller, coordinator: BrokerId, name: &str) -> Result<Self, ApiError> {
        let mut found = Self::read(caller, coordinator, vec![group_id(name)]).await?;
        let group = found.pop().unwrap_or(Err(ErrorCode::GroupIdNotFound));
        group.map_err(|code| ApiError::from_kafka(&format!("group {name}"), code, None))
    }

    /// Reads the members and committed offsets of groups. Each group can fail on its own.
    async fn read(
        caller: &Caller,
        coordinator: BrokerId,
        names: Vec<GroupId>,
    ) -> Result<Vec<Result<Self, ErrorCode>>, UnreachableBroker> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let group_requests = names.iter().map(|name| {
            OffsetFetchRequestGroup::default()
                .with_group_id(name.clone())
                .with_topics(None)
        });
        let request = OffsetFetchRequest::default().with_groups(group_requests.collect());
        let offsets = caller.kafka.call(coordinator, &request).await?.groups;
        let offsets = offsets
            .into_iter()
            .map(|group| (group.group_id.clone(), group));
        let mut offsets: BTreeMap<_, _> = offsets.collect();
        let request = DescribeGroupsRequest::default().with_groups(names);
        let described = caller.kafka.call(coordinator, &request).await?.groups;
        let groups = described.into_iter().map(|described| {
            let described = description(&described)?;
            let offsets = offsets
                .remove(&group_id(&described.name))
                .unwrap_or_default();
            match offsets.error_code {
                0 => Ok(Self::new(described, offsets)),
                code => Err(code_of(code)),
            }
        });
        Ok(groups.collect())
    }

    fn new(described: Description, offsets: OffsetFetchResponseGroup) -> Self {
        let mut committed = BTreeMap::new();
        let mut oldest = BTreeMap::new();
        for topic in offsets.topics {
            let name: Rc<str> = topic.name.as_str().into();
            for partition in topic
                .partitions
                .iter()
                .filter(|partition| partition.committed_offset >= 0)
            {
                let id = PartitionId::new(Rc::clone(&name), partition.partition_index);
                let offset = partition.committed_offset;
                let metadata = partition.metadata.as_deref().unwrap_or_default();
                oldest.insert(id.clone(), oldest_unconsumed(offset, metadata));
                committed.insert(id, offset);
            }
        }
        let owners = described.owners().into_iter();
        let owners =
            owners.map(|((topic, index), member)| (PartitionId::new(topic.into(), index), member));
        let owners = owners.collect();
        Self {
            described,
            committed,
            oldest,
            owners,
        }
    }

    fn name(&self) -> &str {
        &self.described.name
    }

    fn exists(&self) -> bool {
        self.described.exists()
    }

    /// The topics for which the group has offsets or members.
    fn topics(&self) -> BTreeSet<&str> {
        let partitions = self.committed.keys().chain(self.owners.keys());
        partitions.map(|id| &*id.topic).collect()
    }

    fn summary(&self, caller: &Caller, lags: &Lags) -> Value {
        let lags = lags.for_group(self);
        let topics: BTreeSet<&str> = lags.iter().map(|lag| &*lag.id.topic).collect();
        let has_hidden_topics = topics.len() < self.topics().len();
        let lag::GroupLag { records, seconds } = lag::total(&lags, has_hidden_topics);
        let mut summary = self.described.summary();
        summary["topics"] = json!(topics);
        summary["lag"] = json!(records.exact);
        summary["lag_at_least"] = json!(records.at_least);
        summary["lag_seconds"] = json!(seconds.exact);
        summary["lag_seconds_at_least"] = json!(seconds.at_least);
        summary["may"] = json!(caller.operations(Resource::group(self.name())));
        summary
    }
}
