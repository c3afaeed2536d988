//! Reads commands from JSON. Unknown fields are rejected: a typing error must not change what a
//! command does.
//!
//! The broker that receives a request adds the field `command`, and for some commands `broker`. It
//! sends the same object to the controller.

use std::collections::BTreeSet;

use klamm_metadata::Duty;
use klamm_metadata::controller::Reassignment;
use klamm_model::BrokerId;
use serde_json::{Map, Value};

use super::Command;
use crate::reason::{Code, Rejection};
use crate::words::list;

/// The longest note about a duty. It stays in the metadata forever.
const REASON_BYTES_MAX: usize = 256;

impl Command {
    /// Reads a command.
    ///
    /// # Errors
    /// A field is missing, unknown, or has a wrong value.
    pub fn parse(request: Value) -> Result<Self, Rejection> {
        let read = || {
            let mut fields = Fields::of(request, "the request")?;
            let command = read(&mut fields)?;
            fields.end().map(|()| command)
        };
        read().map_err(|text| Rejection::new(Code::Malformed, text))
    }
}

fn read(fields: &mut Fields) -> Result<Command, String> {
    Ok(match fields.required("command", TEXT)?.as_str() {
        "duty" => Command::SetDuty {
            broker: fields.required("broker", BROKER)?,
            duty: duty(&fields.required("duty", TEXT)?)?,
            reason: fields.optional("reason", NOTE)?.unwrap_or_default(),
            accepts_fewer_racks: fields.flag("fewer_racks")?,
        },
        "remove" => {
            let (is_dead, accepts_loss) = (fields.flag("dead")?, fields.flag("accept_loss")?);
            if accepts_loss && !is_dead {
                return Err("accept_loss is only for dead brokers: add dead=true".to_owned());
            }
            Command::Remove {
                broker: fields.required("broker", BROKER)?,
                is_dead,
                accepts_loss,
            }
        }
        "balance" => Command::Balance(true),
        "stop_balancing" => Command::Balance(false),
        "finalize" => Command::Finalize,
        "reassign" => reassignment(fields)?,
        "cancel" => Command::Cancel(fields.optional("topic", TEXT)?),
        other => {
            return Err(format!(
                "the controller has no command {other:?}: upgrade it"
            ));
        }
    })
}

fn duty(name: &str) -> Result<Duty, String> {
    let found = Duty::ALL.into_iter().find(|duty| duty.name() == name);
    found.ok_or_else(|| format!("the duties are {}", list(Duty::ALL.map(Duty::name))))
}

fn reassignment(fields: &mut Fields) -> Result<Command, String> {
    if let Some(partitions) = fields.optional("partitions", LIST)? {
        fields.optional("version", ("1", |value| (value == 1).then_some(())))?;
        return assignments(partitions).map(Command::Assign);
    }
    if let Some(from) = fields.optional("from_factor", FACTOR)? {
        let to = fields.required("factor", FACTOR)?;
        // Two swapped numbers must not remove replicas from the whole cluster.
        if to <= from {
            return Err(format!(
                "`from_factor` only adds replicas, and {to} is not more than {from}: to remove replicas, name a topic"
            ));
        }
        return Ok(Command::Resize { from, to });
    }
    let topic = fields.required("topic", TEXT)?;
    let brokers = fields.optional("to", BROKERS)?;
    let factor = fields.optional("factor", FACTOR)?;
    if brokers.is_none() && factor.is_none() {
        return Err("name the brokers in `to`, or the number of replicas in `factor`".to_owned());
    }
    Ok(Command::Place {
        topic,
        brokers,
        factor,
    })
}

/// The partitions in the format of `kafka-reassign-partitions.sh`.
fn assignments(partitions: Vec<Value>) -> Result<Vec<Reassignment>, String> {
    if partitions.is_empty() {
        return Err("the plan lists no partitions".to_owned());
    }
    let mut seen = BTreeSet::new();
    let read = |entry| {
        let mut fields = Fields::of(entry, "each of the partitions")?;
        let topic = fields.required("topic", TEXT)?;
        let partition = fields.required("partition", NUMBER)?;
        let replicas = Some(fields.required("replicas", BROKERS)?);
        let directories = fields.optional("log_dirs", LIST)?.unwrap_or_default();
        fields.end()?;
        if directories.iter().any(|directory| directory != "any") {
            return Err(format!(
                "{topic}-{partition} has log_dirs other than \"any\": use kafka-reassign-partitions.sh for these"
            ));
        }
        if !seen.insert((topic.clone(), partition)) {
            return Err(format!("{topic}-{partition} is listed twice: remove one"));
        }
        Ok(Reassignment {
            topic,
            partition,
            replicas,
        })
    };
    partitions.into_iter().map(read).collect()
}

/// The description of a kind of value, and the function that reads it.
type Kind<T> = (&'static str, fn(Value) -> Option<T>);

const TEXT: Kind<String> = ("a string", |value| value.as_str().map(str::to_owned));
const NOTE: Kind<String> = ("a string of at most 256 bytes", |value| {
    (TEXT.1)(value).filter(|text| text.len() <= REASON_BYTES_MAX)
});
const FLAG: Kind<bool> = ("true or false", |value| value.as_bool());
const NUMBER: Kind<i32> = ("a number from 0", |value| value.as_u64()?.try_into().ok());
const FACTOR: Kind<usize> = ("a number from 1", |value| {
    value.as_u64().filter(|factor| *factor > 0)?.try_into().ok()
});
const BROKER: Kind<BrokerId> = ("a broker's id", |value| (NUMBER.1)(value).map(BrokerId));
const LIST: Kind<Vec<Value>> = ("a list", |value| match value {
    Value::Array(items) => Some(items),
    _ => None,
});
const BROKERS: Kind<Vec<BrokerId>> = ("a list of brokers' ids", |value| {
    (LIST.1)(value)?.into_iter().map(BROKER.1).collect()
});

/// The fields of an object that have not been read yet.
struct Fields(Map<String, Value>);

impl Fields {
    fn of(value: Value, what: &str) -> Result<Self, String> {
        match value {
            Value::Object(fields) => Ok(Self(fields)),
            _ => Err(format!("{what} must be a JSON object")),
        }
    }

    fn optional<T>(&mut self, name: &str, (kind, read): Kind<T>) -> Result<Option<T>, String> {
        let read = |value| read(value).ok_or_else(|| format!("`{name}` must be {kind}"));
        self.0.remove(name).map(read).transpose()
    }

    fn required<T>(&mut self, name: &str, kind: Kind<T>) -> Result<T, String> {
        let missing = || format!("`{name}` is missing: it must be {}", kind.0);
        self.optional(name, kind)?.ok_or_else(missing)
    }

    fn flag(&mut self, name: &str) -> Result<bool, String> {
        Ok(self.optional(name, FLAG)?.unwrap_or(false))
    }

    fn end(self) -> Result<(), String> {
        match self.0.keys().next() {
            Some(name) => Err(format!("{name:?} is not expected here: see /openapi.json")),
            None => Ok(()),
        }
    }
}
