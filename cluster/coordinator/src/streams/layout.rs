//! Derives the tasks and the internal topics of a topology from the partitions of its sources.

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::wording::short_list;

use super::{CopartitionGroup, InternalTopic, Subtopology, Topology};
use crate::Catalog;
use crate::assign::sticky::TaskCount;
use crate::reply::{StreamsStatus, StreamsStatusCode as Code};

/// A topology, applied to the current topics.
#[derive(Debug, Default)]
pub(super) struct Layout {
    pub(super) tasks: Vec<TaskCount>,
    /// The internal topics that have to be created, with their partitions.
    pub(super) missing: Vec<InternalTopic>,
    /// Why the tasks cannot run.
    pub(super) problem: Option<StreamsStatus>,
}

impl Layout {
    pub(super) fn new(topology: &Topology, catalog: &dyn Catalog) -> Self {
        let existing = |name: &str| catalog.topic(name).map(|(_, count)| count);
        derive(topology, existing).unwrap_or_else(|problem| Self {
            problem: Some(problem),
            ..Self::default()
        })
    }
}

fn derive(
    topology: &Topology,
    existing: impl Fn(&str) -> Option<i32> + Copy,
) -> Result<Layout, StreamsStatus> {
    let counts = plan_repartition_topics(topology, existing)?;
    derive_tasks(topology, &counts, existing)
}

/// The number of partitions that each repartition topic needs. `existing` returns that of an existing topic.
fn plan_repartition_topics(
    topology: &Topology,
    existing: impl Fn(&str) -> Option<i32> + Copy,
) -> Result<BTreeMap<&str, i32>, StreamsStatus> {
    let subtopologies = &topology.subtopologies;
    let sources = subtopologies
        .iter()
        .flat_map(|subtopology| &subtopology.sources);
    let absent: BTreeSet<_> = sources.filter(|name| existing(name).is_none()).collect();
    if !absent.is_empty() {
        let detail = format!(
            "create the source topics {}",
            first_names(absent.into_iter())
        );
        return Err(Code::MissingSourceTopics.with(detail));
    }
    let mut counts = topology.repartition_counts(|name| existing(name).unwrap_or(0));
    for subtopology in subtopologies {
        for group in &subtopology.copartition_groups {
            copartition(subtopology, group, &mut counts, existing)?;
        }
    }
    Ok(counts)
}

/// Counts the tasks of each subtopology, and compares its internal topics with the existing ones.
fn derive_tasks(
    topology: &Topology,
    counts: &BTreeMap<&str, i32>,
    existing: impl Fn(&str) -> Option<i32>,
) -> Result<Layout, StreamsStatus> {
    let mut layout = Layout::default();
    let mut missing = BTreeMap::new();
    for subtopology in &topology.subtopologies {
        let planned = |name: &str| counts.get(name).copied();
        let inputs = subtopology
            .inputs()
            .filter_map(|name| existing(name).or(planned(name)));
        let count = inputs.max().unwrap_or(0);
        let repartitioned = subtopology.repartition_sources.iter();
        let repartitioned =
            repartitioned.map(|topic| (topic, planned(&topic.name).unwrap_or(count)));
        for (topic, partitions) in
            repartitioned.chain(subtopology.changelogs.iter().map(|topic| (topic, count)))
        {
            match existing(&topic.name) {
                None => drop(missing.insert(
                    &topic.name,
                    InternalTopic {
                        partitions,
                        ..topic.clone()
                    },
                )),
                Some(found) if found == partitions => {}
                Some(found) => {
                    return Err(Code::IncorrectlyPartitionedTopics.with(format!(
                        "the internal topic {} has {found} partitions instead of {partitions}: reset the application with kafka-streams-application-reset",
                        topic.name
                    )));
                }
            }
        }
        layout.tasks.push(TaskCount {
            subtopology: subtopology.id.clone(),
            count,
            is_stateful: !subtopology.changelogs.is_empty(),
        });
    }
    if !missing.is_empty() {
        let detail = format!(
            "the internal topics {} are missing",
            first_names(missing.keys().copied())
        );
        layout.problem = Some(Code::MissingInternalTopics.with(detail));
    }
    layout.missing = missing.into_values().collect();
    Ok(layout)
}

/// Gives the repartition topics of a join the partitions of its other topics.
fn copartition<'a>(
    subtopology: &'a Subtopology,
    group: &CopartitionGroup,
    counts: &mut BTreeMap<&'a str, i32>,
    existing: impl Fn(&str) -> Option<i32>,
) -> Result<(), StreamsStatus> {
    let sources = group
        .sources
        .iter()
        .filter_map(|index| subtopology.sources.get(*index as usize));
    let repartitioned = group.repartition_sources.iter();
    let repartitioned =
        repartitioned.filter_map(|index| subtopology.repartition_sources.get(*index as usize));
    let count_of = |name: &'a String| {
        let count = existing(name).or(counts.get(name.as_str()).copied());
        (name, count.unwrap_or(0))
    };
    let fixed = repartitioned.clone().filter(|topic| topic.partitions != 0);
    let fixed: Vec<_> = sources
        .chain(fixed.map(|topic| &topic.name))
        .map(count_of)
        .collect();
    if let Some([(a, a_count), (b, b_count)]) = fixed.windows(2).find(|pair| pair[0].1 != pair[1].1)
    {
        return Err(Code::IncorrectlyPartitionedTopics.with(format!(
            "{a} has {a_count} partitions and {b} has {b_count}, but they are joined: repartition one of them"
        )));
    }
    let largest = repartitioned
        .clone()
        .map(|topic| count_of(&topic.name).1)
        .max();
    let count = fixed
        .first()
        .map(|(_, count)| *count)
        .or(largest)
        .unwrap_or(0);
    let flexible = repartitioned.filter(|topic| topic.partitions == 0);
    counts.extend(flexible.map(|topic| (topic.name.as_str(), count)));
    Ok(())
}

fn first_names<'a>(names: impl Iterator<Item = &'a String>) -> String {
    short_list(names, 3)
}
