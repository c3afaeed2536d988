//! Decides which registry a command uses. The first of these sources wins:
//!
//! 1. `--registry`
//! 2. `schema.registry.url` in the client properties
//! 3. the ports discovered through `--bootstrap` on the command line
//! 4. `KLAMM_REGISTRY`
//! 5. the ports discovered through `KLAMM_BOOTSTRAP` or the client properties
//! 6. the default port on this machine
//!
//! If discovery fails, the default port is not tried. It may belong to another cluster, whose ids mean other schemas.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use clap::Args;

use super::RegistryClient;
use super::server::{Server, UrlSource};
use crate::admin::{AddressOrigin, Client, registry_ports};
use crate::connection::{ClientFile, Connection};
use crate::error::CliError;

const DEFAULT_URL: &str = "http://127.0.0.1:8081";
const URL_PROPERTY: &str = "schema.registry.url";
const LOGIN_HINT: &str = "set basic.auth.user.info=USER:PASSWORD with --client-config or -X; Klamm takes passwords \
    from other machines only over https://";

/// The option of every command that uses a schema registry. Declare it before the [`Connection`].
#[derive(Clone, Debug, Args)]
pub(crate) struct RegistryOptions {
    #[command(flatten)]
    address_origin: AddressOrigin,
    /// The URL of the schema registry, or several separated by commas [default: schema.registry.url of the client
    /// properties, discovered through --bootstrap, or http://127.0.0.1:8081]
    #[arg(
        long,
        global = true,
        value_name = "URL",
        env = "KLAMM_REGISTRY",
        hide_env_values = true
    )]
    registry: Option<String>,
}

impl RegistryOptions {
    /// Finds the registry. This may ask the brokers, but sends nothing to the registry yet.
    pub(crate) fn connect(&self, connection: &Connection) -> Result<RegistryClient, CliError> {
        let file = connection.registry_file()?;
        let origin = self.address_origin;
        let named = self.registry.as_deref().filter(|urls| !urls.is_empty());
        let client =
            |urls: &str, source| RegistryClient::new(urls, source, &file, connection.timeout);
        match (named, file.get(URL_PROPERTY)) {
            (Some(urls), _) if origin.has_registry => client(urls, UrlSource::CommandLine),
            (_, Some(urls)) => client(urls, UrlSource::Property),
            (Some(urls), None) if !origin.has_only_bootstrap => {
                client(urls, UrlSource::CommandLine)
            }
            _ if connection.names_brokers() => {
                client(&registry_ports(connection)?.join(","), UrlSource::Discovery)
            }
            _ => client(DEFAULT_URL, UrlSource::Discovery),
        }
    }
}

impl RegistryClient {
    /// A client for the source of a copy. None of the target's properties apply to it.
    pub(crate) fn of_source(
        urls: Option<&str>,
        file: Option<&Path>,
        timeout: Duration,
    ) -> Result<Self, CliError> {
        let file = ClientFile::read_for_registry(file, &[])?;
        let urls = urls.or(file.get(URL_PROPERTY));
        let urls =
            urls.ok_or_else(|| CliError::Usage("name the other registry with --from".to_owned()))?;
        Ok(Self {
            login_hint: "set basic.auth.user.info=USER:PASSWORD in the file of --from-config",
            ..Self::new(urls, UrlSource::Property, &file, timeout)?
        })
    }

    fn new(
        urls: &str,
        source: UrlSource,
        file: &ClientFile,
        timeout: Duration,
    ) -> Result<Self, CliError> {
        let servers = Server::parse_all(urls, source, file).map_err(CliError::Usage)?;
        let has_tls = servers
            .iter()
            .any(|server| server.url.starts_with("https://"));
        if has_tls {
            file.check_tls()?;
        }
        Ok(Self {
            http: Client::of_file(file, has_tls, timeout)?,
            servers,
            current: Cell::new(0),
            timeout,
            login_hint: LOGIN_HINT,
        })
    }
}
