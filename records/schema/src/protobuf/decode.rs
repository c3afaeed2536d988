//! Decodes messages. Text and bytes are slices of the record.

use bytes::Bytes;

use super::wire::{Wire, take_array, take_field, take_varint};
use super::{Field, Kind, Message};
use crate::scalar;
use crate::value::{VALUES_MAX, Value};

/// Decodes a message whose lists and maps have at most `elements_max` elements in all.
pub(super) fn decode(
    message: &Message,
    bytes: Bytes,
    elements_max: usize,
) -> Result<Value, String> {
    let mut left = Left {
        fields: VALUES_MAX,
        elements: elements_max,
    };
    take_message(message, bytes, &mut left)
}

/// Numbers of values that may still be decoded.
struct Left {
    /// A few bytes can stand for a message with many fields.
    fields: usize,
    /// An element may take a single byte, but much more memory.
    elements: usize,
}

fn spend(left: &mut usize, count: usize) -> Result<(), String> {
    *left = left
        .checked_sub(count)
        .ok_or("it comes to too many values")?;
    Ok(())
}

fn take_message(message: &Message, mut bytes: Bytes, left: &mut Left) -> Result<Value, String> {
    spend(&mut left.fields, message.fields.len())?;
    let mut values: Vec<_> = message.fields.iter().map(absent).collect();
    while let Some((number, wire)) = take_field(&mut bytes)? {
        // Fields unknown to this schema were added by a newer one.
        let Some(place) = message
            .fields
            .iter()
            .position(|field| field.number == number)
        else {
            continue;
        };
        let field = &message.fields[place];
        match &mut values[place] {
            Value::List(values) => take_element(&field.kind, wire, values, left)?,
            value => *value = take(&field.kind, wire, left)?,
        }
    }
    Ok(Value::Struct(values))
}

/// The value for an absent field.
fn absent(field: &Field) -> Value {
    if field.is_repeated || matches!(field.kind, Kind::Map(_)) {
        return Value::List(Vec::new());
    }
    if field.has_presence {
        return Value::Null;
    }
    match &field.kind {
        Kind::Boolean => Value::Boolean(false),
        Kind::Int32 | Kind::SInt32 | Kind::SFixed32 => Value::Int(0),
        Kind::UInt64 | Kind::Fixed64 => Value::Decimal(0),
        Kind::Float => Value::Float(0.0),
        Kind::Double => Value::Double(0.0),
        Kind::Text | Kind::Bytes => Value::Bytes(Bytes::new()),
        Kind::Enum(names) => symbol(names.get(&0), 0),
        Kind::Int64 | Kind::SInt64 | Kind::SFixed64 | Kind::UInt32 | Kind::Fixed32 => {
            Value::BigInt(0)
        }
        Kind::Message(_) | Kind::Timestamp | Kind::Wrapped(_) | Kind::Map(_) => Value::Null,
    }
}

/// Adds one element of a list or a map, or several numbers that are packed together.
fn take_element(
    kind: &Kind,
    wire: Wire,
    values: &mut Vec<Value>,
    left: &mut Left,
) -> Result<(), String> {
    spend(&mut left.elements, 1)?;
    if let Kind::Map(entry) = kind {
        values.push(take_entry(entry, wire, left)?);
        return Ok(());
    }
    let Wire::Sized(mut packed) = wire else {
        values.push(take(kind, wire, left)?);
        return Ok(());
    };
    if !is_packable(kind) {
        values.push(take(kind, Wire::Sized(packed), left)?);
        return Ok(());
    }
    while !packed.is_empty() {
        spend(&mut left.elements, 1)?;
        let wire = match kind {
            Kind::Fixed64 | Kind::SFixed64 | Kind::Double => {
                Wire::Fixed64(take_array(&mut packed)?)
            }
            Kind::Fixed32 | Kind::SFixed32 | Kind::Float => Wire::Fixed32(take_array(&mut packed)?),
            _ => Wire::Varint(take_varint(&mut packed)?),
        };
        values.push(take(kind, wire, left)?);
    }
    Ok(())
}

fn is_packable(kind: &Kind) -> bool {
    let is_sized = matches!(
        kind,
        Kind::Text | Kind::Bytes | Kind::Message(_) | Kind::Timestamp | Kind::Wrapped(_)
    );
    !is_sized
}

fn take(kind: &Kind, wire: Wire, left: &mut Left) -> Result<Value, String> {
    Ok(match (kind, wire) {
        (Kind::Boolean, Wire::Varint(value)) => Value::Boolean(value != 0),
        (Kind::Int32, Wire::Varint(value)) => Value::Int(value as i32),
        (Kind::Int64, Wire::Varint(value)) => Value::BigInt(value as i64),
        (Kind::UInt32, Wire::Varint(value)) => Value::BigInt((value as u32).into()),
        (Kind::UInt64, Wire::Varint(value)) => Value::Decimal(value.into()),
        (Kind::SInt32, Wire::Varint(value)) => Value::Int(zigzag(value) as i32),
        (Kind::SInt64, Wire::Varint(value)) => Value::BigInt(zigzag(value)),
        (Kind::Fixed32, Wire::Fixed32(value)) => Value::BigInt(u32::from_le_bytes(value).into()),
        (Kind::SFixed32, Wire::Fixed32(value)) => Value::Int(i32::from_le_bytes(value)),
        (Kind::Float, Wire::Fixed32(value)) => Value::Float(f32::from_le_bytes(value)),
        (Kind::Fixed64, Wire::Fixed64(value)) => Value::Decimal(u64::from_le_bytes(value).into()),
        (Kind::SFixed64, Wire::Fixed64(value)) => Value::BigInt(i64::from_le_bytes(value)),
        (Kind::Double, Wire::Fixed64(value)) => Value::Double(f64::from_le_bytes(value)),
        (Kind::Text, Wire::Sized(value)) => scalar::text(value)?,
        (Kind::Bytes, Wire::Sized(value)) => Value::Bytes(value),
        (Kind::Enum(names), Wire::Varint(value)) => {
            symbol(names.get(&(value as i32)), value as i32)
        }
        (Kind::Message(message), Wire::Sized(value)) if message.fields.is_empty() => {
            drop(value);
            Value::Boolean(true)
        }
        (Kind::Message(message), Wire::Sized(value)) => take_message(message, value, left)?,
        (Kind::Timestamp, Wire::Sized(value)) => take_timestamp(value)?,
        (Kind::Wrapped(inner), Wire::Sized(mut value)) => match take_field(&mut value)? {
            Some((1, wire)) => take(inner, wire, left)?,
            _ => absent(&plain(inner)),
        },
        (kind, wire) => return Err(format!("{wire:?} does not fit {kind:?}")),
    })
}

/// A field of this kind whose absence means the default value.
fn plain(kind: &Kind) -> Field {
    Field {
        name: String::new(),
        number: 1,
        kind: kind.clone(),
        is_repeated: false,
        has_presence: false,
    }
}

/// Decodes an entry of a map. Its key becomes text, whatever its type.
fn take_entry(entry: &(Kind, Kind), wire: Wire, left: &mut Left) -> Result<Value, String> {
    let Wire::Sized(mut bytes) = wire else {
        return Err("an entry of a map is no message".to_owned());
    };
    let (mut key, mut value) = (absent(&plain(&entry.0)), absent(&plain(&entry.1)));
    while let Some((number, wire)) = take_field(&mut bytes)? {
        match number {
            1 => key = take(&entry.0, wire, left)?,
            2 => value = take(&entry.1, wire, left)?,
            _ => {}
        }
    }
    let key = match key {
        Value::Int(key) => Value::Bytes(key.to_string().into()),
        Value::BigInt(key) => Value::Bytes(key.to_string().into()),
        Value::Decimal(key) => Value::Bytes(key.to_string().into()),
        Value::Boolean(key) => Value::Bytes(key.to_string().into()),
        Value::Bytes(key) => scalar::text(key)?,
        _ => return Err("a key of a map is neither text nor a number".to_owned()),
    };
    Ok(Value::Struct(vec![key, value]))
}

/// The name of an enum value, or its number if the schema has no name for it.
fn symbol(name: Option<&Bytes>, number: i32) -> Value {
    Value::Bytes(name.cloned().unwrap_or_else(|| number.to_string().into()))
}

fn take_timestamp(mut bytes: Bytes) -> Result<Value, String> {
    let (mut seconds, mut nanos) = (0_i64, 0_i32);
    while let Some((number, wire)) = take_field(&mut bytes)? {
        match (number, wire) {
            (1, Wire::Varint(value)) => seconds = value as i64,
            (2, Wire::Varint(value)) => nanos = value as i32,
            _ => {}
        }
    }
    let micros = seconds.checked_mul(1_000_000);
    scalar::timestamp(micros.and_then(|micros| micros.checked_add(i64::from(nanos / 1000))))
}

fn zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}
