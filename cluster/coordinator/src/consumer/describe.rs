//! Describes a consumer group for ConsumerGroupDescribe.

use super::ConsumerGroup;
use crate::Config;
use crate::record::consumer::Partitions;
use crate::reply::{DescribedConsumer, DescribedConsumerGroup};

impl ConsumerGroup {
    pub(crate) fn describe(&self, config: &Config) -> DescribedConsumerGroup {
        let members = self.members.iter().map(|(id, member)| {
            let assignment = member.assignment();
            let owned = assignment.assigned.keys().chain(assignment.revoking.keys());
            DescribedConsumer {
                member_id: id.clone(),
                epoch: member.epoch(),
                profile: member.profile().clone(),
                owned: owned.copied().collect(),
                target: Partitions::clone(&member.target),
            }
        });
        DescribedConsumerGroup {
            state: self.state(),
            epoch: self.epoch,
            target_epoch: self.target_epoch,
            assignor: self.assignor(config),
            members: members.collect(),
        }
    }
}
