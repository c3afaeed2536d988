//! Checks the body of a message, without building the message, to ensure that decoding it is safe.
//!
//! The `kafka-protocol` crate reserves memory for an array of n elements as soon as it has read n,
//! so four bytes could request gigabytes. This check ensures that the frame has enough bytes for
//! every count and length, and subtracts the size of the decoded elements from the reader's budget.
//! It does not check values: the decoder decides whether a string is valid UTF-8 or may be null.

#[cfg(any(test, feature = "sample"))]
pub(crate) mod sample;
mod table;

use crate::api::ApiKey;
use crate::wire::{Fault, Reader};

/// A field, and the versions that have it.
pub(crate) struct Field {
    from: i16,
    to: i16,
    kind: Kind,
}

/// The format of a field.
pub(crate) enum Kind {
    /// A fixed number of bytes.
    Fixed(usize),
    /// A nullable string.
    Text,
    /// Nullable bytes.
    Blob,
    /// An array of structs, with the size of a decoded element.
    Structs(usize, &'static [Field]),
    /// An array of other elements, with the size of a decoded element.
    List(usize, &'static Kind),
    /// A nullable struct.
    Optional(&'static [Field]),
    /// A struct that is always there.
    Nested(&'static [Field]),
}

pub(crate) const fn field(from: i16, kind: Kind) -> Field {
    between(from, i16::MAX, kind)
}

pub(crate) const fn between(from: i16, to: i16, kind: Kind) -> Field {
    Field { from, to, kind }
}

pub(crate) const fn structs<T>(fields: &'static [Field]) -> Kind {
    Kind::Structs(size_of::<T>(), fields)
}

pub(crate) const fn list<T>(element: &'static Kind) -> Kind {
    Kind::List(size_of::<T>(), element)
}

/// Checks the body of a request, and skips it.
pub(super) fn check(reader: &mut Reader, key: ApiKey, version: i16) -> Result<(), Fault> {
    walk_struct(reader, table::fields(key), version)
}

pub(crate) fn walk_struct(
    reader: &mut Reader,
    fields: &[Field],
    version: i16,
) -> Result<(), Fault> {
    for field in fields {
        if field.from <= version && version <= field.to {
            walk(reader, &field.kind, version)?;
        }
    }
    reader.skip_tags()
}

fn walk(reader: &mut Reader, kind: &Kind, version: i16) -> Result<(), Fault> {
    match kind {
        Kind::Fixed(bytes) => reader.skip(*bytes),
        Kind::Text => reader.skip_text(),
        Kind::Blob => reader.skip_blob(),
        Kind::Structs(size, fields) => {
            for _ in 0..count(reader, *size)? {
                walk_struct(reader, fields, version)?;
            }
            Ok(())
        }
        Kind::List(size, element) => {
            for _ in 0..count(reader, *size)? {
                walk(reader, element, version)?;
            }
            Ok(())
        }
        Kind::Nested(fields) => walk_struct(reader, fields, version),
        Kind::Optional(fields) => match reader.int8()? {
            0.. => walk_struct(reader, fields, version),
            _ => Ok(()),
        },
    }
}

fn count(reader: &mut Reader, element_bytes: usize) -> Result<usize, Fault> {
    let count = reader.count()?.unwrap_or(0);
    reader.charge(count.saturating_mul(element_bytes))?;
    Ok(count)
}
