//! An object store in a bucket of S3 or a compatible service. Only this crate uses the AWS SDK.
//!
//! [`S3Store`] implements [`ObjectStore`](klamm_tiering::ObjectStore), and [`S3Settings`] configure
//! it. This is a separate crate so that the others compile without the SDK, which is larger than
//! the broker. [`Signer`] signs requests to Glue and Lambda with the same credentials.
//!
//! The archive relies on conditional writes with `If-None-Match` and `If-Match`, also when
//! completing a multipart upload. Not every S3-compatible store supports them;
//! [`klamm_tiering::probe()`] checks that.
#![forbid(unsafe_code)]
#![deny(clippy::let_underscore_must_use, clippy::unused_result_ok)]

mod store;

mod client;
mod refusal;
mod requests;
mod signer;
mod stale;
mod upload;
mod versions;

pub use klamm_tiering::{InvalidS3Settings, S3Checksum, S3Encryption, S3Keys, S3Settings};
pub use signer::Signer;
pub use store::S3Store;
