//! The WriteTxnMarkers request, versions 0 to 2. Version 2 tells which protocol the producer uses
//! (KIP-1228).

use kafka_protocol::protocol::StrBytes;

use crate::wire::{Fault, Reader};

/// A request to end transactions in partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteTxnMarkersRequest {
    /// One marker for each transaction.
    pub markers: Vec<WritableMarker>,
}

/// The end of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WritableMarker {
    /// The producer id.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i16,
    /// Whether the transaction is committed, and not aborted.
    pub commits: bool,
    /// The topics, each with the numbers of its partitions.
    pub topics: Vec<(StrBytes, Vec<i32>)>,
    /// The epoch of the coordinator.
    pub coordinator_epoch: i32,
    /// The producer's `transaction.version`; 0 before version 2.
    pub transaction_version: i8,
}

const TRANSACTION_VERSION_FROM: i16 = 2;

impl WriteTxnMarkersRequest {
    pub(crate) fn decode(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        let markers = reader.array(17, |reader| WritableMarker::decode(reader, version))?;
        reader.skip_tags()?;
        Ok(Self { markers })
    }
}

impl WritableMarker {
    fn decode(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        let marker = Self {
            producer_id: reader.int64()?,
            producer_epoch: reader.int16()?,
            commits: reader.boolean()?,
            topics: reader.array(3, topic)?,
            coordinator_epoch: reader.int32()?,
            transaction_version: match version >= TRANSACTION_VERSION_FROM {
                true => reader.int8()?,
                false => 0,
            },
        };
        reader.skip_tags()?;
        Ok(marker)
    }
}

fn topic(reader: &mut Reader) -> Result<(StrBytes, Vec<i32>), Fault> {
    let topic = (reader.text()?, reader.array(4, Reader::int32)?);
    reader.skip_tags()?;
    Ok(topic)
}
