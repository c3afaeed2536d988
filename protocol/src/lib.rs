//! Kafka's protocol: frames, the table of APIs, requests and responses.
//!
//! Start with [`api`], the table of everything that is served. A connection passes received bytes
//! to a [`frame::FrameDecoder`], decodes each frame with
//! [`Request::decode`](request::Request::decode), and writes the pieces of
//! [`Response::encode`](response::Response::encode).
//!
//! This crate performs no IO, reads no clock, starts no thread and uses no random numbers. Received
//! bytes can never cause a failed assertion, and no memory is reserved based on a length field.
#![forbid(unsafe_code)]

pub mod api;
pub mod api_versions;
pub mod client;
pub mod config_codes;
mod delete_groups_response;
pub mod error_code;
mod fetch_request;
mod fetch_response;
pub mod fetch_session;
pub mod foreign;
pub mod frame;
pub mod messages;
mod offset_spec;
mod produce_request;
mod produce_response;
mod refusable;
pub mod request;
pub mod response;
mod txn_offset_commit;
pub mod validate;
pub mod wire;
mod write_txn_markers_request;

pub use api::{APIS, Api, ApiKey};
pub use error_code::ErrorCode;
pub use frame::{FrameDecoder, FrameError};
pub use offset_spec::OffsetSpec;
pub use refusable::RefusableRequest;
pub use request::{DecodeError, Request, RequestHeader};
pub use response::{EncodeError, EncodedResponse, Response};
