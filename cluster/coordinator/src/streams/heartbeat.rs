//! Handles StreamsGroupHeartbeat.

use std::sync::Arc;

use super::{Instance, Role, StreamsGroup, Task, Topology};
use crate::context::GroupContext;
use crate::modern::{AcceptedHeartbeat, HeartbeatStart, Member, MemberChange, Ownership};
use crate::record::STRING_LENGTH_MAX;
use crate::record::modern::{MemberProfile, Part};
use crate::reply::{EndpointPartitions, Refusal, StreamsMembership, StreamsStatusCode as Code};
use crate::request::StreamsHeartbeat;
use crate::{Catalog, Epoch, GroupError, MemberId};

impl StreamsHeartbeat {
    /// Validates the request by itself, before its group is looked up.
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        self.member.check(Ownership::Exclusive)?;
        let tags = self
            .tags
            .iter()
            .flatten()
            .flat_map(|(key, value)| [key, value]);
        let texts = tags
            .chain(&self.process_id)
            .chain(self.endpoint.as_ref().map(|endpoint| &endpoint.host));
        if texts.map(|text| text.len() + 3).sum::<usize>() > STRING_LENGTH_MAX {
            return Err(Refusal::invalid(
                "the process id, host and tags take more than 32767 bytes",
            ));
        }
        match (&self.topology, self.member.epoch == Epoch::JOIN) {
            (Some(topology), true) => topology.check().map_err(|fault| {
                let message = format!("the topology is not valid: {fault}");
                Refusal::new(GroupError::StreamsInvalidTopology, message)
            }),
            (None, false) => Ok(()),
            _ => Err(Refusal::invalid(
                "a member must send its topology when it joins, and only then",
            )),
        }
    }

    /// The profile with the fields that the request has.
    fn updated_profile(&mut self, old: &MemberProfile) -> MemberProfile {
        let mut profile = self.member.updated_profile(old);
        let old = profile.streams.take().unwrap_or_default();
        let joins = self.member.epoch == Epoch::JOIN;
        profile.streams = Some(Instance {
            topology_epoch: self
                .topology
                .as_ref()
                .map_or(old.topology_epoch, |topology| topology.epoch),
            process_id: self.process_id.take().unwrap_or(old.process_id),
            endpoint: self.endpoint.take().or(old.endpoint.filter(|_| !joins)),
            tags: self.tags.take().unwrap_or(old.tags),
        });
        profile
    }
}

impl StreamsGroup {
    /// Handles a heartbeat that has passed its [check](StreamsHeartbeat::check).
    pub(crate) fn heartbeat(
        &mut self,
        context: &mut GroupContext<'_>,
        mut request: StreamsHeartbeat,
    ) -> Result<StreamsMembership, Refusal> {
        self.check_tasks(&request)?;
        let is_first_member = self.members.is_empty();
        if let Some(topology) = &request.topology {
            self.accept_topology(context, topology)?;
        }
        let start = self.begin_heartbeat(context, &request.member)?;
        // This comes before the return below, because a member can request the shutdown while it leaves.
        if request.shuts_down && !self.members.is_empty() {
            let member_id = MemberId::new(&request.member.member_id);
            self.kind.shutdown_by.get_or_insert(member_id);
        }
        let accepted = match start {
            HeartbeatStart::Stays(accepted) => accepted,
            HeartbeatStart::Left(left) => return Ok(StreamsMembership::new(left)),
        };
        let has_changed = self.update_profile(context, &accepted.member_id, &mut request);
        self.update_epoch(context, MemberChange::needs_target_if(has_changed));
        if is_first_member {
            self.kind.delayed_until = Some(context.now.instant + self.timing().initial_delay);
        }
        if self
            .kind
            .delayed_until
            .is_none_or(|until| until <= context.now.instant)
        {
            self.update_target(context);
        }
        Ok(self.reconcile_and_reply(context, accepted, &request))
    }

    /// Finishes a heartbeat, and adds the endpoints and the group's status to its reply.
    fn reconcile_and_reply(
        &mut self,
        context: &mut GroupContext<'_>,
        accepted: AcceptedHeartbeat,
        request: &StreamsHeartbeat,
    ) -> StreamsMembership {
        let member_id = accepted.member_id.clone();
        let may_have_missed_reply = accepted.may_have_missed_reply;
        let before = self.members[&member_id].assignment().assigned.clone();
        let membership = self.finish_heartbeat(context, accepted, request.member.owned.as_ref());
        let member = &self.members[&member_id];
        if endpoint_of(member).is_some() && member.assignment().assigned != before {
            self.kind.endpoints_changed();
        }
        let mut reply = StreamsMembership::new(membership);
        reply.endpoint_epoch = self.kind.endpoint_epoch;
        // The epoch begins again with each coordinator, so it may be equal by chance.
        let is_outdated = request.endpoint_epoch != reply.endpoint_epoch
            || (may_have_missed_reply && request.member.epoch != Epoch::JOIN);
        reply.endpoints = is_outdated.then(|| self.endpoints(&**context.catalog));
        self.add_status(&member_id, &mut reply);
        reply
    }

    /// Checks that the tasks that a member reports exist.
    fn check_tasks(&self, request: &StreamsHeartbeat) -> Result<(), Refusal> {
        if request.member.epoch < Epoch::JOIN {
            return Ok(());
        }
        let Some(layout) = self.kind.ready_layout() else {
            return Ok(());
        };
        let member = self.members.get(&request.member.member_id);
        let exists = |task: &&Task| {
            let mut counts = layout
                .tasks
                .iter()
                .filter(|tasks| tasks.subtopology == task.subtopology);
            // A source may have been replaced by a smaller one since the member got the task.
            member.is_none_or(|member| member.owns_since(task).is_some())
                || counts.any(|tasks| (0..tasks.count).contains(&task.partition))
        };
        match request
            .member
            .owned
            .iter()
            .flatten()
            .find(|task| !exists(task))
        {
            Some(task) => Err(Refusal::invalid(format!(
                "the topology has no task {} of subtopology {:.100}",
                task.partition, task.subtopology
            ))),
            None => Ok(()),
        }
    }

    /// The first member of an empty group sets the topology. Kafka keeps the old one even then.
    fn accept_topology(
        &mut self,
        context: &mut GroupContext<'_>,
        topology: &Topology,
    ) -> Result<(), Refusal> {
        let current = &*self.kind.topology;
        if self.members.is_empty() {
            self.kind.topology = Arc::new(topology.clone());
            self.mark_outdated(context, Part::Topology);
        } else if topology.epoch >= current.epoch && topology != current {
            return Err(Refusal::invalid(
                "the group has another topology: stop all instances of the old application first",
            ));
        }
        Ok(())
    }

    /// Stores a member's profile. Returns whether that needs a new target.
    fn update_profile(
        &mut self,
        context: &mut GroupContext<'_>,
        member_id: &MemberId,
        request: &mut StreamsHeartbeat,
    ) -> bool {
        let profile = request.updated_profile(self.members[member_id].profile());
        let old = self.set_profile(context, member_id, profile);
        if request.offsets.is_some() || request.end_offsets.is_some() {
            let known = self.kind.offsets.entry(member_id.clone()).or_default();
            known.offsets = request
                .offsets
                .take()
                .map_or(known.offsets.clone(), Arc::new);
            known.end_offsets = request
                .end_offsets
                .take()
                .map_or(known.end_offsets.clone(), Arc::new);
        }
        let Some(old) = old else {
            return false;
        };
        let member = &self.members[member_id];
        if endpoint_of(member).is_some() {
            self.kind.endpoints_changed();
        }
        // A static member may return on another host, which needs no new target.
        let assignor_input = |profile: &MemberProfile| {
            let instance = profile.streams.clone().map(|instance| Instance {
                endpoint: None,
                ..instance
            });
            (profile.rack.clone(), instance)
        };
        old.instance_id.is_none() || assignor_input(&old) != assignor_input(member.profile())
    }

    fn add_status(&self, member_id: &MemberId, reply: &mut StreamsMembership) {
        let streams = &self.kind;
        let status = &mut reply.status;
        let instance = self.members[member_id].profile().streams.as_ref();
        if instance.is_some_and(|instance| instance.topology_epoch < streams.topology.epoch) {
            status.push(
                Code::StaleTopology.with("the group has a newer topology: upgrade this instance"),
            );
        }
        if self.is_assigning() {
            status.push(Code::AssignmentDelayed.with("the next assignment is not due yet"));
            // Kafka Streams logs a warning for each response with this status.
            reply.membership.heartbeat_interval =
                (reply.membership.heartbeat_interval).max(self.timing().next_heartbeat(0, false));
        }
        if let Some(layout) = &streams.layout
            && let Some(problem) = &layout.problem
        {
            status.push(problem.clone());
            reply.missing_topics = layout.missing.clone();
            // Kafka Streams gives up on missing sources after two intervals.
            if problem.code == Code::MissingSourceTopics {
                reply.membership.heartbeat_interval = self.timing().heartbeat_interval;
            }
        }
        if let Some(member) = &streams.shutdown_by {
            let detail = format!("member {member} has asked all instances to stop: see its log");
            status.push(Code::ShutdownApplication.with(detail));
        }
    }

    /// The partitions whose state each member has, for interactive queries.
    fn endpoints(&self, catalog: &dyn Catalog) -> Vec<EndpointPartitions> {
        let endpoints = self.members.iter().filter_map(|(_, member)| {
            let mut found = EndpointPartitions {
                endpoint: endpoint_of(member)?.clone(),
                active: Default::default(),
                standby: Default::default(),
            };
            for task in member.assignment().assigned.keys() {
                let mut subtopologies = self.kind.topology.subtopologies.iter();
                let inputs = subtopologies
                    .find(|subtopology| subtopology.id == task.subtopology)
                    .map(|subtopology| subtopology.inputs());
                let has_partition = |name: &&str| {
                    catalog
                        .topic(name)
                        .is_some_and(|(_, count)| task.partition < count)
                };
                let lists = if task.role == Role::Active {
                    &mut found.active
                } else {
                    &mut found.standby
                };
                for topic in inputs.into_iter().flatten().filter(has_partition) {
                    lists
                        .entry(topic.to_owned())
                        .or_default()
                        .push(task.partition);
                }
            }
            Some(found)
        });
        endpoints.collect()
    }
}

fn endpoint_of(member: &Member<Task>) -> Option<&super::Endpoint> {
    member.profile().streams.as_ref()?.endpoint.as_ref()
}
