//! Splits received bytes into request frames. Does not use sockets.
//!
//! A frame consists of a 32-bit length and that many bytes. The length is not trusted: the buffer
//! grows with the bytes received, at most doubling, and a length over the limit is refused
//! immediately.

use bytes::{Buf, Bytes, BytesMut};

/// Space for the next read from the socket, and the smallest step in which the buffer grows.
pub const READ_BYTES: usize = 16 * 1024;

const LENGTH_BYTES: usize = 4;

/// Collects received bytes and splits them into frames.
#[derive(Debug)]
pub struct FrameDecoder {
    received: BytesMut,
    frame_bytes_max: usize,
    /// Whether the buffer was made for a large frame. A small one must not keep it in memory.
    has_grown: bool,
}

/// Why a connection must be closed: the boundaries between frames are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The length is negative.
    #[error("frame length is negative length={0}")]
    Negative(i32),
    /// The frame exceeds `socket.request.max.bytes`.
    #[error("frame is larger than allowed length={length} max={max}{}", guess_protocol(*length))]
    TooLarge {
        /// The length of the frame.
        length: i32,
        /// The limit.
        max: usize,
    },
}

impl FrameDecoder {
    /// Refuses frames of more than `frame_bytes_max` bytes (`socket.request.max.bytes`).
    pub fn new(frame_bytes_max: usize) -> Self {
        Self {
            received: BytesMut::new(),
            frame_bytes_max,
            has_grown: false,
        }
    }

    /// Changes the limit for the next frames.
    pub fn set_limit(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = frame_bytes_max;
    }

    /// The buffer to read into. It has space for at least a quarter of [`READ_BYTES`], or for the rest
    /// of a large frame. It grows with the bytes received, never with the length that a frame claims.
    pub fn buffer(&mut self) -> &mut BytesMut {
        let spare = self.spare_bytes();
        // Growing may copy all pending bytes.
        let completes_large_frame =
            || self.received.len() >= READ_BYTES && (1..=spare).contains(&self.missing_bytes());
        if spare < READ_BYTES / 4 && !completes_large_frame() {
            self.has_grown |= !self.received.is_empty();
            let doubling = self.received.len().max(READ_BYTES);
            self.received
                .reserve(self.missing_bytes().clamp(READ_BYTES, doubling));
        }
        &mut self.received
    }

    /// The next complete frame without its length field, sharing the receive buffer; `None` until
    /// more bytes arrive. After an error the connection must be closed.
    pub fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some(length) = self.frame_length()? else {
            return Ok(None);
        };
        if self.received.len() < LENGTH_BYTES + length {
            return Ok(None);
        }
        self.received.advance(LENGTH_BYTES);
        Ok(Some(self.received.split_to(length).freeze()))
    }

    /// Takes the `spare` buffer of many connections, unless this decoder has one. Small frames of all
    /// connections then lie side by side, and cost no allocation.
    pub fn borrow_buffer(&mut self, spare: &mut BytesMut) {
        if self.received.capacity() == 0 {
            self.received = std::mem::take(spare);
            self.has_grown = false;
        }
    }

    /// Gives the buffer up unless bytes are pending, so that an idle connection needs none.
    pub fn return_buffer(&mut self, spare: &mut BytesMut) {
        if self.received.is_empty() {
            let rest = std::mem::take(&mut self.received);
            if !std::mem::take(&mut self.has_grown) && rest.capacity() > spare.capacity() {
                *spare = rest;
            }
        }
    }

    /// Frees a buffer that was made for large frames, unless bytes are pending. Without this, a
    /// decoder that has no `spare` would reuse the largest buffer that it ever needed.
    pub fn release_large_buffer(&mut self) {
        if self.has_grown && self.received.is_empty() {
            self.received = BytesMut::new();
            self.has_grown = false;
        }
    }

    /// Exchanges the buffer with its pending bytes, so that another thread can add to it.
    pub fn replace_buffer(&mut self, buffer: BytesMut) -> BytesMut {
        self.has_grown = true;
        std::mem::replace(&mut self.received, buffer)
    }

    /// Number of received bytes that are not part of a complete frame yet.
    pub fn pending_bytes(&self) -> usize {
        self.received.len()
    }

    /// Number of bytes that fit into the buffer before it has to grow.
    pub fn spare_bytes(&self) -> usize {
        self.received.capacity() - self.received.len()
    }

    fn frame_length(&self) -> Result<Option<usize>, FrameError> {
        let Some(length) = self.received.first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let length = i32::from_be_bytes(*length);
        let size = usize::try_from(length).map_err(|_| FrameError::Negative(length))?;
        if size > self.frame_bytes_max {
            return Err(FrameError::TooLarge {
                length,
                max: self.frame_bytes_max,
            });
        }
        Ok(Some(size))
    }

    /// Number of bytes that the current frame still needs, if its length is true.
    pub fn missing_bytes(&self) -> usize {
        match self.frame_length() {
            Ok(Some(length)) => (LENGTH_BYTES + length).saturating_sub(self.received.len()),
            _ => LENGTH_BYTES,
        }
    }
}

/// Recognizes common wrong protocols by their first bytes, read as a length.
fn guess_protocol(length: i32) -> &'static str {
    match &length.to_be_bytes() {
        [0x16, 0x03, ..] => " (a TLS client on a plaintext listener?)",
        b"GET " | b"POST" | b"HEAD" | b"PUT " | b"OPTI" => " (an HTTP client?)",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn feed(decoder: &mut FrameDecoder, bytes: &[u8]) {
        decoder.buffer();
        decoder.received.extend_from_slice(bytes);
    }

    #[test]
    fn frames_are_complete_however_the_bytes_are_split() {
        let stream = b"\0\0\0\x03abc\0\0\0\0\0\0\0\x01d";
        for cut in 0..stream.len() {
            let mut decoder = FrameDecoder::new(100);
            let mut frames = Vec::new();
            for part in [&stream[..cut], &stream[cut..]] {
                feed(&mut decoder, part);
                while let Some(frame) = decoder.next_frame().unwrap() {
                    frames.push(frame);
                }
            }
            assert_eq!(frames, [&b"abc"[..], b"", b"d"], "cut at {cut}");
            assert_eq!(decoder.pending_bytes(), 0);
        }
    }

    #[test]
    fn quirk_11_invalid_lengths_and_other_protocols_are_refused_after_four_bytes() {
        let check = |bytes: &[u8], expected: &str| {
            let mut decoder = FrameDecoder::new(1_000_000);
            feed(&mut decoder, bytes);
            assert_eq!(decoder.next_frame().unwrap_err().to_string(), expected);
        };
        check(b"\xff\xff\xff\xff", "frame length is negative length=-1");
        check(
            b"\x16\x03\x01\x02\0",
            "frame is larger than allowed length=369295618 max=1000000 \
             (a TLS client on a plaintext listener?)",
        );
        check(
            b"GET / HTTP/1.1",
            "frame is larger than allowed length=1195725856 max=1000000 (an HTTP client?)",
        );
    }

    #[test]
    fn decoders_pass_a_small_buffer_on_but_neither_pending_bytes_nor_a_large_buffer() {
        let mut spare = BytesMut::new();
        let [mut first, mut second] = [(); 2].map(|()| FrameDecoder::new(1 << 20));
        feed(&mut first, b"\0\0\0\x01a\0\0");
        let a = first.next_frame().unwrap().unwrap();
        first.return_buffer(&mut spare);
        assert_eq!((spare.capacity(), first.pending_bytes()), (0, 2));
        feed(&mut first, b"\0\0");
        assert_eq!(first.next_frame().unwrap().unwrap(), &b""[..]);
        first.return_buffer(&mut spare);
        second.borrow_buffer(&mut spare);
        feed(&mut second, b"\0\0\0\x01b");
        let b = second.next_frame().unwrap().unwrap();
        assert_eq!(b.as_ptr().addr() - a.as_ptr().addr(), 9);

        feed(&mut second, &100_000_i32.to_be_bytes());
        while second.next_frame().unwrap().is_none() {
            feed(&mut second, &[0; 1_000]);
        }
        second.return_buffer(&mut spare);
        assert_eq!((spare.capacity(), second.received.capacity()), (0, 0));
    }

    #[test]
    fn a_large_buffer_is_released_once_its_bytes_are_handled() {
        let mut decoder = FrameDecoder::new(1 << 20);
        feed(&mut decoder, &100_000_i32.to_be_bytes());
        let frame = loop {
            decoder.release_large_buffer();
            feed(&mut decoder, &[0; 1_000]);
            if let Some(frame) = decoder.next_frame().unwrap() {
                break frame;
            }
        };
        assert!(!frame.is_unique());
        decoder.release_large_buffer();
        assert!(frame.is_unique());
    }

    #[test]
    fn memory_depends_on_the_received_bytes_and_not_on_the_length() {
        let mut decoder = FrameDecoder::new(100 << 20);
        feed(&mut decoder, &(100_i32 << 20).to_be_bytes());
        let mut most_per_byte = 0;
        while decoder.next_frame().unwrap().is_none() {
            let received = decoder.received.len();
            assert!(decoder.buffer().capacity() <= 4 * received + 2 * READ_BYTES);
            most_per_byte = most_per_byte.max(decoder.received.capacity() / received);
            decoder.received.extend_from_slice(&[0; 65_536]);
        }
        assert!(most_per_byte >= 1);
    }
}
