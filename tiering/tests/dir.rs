//! Runs the tests for all object stores on directories.
#![forbid(unsafe_code)]
#![expect(clippy::unwrap_used, reason = "a test may panic")]
#![expect(clippy::disallowed_methods, reason = "tests delete objects directly")]

#[path = "suite/suite.rs"]
mod suite;

use std::sync::Arc;

use klamm_tiering::DirStore;
use suite::Store;
use tokio::runtime::Runtime;

/// Runs a check on an empty store.
pub(crate) fn each<F: Future<Output = ()>>(check: impl Fn(Store) -> F) {
    let runtime = Runtime::new().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let store = DirStore::open(directory.path()).unwrap();
    runtime.block_on(check(Arc::new(store)));
}
