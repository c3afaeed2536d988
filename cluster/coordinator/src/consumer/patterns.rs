//! The topics that the regular expressions of a group's members match.
//!
//! The coordinator matches nothing itself: that takes time, and depends on what the member may see.
//! Before the driver passes in a heartbeat, it [asks](crate::GroupCoordinator::pattern_to_resolve)
//! whether the member's expression needs new results, and adds them to the request.

use std::sync::Arc;

use klamm_model::Timestamp;

use super::ConsumerGroup;
use crate::context::GroupContext;
use crate::record::modern::{MemberProfile, Part, TopicNames};
use crate::request::{ConsumerHeartbeat, ResolvedPattern};
use crate::{Catalog, Config};

/// The topics of one regular expression.
#[derive(Debug)]
pub(super) struct Resolution {
    pub(super) topics: TopicNames,
    pub(super) resolved_at: Timestamp,
    /// The catalog whose topics were searched; `None` if the result comes from the log.
    pub(super) catalog_version: Option<u64>,
}

impl ConsumerGroup {
    /// The regular expression of a heartbeat's sender, unless its topics are known and recent.
    pub(crate) fn pattern_to_resolve<'a>(
        &'a self,
        request: &'a ConsumerHeartbeat,
        catalog: &dyn Catalog,
        config: &Config,
        now: Timestamp,
    ) -> Option<&'a str> {
        let pattern = match &request.pattern {
            Some(pattern) => pattern,
            None => {
                &self
                    .members
                    .get(&request.member.member_id)?
                    .profile()
                    .pattern
            }
        };
        let is_recent = self.kind.patterns.get(pattern).is_some_and(|known| {
            let age = now.millis().abs_diff(known.resolved_at.millis());
            known.catalog_version == Some(catalog.version())
                && u128::from(age) < config.consumer.regex_refresh_interval.as_millis()
        });
        (!is_recent).then_some(pattern)
    }

    /// Stores the topics of a regular expression. Returns whether they have changed.
    pub(super) fn set_resolution(
        &mut self,
        context: &mut GroupContext<'_>,
        resolved: Option<ResolvedPattern>,
    ) -> bool {
        let Some(resolved) =
            resolved.filter(|resolved| self.members.uses_pattern(&resolved.pattern))
        else {
            return false;
        };
        let old = self.kind.patterns.get(&resolved.pattern);
        // The search for another member may have begun later, and ended earlier.
        if old.is_some_and(|old| old.catalog_version > Some(resolved.catalog_version)) {
            return false;
        }
        let has_changed = old.is_none_or(|old| *old.topics != resolved.topics);
        if has_changed {
            self.mark_outdated(context, Part::Pattern(resolved.pattern.clone()));
        }
        let resolution = Resolution {
            topics: Arc::new(resolved.topics),
            resolved_at: context.now.wall,
            catalog_version: Some(resolved.catalog_version),
        };
        self.kind.patterns.insert(resolved.pattern, resolution);
        has_changed
    }

    /// Whether a member with this profile reads the topic.
    pub(super) fn reads(&self, profile: &MemberProfile, topic: &str) -> bool {
        let matched = self.kind.patterns.get(&profile.pattern);
        profile.topics.contains(topic)
            || matched.is_some_and(|matched| matched.topics.contains(topic))
    }
}
