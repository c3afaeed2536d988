//! The settings of a broker, and its log, whose level is one of them.
//!
//! - [`Sources`] names the places where settings are given: a file, the environment, and the
//!   command line.
//! - [`BrokerConfig::load`] reads and checks them once, at start, and converts them to typed
//!   values.
//! - [`BrokerConfig::under`] applies the changes that `AlterConfigs` has made since. They are part
//!   of the metadata.
//! - [`BROKER_SETTINGS`] is the table of all settings; `docs/settings.md` is generated from it.
//! - [`logging`] writes the log.
//!
//! No other part of the process reads settings files or the environment. The settings of topics and
//! groups are in the crate `klamm-metadata`.
#![forbid(unsafe_code)]

use std::net::IpAddr;
use std::sync::Arc;

use klamm_metadata::setting::{CONNECTION_LIMITS, Setting, SupportLevel};
use klamm_metadata::{BrokerLayers, ConfigSource, Configs, MetadataImage, ResourceKind};
use klamm_model::BrokerId;
mod error;
mod image;
mod ingest;
mod initial_users;
mod listeners;
pub mod logging;
mod memory;
mod page;
mod push;
mod quorum;
mod registry;
mod relay;
mod resolve;
mod scope;
mod security;
mod source;
mod table;
mod typed;
mod variables;
mod zones;

#[cfg(test)]
mod tests;

pub use error::{SettingsConflict, SettingsError, UnknownSetting};
use image::{Image, UnnamedContainer};
pub use ingest::{DeviceListeners, INGEST_LISTENER, IngestConfig, MQTT_LISTENER};
pub use initial_users::{InitialUsers, InitialUsersError};
pub use klamm_identity::tls::ClientTls;
pub use memory::MemoryBudget;
pub use page::settings_page;
pub use push::PushConfig;
pub use quorum::QuorumError;
pub use registry::{
    REGISTRY_LISTENER, RegistryConfig, RegistryListeners, RegistryServer, SCHEMAS_TOPIC,
};
pub use relay::RelayConfig;
use resolve::checked_log_level;
pub use resolve::is_loopback;
pub use security::{
    AuthorizerConfig, IdentityProvider, SaslConfig, SecurityConfig, TlsConfig, TokenConfig,
};
use source::GatheredSettings;
pub use source::{Sources, process_environment, read_store, read_text};
pub use table::BROKER_SETTINGS;
pub use typed::{
    ADMIN_LISTENER, AdminListener, ArchiveConfig, ArchivePlace, BalanceConfig, BrokerConfig,
    CleanerConfig, ClusterConfig, ConnectionLimit, ConsumerGroupConfig, DiagnosticsConfig,
    DiskLimits, FetchConfig, GroupConfig, HTTP_LISTENER, HttpListeners, IdentityConfig, Listener,
    LogConfig, LogFormat, LostClusterPolicy, NetworkConfig, OWN_PORTS, OffsetsConfig, PeerSecurity,
    ProduceValidation, ProducerConfig, ShareGroupConfig, ThrottleConfig, TopicCreationConfig,
    TransactionsConfig, WriterMode,
};
pub use zones::ZoneConfig;

/// The settings given at start, as text. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Settings {
    given: Arc<Configs>,
    /// Environment variables that look like settings but are not.
    ignored: Arc<[String]>,
    /// Warnings from reading the settings.
    warnings: Arc<[String]>,
    container: Option<Arc<UnnamedContainer>>,
}

static NOTHING: Configs = Configs::new();

impl BrokerConfig {
    /// Reads, checks and resolves the settings.
    ///
    /// # Errors
    /// Some setting is wrong. The message says what to change; the process should not start.
    pub fn load(sources: &Sources) -> Result<Self, SettingsError> {
        let GatheredSettings {
            mut given,
            written,
            ignored,
            mut warnings,
        } = sources.gather()?;
        for (key, value) in &given {
            let checked = BROKER_SETTINGS.check("broker", key, value);
            checked.map_err(|error| error::as_written(error, value, written.get(key)))?;
        }

        match quorum::derived_settings(&given, sources.image().is_some()) {
            Ok(derived) => given = derived.into_iter().chain(given).collect(),
            // Earlier versions ignored these settings, and their brokers have to keep starting.
            Err(error)
                if source::log_dirs(&given)
                    .iter()
                    .any(|dir| source::has_own_data(dir)) =>
            {
                warnings.push(format!("this broker continues alone: {error}"))
            }
            Err(error) => return Err(error.into()),
        }
        let settings = Settings {
            given: Arc::new(given),
            ignored: ignored.into(),
            warnings: warnings.into(),
            container: sources
                .image()
                .and_then(Image::unnamed_container)
                .map(Arc::new),
        };
        let config = resolve::resolve(&settings, settings.at_start())?;
        scope::check(&config)?;
        Ok(config)
    }

    /// The configuration of a broker that was given no settings.
    pub fn of_defaults() -> Self {
        Self::load(&Sources::default()).expect("a test loads the defaults")
    }

    /// The configuration with the broker's id, once that is known.
    #[must_use]
    pub fn with_node_id(mut self, id: BrokerId) -> Self {
        let given = Arc::make_mut(&mut self.settings.given);
        for key in ["node.id", "broker.id"] {
            given.insert(key.to_owned(), id.0.to_string());
        }
        self.identity.node_id = Some(id);
        self
    }

    /// The number of brokers that form a new cluster.
    pub fn founders(&self) -> usize {
        self.cluster.as_ref().map_or(1, |cluster| cluster.size)
    }

    /// The index of the first listener without encryption and users.
    pub fn plaintext_listener(&self) -> Option<usize> {
        let mut listeners = self.listeners.iter();
        listeners.position(|listener| listener.security == SecurityConfig::default())
    }

    /// Whether some clients may not do everything.
    pub fn restricts_clients(&self) -> bool {
        self.authorizer.is_some() || self.plaintext_listener().is_none()
    }

    /// The configuration with the changes that were made at runtime. Except for keystores, these
    /// affect only settings that do not depend on each other, so everything `AlterConfigs` has
    /// accepted can be resolved.
    #[must_use]
    pub fn under(&self, image: &MetadataImage) -> Self {
        let layers = self.layers(image);
        let listeners = resolve::listeners(layers).unwrap_or_else(|error| {
            tracing::error!(%error, "the changed settings of listeners cannot be used");
            (
                self.listeners.clone(),
                self.admin.clone(),
                self.http.clone(),
                self.ingest.clone(),
            )
        });
        resolve::resolve_with(&self.settings, layers, listeners).unwrap_or_else(|_| self.clone())
    }

    /// The layers of this broker's configuration, for `DescribeConfigs` and the controller.
    pub fn layers<'a>(&'a self, image: &'a MetadataImage) -> BrokerLayers<'a> {
        let name = self
            .identity
            .node_id
            .map(|id| id.0.to_string())
            .unwrap_or_default();
        let dynamic_default = image.configs(ResourceKind::Broker, "");
        let dynamic = match name.as_str() {
            "" => &NOTHING,
            name => image.configs(ResourceKind::Broker, name),
        };
        BrokerLayers {
            dynamic,
            dynamic_default,
            ..self.settings.at_start()
        }
    }

    /// Warnings for the operator, such as settings without effect.
    pub fn warnings(&self) -> Vec<String> {
        let given = self.settings.given.keys();
        let mut warnings: Vec<_> = given
            .filter_map(|key| self.why_without_effect(key))
            .collect();
        warnings.extend_from_slice(&self.settings.warnings);
        if !self.settings.ignored.is_empty() {
            warnings.push(format!(
                "environment variables that are not settings of Klamm are ignored: {}",
                self.settings.ignored.join(", ")
            ));
        }
        let super_users = self
            .authorizer
            .iter()
            .flat_map(|authorizer| authorizer.settings.super_users());
        warnings.extend(
            super_users
                .filter(|user| user.name().contains("User:"))
                .map(|user| {
                    format!(
                        "super.users are separated by semicolons, so this is one name user={user}"
                    )
                }),
        );
        let batch = self.topic_defaults.max_message_bytes as usize;
        let request = self.network.request_max_bytes;
        if batch > request {
            warnings.push(format!(
                "no batch as large as message.max.bytes fits into a request message.max.bytes={batch} socket.request.max.bytes={request}"
            ));
        }
        warnings
    }

    /// The warning for setting `name`, if it has no effect.
    pub fn why_without_effect(&self, name: &str) -> Option<String> {
        let reason = match BROKER_SETTINGS.get(name) {
            Some(row) => match row.support {
                SupportLevel::Ignored(reason) => reason,
                _ if table::is_security(row) => scope::why_without_effect(self, name)?,
                _ if name == "klamm.archive.new.topics.enable" && self.archive.place.is_none() => {
                    "the brokers have no archive: set klamm.archive.url"
                }
                _ if name.starts_with("listener.name.") => self.why_not_for_listener(row, name)?,
                SupportLevel::Served | SupportLevel::DefaultOnly(_) => return None,
            },
            None => {
                let nearest = BROKER_SETTINGS.nearest(name);
                let advice = nearest.map(|near| format!(", did you mean {near}?"));
                let advice = advice.unwrap_or_default();
                return Some(format!(
                    "{name} has no effect: it is not a setting of Klamm{advice}"
                ));
            }
        };
        Some(format!("{name} has no effect: {reason}"))
    }

    /// Why a setting of this row has no effect if its name has the prefix of a listener.
    fn why_not_for_listener(&self, row: &Setting, name: &str) -> Option<&'static str> {
        let mut listeners = self.listeners.iter().map(|listener| listener.name.as_str());
        let rest_after = |listener| name.strip_prefix(&resolve::name_of_listener(listener, ""));
        let is_known = if CONNECTION_LIMITS.contains(&row.name) {
            // HTTP ports have no limits, and neither has a login mechanism of a listener.
            listeners.any(|listener| rest_after(listener) == Some(row.name))
        } else {
            return Some(
                "only security settings, max.connections and max.connection.creation.rate can be set for one listener",
            );
        };
        (!is_known).then_some("no listener for clients has this name, which must be in lower case")
    }

    /// Every setting with its value and its source, for the log. Secrets are hidden.
    pub fn effective(&self) -> Vec<(&'static str, String, ConfigSource)> {
        let layers = self.settings.at_start();
        let rows = BROKER_SETTINGS
            .rows()
            .filter(|row| !row.name.ends_with('*'));
        let effective = rows.filter_map(|row| {
            let (value, source) = layers.broker_value_and_source(row)?;
            let value = if row.sensitive {
                "[hidden]".to_owned()
            } else {
                row.without_logins(value.to_string())
            };
            Some((row.name, value, source))
        });
        effective.collect()
    }
}

impl Settings {
    /// The host to tell this client in place of an advertised one.
    ///
    /// A container without settings has to be reachable through `docker run --publish 9092:9092`, as Apache's is, and
    /// also from the containers beside it. No single name works for both.
    pub fn host_for_client<'a>(&self, advertised: &'a str, client: IpAddr) -> &'a str {
        match &self.container {
            Some(container) if container.has_name(advertised) && container.is_its_host(client) => {
                "localhost"
            }
            _ => advertised,
        }
    }

    /// The names and values as they were given.
    pub fn given(&self) -> &Configs {
        &self.given
    }

    fn at_start(&self) -> BrokerLayers<'_> {
        BrokerLayers {
            dynamic: &NOTHING,
            dynamic_default: &NOTHING,
            fixed: &self.given,
            table: &BROKER_SETTINGS,
        }
    }
}
