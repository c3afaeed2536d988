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
            fields.check_all_read().map(|()| command)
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
            let is_dead = fields.flag("dead")?;
            let accepts_loss = fields.flag("accept_loss")?;
            if accepts_loss && !is_dead {
                return Err("accept_loss is only for dead brokers: add dead=true".to_owned());
            }
            Command::Remove {
                broker: fields.required("broker", BROKER)?,
                is_dead,
                accepts_loss,
            }
        }
        "balance" => Command::StartBalancing,
        "stop_balancing" => Command::StopBalancing,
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
        fields.optional("version", PLAN_VERSION)?;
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
        fields.check_all_read()?;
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

/// The type of a field's value.
struct FieldType<T> {
    /// Completes the sentence "the field must be ...".
    description: &'static str,
    parse: fn(Value) -> Option<T>,
}

const TEXT: FieldType<String> = FieldType {
    description: "a string",
    parse: |value| value.as_str().map(str::to_owned),
};
const NOTE: FieldType<String> = FieldType {
    description: "a string of at most 256 bytes",
    parse: |value| (TEXT.parse)(value).filter(|text| text.len() <= REASON_BYTES_MAX),
};
const FLAG: FieldType<bool> = FieldType {
    description: "true or false",
    parse: |value| value.as_bool(),
};
const NUMBER: FieldType<i32> = FieldType {
    description: "a number from 0",
    parse: |value| value.as_u64()?.try_into().ok(),
};
const FACTOR: FieldType<usize> = FieldType {
    description: "a number from 1",
    parse: |value| value.as_u64().filter(|factor| *factor > 0)?.try_into().ok(),
};
const BROKER: FieldType<BrokerId> = FieldType {
    description: "a broker's id",
    parse: |value| (NUMBER.parse)(value).map(BrokerId),
};
const LIST: FieldType<Vec<Value>> = FieldType {
    description: "a list",
    parse: |value| match value {
        Value::Array(items) => Some(items),
        _ => None,
    },
};
const BROKERS: FieldType<Vec<BrokerId>> = FieldType {
    description: "a list of brokers' ids",
    parse: |value| (LIST.parse)(value)?.into_iter().map(BROKER.parse).collect(),
};
const PLAN_VERSION: FieldType<()> = FieldType {
    description: "1",
    parse: |value| (value == 1).then_some(()),
};

/// The fields of an object that have not been read yet.
struct Fields(Map<String, Value>);

impl Fields {
    fn of(value: Value, subject: &str) -> Result<Self, String> {
        match value {
            Value::Object(fields) => Ok(Self(fields)),
            _ => Err(format!("{subject} must be a JSON object")),
        }
    }

    fn optional<T>(&mut self, name: &str, field_type: FieldType<T>) -> Result<Option<T>, String> {
        let FieldType { description, parse } = field_type;
        let read = |value| parse(value).ok_or_else(|| format!("`{name}` must be {description}"));
        self.0.remove(name).map(read).transpose()
    }

    fn required<T>(&mut self, name: &str, field_type: FieldType<T>) -> Result<T, String> {
        let description = field_type.description;
        let missing = || format!("`{name}` is missing: it must be {description}");
        self.optional(name, field_type)?.ok_or_else(missing)
    }

    fn flag(&mut self, name: &str) -> Result<bool, String> {
        Ok(self.optional(name, FLAG)?.unwrap_or(false))
    }

    fn check_all_read(self) -> Result<(), String> {
        match self.0.keys().next() {
            Some(name) => Err(format!("{name:?} is not expected here: see /openapi.json")),
            None => Ok(()),
        }
    }
}
