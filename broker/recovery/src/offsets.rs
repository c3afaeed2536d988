//! The format in which the archive stores a group's offsets: a JSON list of `[topic, partition, offset]`.
//!
//! The entries of a share group have [`SHARE_GROUP_TAG`] as a fourth element.

use serde_json::Value;

pub(super) const SHARE_GROUP_TAG: &str = "share";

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
