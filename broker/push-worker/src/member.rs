//! The rules of a member of a subscription's group, whatever its Kafka client is: what it reads, which commits apply,
//! and where it continues.

use std::sync::Arc;

use klamm_push::{Commit, Definition, GROUP_PREFIX, Progress, SourcePartition, Subscription};

use crate::dead_letters;
use crate::host::{Event, GroupOffset};
use crate::record::Record;

/// Translates between the topics and offsets of Kafka, and the sources and progress of a subscription.
pub struct Member {
    name: String,
    definition: Definition,
    topic: Arc<str>,
    other_topic_ids: Vec<String>,
}

/// What a consumer has to do with a record that it has read.
pub enum ReadAction {
    /// Pass this event on.
    Deliver(Event),
    /// Nothing: the record is a dead letter of another subscription.
    Skip,
    /// Pause the partition: the redrive has reached its end.
    Pause,
}

impl Member {
    pub(crate) fn new(name: &str, subscription: &Subscription) -> Self {
        Self {
            name: name.to_owned(),
            definition: subscription.definition.clone(),
            topic: subscription.definition.options.topic.as_str().into(),
            other_topic_ids: subscription.other_topic_ids.clone(),
        }
    }

    /// The id of the group.
    pub fn group(&self) -> String {
        format!("{GROUP_PREFIX}{}", self.name)
    }

    /// The subscription's topic.
    pub fn topic(&self) -> &Arc<str> {
        &self.topic
    }

    /// The topics to subscribe to: also that of the dead letters, if they are redriven.
    pub fn topics(&self) -> Vec<&str> {
        let dead_letters = self.definition.options.dead_letters.as_deref();
        let redriven = dead_letters.filter(|_| !self.definition.redrive_ends.is_empty());
        [&*self.topic].into_iter().chain(redriven).collect()
    }

    /// The source that stands for a partition of one of the [`topics`](Self::topics).
    pub fn source(&self, topic: &str, partition: i32) -> SourcePartition {
        SourcePartition {
            is_redrive: topic != &*self.topic,
            partition,
        }
    }

    pub(crate) fn topic_of(&self, source: SourcePartition) -> &str {
        let dead_letters = self.definition.options.dead_letters.as_deref();
        dead_letters
            .filter(|_| source.is_redrive)
            .unwrap_or(&self.topic)
    }

    fn topic_id_of(&self, source: SourcePartition) -> &str {
        if source.is_redrive {
            &self.definition.redrive_topic_id
        } else {
            &self.definition.topic_id
        }
    }

    /// The form in which the coordinator stores a commit.
    pub(crate) fn group_offset(&self, source: SourcePartition, commit: &Commit) -> GroupOffset {
        GroupOffset {
            topic: self.topic_of(source).to_owned(),
            partition: source.partition,
            commit: Commit {
                offset: commit.offset,
                metadata: format!("{}@{}", commit.metadata, self.topic_id_of(source)),
            },
        }
    }

    /// The commit of a partition, unless it belongs to an earlier topic with the same name.
    ///
    /// The last commit for a deleted topic can arrive late, and would skip the first records of the new topic.
    /// The topic id at the end of the metadata tells the two apart.
    pub(crate) fn commit_of(&self, stored: &GroupOffset) -> Option<Commit> {
        let own = self.topic_id_of(self.source(&stored.topic, stored.partition));
        let metadata = stored.commit.metadata.as_str();
        let (metadata, topic_id) = metadata.rsplit_once('@').unwrap_or((metadata, own));
        let commit = Commit {
            offset: stored.commit.offset,
            metadata: metadata.to_owned(),
        };
        let is_same_topic = topic_id == own || self.other_topic_ids.iter().any(|id| id == topic_id);
        // An operator's reset always applies, whatever its metadata is.
        (is_same_topic || commit.subscription().is_none()).then_some(commit)
    }

    /// Where delivery continues in a partition. `stored` is `None` if the group has no offset in it.
    pub fn progress(&self, source: SourcePartition, stored: Option<&GroupOffset>) -> Progress {
        let definition = &self.definition;
        // A subscription that was given a start ignores the commits of its predecessors with the same name.
        let ignores_predecessors = definition.resets && !source.is_redrive;
        let is_ignored = |commit: &Commit| {
            ignores_predecessors && commit.subscription().is_some_and(|id| id != definition.id)
        };
        let commit = stored.and_then(|stored| self.commit_of(stored));
        match commit.filter(|commit| !is_ignored(commit)) {
            Some(commit) => Progress::resume(&commit),
            None if source.is_redrive => Progress::at(0),
            None => Progress::at(
                definition
                    .starts
                    .get(source.partition as usize)
                    .copied()
                    .unwrap_or(0),
            ),
        }
    }

    /// Decides about a record of a source. The record has the name of the subscription's [topic](Self::topic).
    pub fn read(&self, source: SourcePartition, record: Record) -> ReadAction {
        let offset = record.offset;
        if offset >= self.end_of(source) {
            return ReadAction::Pause;
        }
        let record = if source.is_redrive {
            dead_letters::original(record, &self.name)
        } else {
            Some(record)
        };
        record.map_or(ReadAction::Skip, |record| {
            ReadAction::Deliver(Event::Record(source, offset, record))
        })
    }

    /// The event that lets commits advance over offsets without a record to deliver, such as transaction markers.
    pub fn position_event(&self, source: SourcePartition, position: i64) -> Event {
        Event::Position(source, position.min(self.end_of(source)))
    }

    /// The offset from which the records of a source are not delivered.
    fn end_of(&self, source: SourcePartition) -> i64 {
        let end = self.definition.redrive_ends.get(source.partition as usize);
        if source.is_redrive {
            end.copied().unwrap_or(0)
        } else {
            i64::MAX
        }
    }
}
