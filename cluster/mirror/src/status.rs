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

/// The data from which a mirror's status is computed.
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
        let uncopied = brokers.clone().flat_map(|report| report.uncopied.clone());
        let group_problems = brokers.filter_map(|report| report.groups_problem.as_ref());
        problems.extend(
            group_problems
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
            uncopied: uncopied.collect(),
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
        let leaders = || reports.iter().flatten();
        let groups_at_source = self.groups_at_source(name);
        TopicStatus {
            name: name.to_owned(),
            state: state(link.phase, self.definition.is_paused, &reports),
            lag_records: lag_records(link.phase, &reports),
            lag_seconds: self.lag_seconds(link, &reports),
            forwarded_records: leaders().map(|report| report.forwarded_records).sum(),
            foreign_records: leaders().map(|report| report.foreign_records).sum(),
            late_records: self
                .reports
                .brokers
                .values()
                .find_map(|report| report.late_records.get(name).copied()),
            fence: confirmed_fence_name(link),
            obstacles: self.promotion_obstacles(topic, link, &groups_at_source),
            groups_at_source,
            reason: self.reason(name, link, &reports),
            partitions: (0..)
                .zip(&reports)
                .map(|(index, report)| partition(index, link, *report))
                .collect(),
        }
    }

    /// The ids of the groups that still read a topic at the source.
    fn groups_at_source(&self, topic: &str) -> Vec<String> {
        let readers = self.reports.groups().filter(|report| {
            let home = self.image.home_of(self.name, &report.group);
            report.topics.iter().any(|name| name == topic)
                && self.conditions.is_at_source(report, home)
        });
        readers.map(|report| report.group.clone()).collect()
    }

    fn promotion_obstacles(
        &self,
        topic: &TopicImage,
        link: &MirrorLink,
        groups_at_source: &[String],
    ) -> Vec<String> {
        match link.phase {
            MirrorPhase::Following if self.definition.is_paused => {
                vec!["the mirror is paused".to_owned()]
            }
            MirrorPhase::Following => {
                let mut obstacles =
                    self.conditions
                        .obstacles(topic, groups_at_source, self.reports);
                obstacles.extend(unread_before_start(topic, link, self.reports));
                obstacles
            }
            MirrorPhase::Stopped => vec![link.note.to_string()],
            _ => Vec::new(),
        }
    }

    /// The most important explanation of a topic's state, if it needs one.
    fn reason(
        &self,
        topic: &str,
        link: &MirrorLink,
        reports: &[Option<&PartitionReport>],
    ) -> Option<String> {
        if !link.note.is_empty() {
            return Some(link.note.to_string());
        }
        let failing = reports
            .iter()
            .flatten()
            .filter(|report| report.problem.is_some());
        if let Some(worst) = failing.max_by_key(|report| (report.is_stopped, -report.partition)) {
            return worst.problem_with_partition();
        }
        let settings = self.image.configs(ResourceKind::Topic, topic);
        if settings
            .get(SIZE_SETTING)
            .is_some_and(|size| is_size_fence(size))
        {
            return Some(FENCED.to_owned());
        }
        if link.phase == MirrorPhase::Promoted {
            return None;
        }
        let index = reports.iter().position(Option::is_none)?;
        Some(format!("partition {index} has no leader that answers"))
    }

    /// The time since the slowest partition last had all of the source's records.
    fn lag_seconds(&self, link: &MirrorLink, reports: &[Option<&PartitionReport>]) -> Option<f64> {
        if !link.phase.is_mirror() {
            return None;
        }
        let complete_times = reports.iter().map(|report| {
            report
                .and_then(|report| report.complete_at)
                .unwrap_or(link.complete_at.millis())
        });
        Some(self.seconds_since(complete_times.min()?))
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
        MirrorPhase::Following if reports.iter().flatten().any(|report| report.is_stopped) => {
            TopicState::Stopped
        }
        MirrorPhase::Following
            if reports
                .iter()
                .any(|report| report.is_none_or(|report| report.problem.is_some())) =>
        {
            TopicState::Failing
        }
        MirrorPhase::Following => TopicState::Following,
        MirrorPhase::Stopped => TopicState::Stopped,
        MirrorPhase::Promoting | MirrorPhase::Forcing => TopicState::Promoting,
        MirrorPhase::Promoted => TopicState::Promoted,
        MirrorPhase::CopyingBack | MirrorPhase::Reverting => TopicState::Reverting,
        MirrorPhase::Yielding | MirrorPhase::Yielded => TopicState::Yielding,
        MirrorPhase::Saving | MirrorPhase::Cutting => TopicState::Resyncing,
    }
}

/// The offsets that have yet to be copied, in either direction.
pub fn lag(report: &PartitionReport, phase: MirrorPhase) -> Option<i64> {
    match phase.is_mirror() {
        true => Some((report.source_end? - report.end).max(0)),
        false => Some((report.end - report.exported?).max(0)),
    }
}

/// The lag of a whole topic; `None` if that of any partition is unknown.
fn lag_records(phase: MirrorPhase, reports: &[Option<&PartitionReport>]) -> Option<i64> {
    let lags = reports.iter().map(|report| {
        // A failing partition only knows where the source ended before the failure.
        let healthy = report.filter(|report| report.problem.is_none())?;
        lag(healthy, phase)
    });
    lags.sum()
}

fn confirmed_fence_name(link: &MirrorLink) -> Option<String> {
    let (name, _) = FENCES.iter().find(|(_, fence)| *fence == link.fence)?;
    (link.fence_state == FenceState::Set).then(|| (*name).to_owned())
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
