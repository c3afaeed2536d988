//! Decides CreatePartitions and ElectLeaders.

use klamm_model::{BrokerId, PartitionIndex};

use super::room::Room;
use super::topics::duplicates;
use super::{Controller, Decision, PARTITIONS_PER_REQUEST_MAX};
use crate::image::{MetadataImage, PartitionImage, TopicImage};
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// A request to add partitions to a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewPartitions {
    /// The name of the topic.
    pub topic: String,
    /// The new total number of partitions.
    pub count: i32,
    /// The replicas of the new partitions, if assigned manually.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

/// The result of a leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The leader must hand over to this broker.
    HandOver(BrokerId),
}

/// The partitions that a request may still add.
pub(super) struct Allowance {
    of_request: usize,
    room: Room,
}

/// The outcome for each topic of the request.
pub type CreatePartitionsReply = Vec<(String, Result<(), Refusal>)>;

impl Controller<'_> {
    /// CreatePartitions: adds partitions to topics.
    pub fn create_partitions(
        &self,
        topics: &[NewPartitions],
        validate_only: bool,
    ) -> Decision<CreatePartitionsReply> {
        let twice = duplicates(topics.iter().map(|topic| topic.topic.as_str()));
        let mut records = Vec::new();
        let mut reply = CreatePartitionsReply::new();
        let mut answered = std::collections::BTreeSet::new();
        let mut left = self.allowance();
        for topic in topics {
            if !answered.insert(topic.topic.as_str()) {
                continue;
            }
            let outcome = if twice.contains(topic.topic.as_str()) {
                Err(Refusal::DuplicateTopicName)
            } else {
                self.check_own_topic(&topic.topic)
                    .and_then(|()| self.add_partitions(topic, &mut left, &mut records))
            };
            reply.push((topic.topic.clone(), outcome));
        }
        if validate_only {
            records.clear();
        }
        Decision { records, reply }
    }

    pub(super) fn allowance(&self) -> Allowance {
        Allowance {
            of_request: PARTITIONS_PER_REQUEST_MAX,
            room: self.room(),
        }
    }

    pub(super) fn add_partitions(
        &self,
        request: &NewPartitions,
        left: &mut Allowance,
        records: &mut Vec<MetadataRecord>,
    ) -> Result<(), Refusal> {
        let topic = self
            .image
            .topic(&request.topic)
            .ok_or(Refusal::UnknownTopic)?;
        let current = topic.partitions.len();
        let asked = usize::try_from(request.count).unwrap_or(0);
        if asked == current {
            return Err(Refusal::SamePartitionCount(current));
        }
        let Some(added) = asked.checked_sub(current) else {
            let topic = request.topic.clone();
            let asked = request.count;
            return Err(Refusal::NotAnIncrease {
                topic,
                current,
                asked,
            });
        };
        if topic.name.is_internal() {
            return Err(Refusal::FixedPartitionCount(request.topic.clone()));
        }
        left.of_request = left
            .of_request
            .checked_sub(added)
            .ok_or(Refusal::TooManyAdditionalPartitions)?;
        let replicas = self.replicas_of_added(request, topic, added, &left.room)?;
        left.room.check(&replicas)?;
        left.room.take(&replicas);
        for (index, replicas) in (current..).zip(replicas) {
            let index = i32::try_from(index).expect("below the count, which is an i32");
            let index = PartitionIndex(index);
            let image = PartitionImage::of_brokers(replicas);
            records.push(MetadataRecord::partition(topic.id, index, image));
        }
        Ok(())
    }

    fn replicas_of_added(
        &self,
        request: &NewPartitions,
        topic: &TopicImage,
        added: usize,
        room: &Room,
    ) -> Result<Vec<Vec<BrokerId>>, Refusal> {
        let factor = topic.replication_factor();
        match &request.assignments {
            Some(assignments) if assignments.len() != added => {
                let assigned = assignments.len();
                Err(Refusal::AssignmentCount { added, assigned })
            }
            Some(assignments) => {
                let first = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
                for (partition, replicas) in (first..).zip(assignments) {
                    self.check_new_replicas(partition, replicas, Some(factor))?;
                }
                Ok(assignments.clone())
            }
            None => {
                let placement = self.placement(factor);
                if !placement.fits(factor) {
                    let asked = i16::try_from(factor).unwrap_or(i16::MAX);
                    return Err(self.too_few_brokers(asked, &placement));
                }
                let first = topic.partitions[0].preferred_leader();
                let there = topic.partitions.len();
                Ok(self.place_within(room, factor, |on| {
                    let turn = first.and_then(|broker| on.turn_of(broker));
                    on.place(turn.unwrap_or(0), there, added, factor)
                }))
            }
        }
    }
}

/// ElectLeaders for one partition, whose current leader is `leader`.
///
/// # Errors
/// There is no such partition, or [`Refusal::ElectionNotNeeded`] if the preferred leader leads
/// already. Callers omit the latter if the request covers all partitions.
pub fn elect_leader(
    image: &MetadataImage,
    topic: &str,
    partition: i32,
    leader: Option<BrokerId>,
) -> Result<Election, Refusal> {
    let no_topic = || Refusal::NoTopicToElectIn(topic.to_owned());
    let found = image.topic(topic).ok_or_else(no_topic)?;
    let found = found.partition(PartitionIndex(partition)).ok_or_else(|| {
        let topic = topic.to_owned();
        Refusal::NoPartitionToElectIn { topic, partition }
    })?;
    match (leader, image.preferred_leader(found)) {
        (Some(leader), Some(preferred)) if leader != preferred => Ok(Election::HandOver(preferred)),
        (Some(_), _) => Err(Refusal::ElectionNotNeeded),
        // The replicas elect a leader by themselves as soon as a majority of them is available.
        (None, _) => Err(Refusal::NoLeader),
    }
}
