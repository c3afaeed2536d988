//! Options for connecting to a cluster, common to all client commands.

pub(crate) mod access;
mod file;
mod java;
mod stores;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use klamm_admin_api::mirror::{SourceAccess, SourceSecrets};
use rdkafka::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;

pub(crate) use self::file::ClientFile;
pub(crate) use self::stores::read_store;
use crate::error::CliError;
use crate::output::Output;

/// The default address of a broker.
const BOOTSTRAP: &str = "127.0.0.1:9092";

/// librdkafka's value of `ssl.ca.location` for the usual places.
const SYSTEM_CERTIFICATES: &str = "probe";

/// The names of `--bootstrap` in Kafka's tools.
pub(crate) const BOOTSTRAP_ALIASES: [&str; 2] = ["bootstrap-server", "broker-list"];

/// Options of every command that connects to a cluster.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "The cluster")]
pub(crate) struct Connection {
    /// Address of a broker as HOST:PORT, or several separated by commas [default: 127.0.0.1:9092]
    #[arg(
        short,
        long,
        aliases = BOOTSTRAP_ALIASES,
        global = true,
        value_name = "HOST:PORT",
        env = "KLAMM_BOOTSTRAP"
    )]
    bootstrap: Option<String>,
    /// A file of client properties (TLS, SASL), one `key=value` per line, with the names of librdkafka
    /// or of Kafka's Java tools
    #[arg(
        short = 'F',
        long,
        visible_alias = "command-config",
        aliases = ["consumer.config", "producer.config"],
        global = true,
        value_name = "FILE",
        env = "KLAMM_CLIENT_CONFIG"
    )]
    client_config: Option<PathBuf>,
    /// A client property, with librdkafka's name; repeatable, and overrides the file
    #[arg(short = 'X', long = "command-property", aliases = ["consumer-property", "producer-property"], global = true, value_name = "KEY=VALUE", value_parser = pair)]
    property: Vec<(String, String)>,
    /// Longest wait for a response from the cluster, such as 10s or 2m
    #[arg(long, global = true, value_name = "TIME", default_value = "15s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Output for people (table), or one JSON object per line for programs (json)
    #[arg(short, long, global = true, value_enum, default_value = "table")]
    pub(crate) output: Output,
}

impl Connection {
    /// The client's properties. Later sources override earlier ones: defaults, the file,
    /// `--bootstrap`, `-X`.
    ///
    /// # Errors
    /// The file cannot be read, has a line that is not `key=value`, or has a login or a store that
    /// the connection needs and that cannot be used.
    pub(crate) fn properties(&self) -> Result<ClientConfig, CliError> {
        let mut config = ClientConfig::new();
        config.set("client.id", "klamm");
        // Klamm's brokers recognise this name, and present all types of groups to it as classic groups.
        config.set("client.software.name", "klamm");
        config.set("bootstrap.servers", BOOTSTRAP);
        // These errors are not printed, but included in the message if the cluster does not answer.
        config.set_log_level(RDKafkaLogLevel::Error);
        let file = ClientFile::read(self.client_config.as_deref())?;
        for (key, value) in &file.properties {
            config.set(key, value);
        }
        if let Some(bootstrap) = &self.bootstrap {
            config.set("bootstrap.servers", bootstrap);
        }
        for (key, value) in &self.property {
            if !file::is_for_registry(key) {
                config.set(key, value);
            }
        }
        let protocol = config
            .get("security.protocol")
            .unwrap_or_default()
            .to_lowercase();
        let has_own_login = self.property.iter().any(|(key, _)| key == "sasl.password");
        if protocol.starts_with("sasl") && !has_own_login {
            file.check_login()?;
        }
        if protocol.ends_with("ssl") {
            file.check_tls()?;
            check_certificates_exist(&config)?;
        }
        look_for_certificates(&mut config);
        Ok(config)
    }

    /// The properties for a schema registry, from the file and `-X`.
    pub(crate) fn registry_file(&self) -> Result<ClientFile, CliError> {
        ClientFile::read_for_registry(self.client_config.as_deref(), &self.property)
    }

    /// Whether the user has named brokers, in any way.
    pub(crate) fn names_brokers(&self) -> bool {
        let is_named = |config: ClientConfig| config.get("bootstrap.servers") != Some(BOOTSTRAP);
        self.bootstrap.is_some() || self.properties().is_ok_and(is_named)
    }

    /// The names and values of the [`properties`](Self::properties), with their passwords.
    pub(crate) fn property_pairs(&self) -> Result<Vec<(String, String)>, CliError> {
        let config = self.properties()?;
        // The map itself has placeholders instead of passwords.
        let names = config.config_map().into_keys();
        let pairs = names.filter_map(|name| Some((name.to_owned(), config.get(name)?.to_owned())));
        Ok(pairs.collect())
    }

    /// The same TLS settings and login, for [`WireClient`](crate::wire::WireClient).
    pub(crate) fn access(&self) -> Result<(SourceAccess, SourceSecrets), CliError> {
        let mut properties: file::Properties = self.property_pairs()?.into_iter().collect();
        // That client trusts the system's certificates unless it is given others.
        properties.retain(|key, value| key != "ssl.ca.location" || value != SYSTEM_CERTIFICATES);
        stores::convert(&mut properties).map_err(CliError::Usage)?;
        access::convert(&properties)
    }

    /// A connection with exactly these properties, which another process has determined.
    pub(crate) fn from_properties(property: Vec<(String, String)>, timeout: Duration) -> Self {
        Self {
            bootstrap: None,
            client_config: None,
            property,
            timeout,
            output: Output::Json,
        }
    }

    /// The same connection with additional properties, and to another cluster if `bootstrap` is
    /// given.
    pub(crate) fn with_overrides(
        &self,
        bootstrap: Option<&str>,
        property: &[(String, String)],
    ) -> Self {
        let mut other = self.clone();
        other.bootstrap = bootstrap.map(str::to_owned).or(other.bootstrap);
        other.property.extend_from_slice(property);
        other
    }

    /// A connection to an unrelated cluster: no property of this one applies to it.
    pub(crate) fn for_other_cluster(
        &self,
        bootstrap: Option<String>,
        client_config: Option<PathBuf>,
        property: Vec<(String, String)>,
    ) -> Self {
        Self {
            bootstrap,
            client_config,
            property,
            timeout: self.timeout,
            output: self.output,
        }
    }
}

/// Fails if the file of trusted certificates is missing. librdkafka's error would not name it.
fn check_certificates_exist(config: &ClientConfig) -> Result<(), CliError> {
    let is_path = |location: &&str| !["", SYSTEM_CERTIFICATES].contains(location);
    match config.get("ssl.ca.location").filter(is_path) {
        Some(location) if !Path::new(location).exists() => Err(CliError::Usage(format!(
            "ssl.ca.location: there is no file {location}"
        ))),
        _ => Ok(()),
    }
}

/// Lets librdkafka search the usual places for the system's certificates, unless the user names a
/// file. OpenSSL is linked statically and does not know where this system keeps them.
fn look_for_certificates(config: &mut ClientConfig) {
    let protocol = config.get("security.protocol").unwrap_or_default();
    let uses_tls = protocol.to_lowercase().ends_with("ssl");
    let given = ["ssl.ca.location", "ssl.ca.pem"];
    if uses_tls && given.iter().all(|key| config.get(key).is_none()) {
        config.set("ssl.ca.location", SYSTEM_CERTIFICATES);
    }
}

/// Parses `KEY=VALUE`, split at the first `=`.
pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// Parses a duration such as `10s`, `500ms` or `1h 30m`.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).map_err(|error| format!("{error}; examples: 10s, 500ms, 2m"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_certificates_are_the_default() {
        let check = |given: &[(&str, &str)], expected: Option<&str>| {
            let mut config = ClientConfig::new();
            for (key, value) in given {
                config.set(*key, *value);
            }
            look_for_certificates(&mut config);
            assert_eq!(config.get("ssl.ca.location"), expected, "{given:?}");
        };
        check(&[], None);
        check(&[("security.protocol", "SASL_PLAINTEXT")], None);
        check(&[("security.protocol", "SASL_SSL")], Some("probe"));
        let own = [("security.protocol", "ssl"), ("ssl.ca.location", "ca.pem")];
        check(&own, Some("ca.pem"));
    }
}
