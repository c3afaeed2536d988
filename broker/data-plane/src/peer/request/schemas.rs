//! The requests between the schema registries of the brokers.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use klamm_model::{ByteReader, LeaderEpoch, Offset, TopicId};

use super::{AdminRequest, put_document, take_offset};
use crate::peer::wire::{WireError, end, take_id};

/// A request of another broker's schema registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemasRequest {
    /// Asks the leader of `_schemas` for a [`SchemasChunk`].
    Read {
        /// The first offset.
        from: Offset,
        /// Whether the leader has to confirm with a majority that it still leads.
        confirms: bool,
    },
    /// Asks the leader of `_schemas` to carry out a client's request. After a refusal, the request may be repeated.
    Change(Box<AdminRequest>),
    /// Asks for the id of a group in which another registry is a member.
    FindOtherRegistry,
    /// Asks the controller to create `_schemas`, or to complete its settings and replicas.
    PrepareTopic,
}

/// Consecutive batches of `_schemas`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemasChunk {
    /// The id of the topic.
    pub topic_id: TopicId,
    /// The current leader epoch.
    pub epoch: LeaderEpoch,
    /// The high watermark.
    pub end: Offset,
    /// The offset from which to read on.
    pub next: Offset,
    /// Whether the records before `next` are deleted, or damaged in each replica.
    pub is_lost: bool,
    /// The batches.
    pub batches: Bytes,
}

const READ: u8 = 1;
const CHANGE: u8 = 2;
const FIND_OTHER_REGISTRY: u8 = 3;
const PREPARE_TOPIC: u8 = 4;

impl SchemasRequest {
    pub(super) fn put(&self, out: &mut BytesMut) {
        match self {
            Self::Read { from, confirms } => {
                out.put_u8(READ);
                out.put_i64(from.get());
                out.put_u8(u8::from(*confirms));
            }
            Self::Change(request) => {
                out.put_u8(CHANGE);
                request.put(out);
            }
            Self::FindOtherRegistry => out.put_u8(FIND_OTHER_REGISTRY),
            Self::PrepareTopic => out.put_u8(PREPARE_TOPIC),
        }
    }

    pub(super) fn take(bytes: &mut Bytes) -> Result<Self, WireError> {
        Ok(match bytes.try_get_u8()? {
            READ => Self::Read {
                from: take_offset(bytes)?,
                confirms: bytes.try_get_u8()? != 0,
            },
            CHANGE => Self::Change(Box::new(AdminRequest::take(bytes)?)),
            FIND_OTHER_REGISTRY => Self::FindOtherRegistry,
            PREPARE_TOPIC => Self::PrepareTopic,
            other => return Err(WireError::Kind(other)),
        })
    }
}

impl SchemasChunk {
    /// The document of the answer.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_slice(self.topic_id.as_bytes());
        out.put_i32(self.epoch.0);
        out.put_i64(self.end.get());
        out.put_i64(self.next.get());
        out.put_u8(u8::from(self.is_lost));
        put_document(&mut out, &self.batches);
        out.freeze()
    }

    /// Reads the document of an answer.
    pub fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let bytes = &mut bytes;
        let chunk = Self {
            topic_id: take_id(bytes)?,
            epoch: LeaderEpoch(bytes.try_get_i32()?),
            end: take_offset(bytes)?,
            next: take_offset(bytes)?,
            is_lost: bytes.try_get_u8()? != 0,
            batches: bytes.try_split_u32()?,
        };
        end(bytes).map(|()| chunk)
    }
}
