//! The interface through which the binary opens S3 buckets.

use std::pin::Pin;
use std::sync::Arc;

use klamm_tiering::{InvalidS3Settings, ObjectStore, S3Settings};

/// A bucket that is being opened.
pub type OpeningBucket =
    Pin<Box<dyn Future<Output = Result<Arc<dyn ObjectStore>, InvalidS3Settings>> + Send>>;

/// Opens buckets. This library does not depend on an SDK; the program that links it passes this
/// function in.
pub type BucketOpener = fn(S3Settings) -> OpeningBucket;
