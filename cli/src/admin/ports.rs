//! Decides which admin or HTTP ports a command uses.
//!
//! Options count before variables. Within each, a named port counts before those that the bootstrap
//! brokers [tell](super::discovery).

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
pub(crate) enum Kind {
    Admin,
    Http,
}

/// The brokers that a command is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum BrokerSelection {
    /// Any broker will do.
    #[default]
    Any,
    /// Each broker knows a part of the answer.
    All,
    /// The one that the user calls `self`.
    Own,
}

impl BrokerSelection {
    /// How long other brokers may take after the first has answered.
    pub(super) fn patience(self) -> Duration {
        match self {
            Self::Any => Duration::from_millis(500),
            Self::All | Self::Own => Duration::from_secs(3),
        }
    }
}

impl Kind {
    fn choose<T>(self, admin: T, http: T) -> T {
        match self {
            Self::Admin => admin,
            Self::Http => http,
        }
    }

    pub(super) fn name(self) -> &'static str {
        self.choose("admin port", "HTTP port")
    }

    pub(super) fn option(self) -> &'static str {
        self.choose("--admin", "--http")
    }

    pub(super) fn setting(self) -> &'static str {
        self.choose("klamm.admin.listener", "klamm.http.listeners")
    }

    /// The name under which brokers describe the port.
    pub(super) fn entry(self) -> &'static str {
        self.choose("admin", "http")
    }

    /// The ports to use, at least one. `named` are those in the option or in its variable.
    pub(crate) fn ports(
        self,
        (named, typed): (&[String], TypedAddresses),
        options: &HttpOptions,
        wanted: BrokerSelection,
    ) -> Result<Vec<String>, CliError> {
        let connection = options.connection();
        if typed.has_only_bootstrap {
            return discover(&connection, self, wanted);
        }
        if !named.is_empty() {
            return Ok(named.to_vec());
        }
        let default = SocketAddr::from((Ipv4Addr::LOCALHOST, self.choose(9644, 8080)));
        // A variable or a file names the cluster, and not the broker that is meant by `self`.
        if wanted == BrokerSelection::Own || !connection.names_brokers() {
            return Ok(vec![default.to_string()]);
        }
        discover(&connection, self, wanted).or_else(|error| {
            if TcpStream::connect_timeout(&default, options.timeout).is_err() {
                return Err(error);
            }
            note(&format!("{error}; trying {default}"));
            Ok(vec![default.to_string()])
        })
    }
}

/// Which addresses are on the command line itself, and not in variables. It has to be declared before
/// their fields, because clap forgets an argument when it has filled its field.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TypedAddresses {
    pub(super) has_only_bootstrap: bool,
}

impl FromArgMatches for TypedAddresses {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_typed = |name: &str| {
            matches.ids().any(|id| id == name)
                && matches.value_source(name) == Some(ValueSource::CommandLine)
        };
        Ok(Self {
            has_only_bootstrap: is_typed("bootstrap") && !is_typed("admin") && !is_typed("http"),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for TypedAddresses {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
