//! The groups and offsets of one partition of `__consumer_offsets`.
//!
//! This module dispatches events to the groups and offsets concerned. The effects of a request on a
//! group are in [`crate::classic`] and [`crate::modern`]. [`Loader`] creates a coordinator from the log.

mod appended;
mod clean_up;
mod deletion;
mod heartbeats;
mod load;
mod membership;
mod offset_requests;
mod query;
mod writing;

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_model::Instant;

pub use load::{Loader, RecordOrigin};

use crate::append::Appends;
use crate::context::GroupContext;
use crate::deadlines::{Deadlines, Timer};
use crate::group::{Group, with_modern};
use crate::member_id::MemberIds;
use crate::notice::NoticeLimit;
use crate::offsets::Offsets;
use crate::record::STRING_LENGTH_MAX;
use crate::request::TxnOffsetCommit;
use crate::writes::Writes;
use crate::{
    Catalog, Config, CurrentTime, Effect, Event, GroupError, GroupId, Reply, Request, Token,
};

/// The groups and committed offsets of one partition of `__consumer_offsets`, after it was loaded.
///
/// # Example
///
/// The member `a` is alone in generation 1 of a classic group. Then `b` joins.
///
/// | event | effects | state of the group |
/// |---|---|---|
/// | JoinGroup of `b` | | `PreparingRebalance` |
/// | Heartbeat of `a` | reply `REBALANCE_IN_PROGRESS` | |
/// | JoinGroup of `a` | reply to both: generation 2, and `a` assigns | `CompletingRebalance` |
/// | SyncGroup of `b` | | |
/// | SyncGroup of `a`, with the assignment | append generation 2 | |
/// | `Appended` | reply to both with their partitions | `Stable` |
/// | OffsetCommit of `b` | append the offset | |
/// | `Appended` | reply to `b`; OffsetFetch now returns the offset | |
///
/// The scripts in `testdata` have such exchanges as tests.
///
/// # Invariants
///
/// - Each request gets exactly one reply, also when the coordinator resigns.
/// - Assignments and commits are confirmed only after their records were appended.
/// - Offsets change only in the order of the log, by the same code that loads them. So a coordinator
///   that loads the log has the same offsets as the one that wrote it.
/// - Members are ahead of the log. A classic group writes only finished generations, and its clients
///   repeat an unfinished rebalance after a failover. A modern group tells its members nothing
///   before it is written.
#[derive(Debug)]
pub struct GroupCoordinator {
    groups: BTreeMap<GroupId, Group>,
    offsets: Offsets,
    shared: SharedState,
    /// The next search for expired offsets; `None` after a resignation.
    next_clean_up: Option<Instant>,
}

/// The state shared by all groups.
#[derive(Debug)]
struct SharedState {
    config: Config,
    member_ids: MemberIds,
    deadlines: Deadlines,
    appends: Appends,
    writes: Writes,
    catalog: Arc<dyn Catalog>,
    /// The number of target assignments that were begun.
    jobs: u64,
    /// Limits the notices about groups that are too large.
    refusals: NoticeLimit,
}

impl SharedState {
    fn context<'a>(
        &'a mut self,
        now: CurrentTime,
        effects: &'a mut Vec<Effect>,
    ) -> GroupContext<'a> {
        GroupContext {
            now,
            config: &self.config,
            member_ids: &mut self.member_ids,
            deadlines: &mut self.deadlines,
            appends: &mut self.appends,
            writes: &mut self.writes,
            catalog: &self.catalog,
            jobs: &mut self.jobs,
            effects,
        }
    }
}

impl GroupCoordinator {
    /// Processes an event, and adds the resulting effects in order.
    pub fn handle(&mut self, now: CurrentTime, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Request { token, request } => self.request(now, token, request, effects),
            Event::Appended { append_id, result } => {
                self.appended(now, append_id, result, effects);
            }
            Event::TransactionEnded {
                producer_id,
                commits,
                offset,
            } => self.offsets.end_transaction(producer_id, commits, offset),
            Event::DeadlineReached => self.deadline_reached(now, effects),
            Event::PartitionsDeleted(partitions) => {
                self.partitions_deleted(now, &partitions, effects);
            }
            Event::CatalogChanged(catalog) => self.shared.catalog = catalog,
            Event::Computed(target) => self.target_computed(now, target, effects),
            Event::Resigned => self.resign(now, effects),
        }
    }

    /// The latest time for the next [`Event::DeadlineReached`].
    pub fn next_deadline(&self) -> Option<Instant> {
        [self.shared.deadlines.next(), self.next_clean_up]
            .into_iter()
            .flatten()
            .min()
    }

    /// Changes the settings. Running timers keep their deadlines.
    pub fn set_config(&mut self, config: Config) {
        self.shared.config = config;
    }

    fn request(
        &mut self,
        now: CurrentTime,
        token: Token,
        request: Request,
        effects: &mut Vec<Effect>,
    ) {
        let refusal = self
            .check_request(&request)
            .err()
            .map(|error| request.refused(error));
        if let Some(reply) = refusal {
            effects.push(Effect::Reply { token, reply });
            return;
        }
        match request {
            Request::Join(join) => self.join(now, token, join, effects),
            Request::Sync(sync) => self.sync(now, token, sync, effects),
            Request::Heartbeat(heartbeat) => self.heartbeat(now, token, &heartbeat, effects),
            Request::Leave(leave) => self.leave(now, token, leave, effects),
            Request::ConsumerHeartbeat(heartbeat) => {
                let id = heartbeat.member.group_id.clone();
                let reply =
                    Reply::MemberHeartbeat(self.consumer_heartbeat(now, *heartbeat, effects));
                self.finish_event(now, &id, Some((token, reply)), effects);
            }
            Request::ShareHeartbeat(heartbeat) => {
                let id = heartbeat.member.group_id.clone();
                let reply = Reply::MemberHeartbeat(self.share_heartbeat(now, *heartbeat, effects));
                self.write_and_reply(now, &id, token, reply, effects);
            }
            Request::StreamsHeartbeat(heartbeat) => {
                let id = heartbeat.member.group_id.clone();
                let reply =
                    Reply::StreamsHeartbeat(self.streams_heartbeat(now, *heartbeat, effects));
                self.write_and_reply(now, &id, token, reply, effects);
            }
            Request::Share { group_id, action } => {
                let reply = Reply::Share(self.share_action(now, &group_id, action, effects));
                self.write_and_reply(now, &group_id, token, reply, effects);
            }
            Request::OffsetCommit(commit) => self.commit_offsets(now, token, commit, None, effects),
            Request::TxnOffsetCommit(TxnOffsetCommit { producer, commit }) => {
                self.commit_offsets(now, token, commit, Some(producer), effects);
            }
            Request::OffsetDelete(delete) => self.delete_offsets(now, token, delete, effects),
            Request::DeleteGroup { group_id } => self.delete_group(now, token, &group_id, effects),
        }
    }

    /// Checks that this coordinator is active, and that the group id is valid and can be stored.
    /// Requests of members need a group id; requests about offsets have always been accepted
    /// without one.
    fn check_request(&self, request: &Request) -> Result<(), GroupError> {
        if self.next_clean_up.is_none() {
            return Err(GroupError::NotCoordinator);
        }
        let needs_name = matches!(
            request,
            Request::Join(_)
                | Request::Sync(_)
                | Request::Heartbeat(_)
                | Request::Leave(_)
                | Request::Share { .. }
        );
        let group_id = request.group_id();
        if group_id.len() > STRING_LENGTH_MAX || (needs_name && group_id.is_empty()) {
            return Err(GroupError::InvalidGroupId);
        }
        Ok(())
    }

    fn deadline_reached(&mut self, now: CurrentTime, effects: &mut Vec<Effect>) {
        while let Some(timer) = self.shared.deadlines.pop_due(now.instant) {
            let Timer { group_id, kind } = timer;
            let mut context = self.shared.context(now, effects);
            if let Some(group) = self.groups.get_mut(&group_id) {
                with_modern!(group,
                    modern => modern.deadline_reached(&mut context, kind),
                    classic => classic.deadline_reached(&mut context, kind));
                self.finish_event(now, group_id.as_str(), None, effects);
            }
        }
        if self.next_clean_up.is_some_and(|at| at <= now.instant) {
            self.clean_up(now, effects);
            self.schedule_clean_up(now);
        }
    }

    fn schedule_clean_up(&mut self, now: CurrentTime) {
        self.next_clean_up =
            Some(now.instant + self.shared.config.offsets_retention_check_interval);
    }

    fn resign(&mut self, now: CurrentTime, effects: &mut Vec<Effect>) {
        let error = GroupError::NotCoordinator;
        for group in self.groups.values_mut() {
            if let Group::Classic(group) = group {
                group.refuse_waiting_requests(&mut self.shared.context(now, effects), error);
            }
        }
        let held = self
            .shared
            .appends
            .abandon()
            .filter_map(|append| append.held);
        for (token, reply) in held.chain(self.shared.writes.abandon()) {
            let reply = reply.refused(error);
            effects.push(Effect::Reply { token, reply });
        }
        self.groups.clear();
        self.offsets = Offsets::default();
        self.shared.deadlines = Deadlines::default();
        self.next_clean_up = None;
    }
}
