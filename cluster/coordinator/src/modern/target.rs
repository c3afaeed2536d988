//! Keeps the epoch of a group and its target assignment up to date.
//!
//! Both are updated at the next heartbeat of any member, so a group without heartbeats costs nothing.

use std::fmt;
use std::sync::Arc;

use klamm_model::TopicId;

use super::{Kind, ModernGroup, TopicSummary, Unit};
use crate::context::GroupContext;
use crate::record::modern::{Part, PartValue};
use crate::{Effect, Epoch, GroupId, MemberId, Notice};

/// The largest job that runs on the coordinator's own thread. It takes a fraction of a millisecond.
const INLINE_WEIGHT_MAX: usize = 1_000;

/// The members whose targets differ from their previous ones.
type Changes = Vec<(MemberId, PartValue)>;

/// The effect of an event on a group's members, as far as it concerns the assignor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberChange {
    None,
    /// A member has joined, left, or changed its subscription.
    NeedsNewTarget,
}

impl MemberChange {
    pub(crate) fn needs_target_if(has_changed: bool) -> Self {
        if has_changed {
            Self::NeedsNewTarget
        } else {
            Self::None
        }
    }
}

/// An assignor with its input. It needs nothing else, so any thread can run it.
pub(crate) struct AssignorRun {
    /// The size of the input, counted in members, their topics, and all partitions or tasks.
    pub(crate) weight: usize,
    pub(crate) run: Box<dyn FnOnce() -> Changes + Send>,
}

/// The computation of a target assignment.
pub struct TargetJob {
    /// The result, without its changes.
    target: Target,
    assignor: AssignorRun,
}

impl TargetJob {
    /// Runs the assignor.
    pub fn run(self) -> Target {
        Target {
            changes: (self.assignor.run)(),
            ..self.target
        }
    }
}

impl fmt::Debug for TargetJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.target.fmt(f)
    }
}

/// The result of a [`TargetJob`].
#[derive(Debug)]
pub struct Target {
    group_id: GroupId,
    job: u64,
    epoch: Epoch,
    changes: Changes,
}

impl Target {
    pub(crate) fn group_id(&self) -> &GroupId {
        &self.group_id
    }
}

impl<K: Kind> ModernGroup<K> {
    /// Begins a new epoch if members, topics or settings have changed.
    pub(crate) fn update_epoch(&mut self, context: &mut GroupContext<'_>, change: MemberChange) {
        let has_changed = change == MemberChange::NeedsNewTarget;
        let version = Some(context.catalog.version());
        let is_new_catalog = std::mem::replace(&mut self.catalog_version, version) != version;
        if is_new_catalog {
            self.timing = context.catalog.timing(K::TYPE, self.id.as_str());
        } else if !has_changed {
            return;
        }
        let TopicSummary { hash, unit_count } = K::refresh_topics(self, context);
        // A target has gaps if the log ended within it, or if it comes from a classic group.
        let has_gaps = |unit_count: usize| {
            let targets = self.members.iter().map(|(_, member)| member.target.len());
            !self.is_assigning() && targets.sum::<usize>() != unit_count
        };
        if has_changed || hash != self.metadata_hash || unit_count.is_some_and(has_gaps) {
            self.epoch = self.epoch.next();
            self.metadata_hash = hash;
            self.epoch_since = Some(context.now.wall);
            self.mark_outdated(context, Part::Epoch);
        }
    }

    /// Says that the current target was made for topics with this hash.
    pub(crate) fn set_hash(&mut self, hash: i64) {
        self.metadata_hash = hash;
    }

    /// Computes the target of the current epoch, if that is due.
    pub(crate) fn update_target(&mut self, context: &mut GroupContext<'_>) {
        if !self.is_assigning() || self.computing.is_some() {
            return;
        }
        let since = (self.assigned_at).map(|at| context.now.wall.millis() - at.millis());
        let interval = self.timing.assignment_interval.as_millis() as i64;
        // A clock that was set back does not hold up the group.
        if since.is_some_and(|since| (0..interval).contains(&since)) {
            return;
        }
        *context.jobs += 1;
        self.computing = Some(*context.jobs);
        let job = TargetJob {
            target: Target {
                group_id: self.id.clone(),
                job: *context.jobs,
                epoch: self.epoch,
                changes: Vec::new(),
            },
            assignor: K::prepare_assignor(self, context),
        };
        match job.assignor.weight {
            ..=INLINE_WEIGHT_MAX => self.apply_target(context, job.run()),
            _ => context.effects.push(Effect::Compute(job)),
        }
    }

    /// Makes a computed target the current one, unless its job was cancelled.
    pub(crate) fn apply_target(&mut self, context: &mut GroupContext<'_>, target: Target) {
        if self.computing.take_if(|job| *job == target.job).is_none() {
            return;
        }
        for (member_id, value) in target.changes {
            // A member that has left meanwhile has begun another epoch.
            if self.members.id_of(member_id.as_str()).is_some() {
                let target = K::Unit::target_from(value).expect("the job is this group's");
                self.members[&member_id].target = Arc::new(target);
                self.mark_outdated(context, Part::Target(member_id));
            }
        }
        self.target_epoch = target.epoch;
        self.assigned_at = Some(context.now.wall);
        self.mark_outdated(context, Part::TargetEpoch);
        context.notice(Notice::GroupAssigned {
            group: self.id.clone(),
            epoch: self.target_epoch,
            members: self.members.len(),
        });
    }
}

/// FNV-1a of topics with their numbers of partitions; 0 if there are none. Kafka uses another
/// function, but the hash is only compared with the next one.
pub(crate) fn hash(topics: impl IntoIterator<Item = (TopicId, i32)>) -> i64 {
    let bytes = topics.into_iter().flat_map(|(id, count)| {
        let id = *id.as_bytes();
        id.into_iter().chain(count.to_be_bytes())
    });
    let hash = bytes.fold(None, |hash: Option<u64>, byte| {
        let hash = hash.unwrap_or(0xcbf2_9ce4_8422_2325);
        Some((hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
    });
    hash.unwrap_or(0).cast_signed()
}
