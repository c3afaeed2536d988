//! The interface to the broker that the ports belong to.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_client::Connector;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_data_plane::peer::Answer;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_http::login::{Login, LoginError};
use klamm_identity::http::HttpLogin;
use klamm_metadata::{MetadataImage, NewTopic, RelayMode};
use klamm_model::{BrokerId, TopicName};
use klamm_protocol::ErrorCode;
use klamm_settings::AuthorizerConfig;

/// The broker, as seen from the ingest thread. Each call wakes the broker's data plane, so an ordinary record must
/// not need one.
pub trait Host: Connector + Send {
    /// The current state of the cluster; `None` if the data plane has stopped.
    fn view(&self) -> LocalBoxFuture<'_, Option<ClusterView>>;

    /// Checks a password or token. A refusal is logged, and delayed as on other listeners.
    fn check_login(
        &self,
        protocol: Protocol,
        login: HttpLogin,
        address: IpAddr,
    ) -> LocalBoxFuture<'_, Result<Login, LoginError>>;

    /// Logs and delays the refusal of a signature, like that of a password.
    fn refuse_signature(&self, address: IpAddr, reason: String) -> LocalBoxFuture<'_, ()>;

    /// Checks the permission to write a topic, and adds a refusal to the audit log.
    fn authorize(
        &self,
        protocol: Protocol,
        client: ForwardedClient,
        topic: TopicName,
    ) -> LocalBoxFuture<'_, Result<(), ErrorCode>>;

    /// Whether a mirror's `resync` has deleted this topic, and is going to copy it again.
    fn awaits_resync(&self, image: &MetadataImage, topic: &TopicName) -> bool;

    /// Creates a topic that the broker itself needs, unless it exists.
    fn create_topic(&self, topic: NewTopic) -> LocalBoxFuture<'_, Result<(), String>>;

    /// Sends queries about MQTT clients to all other brokers. The result has an entry for every other broker, which
    /// is `None` if that broker has not answered within `limit`. Returns `None` if the data plane has stopped.
    fn ask_about_sessions(
        &self,
        queries: Bytes,
        limit: Duration,
    ) -> LocalBoxFuture<'_, Option<BTreeMap<BrokerId, Option<Answer>>>>;
}

/// The cluster state that is needed to authorize and route the records of devices.
#[derive(Clone)]
pub struct ClusterView {
    /// The metadata.
    pub image: Arc<MetadataImage>,
    /// `None` if no authorizer is configured.
    pub authorizer: Option<Arc<AuthorizerConfig>>,
    /// Why load balancers should send devices to other brokers, if they should.
    pub withdrawal: Option<String>,
    /// The default of `klamm.relay`.
    pub relay_default: RelayMode,
}
