//! Decides which admin or HTTP ports a command uses.
//!
//! The first of these sources wins:
//!
//! 1. `--admin` or `--http` on the command line
//! 2. the ports [discovered](super::discovery) through `--bootstrap` on the command line
//! 3. `KLAMM_ADMIN` or `KLAMM_HTTP`
//! 4. the ports discovered through `KLAMM_BOOTSTRAP` or the client properties
//! 5. the default port on this machine

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};

use super::client::HttpOptions;
use super::discovery::discover;
use crate::error::CliError;
use crate::output::note;

/// The kind of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PortKind {
    Admin,
    Http,
    Registry,
}

/// The brokers that a command is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum BrokerSelection {
    /// Any broker will do.
    #[default]
    Any,
    /// Each broker knows a part of the answer.
    All,
    /// The broker that the user calls `self`.
    Own,
}

impl BrokerSelection {
    /// How long to wait for the other brokers after the first has answered.
    pub(super) fn grace_period(self) -> Duration {
        match self {
            Self::Any => Duration::from_millis(500),
            Self::All | Self::Own => Duration::from_secs(3),
        }
    }
}

impl PortKind {
    fn choose<T>(self, admin: T, http: T, registry: T) -> T {
        match self {
            Self::Admin => admin,
            Self::Http => http,
            Self::Registry => registry,
        }
    }

    pub(super) fn name(self) -> &'static str {
        self.choose("admin port", "HTTP port", "registry port")
    }

    pub(super) fn article(self) -> &'static str {
        self.choose("an", "an", "a")
    }

    pub(super) fn option(self) -> &'static str {
        self.choose("--admin", "--http", "--registry")
    }

    pub(super) fn setting(self) -> &'static str {
        self.choose(
            "klamm.admin.listener",
            "klamm.http.listeners",
            "klamm.registry.listeners",
        )
    }

    /// The name under which brokers describe the port.
    pub(super) fn entry(self) -> &'static str {
        self.choose("admin", "http", "registry")
    }

    /// The ports to use, at least one. `named` are those in the option or in its variable.
    pub(crate) fn ports(
        self,
        named: &[String],
        address_origin: AddressOrigin,
        options: &HttpOptions,
        selection: BrokerSelection,
    ) -> Result<Vec<String>, CliError> {
        let connection = options.connection();
        if address_origin.has_only_bootstrap {
            return discover(&connection, self, selection);
        }
        if !named.is_empty() {
            return Ok(named.to_vec());
        }
        let default = SocketAddr::from((Ipv4Addr::LOCALHOST, self.choose(9644, 8080, 8081)));
        // Bootstrap brokers from a variable or a file identify the cluster, but not which broker is `self`.
        if selection == BrokerSelection::Own || !connection.names_brokers() {
            return Ok(vec![default.to_string()]);
        }
        discover(&connection, self, selection).or_else(|error| {
            // The user has chosen that cluster by its name, and the broker on this machine may belong to another one.
            if address_origin.has_profile
                || TcpStream::connect_timeout(&default, options.timeout).is_err()
            {
                return Err(error);
            }
            note(&format!("{error}; trying {default}"));
            Ok(vec![default.to_string()])
        })
    }
}

/// Records whether addresses come from the command line or from environment variables. Declare this field before
/// the address fields: clap removes an argument from its matches when it fills the argument's field.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AddressOrigin {
    /// The command line has `--bootstrap`, but neither `--admin` nor `--http`.
    pub(crate) has_only_bootstrap: bool,
    /// The command line has `--registry`.
    pub(crate) has_registry: bool,
    /// A profile provides the client properties. Nothing else gives `--client-config` a default.
    pub(crate) has_profile: bool,
}

impl FromArgMatches for AddressOrigin {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_from = |name: &str, source| {
            matches.ids().any(|id| id == name) && matches.value_source(name) == Some(source)
        };
        let is_typed = |name: &str| is_from(name, ValueSource::CommandLine);
        Ok(Self {
            has_only_bootstrap: is_typed("bootstrap") && !is_typed("admin") && !is_typed("http"),
            has_registry: is_typed("registry"),
            has_profile: is_from("client_config", ValueSource::DefaultValue),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for AddressOrigin {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
