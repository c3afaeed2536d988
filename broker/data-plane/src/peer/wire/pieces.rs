//! Encodes and decodes the parts of frames: numbers, texts, addresses.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use klamm_model::{BrokerId, ByteReader, PartitionIndex, TopicId};

use super::{Address, Group, WireError};

/// Size of the length at the start of each frame, which does not count itself.
pub const LENGTH_BYTES: usize = 4;

/// The length of the frame that starts with these bytes; `None` if it exceeds `bytes_max`.
pub fn frame_length(begins: [u8; LENGTH_BYTES], bytes_max: usize) -> Option<usize> {
    let length = usize::try_from(u32::from_be_bytes(begins)).ok()?;
    (length <= bytes_max).then_some(length)
}

/// Starts a frame and leaves room for its length. [`finished`] completes it.
pub fn frame() -> BytesMut {
    let mut out = BytesMut::with_capacity(128);
    out.put_u32(0);
    out
}

/// Completes a frame that [`frame`] started, by filling in its length.
pub fn finished(mut out: BytesMut) -> Bytes {
    let length = u32::try_from(out.len() - LENGTH_BYTES).expect("frames are far smaller");
    out[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
    out.freeze()
}

/// Writes the length of a frame whose payload is written separately.
pub fn put_length(out: &mut BytesMut, length: usize) {
    out.put_u32(u32::try_from(length).expect("a batch is far smaller"));
}

/// Writes a text, cut to the longest that fits: 65,535 bytes.
pub fn put_text(out: &mut BytesMut, text: &str) {
    let length = text.floor_char_boundary(usize::from(u16::MAX));
    out.put_u16(u16::try_from(length).expect("it was cut"));
    out.put_slice(&text.as_bytes()[..length]);
}

pub(crate) fn put_broker(out: &mut BytesMut, broker: Option<BrokerId>) {
    out.put_i32(broker.map_or(-1, |broker| broker.0));
}

pub(crate) fn put_address(out: &mut BytesMut, address: &Address) {
    put_text(out, &address.host);
    out.put_u16(address.port);
}

/// Writes the topic ID and the partition number.
pub fn put_group(out: &mut BytesMut, group: Group) {
    out.put_slice(group.topic_id.as_bytes());
    out.put_i32(group.partition.0);
}

/// Takes a text that [`put_text`] has written.
pub fn take_text(bytes: &mut Bytes) -> Result<String, WireError> {
    let text = bytes.try_split_u16()?;
    std::str::from_utf8(&text)
        .map(str::to_owned)
        .map_err(|_| WireError::Text)
}

pub(crate) fn take_broker(bytes: &mut Bytes) -> Result<Option<BrokerId>, WireError> {
    let number = bytes.try_get_i32()?;
    Ok((number >= 0).then_some(BrokerId(number)))
}

/// Takes the 16 bytes of an ID.
pub fn take_id(bytes: &mut Bytes) -> Result<TopicId, WireError> {
    Ok(TopicId::from_bytes(bytes.try_get_array()?))
}

pub(crate) fn take_address(bytes: &mut Bytes) -> Result<Address, WireError> {
    Ok(Address {
        host: take_text(bytes)?,
        port: bytes.try_get_u16()?,
    })
}

/// Takes a partition that [`put_group`] has written.
pub fn take_group(bytes: &mut Bytes) -> Result<Group, WireError> {
    let topic_id = take_id(bytes)?;
    let partition = bytes.try_get_i32()?;
    Ok(Group {
        topic_id,
        partition: PartitionIndex(partition),
    })
}

/// Checks that nothing follows the last field.
pub fn end(bytes: &Bytes) -> Result<(), WireError> {
    match bytes.len() {
        0 => Ok(()),
        left => Err(WireError::Trailing(left)),
    }
}
