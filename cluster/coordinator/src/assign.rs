//! The assignors: functions from members to a target assignment.
//!
//! The results for consumer groups are those of Kafka's assignors with the same names. Kafka visits members and topics
//! in the order of its hash maps, and Klamm in the order of their ids.

mod mixed;
mod range;
pub mod simple;
pub mod sticky;
mod uniform;

use std::collections::{BTreeMap, BTreeSet};

use klamm_model::TopicId;

use crate::record::modern::Partitions;

/// A way to divide partitions among members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Gives all members the same number of partitions, and moves as few as possible.
    Uniform,
    /// Gives each member a range of each topic. Topics with the same number of partitions get the
    /// same ranges, as joins need.
    Range,
}

/// The number of partitions of each subscribed topic.
pub type PartitionCounts = BTreeMap<TopicId, i32>;

/// A member, as assignors see it.
#[derive(Clone, Debug)]
pub struct Subscriber<'a> {
    /// The instance id of a static member.
    pub instance_id: Option<&'a str>,
    /// The member's topics, all of which exist.
    pub topics: &'a BTreeSet<TopicId>,
    /// The member's part of the previous target.
    pub target: &'a Partitions,
}

impl Assignor {
    /// The name that clients use (`group.remote.assignor`).
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// The new target of each member, in the order of `members`.
    pub fn assign(self, counts: &PartitionCounts, members: &[Subscriber<'_>]) -> Vec<Partitions> {
        let Some(first) = members.first() else {
            return Vec::new();
        };
        match self {
            Self::Range => range::assign(counts, members),
            Self::Uniform if members.iter().all(|member| member.topics == first.topics) => {
                uniform::assign(PreviousTarget::new(counts, members))
            }
            Self::Uniform => mixed::assign(counts, members),
        }
    }
}

/// The previous target, as far as it is still valid.
struct PreviousTarget {
    /// The partitions that each member could keep, sorted.
    kept: Vec<Vec<(TopicId, i32)>>,
    /// All other partitions, sorted.
    free: Vec<(TopicId, i32)>,
}

impl PreviousTarget {
    /// A target that was written only in part can name a partition twice. The first member keeps it.
    fn new(counts: &PartitionCounts, members: &[Subscriber<'_>]) -> Self {
        let all = counts.iter();
        let all = all.flat_map(|(topic, count)| (0..*count).map(|number| (*topic, number)));
        let mut free: Partitions = all.collect();
        let kept = members.iter().map(|member| {
            let target = member.target.iter().copied();
            let subscribed = target.filter(|(topic, _)| member.topics.contains(topic));
            subscribed
                .filter(|partition| free.remove(partition))
                .collect()
        });
        Self {
            kept: kept.collect(),
            free: free.into_iter().collect(),
        }
    }
}

/// The subscribers of each topic, as indexes into `members`, in the given order.
fn subscribers(
    members: &[Subscriber<'_>],
    order: impl IntoIterator<Item = usize>,
) -> BTreeMap<TopicId, Vec<usize>> {
    let mut subscribers: BTreeMap<TopicId, Vec<usize>> = BTreeMap::new();
    for index in order {
        for topic in members[index].topics {
            subscribers.entry(*topic).or_default().push(index);
        }
    }
    subscribers
}
