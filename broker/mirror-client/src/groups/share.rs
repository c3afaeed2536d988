//! The start offsets of a source's share groups.

use klamm_mirror::handover::{GroupSide, OffsetKind, Offsets};
use klamm_model::TopicName;
use klamm_protocol::OffsetSpec;
use klamm_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
};
use klamm_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use klamm_protocol::messages::{GroupId, text_of};

use super::ListedGroup;
use crate::metadata::name_of;
use crate::{PartitionKey, Source, SourceError};

impl Source {
    pub(super) async fn share_group(&self, listed: &ListedGroup) -> Result<GroupSide, SourceError> {
        let wanted = DescribeShareGroupOffsetsRequestGroup::default()
            .with_group_id(GroupId(text_of(&listed.id)))
            .with_topics(None);
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![wanted]);
        let mut response = self.call(&listed.coordinator, |_| request).await?;
        let described = response.groups.pop().ok_or_else(SourceError::incomplete)?;
        SourceError::check(described.error_code, described.error_message.as_deref())?;
        let mut group = GroupSide {
            has_members: listed.has_members,
            kind: OffsetKind::ShareStart,
            ..GroupSide::default()
        };
        let mut without_start = Vec::new();
        for topic in described
            .topics
            .iter()
            .filter(|topic| TopicName::new(&topic.topic_name).is_ok())
        {
            let name = topic.topic_name.to_string();
            for partition in &topic.partitions {
                SourceError::check(partition.error_code, partition.error_message.as_deref())?;
                if partition.start_offset < 0 {
                    without_start.push((name.clone(), partition.partition_index));
                } else {
                    let starts = group.offsets.entry(name.clone()).or_default();
                    starts.insert(
                        partition.partition_index,
                        (partition.start_offset, String::new()),
                    );
                }
            }
            group.assigned.insert(name);
        }
        if group.has_members && !without_start.is_empty() {
            group.waiting_at = self.waiting_positions(&listed.id, &without_start).await?;
        }
        Ok(group)
    }

    /// The start offsets to assume in partitions for which the source has none.
    ///
    /// Kafka may store a start offset only with the first acknowledgement. Until then, a group that begins at the
    /// latest offset would begin there once more after a move, and skip the records in between.
    async fn waiting_positions(
        &self,
        id: &str,
        partitions: &[PartitionKey],
    ) -> Result<Offsets, SourceError> {
        let settings = self
            .group_settings(&[id.to_owned()])
            .await?
            .remove(id)
            .and_then(Result::ok);
        let spec = match settings
            .as_ref()
            .and_then(|settings| settings.get("share.auto.offset.reset"))
        {
            Some("latest") => OffsetSpec::LastStable,
            // The setting is copied, and has the same effect here.
            Some(_) => return Ok(Offsets::new()),
            // Repeating records is better than skipping them.
            None => OffsetSpec::LogStart,
        };
        let mut positions = Offsets::new();
        for ((topic, index), found) in partitions.iter().zip(self.offsets(partitions, spec).await) {
            if let Ok(Some(offset)) = found {
                positions
                    .entry(topic.clone())
                    .or_default()
                    .insert(*index, (offset.get(), String::new()));
            }
        }
        Ok(positions)
    }

    pub(super) async fn set_share_starts(
        &self,
        id: &str,
        starts: &Offsets,
    ) -> Result<(), SourceError> {
        let topics = starts.iter().map(|(topic, starts)| {
            let partitions = starts.iter().map(|(index, (offset, _))| {
                AlterShareGroupOffsetsRequestPartition::default()
                    .with_partition_index(*index)
                    .with_start_offset(*offset)
            });
            AlterShareGroupOffsetsRequestTopic::default()
                .with_topic_name(name_of(topic))
                .with_partitions(partitions.collect())
        });
        let request = AlterShareGroupOffsetsRequest::default()
            .with_group_id(GroupId(text_of(id)))
            .with_topics(topics.collect());
        let response = self.call(&self.coordinator(id).await?, |_| request).await?;
        SourceError::check(response.error_code, response.error_message.as_deref())?;
        let mut partitions = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| {
            SourceError::check(partition.error_code, partition.error_message.as_deref())
        })
    }
}
