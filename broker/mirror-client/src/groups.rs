//! The groups of a source, and their offsets.

mod share;

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::future::{LocalBoxFuture, join_all};
use klamm_mirror::handover::{GroupSide, OffsetKind, Offsets};
use klamm_model::{ByteReader, TopicName};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::consumer_group_describe_request::ConsumerGroupDescribeRequest;
use klamm_protocol::messages::describe_groups_request::DescribeGroupsRequest;
use klamm_protocol::messages::describe_groups_response::DescribedGroup;
use klamm_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use klamm_protocol::messages::list_groups_request::ListGroupsRequest;
use klamm_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use klamm_protocol::messages::offset_fetch_request::OffsetFetchRequest;
use klamm_protocol::messages::{GroupId, text_of};

use crate::error::printable;
use crate::metadata::name_of;
use crate::{Address, Source, SourceError};

/// A group in the list of its coordinator.
#[derive(Clone, Debug)]
pub struct ListedGroup {
    /// The id of the group.
    pub id: String,
    /// Its type in lower case; empty before Kafka 3.8.
    pub kind: String,
    /// Its protocol, such as `consumer`.
    pub protocol: String,
    coordinator: Address,
    has_members: bool,
}

/// The groups of some or all coordinators.
#[derive(Debug, Default)]
pub struct GroupList {
    /// The groups.
    pub groups: Vec<ListedGroup>,
    /// The error of a coordinator whose groups are missing.
    pub failure: Option<SourceError>,
}

impl Source {
    /// The groups that the user may see.
    pub fn groups(&self) -> LocalBoxFuture<'_, Result<Vec<ListedGroup>, SourceError>> {
        Box::pin(async move {
            let list = self.reachable_groups(Duration::MAX).await?;
            list.failure.map_or(Ok(list.groups), Err)
        })
    }

    /// The groups of the coordinators that answer within `limit`.
    pub fn reachable_groups(
        &self,
        limit: Duration,
    ) -> LocalBoxFuture<'_, Result<GroupList, SourceError>> {
        Box::pin(async move {
            let brokers = self.metadata(Some(&[])).await?.brokers;
            let requests = brokers.values().map(async |address| {
                let listed = tokio::time::timeout(limit, self.groups_of(address)).await;
                listed.unwrap_or_else(|_| {
                    Err(SourceError::Interrupted(
                        address.clone(),
                        "timed out".to_owned(),
                    ))
                })
            });
            let mut list = GroupList::default();
            for listed in join_all(requests).await {
                match listed {
                    Ok(groups) => list.groups.extend(groups),
                    Err(error) => list.failure = Some(error),
                }
            }
            Ok(list)
        })
    }

    async fn groups_of(&self, coordinator: &Address) -> Result<Vec<ListedGroup>, SourceError> {
        let response = self
            .call(coordinator, |_| ListGroupsRequest::default())
            .await?;
        SourceError::check(response.error_code, None)?;
        let listed = response.groups.iter().map(|group| ListedGroup {
            id: group.group_id.to_string(),
            kind: printable(&group.group_type).to_lowercase(),
            protocol: printable(&group.protocol_type),
            coordinator: coordinator.clone(),
            has_members: !["", "Empty", "Dead"].contains(&group.group_state.as_str()),
        });
        Ok(listed.collect())
    }

    async fn coordinator(&self, group: &str) -> Result<Address, SourceError> {
        let found = self
            .call_any(|_| FindCoordinatorRequest::default().with_key(text_of(group)))
            .await?;
        SourceError::check(found.error_code, found.error_message.as_deref())?;
        Address::new(&found.host, found.port).ok_or_else(SourceError::incomplete)
    }

    /// Reads the members of a group, and then its offsets. In this order, the offsets of an empty group include the
    /// last commit of its last member.
    ///
    /// `listed` is the group's entry in a recent list, which saves requests.
    pub fn group<'a>(
        &'a self,
        id: &'a str,
        listed: Option<&'a ListedGroup>,
    ) -> LocalBoxFuture<'a, Result<GroupSide, SourceError>> {
        Box::pin(async move {
            let coordinator = match listed {
                Some(listed) => listed.coordinator.clone(),
                None => self.coordinator(id).await?,
            };
            let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(text_of(id))]);
            let mut response = self.call(&coordinator, |_| request).await?;
            let described = response.groups.pop().ok_or_else(SourceError::incomplete)?;
            let mut group = classic_members(&described);
            let is_classic = described.error_code != ErrorCode::GroupIdNotFound.code()
                && described.group_state.as_str() != "Dead";
            if is_classic {
                SourceError::check(described.error_code, None)?;
            } else {
                // DescribeGroups only knows classic groups. ListGroups has the state of all types.
                let listed = match listed {
                    Some(listed) => Some(listed.clone()),
                    None => self.find_listed(&coordinator, id).await?,
                };
                group.has_members = listed.as_ref().is_some_and(|listed| listed.has_members);
                match listed {
                    Some(listed) if listed.kind == "share" => {
                        return self.share_group(&listed).await;
                    }
                    Some(listed) if listed.kind == "consumer" && listed.has_members => {
                        group
                            .assigned
                            .extend(self.topics_of_consumer_group(&listed).await?);
                    }
                    _ => {}
                }
            }
            self.with_offsets(&coordinator, id, group).await
        })
    }

    async fn find_listed(
        &self,
        coordinator: &Address,
        id: &str,
    ) -> Result<Option<ListedGroup>, SourceError> {
        let groups = self.groups_of(coordinator).await?;
        Ok(groups.into_iter().find(|group| group.id == id))
    }

    /// Adds the committed offsets to a group whose members have been read.
    async fn with_offsets(
        &self,
        coordinator: &Address,
        id: &str,
        mut group: GroupSide,
    ) -> Result<GroupSide, SourceError> {
        group.offsets = match self.fetch_offsets(coordinator, id, &group).await {
            // A client without membership has offsets in an open transaction, so the group is in use.
            Err(SourceError::Refused(ErrorCode::UnstableOffsetCommit, _)) => {
                group.has_members = true;
                self.fetch_offsets(coordinator, id, &group).await?
            }
            offsets => offsets?,
        };
        Ok(group)
    }

    /// The topics that are assigned to the members of a KIP-848 group. It may have no offsets in topics without
    /// traffic.
    async fn topics_of_consumer_group(
        &self,
        listed: &ListedGroup,
    ) -> Result<BTreeSet<String>, SourceError> {
        let request = ConsumerGroupDescribeRequest::default()
            .with_group_ids(vec![GroupId(text_of(&listed.id))]);
        let response = self.call(&listed.coordinator, |_| request).await?;
        // Errors are ignored: Kafka refuses the whole group if the user may not see one of its topics. The group's
        // offsets then have to show which topics it reads.
        let members = response.groups.iter().flat_map(|group| &group.members);
        let topics = members.flat_map(|member| &member.target_assignment.topic_partitions);
        Ok(topics
            .filter_map(|topic| Some(TopicName::new(&topic.topic_name).ok()?.to_string()))
            .collect())
    }

    /// Sends OffsetFetch. The offsets of a group without members count as final, so they have to be stable.
    async fn fetch_offsets(
        &self,
        coordinator: &Address,
        id: &str,
        group: &GroupSide,
    ) -> Result<Offsets, SourceError> {
        let request = OffsetFetchRequest::default()
            .with_group_id(GroupId(text_of(id)))
            .with_topics(None);
        let response = self
            .call(coordinator, |version| {
                request.with_require_stable(!group.has_members && version >= 7)
            })
            .await?;
        SourceError::check(response.error_code, None)?;
        let mut offsets = Offsets::new();
        for topic in response
            .topics
            .iter()
            .filter(|topic| TopicName::new(&topic.name).is_ok())
        {
            for partition in &topic.partitions {
                SourceError::check(partition.error_code, None)?;
                if partition.committed_offset >= 0 {
                    let committed = (
                        partition.committed_offset,
                        partition.metadata.as_deref().unwrap_or_default().to_owned(),
                    );
                    offsets
                        .entry(topic.name.to_string())
                        .or_default()
                        .insert(partition.partition_index, committed);
                }
            }
        }
        Ok(offsets)
    }

    /// Commits offsets for a group without members.
    pub fn commit<'a>(
        &'a self,
        id: &'a str,
        kind: OffsetKind,
        offsets: &'a Offsets,
    ) -> LocalBoxFuture<'a, Result<(), SourceError>> {
        Box::pin(async move {
            if kind == OffsetKind::ShareStart {
                return self.set_share_starts(id, offsets).await;
            }
            let topics = offsets.iter().map(|(topic, offsets)| {
                let partitions = offsets.iter().map(|(index, (offset, metadata))| {
                    let partition =
                        OffsetCommitRequestPartition::default().with_partition_index(*index);
                    partition
                        .with_committed_offset(*offset)
                        .with_committed_metadata(Some(text_of(metadata)))
                });
                OffsetCommitRequestTopic::default()
                    .with_name(name_of(topic))
                    .with_partitions(partitions.collect())
            });
            let request = OffsetCommitRequest::default()
                .with_group_id(GroupId(text_of(id)))
                .with_topics(topics.collect());
            let response = self.call(&self.coordinator(id).await?, |_| request).await?;
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.try_for_each(|partition| {
                let has_members = partition.error_code == ErrorCode::UnknownMemberId.code();
                SourceError::check(
                    partition.error_code,
                    has_members.then_some("the group has members there"),
                )
            })
        })
    }
}

/// A group with the members and assignments in a response to DescribeGroups, and without offsets.
fn classic_members(described: &DescribedGroup) -> GroupSide {
    let mut group = GroupSide {
        has_members: !described.members.is_empty() || described.group_state.as_str() != "Empty",
        ..GroupSide::default()
    };
    for member in &described.members {
        let host = member.client_host.trim_start_matches('/');
        group
            .clients
            .insert(printable(&format!("{} at {host}", member.client_id)));
        if described.protocol_type.as_str() == "consumer" {
            let topics = assigned_topics(member.member_assignment.clone());
            group.assigned.extend(topics.unwrap_or_default());
        }
    }
    group
}

/// The topics in an assignment of Kafka's consumer protocol; `None` if it has another form.
fn assigned_topics(mut assignment: Bytes) -> Option<Vec<String>> {
    let _version = assignment.try_get_i16().ok()?;
    let topics = (0..assignment.try_get_i32().ok()?).map(|_| {
        let length = assignment.try_get_u16().ok()?;
        let name = assignment.try_split(length.into()).ok()?;
        let partitions = assignment.try_get_u32().ok()?;
        assignment
            .try_split((partitions as usize).checked_mul(4)?)
            .ok()?;
        Some(
            TopicName::new(std::str::from_utf8(&name).ok()?)
                .ok()?
                .to_string(),
        )
    });
    topics.collect()
}
