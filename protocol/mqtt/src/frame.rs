//! Finds where a packet ends.

use crate::{Reason, Violation, packet_type};

/// The fixed header of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The type of the packet, and its flags.
    pub(crate) first_byte: u8,
    pub(crate) header_bytes: usize,
    /// The size of the whole packet.
    pub bytes: usize,
}

impl Frame {
    /// Reads the header at the start of `input`; `None` if it is incomplete.
    pub fn peek(input: &[u8], bytes_max: usize) -> Result<Option<Self>, Violation> {
        let Some((&first_byte, rest)) = input.split_first() else {
            return Ok(None);
        };
        let Some((length, length_bytes)) = variable_integer(rest)? else {
            return Ok(None);
        };
        let header_bytes = 1 + length_bytes;
        let bytes = header_bytes + length;
        if bytes > bytes_max {
            let text = "the packet is larger than the broker allows (klamm.mqtt.packet.max.bytes)";
            return Err(Violation::new(Reason::PacketTooLarge, text));
        }
        Ok(Some(Self {
            first_byte,
            header_bytes,
            bytes,
        }))
    }

    /// Whether this is the first byte of a CONNECT. The check lets a server refuse clients of other protocols at
    /// once, instead of after a timeout.
    pub fn begins_connect(first_byte: u8) -> bool {
        first_byte == packet_type::CONNECT
    }

    /// Whether the packet is a PUBLISH.
    pub fn is_publish(self) -> bool {
        self.first_byte & 0xf0 == packet_type::PUBLISH
    }
}

/// Decodes a Variable Byte Integer. Returns its value and its encoded size, or `None` if it is incomplete.
pub(crate) fn variable_integer(input: &[u8]) -> Result<Option<(usize, usize)>, Violation> {
    const BYTES_MAX: usize = 4;
    let mut value = 0;
    for (index, byte) in input.iter().take(BYTES_MAX).enumerate() {
        value |= usize::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Ok(Some((value, index + 1)));
        }
    }
    if input.len() >= BYTES_MAX {
        return Err(Violation::malformed("a length has more than four bytes"));
    }
    Ok(None)
}

pub(crate) fn put_variable_integer(out: &mut Vec<u8>, mut value: usize) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}
