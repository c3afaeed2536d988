//! The gateway's interface to the broker that it runs in.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use klamm_client::Connector;
use klamm_data_plane::peer::{AdminRequest, AdminResponse};
use klamm_http::login::{Login, LoginError};
use klamm_identity::http::HttpLogin;
use klamm_metadata::{MetadataImage, TopicConfig};
use klamm_model::BrokerId;
use klamm_settings::AuthorizerConfig;

/// Why a broker that is down cannot be reached.
pub const DISCONNECTED: &str = "it is down, or cut off from this broker";

/// The future of a call to the [`Host`].
pub type HostFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// The broker, as seen from the gateway's thread.
pub trait Host: Connector + Send {
    /// The current state of the cluster; `None` if the data plane has stopped.
    fn cluster(&self) -> HostFuture<'_, Option<ClusterState>>;

    /// The number of records that this broker has appended as a leader. It does not wake the data plane.
    fn appended_records(&self) -> u64;

    /// Checks a password or token for the port with this name. A refusal is logged, and delayed as on other listeners.
    fn log_in(
        &self,
        port: &'static str,
        login: HttpLogin,
        address: IpAddr,
    ) -> HostFuture<'_, Result<Login, LoginError>>;

    /// Sends a request to the routes of a broker's admin port. The error says why that broker cannot be reached.
    fn ask_admin(
        &self,
        broker: BrokerId,
        request: AdminRequest,
    ) -> HostFuture<'_, Result<AdminResponse, String>>;
}

/// A snapshot of a broker's view of its cluster.
#[derive(Clone)]
pub struct ClusterState {
    /// The broker itself.
    pub own: BrokerId,
    /// The controller, if there is one.
    pub controller: Option<BrokerId>,
    /// The brokers to which there is no connection.
    pub down: Vec<BrokerId>,
    /// The metadata.
    pub image: Arc<MetadataImage>,
    /// The settings of a topic that has none of its own.
    pub topic_defaults: Arc<TopicConfig>,
    /// `None` if no authorizer is configured.
    pub authorizer: Option<Arc<AuthorizerConfig>>,
}
