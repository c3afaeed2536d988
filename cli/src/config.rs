//! `klamm config`: shows and changes the settings of topics, groups and brokers.

mod effect;
mod over_wire;

use std::fmt;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use rdkafka::admin::{ConfigEntry, ConfigSource, ResourceSpecifier};
use serde::Serialize;
use serde_json::{Value, json};

pub(crate) use self::effect::note_for_new_topic;
use self::over_wire::WireResource;
use crate::cluster::Cluster;
use crate::connection::{Connection, pair};
use crate::error::CliError;
use crate::group;
use crate::native::settings::{Change, alter};
use crate::output::{Column, Printer, note};
use crate::properties;
use crate::wire::{ConnectBroker, WireClient};

/// How Kafka's tools print the default user, client id, address or broker.
pub(crate) const KAFKA_DEFAULT: &str = "<default>";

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
    klamm config set group workers share.auto.offset.reset=earliest\n  \
    klamm config set broker default log.retention.ms=86400000\n  \
    klamm config set logger 1 klamm_broker=DEBUG\n  \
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
    /// What the settings belong to. A logger has the log levels of one broker
    kind: Kind,
    /// The name of the topic or group, the id of the broker, or `default` for all brokers
    name: String,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Kind {
    Topic,
    Group,
    Broker,
    Logger,
}

/// A topic or broker that has settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Resource {
    Topic(String),
    Broker(i32),
}

/// Anything that has settings, by the client that can reach them.
enum AnyResource {
    Native(Resource),
    Wire(WireResource),
}

impl Target {
    fn resource(&self) -> Result<AnyResource, CliError> {
        let name = &self.name;
        let broker = || {
            name.parse().map_err(|_| {
                CliError::Usage(format!(
                    "a broker is named by its number, and {name} is not a number"
                ))
            })
        };
        Ok(match self.kind {
            Kind::Topic => AnyResource::Native(Resource::Topic(name.clone())),
            Kind::Group if name == KAFKA_DEFAULT => {
                return Err(CliError::Usage(
                    "the defaults of groups are settings of the brokers: see `klamm config set broker default`".to_owned(),
                ));
            }
            Kind::Group => AnyResource::Wire(WireResource::Group(name.clone())),
            Kind::Broker if ["default", KAFKA_DEFAULT].contains(&name.as_str()) => {
                AnyResource::Wire(WireResource::AllBrokers)
            }
            Kind::Broker => AnyResource::Native(Resource::Broker(broker()?)),
            Kind::Logger => AnyResource::Wire(WireResource::Logger(broker()?)),
        })
    }
}

impl fmt::Display for AnyResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Native(resource) => resource.fmt(f),
            Self::Wire(resource) => resource.fmt(f),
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

#[derive(Serialize)]
struct SettingRow {
    name: String,
    value: Option<String>,
    source: &'static str,
    default: bool,
    read_only: bool,
    sensitive: bool,
}

const COLUMNS: &[Column] = &[
    ("SETTING", "name"),
    ("VALUE", "value"),
    ("FROM", "source"),
    ("READ-ONLY", "read_only"),
];

impl Config {
    pub(crate) fn run(self, connect: ConnectBroker) -> Result<(), CliError> {
        match &self.action {
            Action::Get { target, keys, all } => {
                let resource = target.resource()?;
                let cluster = Cluster::connect(&self.connection)?;
                let mut settings = self.describe(&cluster, &resource, connect)?;
                if keys.is_empty() {
                    settings.retain(|setting| *all || !setting.default);
                } else {
                    check_exist(&resource, keys, &settings)?;
                    settings.retain(|setting| keys.contains(&setting.name));
                }
                let rows: Vec<_> = settings.iter().map(|setting| json!(setting)).collect();
                let none = match resource {
                    AnyResource::Wire(WireResource::AllBrokers) => "nothing is set for all brokers",
                    _ => "all settings are defaults; --all shows them",
                };
                Printer::new(self.connection.output).rows(COLUMNS, &rows, none)
            }
            Action::Set {
                target,
                settings,
                file,
            } => {
                let settings = properties::with(file.as_deref(), settings)?;
                self.change(&target.resource()?, &changes_to(settings), connect)
            }
            Action::Unset { target, keys } => {
                let changes: Vec<_> = keys
                    .iter()
                    .cloned()
                    .map(|key| Change::Unset { key })
                    .collect();
                self.change(&target.resource()?, &changes, connect)
            }
        }
    }

    fn describe(
        &self,
        cluster: &Cluster,
        resource: &AnyResource,
        connect: ConnectBroker,
    ) -> Result<Vec<SettingRow>, CliError> {
        match resource {
            AnyResource::Native(resource) => describe_native(cluster, resource),
            AnyResource::Wire(resource) => {
                resource.describe(&mut WireClient::new(cluster, &self.connection, connect)?)
            }
        }
    }

    fn change(
        &self,
        resource: &AnyResource,
        changes: &[Change],
        connect: ConnectBroker,
    ) -> Result<(), CliError> {
        let cluster = Cluster::connect(&self.connection)?;
        if let AnyResource::Native(Resource::Broker(id)) = resource {
            check_broker_exists(&cluster, *id)?;
        }
        let advice = effect::ask_brokers(&cluster, &self.connection, connect, resource, changes);
        if let Some(why) = advice.refusal {
            return Err(CliError::Refused {
                what: format!("settings of {resource} are unchanged"),
                why,
            });
        }
        // A user may be allowed to change settings, but not to read them.
        let before = self.describe(&cluster, resource, connect);
        let before = before.unwrap_or_default();
        match resource {
            AnyResource::Native(resource) => alter(&cluster, resource, changes)?,
            AnyResource::Wire(resource) => resource.alter(
                &mut WireClient::new(&cluster, &self.connection, connect)?,
                changes,
            )?,
        }
        let mut notes = advice.notes;
        notes.extend(effect::notes(resource, &before, changes));
        if matches!(resource, AnyResource::Wire(WireResource::AllBrokers)) {
            notes.extend(effect::overriding_brokers(&cluster, changes));
        }
        for text in notes {
            note(&text);
        }
        if let AnyResource::Wire(WireResource::Group(name)) = resource {
            group::note_unless_exists(&cluster, name);
        }
        let mut printer = Printer::new(self.connection.output);
        let object =
            |key, value| json!({"resource": resource.to_string(), "name": key, "value": value});
        for change in changes {
            match change {
                Change::Set { key, value } => printer.say(
                    &object(key, Some(value)),
                    &format!("{resource}: {key}={value}"),
                )?,
                Change::Unset { key } => printer.say(
                    &object(key, None),
                    &format!("{resource}: {key} is no longer set here"),
                )?,
            }
        }
        Ok(())
    }
}

fn changes_to(settings: impl IntoIterator<Item = (String, String)>) -> Vec<Change> {
    let settings = settings.into_iter();
    Vec::from_iter(settings.map(|(key, value)| Change::Set { key, value }))
}

/// The explanation for an empty result of [`entries`]. librdkafka drops the broker's error.
pub(crate) const HIDDEN: &str =
    "the cluster does not show them; that needs the permission describe-configs";

/// All settings of a topic or broker, sorted by name.
pub(crate) fn entries(
    cluster: &Cluster,
    resource: &Resource,
) -> Result<Vec<ConfigEntry>, CliError> {
    let specifier = match resource {
        Resource::Topic(name) => ResourceSpecifier::Topic(name),
        Resource::Broker(id) => ResourceSpecifier::Broker(*id),
    };
    let what = || format!("settings of {resource}");
    // A broker's settings can be requested only from that broker.
    let mut options = cluster.admin_options();
    if let Resource::Broker(id) = resource {
        check_broker_exists(cluster, *id)?;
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

/// Without this check, a request for the broker's settings would wait until its timeout.
fn check_broker_exists(cluster: &Cluster, id: i32) -> Result<(), CliError> {
    let mut brokers = cluster.metadata.brokers().iter();
    if brokers.any(|broker| broker.id() == id) {
        return Ok(());
    }
    Err(CliError::Refused {
        what: format!("settings of {}", Resource::Broker(id)),
        why: "there is no such broker in the cluster".to_owned(),
    })
}

/// Whether the setting has its default value.
pub(crate) fn is_default(entry: &ConfigEntry) -> bool {
    entry.is_default || matches!(entry.source, ConfigSource::Default)
}

/// A setting as a JSON object, which is also a row of the table.
pub(crate) fn row(entry: &ConfigEntry) -> Value {
    json!(SettingRow::from(entry))
}

impl From<&ConfigEntry> for SettingRow {
    fn from(entry: &ConfigEntry) -> Self {
        Self {
            name: entry.name.clone(),
            value: entry.value.clone(),
            source: source(&entry.source),
            default: is_default(entry),
            read_only: entry.is_read_only,
            sensitive: entry.is_sensitive,
        }
    }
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

fn describe_native(cluster: &Cluster, resource: &Resource) -> Result<Vec<SettingRow>, CliError> {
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
    Ok(entries.iter().map(SettingRow::from).collect())
}

fn check_exist(
    resource: &AnyResource,
    keys: &[String],
    settings: &[SettingRow],
) -> Result<(), CliError> {
    let exists = |key: &String| settings.iter().any(|setting| setting.name == *key);
    let Some(unknown) = keys.iter().find(|key| !exists(key)) else {
        return Ok(());
    };
    let why = match resource {
        // Brokers list only the cluster-wide defaults that are set.
        AnyResource::Wire(WireResource::AllBrokers) => format!("{unknown} is not set"),
        _ => format!("there is no setting {unknown}; `--all` lists all settings"),
    };
    Err(CliError::Refused {
        what: format!("settings of {resource}"),
        why,
    })
}
