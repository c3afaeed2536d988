//! Opens the admin port, if the settings ask for one.

use std::net::TcpListener;
use std::sync::Arc;

use klamm_data_plane::net::handshakes::TlsListener;
use klamm_settings::{AdminListener, BrokerConfig};
use tokio::sync::mpsc;

use super::{ServeError, listeners};
use crate::admin::{self, Protection, Subject};
use crate::admin_channel::RelayedRequest;

/// Starts the admin port's thread, and returns the port's URL. The thread also runs without a port,
/// for `relayed` requests.
pub(super) fn open(
    config: &BrokerConfig,
    tls: Option<Arc<TlsListener>>,
    subject: Subject,
    relayed: mpsc::Receiver<RelayedRequest>,
) -> Result<Option<String>, ServeError> {
    let listener = config.admin.as_ref();
    let bound = listener.map(bind).transpose()?.flatten();
    let address = bound.as_ref().map(TcpListener::local_addr).transpose();
    let address = address.map_err(ServeError::Process)?;
    let protection = Protection {
        host: listener.map(|listener| listener.host.clone()),
        has_authorizer: config.authorizer.is_some(),
        has_open_metrics: listener.is_some_and(|listener| listener.has_open_metrics),
        tls,
    };
    let has_tls = protection.tls.is_some();
    admin::start(bound, relayed, subject, protection).map_err(ServeError::Process)?;
    let Some(address) = address else {
        return Ok(None);
    };
    if config.authorizer.is_some() && !has_tls && !address.ip().is_loopback() {
        tracing::warn!(
            "users can log in at the admin port only from this machine, because it has no TLS: set \
             listener.name.admin.ssl.keystore.location"
        );
    }
    let scheme = if has_tls { "https" } else { "http" };
    let url = format!("{scheme}://{address}");
    tracing::info!("admin port: {url}");
    Ok(Some(url))
}

/// If the default port is not available, the broker starts without one, so that a second broker on
/// the same machine starts like the first.
fn bind(listener: &AdminListener) -> Result<Option<TcpListener>, ServeError> {
    let bound = listeners::bind_internal(&listener.host, listener.port);
    let address = format!("{}:{}", listener.host, listener.port);
    match bound.map_err(|error| ServeError::AdminPort { address, error }) {
        Err(refusal) if !listener.is_given => {
            tracing::warn!("there is no admin port: {refusal}");
            Ok(None)
        }
        bound => bound.map(Some),
    }
}
