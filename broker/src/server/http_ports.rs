//! Opens the ports of the console, if the settings ask for any.

use std::io;
use std::net::{IpAddr, TcpListener};
use std::sync::Arc;

use klamm_data_plane::net::handshakes::TlsListener;
use klamm_gateway::Config;
use klamm_http::login::Anonymous;
use klamm_identity::tls::ClientAuth;
use klamm_settings::{BrokerConfig, HttpListeners, Listener};

use super::{ServeError, listeners};
use crate::broker::Broker;
use crate::gateway::{BrokerHost, RegistrySchemas};

/// Binds the ports. This comes after all others, so that the default cannot take a port that the
/// settings give to another listener. If it is not available, the broker starts without a console.
pub(super) fn bind(config: &HttpListeners) -> Result<Vec<TcpListener>, ServeError> {
    let bound = config.addresses.iter().map(|(host, port)| {
        listeners::bind_internal(host, *port).map_err(|error| ServeError::HttpPort {
            address: format!("{host}:{port}"),
            error,
        })
    });
    match bound.collect() {
        Err(error) if !config.is_given => {
            tracing::warn!("there is no console: {error}");
            Ok(Vec::new())
        }
        bound => bound,
    }
}

/// Serves the console on the ports, and logs its addresses.
pub(super) fn serve(
    broker: &Broker,
    listeners: Vec<TcpListener>,
    tls: Option<Arc<TlsListener>>,
    host: BrokerHost,
) -> io::Result<()> {
    if listeners.is_empty() {
        return Ok(());
    }
    let settings = broker.shard.config();
    let clock = broker.shard.clock;
    let addresses = listeners.iter().map(TcpListener::local_addr);
    let addresses = addresses.collect::<io::Result<Vec<_>>>()?;
    let is_exposed = addresses.iter().any(|address| !address.ip().is_loopback());
    let anonymous = anonymous(&settings.listeners);
    let has_logins = settings.authorizer.is_some() || anonymous != Anonymous::Everywhere;
    if is_exposed && has_logins && tls.is_none() && settings.http.trusted_proxies.is_empty() {
        tracing::warn!(
            "users can sign in to the console only from this machine, because it has no TLS: set \
             listener.name.http.ssl.keystore.location"
        );
    }
    let scheme = if tls.is_some() { "https" } else { "http" };
    let registry = broker.archiver.registry.clone();
    let config = Config {
        listeners,
        hosts: host_names(&settings),
        tls,
        anonymous,
        has_sasl: settings.has_sasl(),
        trusted_proxies: settings.http.trusted_proxies.clone(),
        schemas: Arc::new(RegistrySchemas { registry, clock }),
        clock,
    };
    klamm_gateway::start(config, Box::new(host))?;
    for address in addresses {
        let url = format!("{scheme}://{address}");
        tracing::info!("console: {url}");
        broker.web_ports.borrow_mut().push(("http", url));
    }
    Ok(())
}

/// The names of this broker in its settings.
fn host_names(config: &BrokerConfig) -> Vec<String> {
    let bound = config.http.addresses.iter().map(|(host, _)| host);
    let advertised = config
        .listeners
        .iter()
        .map(|listener| &listener.advertised_host);
    let all = bound.chain(advertised).chain(&config.http.host_names);
    all.cloned().collect()
}

/// From where Kafka clients can connect without a login or a certificate.
pub(super) fn anonymous(listeners: &[Listener]) -> Anonymous {
    let mut open = listeners.iter().filter(|Listener { security, .. }| {
        let client_auth = security.tls.as_ref().map(|tls| tls.client_auth);
        security.sasl.is_none() && client_auth != Some(ClientAuth::Required)
    });
    let is_exposed = |listener: &Listener| match listener.host.parse::<IpAddr>() {
        Ok(address) => !address.is_loopback(),
        Err(_) => !listener.host.eq_ignore_ascii_case("localhost"),
    };
    if open.clone().any(is_exposed) {
        Anonymous::Everywhere
    } else if open.next().is_some() {
        Anonymous::Locally
    } else {
        Anonymous::Nowhere
    }
}
