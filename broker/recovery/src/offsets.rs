//! The format in which the archive stores a group's offsets: a JSON list of `[topic, partition, offset, kind, topic id]`.
//!
//! The kind is `"share"` for a share group, and otherwise null. Earlier releases left out the id, and a null kind.

use std::collections::BTreeSet;

use klamm_model::TopicId;
use serde_json::{Value, json};

const SHARE_GROUP_TAG: &str = "share";

/// The kinds of groups whose offsets are restored in different ways.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupKind {
    Consumer,
    Share,
}

/// An entry of the list.
pub(super) fn entry(
    kind: GroupKind,
    topic: &str,
    id: TopicId,
    partition: i32,
    offset: i64,
) -> Value {
    let tag = (kind == GroupKind::Share).then_some(SHARE_GROUP_TAG);
    json!([topic, partition, offset, tag, id.to_string()])
}

/// Removes the offsets of topics that have none of these ids. A later topic may have the same name.
pub(super) fn retain_topics(offsets: &mut Value, topic_ids: &BTreeSet<String>) {
    if let Value::Array(entries) = offsets {
        entries.retain(|entry| entry[4].as_str().is_none_or(|id| topic_ids.contains(id)));
    }
}

/// A group's offset in one partition.
pub(super) struct SavedOffset<'a> {
    pub(super) topic: &'a str,
    pub(super) partition: u64,
    pub(super) offset: i64,
}

impl<'a> SavedOffset<'a> {
    pub(super) fn parse(entry: &'a Value) -> Option<Self> {
        Some(Self {
            topic: entry[0].as_str()?,
            partition: entry[1].as_u64()?,
            offset: entry[2].as_i64()?,
        })
    }
}

/// Parses a group's offsets. Malformed entries are skipped.
pub(super) fn parse(offsets: &Value) -> impl Iterator<Item = SavedOffset<'_>> {
    let entries = offsets.as_array().into_iter().flatten();
    entries.filter_map(SavedOffset::parse)
}

pub(super) fn is_share_group(offsets: &Value) -> bool {
    offsets[0][3] == SHARE_GROUP_TAG
}
