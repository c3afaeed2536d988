//! The requests that share groups and streams groups need.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use klamm_metadata::NewTopic;
use klamm_model::{ByteReader, LeaderEpoch};

use super::super::wire::{Group, WireError, put_group, put_text, take_group, take_text};
use super::put_document;

/// The state of a partition in a share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareState {
    /// The id of the share group.
    pub group_id: String,
    /// The partition.
    pub partition: Group,
    /// The epoch of its leader.
    pub leader_epoch: LeaderEpoch,
    /// The state to store, as the coordinator encodes it; empty to load it.
    pub state: Bytes,
}

impl ShareState {
    pub(super) fn put(&self, out: &mut BytesMut) {
        put_text(out, &self.group_id);
        put_group(out, self.partition);
        out.put_i32(self.leader_epoch.0);
        put_document(out, &self.state);
    }

    pub(super) fn take(bytes: &mut Bytes) -> Result<Self, WireError> {
        Ok(Self {
            group_id: take_text(bytes)?,
            partition: take_group(bytes)?,
            leader_epoch: LeaderEpoch(bytes.try_get_i32()?),
            state: bytes.try_split_u32()?,
        })
    }
}

/// Encodes a topic whose replicas the controller chooses.
pub(super) fn put_topic(out: &mut BytesMut, topic: &NewTopic) {
    put_text(out, &topic.name);
    out.put_i32(topic.num_partitions);
    out.put_i16(topic.replication_factor);
    for (key, value) in &topic.configs {
        put_document(out, key.as_bytes());
        put_document(out, value.as_deref().unwrap_or_default().as_bytes());
    }
}

pub(super) fn take_topic(bytes: &mut Bytes) -> Result<NewTopic, WireError> {
    let mut topic = NewTopic::with_defaults(&take_text(bytes)?);
    topic.num_partitions = bytes.try_get_i32()?;
    topic.replication_factor = bytes.try_get_i16()?;
    while !bytes.is_empty() {
        let mut text = || {
            bytes
                .try_split_u32()
                .map(|text| String::from_utf8_lossy(&text).into_owned())
        };
        topic.configs.push((text()?, Some(text()?)));
    }
    Ok(topic)
}
