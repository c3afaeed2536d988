//! Builds requests byte by byte, for those that the client library cannot encode.

use bytes::{BufMut, Bytes, BytesMut};

use crate::client::Client;

/// A request frame under construction, without its length prefix; [`framed`](Self::framed) adds it.
pub(crate) struct RawFrame(BytesMut);

impl RawFrame {
    /// Begins a request with header version 1, which has no tagged fields.
    pub(crate) fn new(
        key: i16,
        version: i16,
        correlation_id: i32,
        client_id: Option<&str>,
    ) -> Self {
        let mut bytes = BytesMut::new();
        bytes.put_i16(key);
        bytes.put_i16(version);
        bytes.put_i32(correlation_id);
        match client_id {
            Some(text) => {
                bytes.put_i16(i16::try_from(text.len()).expect("tests are small"));
                bytes.put_slice(text.as_bytes());
            }
            None => bytes.put_i16(-1),
        }
        Self(bytes)
    }

    pub(crate) fn bytes(mut self, bytes: &[u8]) -> Self {
        self.0.put_slice(bytes);
        self
    }

    /// Adds a compact string, which must be shorter than 127 bytes.
    pub(crate) fn compact(mut self, text: &str) -> Self {
        self.0
            .put_u8(u8::try_from(text.len() + 1).expect("tests are small"));
        self.0.put_slice(text.as_bytes());
        self
    }

    /// Adds the number of elements of a compact array.
    pub(crate) fn array(mut self, count: u8) -> Self {
        self.0.put_u8(count + 1);
        self
    }

    /// Ends a struct without tagged fields.
    pub(crate) fn no_tags(mut self) -> Self {
        self.0.put_u8(0);
        self
    }

    pub(crate) fn framed(self) -> Bytes {
        framed(&self.0)
    }
}

/// Adds the length prefix to a request.
pub(crate) fn framed(body: &[u8]) -> Bytes {
    let length = i32::try_from(body.len()).expect("tests are small");
    let mut frame = BytesMut::with_capacity(4 + body.len());
    frame.put_i32(length);
    frame.put_slice(body);
    frame.freeze()
}

impl Client {
    /// Sends a frame and returns the response's frame.
    pub(crate) fn exchange(&mut self, frame: &[u8]) -> Bytes {
        self.send_bytes(frame).expect("the connection is open");
        self.receive_frame().expect("the broker answers")
    }

    /// Sends bytes and checks that the broker closes the connection without a response.
    pub(crate) fn closes_on(mut self, bytes: &[u8]) {
        // The broker may close the connection while the remaining bytes are still being sent.
        let _ = self.send_bytes(bytes);
        match self.receive_frame() {
            Ok(frame) => panic!("response {frame:?} to {bytes:?}"),
            Err(error) => assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock, "left open"),
        }
    }
}

/// Returns the correlation ID, the first four bytes of a response.
pub(crate) fn correlation_id(answer: &[u8]) -> i32 {
    i32::from_be_bytes(answer[..4].try_into().expect("an answer has a header"))
}
