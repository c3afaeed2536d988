//! Handles ConsumerGroupHeartbeat.

use std::sync::Arc;

use super::ConsumerGroup;
use crate::context::GroupContext;
use crate::modern::{HeartbeatStart, MemberChange, Ownership, check_names};
use crate::record::STRING_LENGTH_MAX;
use crate::record::modern::Partition;
use crate::reply::{Membership, Refusal};
use crate::request::ConsumerHeartbeat;
use crate::{Config, Epoch, GroupError};

impl ConsumerHeartbeat {
    /// Validates the request by itself, before its group is looked up.
    pub(crate) fn check(&self, config: &Config) -> Result<(), Refusal> {
        self.member.check(Ownership::Exclusive)?;
        check_names(self.topics.as_ref())?;
        if self.member.epoch == Epoch::JOIN && self.topics.is_none() && self.pattern.is_none() {
            let fault = "a member that joins must send topic names or a regular expression";
            return Err(Refusal::invalid(fault));
        }
        if self
            .pattern
            .as_ref()
            .is_some_and(|pattern| pattern.len() > STRING_LENGTH_MAX)
        {
            return Err(Refusal::invalid(
                "the regular expression is longer than 32767 bytes",
            ));
        }
        let names = config
            .consumer
            .assignors
            .iter()
            .map(|assignor| assignor.name());
        match &self.assignor {
            Some(wanted) if names.clone().all(|name| name != wanted) => Err(Refusal::new(
                GroupError::UnsupportedAssignor,
                format!(
                    "the assignor {wanted:.100} is unknown: set group.remote.assignor to {}",
                    names.collect::<Vec<_>>().join(" or ")
                ),
            )),
            _ => Ok(()),
        }
    }
}

impl ConsumerGroup {
    /// Handles a heartbeat that has passed its [check](ConsumerHeartbeat::check).
    pub(crate) fn heartbeat(
        &mut self,
        context: &mut GroupContext<'_>,
        mut request: ConsumerHeartbeat,
    ) -> Result<Membership<Partition>, Refusal> {
        let mut accepted = match self.begin_heartbeat(context, &request.member)? {
            HeartbeatStart::Stays(accepted) => accepted,
            HeartbeatStart::Left(left) => return Ok(left),
        };
        // After an error, a client sends all fields.
        accepted.is_full_request = (request.topics.is_some() || request.pattern.is_some())
            && request.member.rebalance_timeout_ms.is_some()
            && request.member.owned.is_some();
        let mut profile =
            (request.member).updated_profile(self.members[&accepted.member_id].profile());
        profile.topics = request.topics.map_or(profile.topics, Arc::new);
        profile.pattern = request.pattern.unwrap_or(profile.pattern);
        profile.assignor = request.assignor.or(profile.assignor);
        // The profile comes first, because a resolution is kept only for an expression that some member has.
        let has_new_subscription = self.subscribe(context, &accepted.member_id, profile);
        let has_new_matches = self.set_resolution(context, request.resolved);
        let has_changed = has_new_subscription || has_new_matches;
        self.update_epoch(context, MemberChange::needs_target_if(has_changed));
        self.update_target(context);
        Ok(self.finish_heartbeat(context, accepted, request.member.owned.as_ref()))
    }
}
