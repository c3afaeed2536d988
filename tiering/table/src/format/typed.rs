//! Decodes values into the columns of the table. Their schema is either in a registry, with its id
//! before each value, or in each value, or the same for all values. Values that are not split have one column.
//!
//! The files of a plan have exactly the columns of the plan, so that every broker that carries it
//! out writes the same bytes. If a schema needs other columns, they are agreed on first and used in
//! the next attempt.

use std::collections::BTreeMap;

use bytes::Bytes;
use klamm_decoding::{
    Column, ConnectValue, Envelope, Frame, NotDecoded, ParsedSchema, RegisteredSchema, SchemaId,
    SchemaKind, Value, ValueType,
};
use klamm_model::record_batch::Record;

use crate::config::ValueFormat;
use crate::current::{OPERATION_ID, UNCHANGED_ID, add_text_column};
use crate::schema::{Conversion, TableSchema};

/// The schemas within values that stay parsed. A topic has a few, unless its producers misbehave.
const CONNECT_SCHEMAS_MAX: usize = 64;

/// Decodes values and collects the columns that their schemas need.
pub(crate) struct TypedDecoder {
    format: ValueFormat,
    /// The columns of the plan.
    agreed: TableSchema,
    /// The columns of the plan and those that schemas need in addition.
    needed: TableSchema,
    registered: BTreeMap<SchemaId, Result<ParsedSchema, NotDecoded>>,
    readers: BTreeMap<(SchemaId, Vec<usize>), Result<Reader, NotDecoded>>,
    /// The readers for the schemas that came with values, by their text.
    connect_readers: BTreeMap<Bytes, Result<Reader, NotDecoded>>,
    /// The reader for all values, if one schema applies to all.
    common: Option<Result<Reader, NotDecoded>>,
    content: Content,
    /// Number of fields that did not match their schema and were replaced by null.
    mismatches: u64,
    /// The size of the values that were decompressed since this number was last taken.
    inflated_bytes: usize,
}

/// What a value stands for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Row,
    DebeziumEvent,
}

/// The decoder for the values of one schema.
struct Reader {
    value_type: ValueType,
    /// `None` unless the values are Debezium's events.
    envelope: Option<Envelope>,
    conversion: Conversion,
}

impl TypedDecoder {
    pub(crate) fn new(format: &ValueFormat, agreed: TableSchema) -> Self {
        Self::with_content(format, agreed, Content::Row)
    }

    /// A decoder for Debezium's events. Its columns end with `cdc_op` and `cdc_unchanged`.
    pub(crate) fn of_debezium(format: &ValueFormat, agreed: TableSchema) -> Self {
        Self::with_content(format, agreed, Content::DebeziumEvent)
    }

    fn with_content(format: &ValueFormat, agreed: TableSchema, content: Content) -> Self {
        let mut typed = Self {
            format: format.clone(),
            needed: agreed.clone(),
            agreed,
            registered: BTreeMap::new(),
            readers: BTreeMap::new(),
            connect_readers: BTreeMap::new(),
            common: None,
            content,
            mismatches: 0,
            inflated_bytes: 0,
        };
        let rules = typed.agreed.rules();
        let common = match format {
            ValueFormat::Raw => Some(ValueType::raw(rules)),
            ValueFormat::Json => Some(ValueType::json_text(rules)),
            ValueFormat::JsonSchema(Some(schema)) => Some(ValueType::json(
                schema,
                rules,
                &typed.agreed.earlier_columns(),
            )),
            ValueFormat::JsonSchema(None)
            | ValueFormat::Avro
            | ValueFormat::Protobuf
            | ValueFormat::ConnectJson => None,
        };
        typed.common = common.map(|kind| Reader::new(kind, content, &mut typed.needed));
        typed
    }

    /// The columns of the plan.
    pub(crate) fn columns(&self) -> Vec<Column> {
        self.columns_of(&self.agreed)
    }

    /// The columns of the plan, and those that schemas need in addition.
    pub(crate) fn needed_columns(&self) -> Vec<Column> {
        self.columns_of(&self.needed)
    }

    fn columns_of(&self, schema: &TableSchema) -> Vec<Column> {
        let mut columns = schema.columns().to_vec();
        if self.has_event_columns(schema) {
            add_text_column(&mut columns, OPERATION_ID, "cdc_op");
            add_text_column(&mut columns, UNCHANGED_ID, "cdc_unchanged");
        }
        columns
    }

    /// A table has no columns at all until its first value has shown them.
    fn has_event_columns(&self, schema: &TableSchema) -> bool {
        self.content == Content::DebeziumEvent && !schema.columns().is_empty()
    }

    /// The needed columns, if they differ from those of the plan.
    pub(crate) fn changed(&self) -> Option<&TableSchema> {
        // This is called for each record, so it compares version numbers instead of all columns.
        (self.needed.version() != self.agreed.version()).then_some(&self.needed)
    }

    /// Number of fields that did not match their schema and were replaced by null.
    pub(crate) fn mismatches(&self) -> u64 {
        self.mismatches
    }

    /// The size of the values that were decompressed since the last call.
    pub(crate) fn take_inflated_bytes(&mut self) -> usize {
        std::mem::take(&mut self.inflated_bytes)
    }

    /// The id of the schema that a record names.
    pub(crate) fn schema_id(&self, record: &Record) -> Option<SchemaId> {
        self.frame(record).map(|frame| frame.id)
    }

    fn frame(&self, record: &Record) -> Option<Frame> {
        match self.common {
            Some(_) => None,
            None if self.format == ValueFormat::ConnectJson => None,
            None => Frame::of(record, self.agreed.rules()),
        }
    }

    /// The id of a value's schema, if that schema is not known yet.
    pub(crate) fn wanted(&self, record: &Record) -> Option<SchemaId> {
        let is_new = |id: &SchemaId| !self.registered.contains_key(id);
        self.schema_id(record).filter(is_new)
    }

    /// Takes the registry's answer for a schema; `None` means that there is none with this id.
    pub(crate) fn learn(&mut self, id: SchemaId, schema: Option<&RegisteredSchema>) {
        let language = match self.format {
            ValueFormat::Avro => SchemaKind::Avro,
            ValueFormat::Protobuf => SchemaKind::Protobuf,
            ValueFormat::Raw
            | ValueFormat::Json
            | ValueFormat::JsonSchema(_)
            | ValueFormat::ConnectJson => SchemaKind::Json,
        };
        let source = schema.ok_or(NotDecoded::of_unknown(id)).and_then(|schema| {
            let parsed = ParsedSchema::parse(language, schema, self.agreed.rules())?;
            Ok(match self.content {
                Content::Row => parsed,
                Content::DebeziumEvent => parsed.with_connect_types(schema),
            })
        });
        self.registered.insert(id, source);
    }

    /// Decodes a value into its columns: those of [`changed`](Self::changed) if there are any,
    /// otherwise those of the plan.
    pub(crate) fn decode(&mut self, record: &Record) -> Result<Vec<Value>, NotDecoded> {
        let Some(value) = &record.value else {
            let event_columns = if self.has_event_columns(&self.agreed) {
                2
            } else {
                0
            };
            return Ok(vec![
                Value::Null;
                self.agreed.columns().len() + event_columns
            ]);
        };
        if let Some(common) = &self.common {
            let common = common.as_ref().map_err(Clone::clone)?;
            return common.decode(value.clone(), &self.needed, &mut self.mismatches);
        }
        if self.format == ValueFormat::ConnectJson {
            return self.decode_connect(ConnectValue::of(value)?);
        }
        let mut frame = self.frame(record).ok_or(NotDecoded::NoSchemaId)?;
        let source = self
            .registered
            .get(&frame.id)
            .expect("a schema is learned before its values are decoded");
        let source = source.as_ref().map_err(Clone::clone)?;
        self.inflated_bytes += frame.inflate()?;
        let path = source.take_path(&mut frame)?;
        let needed = &mut self.needed;
        let reader = self.readers.entry((frame.id, path));
        let reader = reader.or_insert_with_key(|(_, path)| {
            let value_type = source.value_type(path, needed.rules(), &needed.earlier_columns())?;
            Reader::new(value_type, self.content, needed)
        });
        match reader {
            Ok(reader) => reader.decode(frame.into_value(), needed, &mut self.mismatches),
            Err(fault) => Err(fault.clone()),
        }
    }

    fn decode_connect(&mut self, value: ConnectValue) -> Result<Vec<Value>, NotDecoded> {
        if self.connect_readers.len() > CONNECT_SCHEMAS_MAX {
            self.connect_readers.clear();
        }
        let needed = &mut self.needed;
        let reader = self
            .connect_readers
            .entry(value.schema)
            .or_insert_with_key(|schema| {
                Reader::new(
                    ValueType::connect_json(schema, needed.rules())?,
                    self.content,
                    needed,
                )
            });
        match reader {
            Ok(reader) => reader.decode(value.payload, needed, &mut self.mismatches),
            Err(fault) => Err(fault.clone()),
        }
    }
}

impl Reader {
    fn new(
        value_type: ValueType,
        content: Content,
        needed: &mut TableSchema,
    ) -> Result<Self, NotDecoded> {
        let columns = value_type.columns();
        let envelope = match content {
            Content::Row => None,
            Content::DebeziumEvent => Some(Envelope::of(&columns)?),
        };
        let conversion = needed.admit(envelope.as_ref().map_or(&columns, Envelope::columns));
        Ok(Self {
            value_type,
            envelope,
            conversion,
        })
    }

    fn decode(
        &self,
        bytes: Bytes,
        table: &TableSchema,
        mismatches: &mut u64,
    ) -> Result<Vec<Value>, NotDecoded> {
        let value = self.value_type.decode(bytes, mismatches)?;
        let Some(envelope) = &self.envelope else {
            return Ok(self.convert(value));
        };
        let change = envelope.open(value)?;
        let mut values = self.convert(Value::Struct(change.values));
        values.push(Value::Bytes(change.operation));
        values.push(self.describe_unchanged(&change.unchanged, table));
        Ok(values)
    }

    fn convert(&self, value: Value) -> Vec<Value> {
        match self.conversion.apply(value) {
            Value::Struct(values) => values,
            other => panic!("{other:?} has no columns"),
        }
    }

    /// The value of `cdc_unchanged` for these fields of the schema.
    fn describe_unchanged(&self, fields: &[usize], table: &TableSchema) -> Value {
        if fields.is_empty() {
            return Value::Null;
        }
        let columns = fields
            .iter()
            .map(|field| &table.columns()[self.conversion.place_of(*field)]);
        let ids =
            serde_json::Value::from_iter(columns.map(|column| (column.name.clone(), column.id)));
        Value::Bytes(ids.to_string().into())
    }
}

#[cfg(test)]
mod tests;
