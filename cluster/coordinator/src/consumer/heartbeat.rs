//! Handles ConsumerGroupHeartbeat.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::ConsumerGroup;
use crate::context::GroupContext;
use crate::modern::check_names;
use crate::record::STRING_LENGTH_MAX;
use crate::record::modern::Partition;
use crate::reply::{Membership, Refusal};
use crate::request::ConsumerHeartbeat;
use crate::{Config, Epoch, GroupError};

impl ConsumerHeartbeat {
    /// Checks what does not depend on the group.
    pub(crate) fn check(&self, config: &Config) -> Result<(), Refusal> {
        self.member.check(true)?;
        check_names(self.topics.as_ref())?;
        if self.member.epoch == Epoch::JOIN && self.topics.is_none() && self.pattern.is_none() {
            let fault = "a member that joins must send topic names or a regular expression";
            return Err(Refusal::invalid(fault));
        }
        if self
            .pattern
            .as_ref()
            .is_some_and(|one| one.len() > STRING_LENGTH_MAX)
        {
            return Err(Refusal::invalid(
                "the regular expression is longer than 32767 bytes",
            ));
        }
        let names = config.consumer.assignors.iter().map(|one| one.name());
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
        let accepted = match self.begin_heartbeat(context, &request.member)? {
            ControlFlow::Continue(accepted) => accepted,
            ControlFlow::Break(left) => return Ok(left),
        };
        // After an error, a client sends all fields.
        let is_complete = (request.topics.is_some() || request.pattern.is_some())
            && request.member.rebalance_timeout_ms.is_some()
            && request.member.owned.is_some();
        let mut profile =
            (request.member).updated_profile(self.members[&accepted.member_id].profile());
        profile.topics = request.topics.map_or(profile.topics, Arc::new);
        profile.pattern = request.pattern.unwrap_or(profile.pattern);
        profile.assignor = request.assignor.or(profile.assignor);
        let has_changed = self.subscribe(context, &accepted.member_id, profile)
            | self.set_resolution(context, request.resolved);
        self.update_epoch(context, has_changed);
        self.update_target(context);
        Ok(self.finish_heartbeat(
            context,
            accepted,
            request.member.owned.as_ref(),
            is_complete,
        ))
    }
}
