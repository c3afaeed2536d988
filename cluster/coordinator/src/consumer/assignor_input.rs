//! Prepares the input of an assignor that divides partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::TopicId;

use crate::MemberId;
use crate::assign::{PartitionCounts, Subscriber};
use crate::context::GroupContext;
use crate::modern::{AssignorRun, Kind, ModernGroup};
use crate::record::modern::{PartValue, Partition, Partitions, TopicNames};

/// The fields of a member that an assignor needs. They are cheap to copy for another thread.
struct MemberCopy {
    id: MemberId,
    instance_id: Option<String>,
    /// The topics that the member names, and those of its regular expression.
    topics: [Option<TopicNames>; 2],
    target: Arc<Partitions>,
}

/// Binds `assign` to a copy of the group's members. `matched` returns the topics of a regular expression.
pub(crate) fn prepare_partition_assignor<K: Kind<Unit = Partition>>(
    group: &ModernGroup<K>,
    context: &GroupContext<'_>,
    counts: PartitionCounts,
    matched: impl Fn(&str) -> Option<TopicNames>,
    assign: impl FnOnce(&PartitionCounts, &[Subscriber<'_>]) -> Vec<Partitions> + Send + 'static,
) -> AssignorRun {
    let members = group.members.iter().map(|(id, member)| {
        let profile = member.profile();
        MemberCopy {
            id: id.clone(),
            instance_id: profile.instance_id.clone(),
            topics: [Some(profile.topics.clone()), matched(&profile.pattern)],
            target: member.target.clone(),
        }
    });
    let members = Vec::from_iter(members);
    let catalog = context.catalog.clone();
    let partitions: usize = counts.values().map(|count| *count as usize).sum();
    let weight = members.len() * (1 + counts.len()) + partitions;
    let run = Box::new(move || {
        // Most members have the same subscription, which is looked up once.
        let mut subscriptions: BTreeMap<_, BTreeSet<TopicId>> = BTreeMap::new();
        for MemberCopy { topics, .. } in &members {
            subscriptions.entry(topics).or_insert_with(|| {
                let names = topics.iter().flatten().flat_map(|names| names.iter());
                names
                    .filter_map(|name| Some(catalog.topic(name)?.0))
                    .collect()
            });
        }
        let subscribers = members.iter().map(|member| Subscriber {
            instance_id: member.instance_id.as_deref(),
            topics: &subscriptions[&member.topics],
            target: &member.target,
        });
        let targets = members
            .iter()
            .zip(assign(&counts, &Vec::from_iter(subscribers)));
        let changes = targets.filter(|(member, target)| *member.target != *target);
        let changes =
            changes.map(|(member, target)| (member.id.clone(), PartValue::Target(target)));
        changes.collect()
    });
    AssignorRun { weight, run }
}
