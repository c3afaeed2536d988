//! Keeps the epoch of a group and its target assignment up to date.
//!
//! Both follow at the next heartbeat of any member, so a group without heartbeats costs nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::TopicId;

use super::ConsumerGroup;
use crate::assign::{PartitionCounts, Subscriber};
use crate::context::GroupContext;
use crate::record::consumer::{Part, Partitions, TopicNames};
use crate::{Assignor, Catalog, Effect, Epoch, GroupId, MemberId, Notice};

/// The largest job that runs on the coordinator's own thread, counted in members, their topics and
/// all partitions. It takes a fraction of a millisecond.
const INLINE_WEIGHT_MAX: usize = 1_000;

/// The computation of a target assignment. It needs nothing else, so any thread can run it.
#[derive(Debug)]
pub struct TargetJob {
    /// The result, without its changes.
    target: Target,
    assignor: Assignor,
    catalog: Arc<dyn Catalog>,
    members: Vec<JobMember>,
}

#[derive(Debug)]
struct JobMember {
    id: MemberId,
    instance_id: Option<String>,
    /// The topics that the member names, and those of its regular expression.
    topics: (TopicNames, Option<TopicNames>),
    target: Arc<Partitions>,
}

/// The result of a [`TargetJob`].
#[derive(Debug)]
pub struct Target {
    group_id: GroupId,
    job: u64,
    epoch: Epoch,
    /// The members whose targets differ from their previous ones.
    changes: Vec<(MemberId, Partitions)>,
}

impl Target {
    pub(crate) fn group_id(&self) -> &GroupId {
        &self.group_id
    }
}

impl TargetJob {
    /// Runs the assignor.
    pub fn run(self) -> Target {
        let mut counts = PartitionCounts::new();
        // Most members have the same subscription, which is looked up once.
        let mut subscriptions: BTreeMap<_, BTreeSet<TopicId>> = BTreeMap::new();
        for JobMember { topics, .. } in &self.members {
            subscriptions.entry(topics).or_insert_with(|| {
                let names = [Some(&topics.0), topics.1.as_ref()].into_iter().flatten();
                let names = names.flat_map(|names| names.iter());
                let found: Vec<_> = names.filter_map(|name| self.catalog.topic(name)).collect();
                counts.extend(found.iter().copied());
                found.into_iter().map(|(id, _)| id).collect()
            });
        }
        let subscribers = self.members.iter().map(|member| Subscriber {
            instance_id: member.instance_id.as_deref(),
            topics: &subscriptions[&member.topics],
            target: &member.target,
        });
        let targets = self.assignor.assign(&counts, &Vec::from_iter(subscribers));
        let changes = self.members.iter().zip(targets);
        let changes = changes.filter(|(member, target)| *member.target != *target);
        let changes = changes.map(|(member, target)| (member.id.clone(), target));
        Target {
            changes: changes.collect(),
            ..self.target
        }
    }
}

impl ConsumerGroup {
    /// Begins a new epoch if a member `has_changed` or a topic has, and assigns if that is due.
    pub(super) fn update_target(&mut self, context: &mut GroupContext<'_>, has_changed: bool) {
        if self.follow_catalog(context) || has_changed {
            self.begin_epoch(context);
        }
        if self.epoch == self.target_epoch || self.computing.is_some() {
            return;
        }
        let since = self
            .assigned_at
            .map(|at| context.now.wall.millis() - at.millis());
        let interval = self.timing.assignment_interval.as_millis() as i64;
        // A clock that was set back does not hold up the group.
        if since.is_some_and(|since| (0..interval).contains(&since)) {
            return;
        }
        let job = self.job(context);
        self.computing = Some(job.target.job);
        if self.weight(&**context.catalog) <= INLINE_WEIGHT_MAX {
            self.adopt(context, job.run());
        } else {
            context.effects.push(Effect::Compute(job));
        }
    }

    /// Makes a computed target the current one, unless its job was given up.
    pub(crate) fn adopt(&mut self, context: &mut GroupContext<'_>, target: Target) {
        if self.computing.take_if(|job| *job == target.job).is_none() {
            return;
        }
        for (member_id, partitions) in target.changes {
            // A member that has left meanwhile has begun another epoch.
            if self.members.id_of(member_id.as_str()).is_some() {
                self.members[&member_id].target = Arc::new(partitions);
                self.note(context, Part::Target(member_id));
            }
        }
        (self.target_epoch, self.assigned_at) = (target.epoch, Some(context.now.wall));
        self.note(context, Part::TargetEpoch);
        context.notice(Notice::GroupAssigned {
            group: self.id.clone(),
            epoch: self.target_epoch,
            members: self.members.len(),
        });
    }

    pub(super) fn begin_epoch(&mut self, context: &mut GroupContext<'_>) {
        self.epoch = self.epoch.next();
        self.epoch_since = Some(context.now.wall);
        self.metadata_hash = hash(self.existing_topics(&**context.catalog));
        self.note(context, Part::Epoch);
    }

    /// Reads a catalog that is new to the group. Returns whether the target no longer fits it.
    fn follow_catalog(&mut self, context: &GroupContext<'_>) -> bool {
        let catalog = &**context.catalog;
        if self.catalog_version.replace(catalog.version()) == Some(catalog.version()) {
            return false;
        }
        self.timing = catalog.timing(self.id.as_str());
        // A target has gaps if the log ended within it, or if it comes from a classic group.
        let targets = self.members.iter().map(|(_, member)| member.target.len());
        let has_gaps = targets.sum::<usize>() != self.partition_count(catalog);
        (has_gaps && self.epoch == self.target_epoch)
            || hash(self.existing_topics(catalog)) != self.metadata_hash
    }

    /// The subscribed topics that exist, with their numbers of partitions.
    pub(super) fn existing_topics(
        &self,
        catalog: &dyn Catalog,
    ) -> impl Iterator<Item = (TopicId, i32)> {
        let names = self.subscribed_topics().into_iter();
        names.filter_map(|name| catalog.topic(name))
    }

    fn partition_count(&self, catalog: &dyn Catalog) -> usize {
        let topics = self.existing_topics(catalog);
        topics.map(|(_, count)| count as usize).sum()
    }

    fn weight(&self, catalog: &dyn Catalog) -> usize {
        self.members.len() * (1 + self.subscribed_topics().len()) + self.partition_count(catalog)
    }

    fn job(&self, context: &mut GroupContext<'_>) -> TargetJob {
        let members = self.members.iter().map(|(id, member)| {
            let profile = member.profile();
            let matched = self.patterns.get(&profile.pattern);
            JobMember {
                id: id.clone(),
                instance_id: profile.instance_id.clone(),
                topics: (
                    profile.topics.clone(),
                    matched.map(|one| one.topics.clone()),
                ),
                target: member.target.clone(),
            }
        });
        *context.jobs += 1;
        TargetJob {
            target: Target {
                group_id: self.id.clone(),
                job: *context.jobs,
                epoch: self.epoch,
                changes: Vec::new(),
            },
            assignor: self.assignor(context.config),
            catalog: context.catalog.clone(),
            members: members.collect(),
        }
    }
}

/// FNV-1a of the topics; 0 if there are none. Kafka uses another function, but the hash is only
/// compared with the next one.
pub(super) fn hash(topics: impl Iterator<Item = (TopicId, i32)>) -> i64 {
    let bytes = topics.flat_map(|(id, count)| {
        let id = *id.as_bytes();
        id.into_iter().chain(count.to_be_bytes())
    });
    let hash = bytes.fold(None, |hash: Option<u64>, byte| {
        let hash = hash.unwrap_or(0xcbf2_9ce4_8422_2325);
        Some((hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
    });
    hash.unwrap_or(0).cast_signed()
}
