//! Opens the ports for devices, if the settings ask for any.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;

use klamm_data_plane::counters::ingest::IngestCounters;
use klamm_identity::token::TokenKey;
use klamm_ingest::{Config, Port};
use klamm_settings::{DeviceListeners, INGEST_LISTENER, IngestConfig, MQTT_LISTENER};
use tokio::runtime::Handle;

use super::certificates::TlsListeners;
use super::{ServeError, http_ports, listeners, open_files};
use crate::broker::Broker;
use crate::gateway::BrokerHost;

/// Connections that wait to be accepted. A fleet reconnects all at once.
const BACKLOG: i32 = 4096;

/// The sockets for HTTP and for MQTT.
pub(super) struct DevicePorts {
    http: Port,
    mqtt: Port,
}

impl DevicePorts {
    /// `None` if there are none.
    pub(super) fn bind(
        config: &IngestConfig,
        tls: &TlsListeners,
    ) -> Result<Option<Self>, ServeError> {
        let port = |setting, name, config: &DeviceListeners| {
            let bound = config.addresses.iter().map(|(host, port)| {
                let address = format!("{host}:{port}");
                listeners::bind_with_backlog(host, *port, BACKLOG).map_err(|error| {
                    ServeError::DevicePort {
                        setting,
                        address,
                        error,
                    }
                })
            });
            let listeners = bound.collect::<Result<Vec<TcpListener>, _>>()?;
            Ok::<_, ServeError>(Port {
                listeners,
                tls: tls.of_port(name),
            })
        };
        let ports = Self {
            http: port("klamm.ingest.listeners", INGEST_LISTENER, &config.http)?,
            mqtt: port("klamm.mqtt.listeners", MQTT_LISTENER, &config.mqtt)?,
        };
        Ok(config.is_enabled().then_some(ports))
    }

    /// Serves the ports, and logs their addresses.
    pub(super) fn serve(
        self,
        broker: &Broker,
        host: BrokerHost,
        handshakes: Handle,
    ) -> io::Result<()> {
        let config = broker.shard.config();
        let mut urls = Vec::new();
        for (scheme, port) in [("http", &self.http), ("mqtt", &self.mqtt)] {
            let secure = if port.tls.is_some() { "s" } else { "" };
            for listener in &port.listeners {
                urls.push(format!("{scheme}{secure}://{}", listener.local_addr()?));
            }
        }
        let connections_max = open_files::of_devices(&config.ingest);
        if connections_max < config.ingest.connections_max {
            tracing::warn!(
                "only {connections_max} devices can connect, and not klamm.ingest.connections.max: \
                 raise the limit of open files"
            );
        }
        let ingest = ingest_config(broker, connections_max, handshakes);
        let sessions = klamm_ingest::start(ingest, self.http, self.mqtt, Box::new(host))?;
        broker.mqtt_sessions.get_or_init(|| sessions);
        for url in &urls {
            tracing::info!("devices: {url}");
        }
        broker.device_ports.replace(urls);
        Ok(())
    }
}

/// The configuration of the ingest thread.
pub(super) fn ingest_config(broker: &Broker, connections_max: usize, handshakes: Handle) -> Config {
    let shard = &broker.shard;
    let config = shard.config();
    let counters = shard
        .counters()
        .ingest
        .get_or_init(Arc::<IngestCounters>::default);
    Config {
        own: shard.node_id,
        settings: IngestConfig {
            connections_max,
            ..config.ingest.clone()
        },
        spool_directory: config.identity.log_dirs[0].clone(),
        connections_of_address_max: config.network.max_connections_per_ip,
        anonymous: http_ports::anonymous(&config.listeners),
        has_sasl: config.has_sasl(),
        trusted_proxies: config.http.trusted_proxies.clone(),
        token_key: config
            .tokens
            .as_ref()
            .map(|tokens| TokenKey::new(tokens.secret.expose())),
        quota_window: broker.quotas.window(),
        handshakes,
        counters: counters.clone(),
        clock: shard.clock,
    }
}
