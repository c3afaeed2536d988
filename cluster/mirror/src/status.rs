//! The status of a mirror, from the metadata and the reports of all brokers.

use klamm_admin_api::mirror::{
    GroupPlace, GroupStatus, MirrorStatus, PartitionStatus, TopicState, TopicStatus,
};
use klamm_metadata::{
    Fence, FenceState, GroupHome, MetadataImage, MirrorLink, MirrorPhase, ResourceKind, TopicImage,
};
use klamm_model::Offset;

use crate::Definition;
use crate::fence::{SIZE_SETTING, is_size_fence};
use crate::promotion::{Conditions, unread_before_start};
use crate::report::{GroupReport, PartitionReport, Reports};

/// The names of the fences, in commands and responses.
pub const FENCES: [(&str, Fence); 4] = [
    ("size", Fence::Size),
    ("acl", Fence::Acl),
    ("switch", Fence::Switch),
    ("none", Fence::None),
];

const FENCED: &str = "another cluster has promoted its copy, and fenced this topic: see `resync`";

/// Everything that a status is made of.
#[derive(Clone, Copy, Debug)]
pub struct StatusInputs<'a> {
    /// The name of the mirror.
    pub name: &'a str,
    /// Its definition.
    pub definition: &'a Definition,
    /// The metadata.
    pub image: &'a MetadataImage,
    /// The reports of the brokers.
    pub reports: &'a Reports,
    /// The conditions under which topics count as ready.
    pub conditions: Conditions,
}

impl StatusInputs<'_> {
    /// The status of the mirror.
    pub fn mirror(&self) -> MirrorStatus {
        let topics = self.image.topics().filter_map(|topic| {
            let link = self
                .image
                .link(topic.id)
                .filter(|link| link.mirror == self.name)?;
            Some(self.topic(topic, link))
        });
        let brokers = self.reports.brokers.values();
        let mut problems: Vec<_> = brokers
            .clone()
            .flat_map(|report| report.problems.clone())
            .collect();
        let of_groups = brokers.filter_map(|report| report.groups_problem.as_ref());
        problems.extend(
            of_groups
                .take(1)
                .map(|problem| format!("the offsets of groups are not copied: {problem}")),
        );
        MirrorStatus {
            name: self.name.to_owned(),
            source: self.definition.source.bootstrap.clone(),
            source_cluster_id: self.definition.cluster_id.clone(),
            patterns: self.definition.topics.clone(),
            forward: self.definition.forward,
            is_paused: self.definition.is_paused,
            settings: self.definition.settings.clone(),
            problems,
            topics: topics.collect(),
            groups: self.groups(),
        }
    }

    /// The status of one topic.
    pub fn topic(&self, topic: &TopicImage, link: &MirrorLink) -> TopicStatus {
        let name = topic.name.as_str();
        let reports: Vec<_> = topic
            .partition_indexes()
            .map(|index| self.reports.leader(name, index.0))
            .collect();
        let known = || reports.iter().flatten();
        let at_source = self.reports.groups().filter(|group| {
            group.topics.iter().any(|read| read == name)
                && self
                    .conditions
                    .is_at_source(group, self.image.home_of(self.name, &group.group))
        });
        let groups_at_source: Vec<_> = at_source.map(|group| group.group.clone()).collect();
        let state = state(link.phase, self.definition.is_paused, &reports);
        let obstacles = match state {
            TopicState::Paused => vec!["the mirror is paused".to_owned()],
            _ if link.phase == MirrorPhase::Stopped => vec![link.note.clone()],
            _ if link.phase == MirrorPhase::Following => {
                let mut obstacles =
                    self.conditions
                        .obstacles(topic, &groups_at_source, self.reports);
                obstacles.extend(unread_before_start(topic, link, self.reports));
                obstacles
            }
            _ => Vec::new(),
        };
        let worst = known()
            .filter(|one| one.problem.is_some())
            .max_by_key(|one| (one.is_stopped, -one.partition));
        let problem = worst.and_then(|one| {
            Some(format!(
                "partition {}: {}",
                one.partition,
                one.problem.as_ref()?
            ))
        });
        let leaderless = reports
            .iter()
            .position(Option::is_none)
            .filter(|_| link.phase != MirrorPhase::Promoted);
        let is_fenced = self
            .image
            .configs(ResourceKind::Topic, name)
            .get(SIZE_SETTING)
            .is_some_and(|size| is_size_fence(size));
        let lags = reports
            .iter()
            // The last response of a source that fails says nothing about now.
            .map(|report| {
                report
                    .filter(|report| report.problem.is_none())
                    .and_then(|report| lag(report, link.phase))
            });
        let complete = reports.iter().map(|report| {
            report
                .and_then(|report| report.complete_at)
                .unwrap_or(link.complete_at.millis())
        });
        TopicStatus {
            name: name.to_owned(),
            state,
            lag_records: lags.sum(),
            lag_seconds: complete
                .min()
                .filter(|_| link.phase.is_mirror())
                .map(|at| self.seconds_since(at)),
            forwarded_records: known().map(|one| one.forwarded_records).sum(),
            foreign_records: known().map(|one| one.foreign_records).sum(),
            late_records: self
                .reports
                .brokers
                .values()
                .find_map(|report| report.late_records.get(name).copied()),
            fence: FENCES
                .iter()
                .find(|(_, fence)| *fence == link.fence && link.fence_state == FenceState::Set)
                .map(|(name, _)| (*name).to_owned()),
            groups_at_source,
            obstacles,
            reason:
                Some(link.note.clone())
                    .filter(|note| !note.is_empty())
                    .or(problem)
                    .or(is_fenced.then(|| FENCED.to_owned()))
                    .or(leaderless
                        .map(|index| format!("partition {index} has no leader that answers"))),
            partitions: (0..)
                .zip(&reports)
                .map(|(index, report)| partition(index, link, *report))
                .collect(),
        }
    }

    fn groups(&self) -> Vec<GroupStatus> {
        let reports = std::collections::BTreeMap::from_iter(
            self.reports
                .groups()
                .map(|report| (report.group.as_str(), report)),
        );
        let groups = self.image.mirrored_groups(self.name).map(|(id, home)| {
            let report = reports.get(id).copied();
            GroupStatus {
                name: id.to_owned(),
                state: report.map_or_else(GroupPlace::default, |report| place(report, home)),
                topics: report
                    .map(|report| report.topics.clone())
                    .unwrap_or_default(),
                offsets_age_seconds: report
                    .and_then(|report| report.copied_at)
                    .filter(|_| home == GroupHome::Source)
                    .map(|at| self.seconds_since(at)),
                reason: report.and_then(|report| report.waits_for.clone()),
            }
        });
        groups.collect()
    }

    fn seconds_since(&self, millis: i64) -> f64 {
        (self.conditions.now.millis() - millis).max(0) as f64 / 1_000.0
    }
}

/// Where a group runs.
pub fn place(report: &GroupReport, home: GroupHome) -> GroupPlace {
    match (home, report.is_active_at_source) {
        (_, true) if report.is_active_here => GroupPlace::Both,
        (_, true) => GroupPlace::AtSource,
        (GroupHome::Source, false) => GroupPlace::Idle,
        (GroupHome::Here, false) => GroupPlace::Moved,
    }
}

/// The state of some partitions of a topic. A partition without a report has no leader.
pub fn state(
    phase: MirrorPhase,
    is_paused: bool,
    reports: &[Option<&PartitionReport>],
) -> TopicState {
    match phase {
        MirrorPhase::Following if is_paused => TopicState::Paused,
        MirrorPhase::Following if reports.iter().flatten().any(|one| one.is_stopped) => {
            TopicState::Stopped
        }
        MirrorPhase::Following
            if reports
                .iter()
                .any(|one| one.is_none_or(|one| one.problem.is_some())) =>
        {
            TopicState::Failing
        }
        MirrorPhase::Following => TopicState::Following,
        MirrorPhase::Stopped => TopicState::Stopped,
        MirrorPhase::Promoting | MirrorPhase::Forcing => TopicState::Promoting,
        MirrorPhase::Promoted => TopicState::Promoted,
        MirrorPhase::CopyingBack | MirrorPhase::Reverting => TopicState::Reverting,
        MirrorPhase::Yielding | MirrorPhase::Yielded => TopicState::Yielding,
        MirrorPhase::Saving => TopicState::Resyncing,
    }
}

/// The offsets that have yet to be copied, in either direction.
pub fn lag(report: &PartitionReport, phase: MirrorPhase) -> Option<i64> {
    match phase.is_mirror() {
        true => Some((report.source_end? - report.end).max(0)),
        false => Some((report.end - report.exported?).max(0)),
    }
}

fn partition(index: i32, link: &MirrorLink, report: Option<&PartitionReport>) -> PartitionStatus {
    let linked = link.partition(klamm_model::PartitionIndex(index));
    PartitionStatus {
        partition: index,
        end: report.map(|report| report.end),
        source_end: report.and_then(|report| report.source_end),
        promoted_at: linked.and_then(|linked| linked.end).map(Offset::get),
        complete_at: report.and_then(|report| report.complete_at),
        aborted: report
            .map(|report| report.aborted.clone())
            .unwrap_or_default(),
        reason: report.and_then(|report| report.problem.clone()),
    }
}
