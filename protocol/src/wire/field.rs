//! Derives the code of messages that the `kafka-protocol` crate lacks from their fields. All of them
//! are flexible in all versions, and have no tagged fields.

use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use klamm_model::TopicId;

use super::{Fault, Reader, Writer};

/// A type that a message can contain.
pub(crate) trait Field: Sized {
    fn read(reader: &mut Reader, version: i16) -> Result<Self, Fault>;

    fn write(&self, writer: &mut Writer, version: i16);
}

/// A struct of a message.
pub(crate) trait Struct: Field {}

/// Declares structs. A field that only some versions have names them after `=>`.
macro_rules! structs {
    ($($(#[$meta:meta])+ $name:ident { $($field:ident: $type:ty $(=> $versions:expr)?,)* })+) => {$(
        $(#[$meta])+
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $name {
            $(#[doc = concat!("Kafka's `", stringify!($field), "`.")] pub $field: $type,)*
        }

        impl $crate::wire::field::Struct for $name {}

        impl $crate::wire::field::Field for $name {
            fn read(
                reader: &mut $crate::wire::Reader,
                _version: i16,
            ) -> Result<Self, $crate::wire::Fault> {
                let read = Self {
                    $($field: match _version {
                        $(version if !($versions).contains(&version) => Default::default(),)?
                        version => $crate::wire::field::Field::read(reader, version)?,
                    },)*
                };
                reader.skip_tags().map(|()| read)
            }

            fn write(&self, writer: &mut $crate::wire::Writer, _version: i16) {
                $(match _version {
                    $(version if !($versions).contains(&version) => {})?
                    version => $crate::wire::field::Field::write(&self.$field, writer, version),
                })*
                writer.no_tags();
            }
        }
    )+};
}

pub(crate) use structs;

macro_rules! primitives {
    ($($type:ty: $read:expr, $write:expr;)+) => {
        $(impl Field for $type {
            fn read(reader: &mut Reader, _: i16) -> Result<Self, Fault> {
                $read(reader)
            }

            fn write(&self, writer: &mut Writer, _: i16) {
                let write: fn(&mut Writer, &Self) = $write;
                write(writer, self);
            }
        })+
    };
}

primitives! {
    bool: Reader::boolean, |writer, value| writer.boolean(*value);
    i8: Reader::int8, |writer, value| writer.int8(*value);
    i16: Reader::int16, |writer, value| writer.int16(*value);
    u16: Reader::uint16, |writer, value| writer.raw(&value.to_be_bytes());
    i32: Reader::int32, |writer, value| writer.int32(*value);
    i64: Reader::int64, |writer, value| writer.int64(*value);
    TopicId: Reader::topic_id, |writer, value| writer.topic_id(*value);
    StrBytes: Reader::text, |writer, value| writer.text(value);
    Option<StrBytes>: Reader::nullable_text, |writer, value| writer.nullable_text(value.as_deref());
}

impl<T: Field> Field for Vec<T> {
    fn read(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        reader.array(1, |reader| T::read(reader, version))
    }

    fn write(&self, writer: &mut Writer, version: i16) {
        writer.array(self, |writer, element| element.write(writer, version));
    }
}

impl<T: Field> Field for Option<Vec<T>> {
    fn read(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        reader.nullable_array(1, |reader| T::read(reader, version))
    }

    fn write(&self, writer: &mut Writer, version: i16) {
        match self {
            Some(elements) => elements.write(writer, version),
            None => writer.null(),
        }
    }
}

impl<T: Struct> Field for Option<T> {
    fn read(reader: &mut Reader, version: i16) -> Result<Self, Fault> {
        let is_present = reader.int8()? >= 0;
        is_present.then(|| T::read(reader, version)).transpose()
    }

    fn write(&self, writer: &mut Writer, version: i16) {
        let Some(value) = self else {
            return (-1_i8).write(writer, version);
        };
        1_i8.write(writer, version);
        value.write(writer, version);
    }
}

/// Whole batches, in pieces that are not copied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records(pub Vec<Bytes>);

impl Field for Records {
    fn read(reader: &mut Reader, _: i16) -> Result<Self, Fault> {
        Ok(Self(Vec::from_iter(reader.nullable_blob()?)))
    }

    fn write(&self, writer: &mut Writer, _: i16) {
        writer.count(self.0.iter().map(Bytes::len).sum());
        self.0.iter().for_each(|piece| writer.shared(piece));
    }
}
