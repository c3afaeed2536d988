//! The state that all requests share.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_client::Pool;
use klamm_data_plane::clock::Clock;
use klamm_data_plane::tasks::AbortOnDrop;
use klamm_http::login::Anonymous;
use klamm_registry_service::RegistryHandle;
use klamm_search::Schemas;
use tokio::sync::{Mutex, Semaphore};

use crate::error::ApiError;
use crate::host::{ClusterState, Host};
use crate::sessions::Sessions;

/// How long the data plane may take to answer a question.
const DATA_PLANE_TIME: Duration = Duration::from_secs(10);

/// The broker, the sessions and the limits, for all requests.
pub(crate) struct Gateway {
    pub(crate) host: Rc<dyn Host>,
    pub(crate) clock: Clock,
    pub(crate) schemas: Arc<dyn Schemas>,
    pub(crate) registry: RegistryHandle,
    pub(crate) anonymous: Anonymous,
    /// Whether a listener for Kafka clients has logins.
    pub(crate) has_sasl: bool,
    pub(crate) sessions: RefCell<Sessions>,
    pub(crate) pool: Rc<Pool>,
    /// Limits the number of searches.
    pub(crate) searches: Arc<Semaphore>,
    /// Lets large records be produced one at a time, which bounds their memory.
    pub(crate) large_record: Mutex<()>,
    /// Bounds the memory of large requests to the schema registry.
    pub(crate) large_schemas: Semaphore,
}

impl Gateway {
    /// The current state of the cluster.
    pub(crate) async fn cluster(&self) -> Result<ClusterState, ApiError> {
        let cluster = tokio::time::timeout(DATA_PLANE_TIME, self.host.cluster()).await;
        cluster.ok().flatten().ok_or_else(not_serving)
    }
}

/// Runs slow work, such as searching records, on another thread, so that other requests need not
/// wait for it.
#[expect(clippy::disallowed_methods, reason = "no simulation runs the gateway")]
pub(crate) async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    AbortOnDrop(tokio::task::spawn_blocking(work)).ended().await
}

/// The error while the data plane does not respond.
pub(crate) fn not_serving() -> ApiError {
    ApiError::Unavailable("this broker is starting, stopping or stuck; ask another".to_owned())
}
