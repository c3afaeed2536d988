//! Carries requests to the admin port's thread that have not arrived at the port itself: those of
//! the gateway, on this broker or on another.

use std::time::Duration;

use klamm_data_plane::peer::{AdminRequest, AdminResponse};
use tokio::sync::{mpsc, oneshot};

/// How long a relayed request may take.
pub(crate) const RELAYED_LIMIT: Duration = Duration::from_secs(30);
/// Requests that wait for the thread. Senders wait while there are more.
const QUEUED_MAX: usize = 16;

/// A request, and the place for its response.
pub(crate) type RelayedRequest = (AdminRequest, oneshot::Sender<AdminResponse>);

/// A channel to the admin port's thread.
#[derive(Clone, Debug)]
pub(crate) struct AdminChannel(mpsc::Sender<RelayedRequest>);

impl AdminChannel {
    /// Creates the sender, and the receiver for the admin port.
    pub(crate) fn new() -> (Self, mpsc::Receiver<RelayedRequest>) {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        (Self(sender), receiver)
    }

    /// Returns the response; `None` if there was none in time.
    pub(crate) async fn ask(&self, request: AdminRequest) -> Option<AdminResponse> {
        let (sender, response) = oneshot::channel();
        self.0.send((request, sender)).await.ok()?;
        response.await.ok()
    }
}
