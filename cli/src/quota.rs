//! `klamm quota`: shows and changes the quotas of users, client ids and addresses.

use std::collections::BTreeMap;
use std::fmt;

use clap::{Args, Subcommand};
use klamm_protocol::messages::alter_client_quotas_request::{
    AlterClientQuotasRequest, EntityData, EntryData, OpData,
};
use klamm_protocol::messages::describe_client_quotas_request::DescribeClientQuotasRequest;
use klamm_protocol::messages::text_of;
use serde::Serialize;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::config::KAFKA_DEFAULT;
use crate::connection::{Connection, pair};
use crate::error::CliError;
use crate::output::{Printer, TypedColumn, cell, note, printable};
use crate::user;
use crate::wire::{ConnectBroker, WireClient, check, only};

/// `klamm quota`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Quota {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm quota set --user alice producer_byte_rate=1048576\n  \
    klamm quota set --default-client-id consumer_byte_rate=2097152 request_percentage=20\n  \
    klamm quota set --ip 10.0.0.7 connection_creation_rate=10\n  \
    klamm quota list\n  \
    klamm quota unset --user alice producer_byte_rate\n\n\
    A quota applies to each broker separately.";

/// Kafka's quotas. Brokers accept the removal of any name, which would hide a typing mistake.
const QUOTAS: [&str; 5] = [
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
    "connection_creation_rate",
];

#[derive(Debug, Subcommand)]
enum Action {
    /// Lists all quotas.
    List,
    /// Sets quotas. Others keep their values.
    Set {
        #[command(flatten)]
        clients: ClientOptions,
        /// The quotas, with their limits per second
        #[arg(required = true, value_name = "QUOTA=LIMIT", value_parser = parse_limit)]
        limits: Vec<OpData>,
    },
    /// Removes quotas.
    Unset {
        #[command(flatten)]
        clients: ClientOptions,
        /// The names of the quotas
        #[arg(required = true, value_parser = QUOTAS, hide_possible_values = true)]
        quotas: Vec<String>,
    },
}

/// The clients that a quota applies to. A user and a client id can be combined.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct ClientOptions {
    /// The clients of this user
    #[arg(long, value_name = "NAME", conflicts_with = "default_user")]
    user: Option<String>,
    /// Each user without a quota of their own
    #[arg(long)]
    default_user: bool,
    /// The clients with this client.id
    #[arg(long, value_name = "ID", conflicts_with = "default_client_id")]
    client_id: Option<String>,
    /// Each client id without a quota of its own
    #[arg(long)]
    default_client_id: bool,
    /// The connections from this address
    #[arg(long, value_name = "ADDRESS", conflicts_with = "default_ip")]
    ip: Option<String>,
    /// Each address without a quota of its own
    #[arg(long)]
    default_ip: bool,
}

/// Kafka's *entity*: a name for each of `user`, `client-id` and `ip` that the quota depends on. `None` is the default.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Entity(BTreeMap<String, Option<String>>);

#[derive(Serialize)]
struct QuotaRow {
    entity: Entity,
    quota: String,
    /// `null` for a quota that was removed.
    limit: Value,
}

const COLUMNS: &[TypedColumn<QuotaRow>] = &[
    ("CLIENTS", |row| cell(row.entity.to_string())),
    ("QUOTA", |row| cell(&row.quota)),
    ("LIMIT", |row| cell(&row.limit)),
];

impl Quota {
    pub(crate) fn run(self, connect: ConnectBroker) -> Result<(), CliError> {
        let cluster = Cluster::connect(&self.connection)?;
        let client = &mut WireClient::new(&cluster, &self.connection, connect)?;
        let printer = &mut Printer::new(self.connection.output);
        match self.action {
            Action::List => printer.rows(COLUMNS, &list(client)?, "there are no quotas"),
            Action::Set { clients, limits } => {
                if let Some(name) = &clients.user {
                    user::note_if_prefixed(name);
                }
                alter(client, &clients.entity(), &limits, printer)
            }
            Action::Unset { clients, quotas } => {
                let entity = clients.entity();
                warn_unless_set(client, &entity, &quotas);
                let removals = quotas
                    .iter()
                    .map(|name| OpData::default().with_key(text_of(name)).with_remove(true));
                alter(client, &entity, &Vec::from_iter(removals), printer)
            }
        }
    }
}

fn list(client: &mut WireClient<'_>) -> Result<Vec<QuotaRow>, CliError> {
    let response = client.call_any(&DescribeClientQuotasRequest::default())?;
    check(
        "quotas",
        response.error_code,
        response.error_message.as_deref(),
    )?;
    let mut rows = Vec::new();
    for entry in response.entries.unwrap_or_default() {
        let names = entry.entity.iter().map(|part| {
            (
                part.entity_type.to_string(),
                part.entity_name.as_deref().map(str::to_owned),
            )
        });
        let entity = Entity(names.collect());
        rows.extend(entry.values.iter().map(|quota| QuotaRow {
            entity: entity.clone(),
            quota: quota.key.to_string(),
            limit: number(quota.value),
        }));
    }
    rows.sort_by_cached_key(|row| (row.entity.clone(), row.quota.clone()));
    Ok(rows)
}

/// Points out the quotas that are not set. They may have been removed before, or their user may be misspelt.
fn warn_unless_set(client: &mut WireClient<'_>, entity: &Entity, quotas: &[String]) {
    // A user may be allowed to change quotas, but not to list them.
    let Ok(existing) = list(client) else { return };
    for quota in quotas {
        if !existing
            .iter()
            .any(|row| row.entity == *entity && row.quota == *quota)
        {
            note(&format!(
                "{entity} has no quota {}: see `klamm quota list`",
                printable(quota)
            ));
        }
    }
}

fn alter(
    client: &mut WireClient<'_>,
    entity: &Entity,
    changes: &[OpData],
    printer: &mut Printer,
) -> Result<(), CliError> {
    let parts = entity.0.iter().map(|(kind, name)| {
        EntityData::default()
            .with_entity_type(text_of(kind))
            .with_entity_name(name.as_deref().map(text_of))
    });
    let entry = EntryData::default()
        .with_entity(parts.collect())
        .with_ops(changes.to_vec());
    let response =
        client.call_any(&AlterClientQuotasRequest::default().with_entries(vec![entry]))?;
    let subject = format!("quotas of {entity}");
    let result = only(&subject, response.entries)?;
    check(&subject, result.error_code, result.error_message.as_deref())?;
    for change in changes {
        let quota = change.key.to_string();
        let limit = if change.remove {
            Value::Null
        } else {
            number(change.value)
        };
        let sentence = match limit {
            Value::Null => format!("{entity}: {quota} is no longer set"),
            _ => format!("{entity}: {quota}={limit}"),
        };
        printer.say(
            &json!(QuotaRow {
                entity: entity.clone(),
                quota,
                limit
            }),
            &sentence,
        )?;
    }
    Ok(())
}

impl ClientOptions {
    fn entity(self) -> Entity {
        let mut names = BTreeMap::new();
        let mut add = |kind: &str, name: Option<String>, is_default: bool| {
            if name.is_some() || is_default {
                names.insert(kind.to_owned(), name.filter(|name| name != KAFKA_DEFAULT));
            }
        };
        add("user", self.user, self.default_user);
        add("client-id", self.client_id, self.default_client_id);
        add("ip", self.ip, self.default_ip);
        Entity(names)
    }
}

impl fmt::Display for Entity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // In reverse, the user comes before the client id.
        let parts = self.0.iter().rev().map(|(kind, name)| match name {
            Some(name) => format!("{kind} {}", printable(name)),
            None => format!("default {kind}"),
        });
        f.write_str(&Vec::from_iter(parts).join(", "))
    }
}

fn parse_limit(text: &str) -> Result<OpData, String> {
    let (name, limit) = pair(text)?;
    let limit = limit
        .parse::<f64>()
        .ok()
        .filter(|limit| limit.is_finite() && *limit > 0.0);
    let limit = limit.ok_or("the limit must be a positive number without a unit")?;
    Ok(OpData::default().with_key(text_of(&name)).with_value(limit))
}

/// Leaves out the fraction of a whole number.
fn number(limit: f64) -> Value {
    limit
        .to_string()
        .parse::<u64>()
        .map_or_else(|_| json!(limit), Value::from)
}
