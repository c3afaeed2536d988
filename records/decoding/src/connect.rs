//! The types of Kafka Connect. A Connect schema has few base types, and its name says what a value means, such as a date.
//!
//! Values are first decoded by their base types, from [`json`] or from Avro. A [`Meaning`] then gives them Klamm's types.
//! Sources: Connect's `org.apache.kafka.connect.data`, and "Data type mappings" in Debezium's documentation.

mod annotation;
mod json;

use chrono::DateTime;

pub(crate) use self::annotation::Annotation;
pub(crate) use self::json::ConnectType;
pub use self::json::ConnectValue;
use crate::column::{Column, ColumnKind};
use crate::scalar::{self, TimeRange};
use crate::value::Value;

/// The maximum number of digits that query engines support.
const DIGITS_MAX: u8 = 38;

/// The conversion from a base type to the type that the name of a schema stands for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Meaning {
    #[default]
    BaseType,
    Date,
    /// A time of day. It becomes microseconds, as in Avro.
    Time(Unit),
    Timestamp(Unit),
    /// Text in the notation of RFC 3339.
    ZonedTimestamp,
    Decimal {
        precision: u8,
        scale: u8,
    },
    /// A decimal that fits no column. It becomes text.
    WideDecimal {
        scale: i32,
    },
    /// A struct of a scale and digits. It becomes text.
    VariableScaleDecimal,
    /// One for each field of a struct.
    Fields(Vec<Meaning>),
    /// For the elements of a list, or the entries of a map.
    Elements(Box<Meaning>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Millis,
    Micros,
    Nanos,
}

impl Meaning {
    /// Finds the meanings of a struct's fields, and changes their columns to the new types.
    pub(crate) fn of_fields(annotation: &Annotation, columns: &mut [Column]) -> Self {
        // A union of several types is a struct in a table, but has no parts in Connect.
        if annotation.parts.len() != columns.len() {
            return Self::BaseType;
        }
        let fields = annotation.parts.iter().zip(columns);
        let meanings =
            Vec::from_iter(fields.map(|(part, column)| Self::of(part, &mut column.kind)));
        if meanings.iter().all(|meaning| *meaning == Self::BaseType) {
            return Self::BaseType;
        }
        Self::Fields(meanings)
    }

    fn of(annotation: &Annotation, kind: &mut ColumnKind) -> Self {
        if let Some((meaning, new_kind)) = Self::of_name(annotation, kind) {
            *kind = new_kind;
            return meaning;
        }
        match (kind, &annotation.parts[..]) {
            (ColumnKind::Struct(fields), _) => Self::of_fields(annotation, fields),
            (ColumnKind::List(element) | ColumnKind::Map(element), [part]) => {
                match Self::of(part, &mut element.kind) {
                    Self::BaseType => Self::BaseType,
                    meaning => Self::Elements(Box::new(meaning)),
                }
            }
            _ => Self::BaseType,
        }
    }

    /// `None` for an unknown name, and if the base type is not the one that belongs to the name.
    fn of_name(annotation: &Annotation, base: &ColumnKind) -> Option<(Self, ColumnKind)> {
        use ColumnKind::{BigInt, Binary, Int, Struct, Text};
        let packages = [
            "org.apache.kafka.connect.data.",
            "io.debezium.time.",
            "io.debezium.data.",
        ];
        let name = packages
            .iter()
            .find_map(|package| annotation.name.strip_prefix(package))?;
        let has_scale_and_digits =
            |fields: &[Column]| fields.iter().map(|field| &field.kind).eq([&Int, &Binary]);
        Some(match (name, base) {
            ("Date", Int) => (Self::Date, ColumnKind::Date),
            ("Time", Int) => (Self::Time(Unit::Millis), BigInt),
            ("NanoTime", BigInt) => (Self::Time(Unit::Nanos), BigInt),
            ("Timestamp", BigInt) => (Self::Timestamp(Unit::Millis), ColumnKind::Timestamp),
            ("MicroTimestamp", BigInt) => (Self::Timestamp(Unit::Micros), ColumnKind::Timestamp),
            ("NanoTimestamp", BigInt) => (Self::Timestamp(Unit::Nanos), ColumnKind::Timestamp),
            ("ZonedTimestamp" | "IsoTimestamp", Text) => {
                (Self::ZonedTimestamp, ColumnKind::Timestamp)
            }
            ("Decimal", Binary) => Self::of_decimal(annotation.precision, annotation.scale?),
            ("VariableScaleDecimal", Struct(fields)) if has_scale_and_digits(fields) => {
                (Self::VariableScaleDecimal, Text)
            }
            _ => return None,
        })
    }

    /// Connect's own decimals have no precision, and get the largest.
    fn of_decimal(precision: Option<i32>, scale: i32) -> (Self, ColumnKind) {
        let precision = precision.unwrap_or(DIGITS_MAX.into());
        match (u8::try_from(precision), u8::try_from(scale)) {
            (Ok(precision @ 1..=DIGITS_MAX), Ok(scale)) if scale <= precision => (
                Self::Decimal { precision, scale },
                ColumnKind::Decimal { precision, scale },
            ),
            _ => (Self::WideDecimal { scale }, ColumnKind::Text),
        }
    }

    /// Converts a value of the base type. `times` decides what becomes of a time such as PostgreSQL's `infinity`.
    pub(crate) fn apply(&self, value: Value, times: &mut TimeRange) -> Result<Value, String> {
        let decimal_text = |digits: &[u8], scale| {
            scalar::decimal_text(digits, scale).map(|text| Value::Bytes(text.into()))
        };
        match (self, value) {
            (Self::BaseType, value) | (_, value @ Value::Null) => Ok(value),
            (Self::Date, Value::Int(days)) => times.apply(scalar::date(days)),
            (Self::Time(unit), Value::Int(time)) => {
                Ok(unit.micros(time.into()).map_or(Value::Null, Value::BigInt))
            }
            (Self::Time(unit), Value::BigInt(time)) => {
                Ok(unit.micros(time).map_or(Value::Null, Value::BigInt))
            }
            (Self::Timestamp(unit), Value::BigInt(time)) => {
                times.apply(scalar::timestamp(unit.micros(time)))
            }
            (Self::ZonedTimestamp, Value::Bytes(text)) => {
                times.apply(scalar::timestamp(zoned_micros(&text)))
            }
            (Self::Decimal { precision, .. }, Value::Bytes(digits)) => {
                scalar::decimal(&digits, *precision)
            }
            (Self::WideDecimal { scale }, Value::Bytes(digits)) => decimal_text(&digits, *scale),
            (Self::VariableScaleDecimal, Value::Struct(parts)) => match &parts[..] {
                [Value::Int(scale), Value::Bytes(digits)] => decimal_text(digits, *scale),
                _ => Err("a decimal lacks its scale or its digits".to_owned()),
            },
            (Self::Fields(meanings), Value::Struct(values)) => {
                let converted = meanings
                    .iter()
                    .zip(values)
                    .map(|(meaning, value)| meaning.apply(value, times));
                converted.collect::<Result<_, _>>().map(Value::Struct)
            }
            (Self::Elements(meaning), Value::List(values)) => {
                let converted = values.into_iter().map(|value| meaning.apply(value, times));
                converted.collect::<Result<_, _>>().map(Value::List)
            }
            (meaning, value) => panic!("{value:?} is not of the base type of {meaning:?}"),
        }
    }
}

impl Unit {
    fn micros(self, count: i64) -> Option<i64> {
        match self {
            Self::Millis => count.checked_mul(1000),
            Self::Micros => Some(count),
            Self::Nanos => Some(count.div_euclid(1000)),
        }
    }
}

fn zoned_micros(text: &[u8]) -> Option<i64> {
    let time = DateTime::parse_from_rfc3339(str::from_utf8(text).ok()?).ok()?;
    Some(time.timestamp_micros())
}

#[cfg(test)]
mod tests;
