//! Decides AlterPartitionReassignments and ListPartitionReassignments (KIP-455).
//!
//! A decision only records where a partition should be. Then the partition's Raft group follows:
//! its leader adds the new replicas and removes the old ones. The reassignment is complete when the
//! group's members equal [`PartitionImage::target`]. Kafka immediately completes a reassignment
//! that only removes replicas; here this requires a change of the group's members, too. Only a new
//! order of the same replicas takes effect immediately.
//!
//! If a reassignment is cancelled or replaced, a replica that it was adding may already be a member
//! of the group. Its files must stay until the group has removed it.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::{BrokerId, PartitionIndex, TopicId, TopicName};

use super::{Controller, Decision, check_replicas};
use crate::image::{MetadataImage, PartitionImage, TopicImage};
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// A request to change the replicas of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The name of the topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The new replicas; `None` cancels the current reassignment.
    pub replicas: Option<Vec<BrokerId>>,
}

/// The current reassignments of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicReassignments {
    /// The name of the topic.
    pub topic: TopicName,
    /// The partitions being reassigned; at least one.
    pub partitions: Vec<OngoingReassignment>,
}

/// A reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OngoingReassignment {
    /// The partition.
    pub partition: PartitionIndex,
    /// All replicas, both old and new, starting with the preferred leader.
    pub replicas: Vec<BrokerId>,
    /// The replicas being added.
    pub adding: Vec<BrokerId>,
    /// The replicas being removed.
    pub removing: Vec<BrokerId>,
}

impl Controller<'_> {
    /// AlterPartitionReassignments. The reply has the order of the request. If a partition occurs
    /// more than once, the last valid request applies.
    pub fn reassign_all(
        &self,
        requests: &[Reassignment],
        allow_factor_change: bool,
    ) -> Decision<Vec<Result<(), Refusal>>> {
        let mut decided = BTreeMap::new();
        let outcomes = requests.iter().map(|request| {
            let records = self.image.reassign(request, allow_factor_change)?;
            self.check_two_replicas(request)?;
            decided.insert((request.topic.as_str(), request.partition), records);
            Ok(())
        });
        let reply = outcomes.collect();
        let records = decided.into_values().flatten().collect();
        Decision { records, reply }
    }

    /// Refuses to leave a partition with two of its replicas. A topic manager with a file from Kafka would do that, and one
    /// failed broker would then stop the partition.
    fn check_two_replicas(&self, request: &Reassignment) -> Result<(), Refusal> {
        let (_, partition) = self.image.partition_to_reassign(request)?;
        let has_more = partition.original().count() > 2 && partition.target().count() > 2;
        let wants_two = request
            .replicas
            .as_ref()
            .is_some_and(|replicas| replicas.len() == 2);
        match has_more && wants_two && !self.rules.allows_two_replicas {
            true => Err(Refusal::ReductionToTwoReplicas),
            false => Ok(()),
        }
    }

    /// Completes a reassignment if the current members of the partition's group are its target.
    /// They may not be, since another reassignment may have replaced the one that the group has
    /// followed. The reply tells whether there was one to complete.
    pub fn complete_reassignment(
        &self,
        topic: TopicId,
        index: PartitionIndex,
        members: &[u64],
    ) -> Decision<bool> {
        let found = self.image.topic_by_id(topic);
        let partition = found.and_then(|topic| topic.partition(index));
        let has_followed = |partition: &&PartitionImage| {
            let target: BTreeSet<_> = partition.target().map(|replica| replica.id).collect();
            partition.is_reassigning() && members.iter().copied().collect::<BTreeSet<_>>() == target
        };
        let records: Vec<_> = partition
            .filter(has_followed)
            .map(|partition| MetadataRecord::partition(topic, index, partition.completed()))
            .into_iter()
            .collect();
        let reply = !records.is_empty();
        Decision { records, reply }
    }
}

impl MetadataImage {
    /// AlterPartitionReassignments for one partition. This replaces any reassignment in progress.
    ///
    /// # Errors
    /// There is no such partition, the replicas are invalid, or there is no reassignment to cancel.
    pub fn reassign(
        &self,
        request: &Reassignment,
        allow_factor_change: bool,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        let (topic, partition) = self.partition_to_reassign(request)?;
        let wanted = match &request.replicas {
            None if !partition.is_reassigning() => return Err(Refusal::NoReassignment),
            None => partition.called_off(),
            Some(replicas) => {
                check_replicas(self, replicas, Some(partition))?;
                let from = partition.target().count();
                let to = replicas.len();
                if from != to && !allow_factor_change {
                    return Err(Refusal::ReplicationFactorChange { from, to });
                }
                partition.reassigned_to(replicas)
            }
        };
        if *partition == wanted {
            return Ok(Vec::new());
        }
        let index = PartitionIndex(request.partition);
        Ok(vec![MetadataRecord::partition(topic.id, index, wanted)])
    }

    fn partition_to_reassign(
        &self,
        request: &Reassignment,
    ) -> Result<(&TopicImage, &PartitionImage), Refusal> {
        let topic = self.topic(&request.topic);
        let topic = topic.ok_or_else(|| Refusal::NoTopicToReassign(request.topic.clone()))?;
        let partition = topic.partition(PartitionIndex(request.partition));
        let partition = partition.ok_or_else(|| Refusal::NoPartitionToReassign {
            topic: request.topic.clone(),
            partition: request.partition,
        })?;
        Ok((topic, partition))
    }
}

/// ListPartitionReassignments for all topics, or for these partitions. Unknown partitions and those
/// without a reassignment are omitted.
pub fn list_reassignments(
    image: &MetadataImage,
    only: Option<&[(String, Vec<i32>)]>,
) -> Vec<TopicReassignments> {
    let Some(only) = only else {
        let all = |topic: &TopicImage| 0..i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        let topics = image.topics();
        return topics
            .filter_map(|topic| of_topic(topic, all(topic)))
            .collect();
    };
    let topics = only.iter().filter_map(|(name, partitions)| {
        let topic = image.topic(name)?;
        of_topic(topic, partitions.iter().copied())
    });
    topics.collect()
}

fn of_topic(
    topic: &TopicImage,
    partitions: impl Iterator<Item = i32>,
) -> Option<TopicReassignments> {
    let ongoing = partitions.filter_map(|partition| {
        let partition = PartitionIndex(partition);
        let image = topic.partition(partition)?;
        image.is_reassigning().then(|| OngoingReassignment {
            partition,
            replicas: image.broker_ids().collect(),
            adding: image.adding.clone(),
            removing: image.removing.clone(),
        })
    });
    let partitions: Vec<_> = ongoing.collect();
    let topic = topic.name.clone();
    (!partitions.is_empty()).then_some(TopicReassignments { topic, partitions })
}
