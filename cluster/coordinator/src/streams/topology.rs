//! The topics of a Kafka Streams application, and which of its parts read and write them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use klamm_model::TopicName;

use crate::OFFSETS_TOPIC;
use crate::modern::SUBSCRIPTION_BYTES_MAX;
use crate::record::modern::{Part, PartValue, part_record};
use crate::transactions::TRANSACTIONS_TOPIC;

/// Limit for the subtopologies. Deriving their partitions takes quadratic time at worst.
const SUBTOPOLOGIES_MAX: usize = 1_000;

/// The topology of an application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// The version that the application gives it.
    pub epoch: i32,
    /// The parts that are connected only through topics.
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology. It has one task for each partition of its largest source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subtopology {
    /// The id.
    pub id: Arc<str>,
    /// The user's topics that it reads.
    pub sources: Vec<String>,
    /// The topics that hold its state.
    pub changelogs: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<String>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    /// The sources that are joined, and need the same number of partitions.
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// A topic that the broker creates for an application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InternalTopic {
    /// The name.
    pub name: String,
    /// The number of partitions; 0 if it follows from the sources.
    pub partitions: i32,
    /// The number of replicas; 0 or -1 for the broker's default.
    pub replication_factor: i16,
    /// The settings.
    pub configs: BTreeMap<String, String>,
}

/// Sources of a subtopology, as indexes into its two lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopartitionGroup {
    /// Indexes into [`Subtopology::sources`].
    pub sources: Vec<i16>,
    /// Indexes into [`Subtopology::repartition_sources`].
    pub repartition_sources: Vec<i16>,
}

impl Topology {
    /// All topics that have to exist.
    pub fn required_topics(&self) -> BTreeSet<&str> {
        let topics = self.subtopologies.iter().flat_map(|subtopology| {
            let changelogs = subtopology
                .changelogs
                .iter()
                .map(|topic| topic.name.as_str());
            subtopology.inputs().chain(changelogs)
        });
        topics.collect()
    }

    /// The subtopology that reads a topic.
    pub(super) fn reader_of(&self, topic: &str) -> Option<&Subtopology> {
        let mut subtopologies = self.subtopologies.iter();
        subtopologies.find(|subtopology| subtopology.inputs().any(|name| name == topic))
    }

    /// Checks that tasks can be derived, whatever the partitions of the sources are.
    pub(super) fn check(&self) -> Result<(), String> {
        let value = PartValue::Topology(Arc::new(self.clone()));
        let record = part_record(crate::GroupType::Streams, "", &Part::Topology, Some(&value));
        if self.subtopologies.len() > SUBTOPOLOGIES_MAX
            || record
                .value
                .is_some_and(|value| value.len() > SUBSCRIPTION_BYTES_MAX)
        {
            return Err("it has more than 1000 subtopologies or 900000 bytes".to_owned());
        }
        let mut ids = BTreeSet::new();
        for subtopology in &self.subtopologies {
            let id = &subtopology.id;
            let checked = match ids.insert(id) {
                true => subtopology.check(),
                false => Err("occurs twice".to_owned()),
            };
            checked.map_err(|fault| format!("subtopology {id:.100} {fault}"))?;
        }
        let counts = self.repartition_counts(|_| 1);
        let mut sources = self
            .subtopologies
            .iter()
            .flat_map(|subtopology| &subtopology.repartition_sources);
        match sources.find(|topic| !counts.contains_key(topic.name.as_str())) {
            Some(topic) => Err(format!(
                "no source leads to the repartition topic {}",
                topic.name
            )),
            None => Ok(()),
        }
    }

    /// The partitions of the repartition topics: their own number, or that of the largest source of
    /// the subtopology that writes them.
    pub(super) fn repartition_counts(
        &self,
        source_partitions: impl Fn(&str) -> i32,
    ) -> BTreeMap<&str, i32> {
        let sources = self
            .subtopologies
            .iter()
            .flat_map(|subtopology| &subtopology.repartition_sources);
        let fixed = sources.filter(|topic| topic.partitions != 0);
        let mut counts: BTreeMap<_, _> = fixed
            .map(|topic| (topic.name.as_str(), topic.partitions))
            .collect();
        let mut unresolved: Vec<_> = self.subtopologies.iter().collect();
        loop {
            let before = unresolved.len();
            unresolved.retain(|subtopology| {
                let repartitioned = subtopology.repartition_sources.iter();
                let repartitioned =
                    repartitioned.filter_map(|topic| counts.get(topic.name.as_str()).copied());
                let largest = repartitioned
                    .chain(
                        subtopology
                            .sources
                            .iter()
                            .map(|name| source_partitions(name)),
                    )
                    .max();
                for (sink, count) in subtopology
                    .repartition_sinks
                    .iter()
                    .zip(largest.into_iter().cycle())
                {
                    counts.entry(sink).or_insert(count);
                }
                largest.is_none()
            });
            if unresolved.len() == before {
                return counts;
            }
        }
    }
}

impl Subtopology {
    /// All topics that the subtopology reads.
    pub fn inputs(&self) -> impl Iterator<Item = &str> {
        let repartitioned = self.repartition_sources.iter().map(|topic| &topic.name);
        self.sources.iter().chain(repartitioned).map(String::as_str)
    }

    fn check(&self) -> Result<(), String> {
        let changelogs = self.changelogs.iter().map(|topic| topic.name.as_str());
        let sinks = self.repartition_sinks.iter().map(String::as_str);
        let is_reserved = |name: &str| [OFFSETS_TOPIC, TRANSACTIONS_TOPIC].contains(&name);
        let mut names = self.inputs().chain(changelogs).chain(sinks);
        if let Some(name) = names.find(|name| TopicName::new(name).is_err() || is_reserved(name)) {
            return Err(format!(
                "has a topic whose name is invalid or reserved: {name:.300}"
            ));
        }
        let is_within = |indexes: &[i16], length: usize| {
            indexes
                .iter()
                .all(|index| usize::try_from(*index).is_ok_and(|index| index < length))
        };
        let are_within = self.copartition_groups.iter().all(|group| {
            is_within(&group.sources, self.sources.len())
                && is_within(&group.repartition_sources, self.repartition_sources.len())
        });
        let fault = if self.inputs().next().is_none() {
            "has no source"
        } else if self.changelogs.iter().any(|topic| topic.partitions != 0) {
            "sets the partitions of a changelog"
        } else if self
            .repartition_sources
            .iter()
            .any(|topic| topic.partitions < 0)
        {
            "has a negative number of partitions"
        } else if !are_within {
            "joins a source that it does not have"
        } else {
            return Ok(());
        };
        Err(fault.to_owned())
    }
}
