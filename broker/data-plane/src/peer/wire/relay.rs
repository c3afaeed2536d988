//! The frames of the relay, and the content of its sections.
//!
//! ```text
//! pointer   1 B (1), section 8 B, object 8 B, start and end in the object 8 B each, key 32 B
//! section   1 B (2), section 8 B, content
//! barrier   1 B (3)
//! read      1 B (4), section 8 B
//! not read  1 B (5), section 8 B, reason text
//! content   for each message: topic id 16 B, partition 4 B, length 4 B, envelope; of a probe: zeros
//! ```
//!
//! The last two frames are receipts. They go back over the connection on which the pointer came.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use klamm_model::ByteReader;
use klamm_partition::OutgoingMessage;
use klamm_relay::{FrameBuffer, ObjectNumber, Pointer, SectionKey, SectionNumber, SectionPlace};
use klamm_replication::frame::{self, Sink};

use super::{
    Group, Levels, RELAY, WireError, end, finished, put_length, put_text, take_group, take_text,
};

const POINTER: u8 = 1;
const SECTION: u8 = 2;
const BARRIER: u8 = 3;
const READ: u8 = 4;
const NOT_READ: u8 = 5;

/// A frame about the lane of a connection.
#[derive(Debug, PartialEq, Eq)]
pub enum RelayFrame {
    /// A section is in the store.
    Pointer(Pointer),
    /// A section that does not go through the store.
    Section {
        /// The position in the lane.
        section: SectionNumber,
        /// The messages.
        content: Bytes,
    },
    /// The sections that have arrived must be handled before the next frame.
    Barrier,
    /// The answer to a pointer.
    Receipt {
        /// The section.
        section: SectionNumber,
        /// The reason, if the section could not be read.
        result: Result<(), String>,
    },
}

impl RelayFrame {
    /// Decodes the bytes of a [`Frame::Relay`](super::Frame::Relay).
    pub fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let take_section = |bytes: &mut Bytes| bytes.try_get_u64().map(SectionNumber);
        let frame = match bytes.try_get_u8()? {
            POINTER => Self::Pointer(Pointer {
                section: take_section(&mut bytes)?,
                object: ObjectNumber(bytes.try_get_u64()?),
                place: take_place(&mut bytes)?,
            }),
            SECTION => Self::Section {
                section: take_section(&mut bytes)?,
                content: std::mem::take(&mut bytes),
            },
            BARRIER => Self::Barrier,
            READ => Self::Receipt {
                section: take_section(&mut bytes)?,
                result: Ok(()),
            },
            NOT_READ => Self::Receipt {
                section: take_section(&mut bytes)?,
                result: Err(take_text(&mut bytes)?),
            },
            other => return Err(WireError::Kind(other)),
        };
        end(&bytes).map(|()| frame)
    }
}

fn take_place(bytes: &mut Bytes) -> Result<SectionPlace, WireError> {
    let range = bytes.try_get_u64()?..bytes.try_get_u64()?;
    if range.is_empty() {
        return Err(WireError::Number("range"));
    }
    let key = SectionKey(bytes.try_get_array()?);
    Ok(SectionPlace { range, key })
}

fn begin(kind: u8) -> BytesMut {
    let mut out = super::frame();
    out.extend_from_slice(&[RELAY, kind]);
    out
}

pub(crate) fn pointer(pointer: &Pointer) -> Bytes {
    let mut out = begin(POINTER);
    out.put_u64(pointer.section.0);
    out.put_u64(pointer.object.0);
    out.put_u64(pointer.place.range.start);
    out.put_u64(pointer.place.range.end);
    out.extend_from_slice(&pointer.place.key.0);
    finished(out)
}

/// The start of a section's frame. Content of `content_bytes` has to follow.
pub(crate) fn section_head(section: SectionNumber, content_bytes: usize) -> Bytes {
    const HEAD: usize = 1 + 1 + 8;
    let mut out = BytesMut::new();
    put_length(&mut out, HEAD + content_bytes);
    out.extend_from_slice(&[RELAY, SECTION]);
    out.put_u64(section.0);
    out.freeze()
}

pub(crate) fn barrier() -> Bytes {
    finished(begin(BARRIER))
}

pub(crate) fn receipt(section: SectionNumber, result: Result<(), &str>) -> Bytes {
    let mut out = begin(if result.is_ok() { READ } else { NOT_READ });
    out.put_u64(section.0);
    if let Err(reason) = result {
        put_text(&mut out, reason);
    }
    finished(out)
}

/// Adds a message to a section. `envelope_bytes` is its encoded size.
pub(crate) fn put_message(
    out: &mut FrameBuffer,
    group: Group,
    message: &OutgoingMessage,
    envelope_bytes: usize,
) {
    let length = u32::try_from(envelope_bytes).expect("a batch is far smaller");
    out.put_slice(group.topic_id.as_bytes());
    out.put_slice(&group.partition.0.to_be_bytes());
    out.put_slice(&length.to_be_bytes());
    frame::encode(
        &message.envelope,
        &message.entries,
        Levels::format(Levels::RELAY),
        out,
    );
}

/// Takes the next message of a section: its partition, and its envelope.
pub(crate) fn take_message(content: &mut Bytes) -> Result<(Group, Bytes), WireError> {
    let group = take_group(content)?;
    Ok((group, content.try_split_u32()?))
}

#[cfg(test)]
mod tests {
    use super::super::Frame;
    use super::super::tests::payload;
    use super::*;

    fn body(frame: &Bytes) -> Bytes {
        let Ok(Frame::Relay(body)) = Frame::decode(payload(frame)) else {
            panic!("a frame of the relay");
        };
        body
    }

    #[test]
    fn frames_are_decoded_only_if_complete() {
        let check = |frame: Bytes, expected: RelayFrame| {
            let body = body(&frame);
            for end in 0..body.len() {
                assert!(RelayFrame::decode(body.slice(..end)).is_err(), "{end}");
            }
            assert_eq!(RelayFrame::decode(body), Ok(expected));
        };
        let section = SectionNumber(7);
        let announced = Pointer {
            section,
            object: ObjectNumber(9),
            place: SectionPlace {
                range: 16..48,
                key: SectionKey([3; 32]),
            },
        };
        check(pointer(&announced), RelayFrame::Pointer(announced));
        check(barrier(), RelayFrame::Barrier);
        let content = Bytes::new();
        check(
            section_head(section, 0),
            RelayFrame::Section { section, content },
        );
        for sent in [Ok(()), Err("no such object")] {
            let result = sent.map_err(str::to_owned);
            check(
                receipt(section, sent),
                RelayFrame::Receipt { section, result },
            );
        }
    }
}
