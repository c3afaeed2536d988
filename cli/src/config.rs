//! `klamm config`: shows and changes the settings of topics and brokers.

use std::fmt;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use rdkafka::admin::{ConfigEntry, ConfigSource, ResourceSpecifier};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::connection::{Connection, pair};
use crate::error::CliError;
use crate::native::settings::{Change, alter};
use crate::output::{Column, Printer};
use crate::properties;

/// `klamm config`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Config {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm config get topic orders\n  \
    klamm config get broker 1 --all\n  \
    klamm config get topic orders retention.ms --output json\n  \
    klamm config set topic orders retention.ms=3600000 max.message.bytes=2097152\n  \
    klamm config set topic orders --file orders.properties\n  \
    klamm config unset topic orders retention.ms\n\n\
    Only the named settings change (IncrementalAlterConfigs); all others keep their values.";

#[derive(Debug, Subcommand)]
enum Action {
    /// Shows the named settings, or all that differ from their defaults.
    Get {
        #[command(flatten)]
        target: Target,
        /// Show only these settings
        keys: Vec<String>,
        /// Include settings that have their default value
        #[arg(long)]
        all: bool,
    },
    /// Changes settings.
    Set {
        #[command(flatten)]
        target: Target,
        /// The settings to change, with their new values
        #[arg(required_unless_present = "file", value_name = "KEY=VALUE", value_parser = pair)]
        settings: Vec<(String, String)>,
        /// A file of settings, one `key=value` per line, or - for standard input
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
    },
    /// Resets settings to their defaults.
    Unset {
        #[command(flatten)]
        target: Target,
        /// The settings that return to their defaults
        #[arg(required = true)]
        keys: Vec<String>,
    },
}

#[derive(Debug, Args)]
struct Target {
    /// Whether the settings are those of a topic or of a broker
    kind: Kind,
    /// Name of the topic, or id of the broker
    name: String,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Kind {
    Topic,
    Broker,
}

/// A topic or broker that has settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Resource {
    Topic(String),
    Broker(i32),
}

impl Target {
    fn resource(self) -> Result<Resource, CliError> {
        match self.kind {
            Kind::Topic => Ok(Resource::Topic(self.name)),
            Kind::Broker => match self.name.parse() {
                Ok(id) => Ok(Resource::Broker(id)),
                Err(_) => Err(CliError::Usage(format!(
                    "a broker is named by its number, and {} is not a number",
                    self.name
                ))),
            },
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic {name}"),
            Self::Broker(id) => write!(f, "broker {id}"),
        }
    }
}

const COLUMNS: &[Column] = &[
    ("SETTING", "name"),
    ("VALUE", "value"),
    ("FROM", "source"),
    ("READ-ONLY", "read_only"),
];

impl Config {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let mut printer = Printer::new(self.connection.output);
        match self.action {
            Action::Get { target, keys, all } => {
                let resource = target.resource()?;
                let cluster = Cluster::connect(&self.connection)?;
                get(&cluster, &resource, &keys, all, &mut printer)
            }
            Action::Set {
                target,
                settings,
                file,
            } => {
                let changes: Vec<_> = properties::with(file.as_deref(), &settings)?
                    .into_iter()
                    .map(|(key, value)| Change::Set { key, value })
                    .collect();
                change(
                    &self.connection,
                    &target.resource()?,
                    &changes,
                    &mut printer,
                )
            }
            Action::Unset { target, keys } => {
                let changes: Vec<_> = keys.into_iter().map(|key| Change::Unset { key }).collect();
                change(
                    &self.connection,
                    &target.resource()?,
                    &changes,
                    &mut printer,
                )
            }
        }
    }
}

/// The meaning of no [`entries`]: librdkafka drops the error.
pub(crate) const HIDDEN: &str =
    "the cluster does not show them; that needs the permission describe-configs";

/// All settings of a topic or broker, sorted by name.
pub(crate) fn entries(cluster: &Cluster, of: &Resource) -> Result<Vec<ConfigEntry>, CliError> {
    let specifier = match of {
        Resource::Topic(name) => ResourceSpecifier::Topic(name),
        Resource::Broker(id) => ResourceSpecifier::Broker(*id),
    };
    let what = || format!("settings of {of}");
    // A broker's settings can be requested only from that broker.
    let mut options = cluster.admin_options();
    if let Resource::Broker(id) = of {
        if !cluster
            .metadata
            .brokers()
            .iter()
            .any(|broker| broker.id() == *id)
        {
            return Err(CliError::Refused {
                what: what(),
                why: "there is no such broker in the cluster".to_owned(),
            });
        }
        options = options.broker_id(*id);
    }
    let admin = cluster.admin()?;
    let answers = pollster::block_on(admin.describe_configs([&specifier], &options))
        .map_err(|error| cluster.failed(what(), &error))?;
    let mut entries = Vec::new();
    for answer in answers {
        let resource = answer.map_err(|code| CliError::of_code(what(), code))?;
        entries.extend(resource.entries);
    }
    entries.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(entries)
}

/// Whether the setting has its default value.
pub(crate) fn is_default(entry: &ConfigEntry) -> bool {
    entry.is_default || matches!(entry.source, ConfigSource::Default)
}

/// A setting as a JSON object, which is also a row of the table.
pub(crate) fn row(entry: &ConfigEntry) -> Value {
    json!({
        "name": entry.name,
        "value": entry.value,
        "source": source(&entry.source),
        "default": is_default(entry),
        "read_only": entry.is_read_only,
        "sensitive": entry.is_sensitive,
    })
}

fn source(source: &ConfigSource) -> &'static str {
    match source {
        ConfigSource::Unknown => "unknown",
        ConfigSource::DynamicTopic => "topic",
        ConfigSource::DynamicBroker => "broker",
        ConfigSource::DynamicDefaultBroker => "all brokers",
        ConfigSource::StaticBroker => "broker's start",
        ConfigSource::Default => "default",
    }
}

fn get(
    cluster: &Cluster,
    resource: &Resource,
    keys: &[String],
    all: bool,
    printer: &mut Printer,
) -> Result<(), CliError> {
    // For an unknown topic, librdkafka returns neither settings nor an error.
    if let Resource::Topic(name) = resource {
        cluster.topic(name)?;
    }
    let entries = entries(cluster, resource)?;
    if entries.is_empty() {
        return Err(CliError::Refused {
            what: format!("settings of {resource}"),
            why: HIDDEN.to_owned(),
        });
    }
    if let Some(unknown) = keys
        .iter()
        .find(|key| !entries.iter().any(|entry| entry.name == **key))
    {
        return Err(CliError::Refused {
            what: format!("settings of {resource}"),
            why: format!("there is no setting {unknown}; `--all` lists all settings"),
        });
    }
    let shown = entries.iter().filter(|entry| match keys {
        [] => all || !is_default(entry),
        keys => keys.contains(&entry.name),
    });
    let rows: Vec<_> = shown.map(row).collect();
    printer.rows(
        COLUMNS,
        &rows,
        "all settings are defaults; --all shows them",
    )
}

fn change(
    connection: &Connection,
    resource: &Resource,
    changes: &[Change],
    printer: &mut Printer,
) -> Result<(), CliError> {
    let cluster = Cluster::connect(connection)?;
    alter(&cluster, resource, changes)?;
    for change in changes {
        let (key, value, sentence) = match change {
            Change::Set { key, value } => (key, Some(value), format!("{resource}: {key}={value}")),
            Change::Unset { key } => (
                key,
                None,
                format!("{resource}: {key} is no longer set here"),
            ),
        };
        let object = json!({"resource": resource.to_string(), "name": key, "value": value});
        printer.say(&object, &sentence)?;
    }
    Ok(())
}
