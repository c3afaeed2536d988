//! The requests with which partition leaders and coordinators agree on transactions.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use klamm_model::record_batch::Marker;
use klamm_model::{PartitionIndex, ProducerEpoch, ProducerId};
use klamm_storage::MarkerEpoch;

use super::super::wire::{Group, WireError, put_group, put_text, take_group, take_text};

/// A partition that becomes part of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enlist {
    /// The transactional id.
    pub transactional_id: String,
    /// The producer id and epoch.
    pub producer: (ProducerId, ProducerEpoch),
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// Whether the client has added the partition itself, so that this is only checked.
    pub verify_only: bool,
}

/// A transaction that has been open in a partition for long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettleRequest {
    /// The partitions of `__transaction_state` whose coordinators may know it.
    pub coordinators: Vec<PartitionIndex>,
    /// The producer id and epoch.
    pub producer: (ProducerId, ProducerEpoch),
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
}

/// The end of a transaction in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The partition.
    pub group: Group,
    /// The producer id and epoch in the marker.
    pub producer: (ProducerId, ProducerEpoch),
    /// The content of the marker.
    pub marker: Marker,
    /// How the epoch is checked.
    pub epoch: MarkerEpoch,
}

impl Enlist {
    pub(super) fn put(&self, out: &mut BytesMut) {
        put_text(out, &self.transactional_id);
        put_producer(out, self.producer);
        put_text(out, &self.topic);
        out.put_i32(self.partition.0);
        out.put_u8(u8::from(self.verify_only));
    }

    pub(super) fn take(bytes: &mut Bytes) -> Result<Self, WireError> {
        Ok(Self {
            transactional_id: take_text(bytes)?,
            producer: take_producer(bytes)?,
            topic: take_text(bytes)?,
            partition: PartitionIndex(bytes.try_get_i32()?),
            verify_only: bytes.try_get_u8()? != 0,
        })
    }
}

impl SettleRequest {
    pub(super) fn put(&self, out: &mut BytesMut) {
        put_producer(out, self.producer);
        put_text(out, &self.topic);
        out.put_i32(self.partition.0);
        let indexes = self.coordinators.iter();
        indexes.for_each(|index| out.put_i32(index.0));
    }

    pub(super) fn take(bytes: &mut Bytes) -> Result<Self, WireError> {
        Ok(Self {
            producer: take_producer(bytes)?,
            topic: take_text(bytes)?,
            partition: PartitionIndex(bytes.try_get_i32()?),
            coordinators: {
                let mut indexes = Vec::new();
                while !bytes.is_empty() {
                    indexes.push(PartitionIndex(bytes.try_get_i32()?));
                }
                indexes
            },
        })
    }
}

/// Bits of the flags in [`Mark`].
const ABORTS: u8 = 1;
const INCREASED: u8 = 2;

impl Mark {
    pub(super) fn put(&self, out: &mut BytesMut) {
        put_group(out, self.group);
        put_producer(out, self.producer);
        let aborts = if self.marker.aborts { ABORTS } else { 0 };
        let increased = match self.epoch {
            MarkerEpoch::Kept => 0,
            MarkerEpoch::Increased => INCREASED,
        };
        out.put_u8(aborts | increased);
        out.put_i32(self.marker.coordinator_epoch);
    }

    pub(super) fn take(bytes: &mut Bytes) -> Result<Self, WireError> {
        let group = take_group(bytes)?;
        let producer = take_producer(bytes)?;
        let flags = bytes.try_get_u8()?;
        Ok(Self {
            group,
            producer,
            marker: Marker {
                aborts: flags & ABORTS != 0,
                coordinator_epoch: bytes.try_get_i32()?,
            },
            epoch: match flags & INCREASED {
                0 => MarkerEpoch::Kept,
                _ => MarkerEpoch::Increased,
            },
        })
    }
}

fn put_producer(out: &mut BytesMut, (id, epoch): (ProducerId, ProducerEpoch)) {
    out.put_i64(id.0);
    out.put_i16(epoch.0);
}

fn take_producer(bytes: &mut Bytes) -> Result<(ProducerId, ProducerEpoch), WireError> {
    let id = bytes.try_get_i64()?;
    let epoch = bytes.try_get_i16()?;
    Ok((ProducerId(id), ProducerEpoch(epoch)))
}
