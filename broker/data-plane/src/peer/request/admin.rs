//! Requests for the admin port of another broker, and their responses. They travel between the
//! brokers' own ports, because admin ports may be closed, or open only to their own machine.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use klamm_model::ByteReader;

use super::put_document;
use crate::peer::wire::{ForwardedClient, WireError, put_text, take_text};

/// An HTTP request of a client that another broker has identified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminRequest {
    /// The client, whose permissions apply.
    pub client: ForwardedClient,
    /// Such as `GET`.
    pub method: String,
    /// The path, with the query.
    pub target: String,
    /// The whole body.
    pub body: Bytes,
}

/// The response to an [`AdminRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminResponse {
    /// The status code, such as 200.
    pub status: u16,
    /// The whole body.
    pub body: Bytes,
}

impl AdminRequest {
    pub(super) fn put(&self, out: &mut BytesMut) {
        self.client.put(out);
        put_text(out, &self.method);
        // Not as a text, because a cut path could name something else.
        put_document(out, self.target.as_bytes());
        put_document(out, &self.body);
    }

    pub(super) fn take(bytes: &mut Bytes) -> Result<Self, WireError> {
        Ok(Self {
            client: ForwardedClient::take(bytes)?,
            method: take_text(bytes)?,
            target: String::from_utf8(bytes.try_split_u32()?.into())
                .map_err(|_| WireError::Text)?,
            body: bytes.try_split_u32()?,
        })
    }
}

impl AdminResponse {
    pub(super) fn put(&self, out: &mut BytesMut) {
        out.put_u16(self.status);
        put_document(out, &self.body);
    }

    pub(super) fn take(bytes: &mut Bytes) -> Result<Self, WireError> {
        Ok(Self {
            status: bytes.try_get_u16()?,
            body: bytes.try_split_u32()?,
        })
    }
}
