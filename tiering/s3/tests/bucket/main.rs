//! Tests that a bucket fulfils the contract of an object store, and that errors are clear.
//!
//! Each test starts its own versitygw, an S3 server that stores objects in a directory, on a free
//! port. Tests of request headers use a server that only records requests.
#![forbid(unsafe_code)]
#![expect(clippy::unwrap_used, reason = "a test may panic")]
#![expect(clippy::disallowed_methods, reason = "tests delete objects directly")]

#[path = "../../../tests/suite/suite.rs"]
mod suite;

mod gateway;
mod proxy;
mod recorder;

mod abandoned_uploads;
mod headers;
mod listings;
mod lost_answers;
mod refusals;
mod statuses;
mod tls;
mod unsuitable_stores;

use std::sync::Arc;

use gateway::Gateway;
use klamm_s3::{S3Settings, S3Store};
use suite::Store;
use tokio::runtime::Runtime;

/// Runs a check on an empty store.
pub(crate) fn each<F: Future<Output = ()>>(check: impl Fn(Store) -> F) {
    let gateway = Gateway::start();
    let runtime = Runtime::new().unwrap();
    runtime.block_on(async {
        let mut settings = gateway.settings();
        // A prefix shows that keys are separated from other objects in the bucket.
        settings.prefix = "an/archive".to_owned();
        check(open(&settings).await).await;
    });
}

pub(crate) async fn open(settings: &S3Settings) -> Store {
    Arc::new(S3Store::open(settings).await.unwrap())
}
