//! Proposes the settings of a table from some of its topic's records, and shows the columns that they give.

mod evolution;
mod inference;

use std::sync::Arc;

use klamm_decoding::{
    ConnectValue, Edition, Frame, FramedValue, JsonSchema, RawJson, RegisteredSchema, RowRules,
    check_json,
};
use klamm_model::record_batch::Record;

pub use self::evolution::Evolution;
use crate::config::{KeyFormat, TableConfig, ValueFormat};
use crate::current::CurrentRules;
use crate::definition::hive_type;
use crate::row::{RowConverter, SchemaWanted};
use crate::schema::TableSchema;

const RULES: RowRules = RowRules::Lenient(Edition::Level22WithGlue);
/// The field that Debezium's transformation `ExtractNewRecordState` adds to rows.
const DELETED_FIELD: &str = "__deleted";

/// The settings that suit some records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The names and values of the topic's settings for formats.
    pub settings: Vec<(&'static str, String)>,
    /// The names and types of the columns for values.
    pub columns: Vec<(String, String)>,
    /// How many of the records would be errors.
    pub errors: u64,
    /// A sentence that says why the values do not get a column for each field.
    pub note: Option<&'static str>,
}

/// The tables that a topic should get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// One with all records.
    History,
    /// Also a current table.
    Current,
}

/// The registry's answer for the id of a schema.
type Answer<E> = Result<Option<Arc<RegisteredSchema>>, E>;
type Registry<'a, E> = &'a dyn Fn(SchemaWanted) -> Answer<E>;

impl Proposal {
    /// Chooses the format that most records have. `registry` is `None` if the brokers have none.
    ///
    /// # Errors
    /// The registry does not answer.
    pub fn of<E>(
        records: &[Record],
        purpose: Purpose,
        registry: Option<Registry<'_, E>>,
    ) -> Result<Self, E> {
        let sample = Sample {
            records,
            purpose,
            registry,
        };
        let values = || records.iter().filter_map(|record| record.value.as_ref());
        if values().next().is_none() {
            return sample.one_column(
                "json",
                "The topic has no values yet, so each will be one column of JSON text.",
            );
        }
        let frames = Vec::from_iter(records.iter().filter_map(|record| Frame::of(record, RULES)));
        if sample.is_majority(frames.len()) {
            return sample.with_registry(&frames);
        }
        let with_own_schema = values().filter(|value| ConnectValue::of(value).is_ok());
        if purpose == Purpose::Current && sample.is_majority(with_own_schema.count()) {
            return sample.typed("connect-json");
        }
        let json = Vec::from_iter(
            values()
                .map(|value| &value[..])
                .filter(|value| check_json(value).is_ok()),
        );
        match inference::schema_of(&json).filter(|text| JsonSchema::check(text).is_ok()) {
            _ if !sample.is_majority(json.len()) => sample.one_column("raw", "Most values are not JSON."),
            Some(schema) => Ok(Self {
                note: (purpose == Purpose::Current && json.iter().copied().any(is_change_event)).then_some(
                    "The values seem to be Debezium's events, but lack their schemas: set value.converter.schemas.enable=true.",
                ),
                ..sample.evaluate(&Format { schema: Some(schema), ..Format::named("json-schema") })?
            }),
            None => sample.one_column("json", "Most values are not JSON objects with a few hundred fields at most."),
        }
    }
}

struct Sample<'a, E> {
    records: &'a [Record],
    purpose: Purpose,
    registry: Option<Registry<'a, E>>,
}

/// One way to read the values.
struct Format {
    name: &'static str,
    schema: Option<String>,
    has_debezium_events: bool,
}

impl Format {
    fn named(name: &'static str) -> Self {
        Self {
            name,
            schema: None,
            has_debezium_events: false,
        }
    }
}

impl<E> Sample<'_, E> {
    /// Whether this is more than half of the records that have a value.
    fn is_majority(&self, count: usize) -> bool {
        count * 2
            > self
                .records
                .iter()
                .filter(|record| record.value.is_some())
                .count()
    }

    fn one_column(&self, name: &'static str, note: &'static str) -> Result<Proposal, E> {
        Ok(Proposal {
            note: Some(note),
            ..self.evaluate(&Format::named(name))?
        })
    }

    /// The proposal for values that begin with these ids of schemas.
    fn with_registry(&self, frames: &[Frame]) -> Result<Proposal, E> {
        if self.registry.is_some() {
            for name in ["avro", "protobuf", "json-schema"] {
                // Records without a key are errors of a current table in any format.
                let history = Sample {
                    purpose: Purpose::History,
                    ..*self
                }
                .evaluate(&Format::named(name))?;
                if !self.is_majority(history.errors as usize) {
                    return self.typed(name);
                }
            }
        }
        let note = if self.is_majority(frames.iter().filter(|frame| frame.id.is_in_glue()).count())
        {
            "The values seem to name schemas in AWS Glue, but none fits: check klamm.schema.glue.enable."
        } else if self.registry.is_none() {
            "The values seem to name schemas, but klamm.schema.registry.url is not set."
        } else {
            "The values seem to name schemas, but those in the registry do not fit."
        };
        self.one_column("raw", note)
    }

    /// The proposal for values with schemas, which may be those of Debezium's events.
    fn typed(&self, name: &'static str) -> Result<Proposal, E> {
        if self.purpose == Purpose::Current {
            let of_events = self.evaluate(&Format {
                has_debezium_events: true,
                ..Format::named(name)
            })?;
            if !self.is_majority(of_events.errors as usize) {
                return Ok(of_events);
            }
        }
        self.evaluate(&Format::named(name))
    }

    /// Converts the records, to find the columns and count the errors.
    fn evaluate(&self, format: &Format) -> Result<Proposal, E> {
        let is_current = self.purpose == Purpose::Current;
        let decodes_keys = is_current && self.has_structured_keys();
        let config = TableConfig {
            value: match &format.schema {
                Some(schema) => ValueFormat::JsonSchema(JsonSchema::parse(schema).ok()),
                None => ValueFormat::parse(format.name).expect("it is the name of a format"),
            },
            key: self.key_format(),
            decodes_keys,
            has_debezium_events: format.has_debezium_events,
            current: CurrentRules::parse("", "", decodes_keys)
                .ok()
                .filter(|_| is_current),
            ..TableConfig::default()
        };
        // Like a plan, the first conversion only finds the columns.
        let schema = TableSchema::default().with_rules(RULES);
        let mut converter = RowConverter::new(&config, schema.clone());
        self.count_errors(&mut converter)?;
        let mut converter = RowConverter::new(
            &config,
            converter.payload.changed().cloned().unwrap_or(schema),
        );
        let errors = self.count_errors(&mut converter)?;
        let columns = converter.payload.needed_columns();

        let key_format = if config.key == KeyFormat::Text {
            "text"
        } else {
            "binary"
        };
        let mut settings = vec![
            ("klamm.table.key.format", key_format.to_owned()),
            ("klamm.table.value.format", format.name.to_owned()),
            (
                "klamm.table.value.schema",
                format.schema.clone().unwrap_or_default(),
            ),
        ];
        if is_current {
            let envelope = if format.has_debezium_events {
                "debezium"
            } else {
                "none"
            };
            settings.push(("klamm.table.current.enable", true.to_string()));
            settings.push(("klamm.table.envelope", envelope.to_owned()));
            settings.push(("klamm.table.key.decode", decodes_keys.to_string()));
            if columns.iter().any(|column| column.name == DELETED_FIELD) {
                settings.push(("klamm.table.delete.marker", format!("{DELETED_FIELD}=true")));
            }
        }
        let columns = columns
            .into_iter()
            .map(|column| (column.name, hive_type(&column.kind)));
        Ok(Proposal {
            settings,
            columns: columns.collect(),
            errors,
            note: None,
        })
    }

    fn count_errors(&self, converter: &mut RowConverter) -> Result<u64, E> {
        let mut errors = 0;
        for record in self.records {
            while let Some(wanted) = converter.wanted(record) {
                let schema = self
                    .registry
                    .map(|registry| registry(wanted))
                    .transpose()?
                    .flatten();
                converter.learn(wanted, schema.as_deref());
            }
            errors += u64::from(converter.convert(record).is_err());
        }
        Ok(errors)
    }

    fn key_format(&self) -> KeyFormat {
        let mut keys = self
            .records
            .iter()
            .filter_map(|record| record.key.as_deref())
            .peekable();
        let is_text = |key| str::from_utf8(key).is_ok_and(|key| !key.contains(char::is_control));
        match keys.peek().is_some() && keys.all(is_text) {
            true => KeyFormat::Text,
            false => KeyFormat::Binary,
        }
    }

    /// Whether all keys are JSON objects, or have a schema in the registry. The bytes of such a key can change.
    fn has_structured_keys(&self) -> bool {
        // A number of eight bytes also begins with a zero, but its id is unknown.
        let has_schema = |record: &Record| {
            let wanted = FramedValue::of_key(record).map(|framed| SchemaWanted::Key(framed.id()));
            self.registry
                .zip(wanted)
                .is_some_and(|(registry, wanted)| matches!(registry(wanted), Ok(Some(_))))
        };
        let is_object = |key: &[u8]| key.starts_with(b"{") && check_json(key).is_ok();
        let mut keyed = self
            .records
            .iter()
            .filter(|record| record.key.is_some())
            .peekable();
        keyed.peek().is_some()
            && keyed
                .all(|record| record.key.as_deref().is_some_and(is_object) || has_schema(record))
    }
}

fn is_change_event(value: &[u8]) -> bool {
    let json = str::from_utf8(value)
        .ok()
        .and_then(|text| RawJson::parse(text).ok());
    json.is_some_and(|json| {
        ["before", "after", "op"]
            .iter()
            .all(|name| json.field(name).is_some())
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use klamm_model::{Offset, Timestamp};

    use super::*;

    fn propose(values: &[&[u8]], schema: Option<&str>) -> Proposal {
        let record = |value: &&[u8]| Record {
            offset: Offset::ZERO,
            timestamp: Timestamp(0),
            key: Some("k".into()),
            value: Some(Bytes::copy_from_slice(value)),
            headers: Vec::new(),
        };
        let registered = |text: &str| {
            Arc::new(RegisteredSchema {
                schema: text.to_owned(),
                ..RegisteredSchema::default()
            })
        };
        let registry = |_| Ok::<_, ()>(schema.map(registered));
        let records: Vec<_> = values.iter().map(record).collect();
        Proposal::of(&records, Purpose::History, schema.and(Some(&registry))).unwrap()
    }

    #[track_caller]
    fn check(values: &[&str], format: &str, columns: &str) {
        let proposal = propose(
            &values.iter().map(|it| it.as_bytes()).collect::<Vec<_>>(),
            None,
        );
        let named = proposal
            .columns
            .iter()
            .map(|(name, kind)| format!("{name} {kind}"));
        let found = (
            &*proposal.settings[1].1,
            named.collect::<Vec<_>>().join(", "),
        );
        assert_eq!(found, (format, columns.to_owned()));
    }

    #[test]
    fn each_field_gets_the_type_that_holds_all_its_values() {
        let typed = |values: &[&str], columns: &str| {
            check(values, "json-schema", &format!("{columns}, _rest string"))
        };
        typed(
            &[r#"{"a": 1, "b": 1}"#, r#"{"a": 2, "b": 2.5, "c": null}"#],
            "a bigint, b double",
        );
        typed(
            &[r#"{"at": "2026-12-29T10:00:00Z", "on": "2026-12-29", "to": true}"#],
            "at timestamp, on date, to boolean",
        );
        typed(
            &[r#"{"at": "2026-12-29T10:00:00Z"}"#, r#"{"at": "soon"}"#],
            "at string",
        );
        typed(
            &[r#"{"a": [1], "b": {"c": "d"}}"#],
            "a array<bigint>, b struct<c:string,_rest:string>",
        );
    }

    #[test]
    fn a_few_odd_values_do_not_decide() {
        let values = [
            vec![r#"{"lat": 1.5}"#; 30],
            vec![r#"{"lat": "n/a"}"#, "broken"],
        ]
        .concat();
        check(&values, "json-schema", "lat double, _rest string");
        assert_eq!(
            propose(
                &values.iter().map(|it| it.as_bytes()).collect::<Vec<_>>(),
                None
            )
            .errors,
            1
        );
    }

    #[test]
    fn keys_that_are_data_become_a_map() {
        let values: Vec<_> = (0..300)
            .map(|id| format!(r#"{{"by": {{"d{id}": 1}}}}"#))
            .collect();
        check(
            &values.iter().map(String::as_str).collect::<Vec<_>>(),
            "json-schema",
            "by map<string,bigint>, _rest string",
        );
    }

    #[test]
    fn names_match_in_any_case_unless_a_value_has_two_spellings() {
        let ignores_case = |values: &[&[u8]]| {
            propose(values, None).settings[2]
                .1
                .contains("x-klamm-ignore-case")
        };
        assert!(ignores_case(&[br#"{"userId": 1}"#]));
        assert!(!ignores_case(&[br#"{"a": {"id": 1, "ID": 2}}"#]));
        check(
            &[r#"{"userId": 1}"#, r#"{"userID": 2}"#],
            "json-schema",
            "userid bigint, _rest string",
        );
    }

    fn propose_current(key: Option<&'static str>, value: &str) -> (String, u64) {
        let record = Record {
            offset: Offset::ZERO,
            timestamp: Timestamp(0),
            key: key.map(Bytes::from),
            value: Some(value.to_owned().into()),
            headers: Vec::new(),
        };
        let proposal = Proposal::of::<()>(&[record], Purpose::Current, None).unwrap();
        let values = proposal
            .settings
            .iter()
            .filter(|(name, _)| !name.ends_with("schema"))
            .map(|(_, value)| &**value);
        (Vec::from_iter(values).join(" "), proposal.errors)
    }

    #[test]
    fn a_current_table_gets_the_settings_for_its_keys_and_deletes() {
        let plain = r#"{"a": 1}"#;
        assert_eq!(
            propose_current(Some("k"), plain),
            ("text json-schema true none false".to_owned(), 0)
        );
        assert_eq!(propose_current(None, plain).1, 1);
        let (unwrapped, _) = propose_current(Some(r#"{"id": 1}"#), r#"{"__deleted": "false"}"#);
        assert_eq!(unwrapped, "text json-schema true none true __deleted=true");

        let text = |name: &str| serde_json::json!({"field": name, "type": "string"});
        let row = |name: &str| serde_json::json!({"field": name, "type": "struct", "fields": [text("a")]});
        let event = serde_json::json!({
            "schema": {"type": "struct", "fields": [row("before"), row("after"), text("source"), text("op")]},
            "payload": {"after": {"a": "b"}, "op": "r"},
        });
        let expected = ("text connect-json true debezium true".to_owned(), 0);
        assert_eq!(
            propose_current(Some(r#"{"id": 1}"#), &event.to_string()),
            expected
        );
    }

    #[test]
    fn other_values_are_one_column() {
        check(&[], "json", "value string");
        check(&["1", "[2]"], "json", "value string");
        check(&["a,b", "c,d"], "raw", "value binary");
    }

    #[test]
    fn values_that_name_a_schema_get_its_format() {
        let format = |value: &[u8], schema| propose(&[value], schema).settings.swap_remove(1).1;
        let avro = r#"{"type": "record", "name": "r", "fields": [{"name": "a", "type": "int"}]}"#;
        assert_eq!(format(b"\0\0\0\0\x01\x02", Some(avro)), "avro");
        let protobuf = r#"syntax = "proto3"; message M { int32 a = 1; }"#;
        assert_eq!(
            format(b"\0\0\0\0\x01\0\x08\x02", Some(protobuf)),
            "protobuf"
        );
        assert_eq!(
            format(b"\0\0\0\0\x01{}", Some(r#"{"type": "object"}"#)),
            "json-schema"
        );
        assert_eq!(format(b"\0\0\0\0\x01\x02", None), "raw");
    }
}
