//! The conversion of values from their schema to the columns of the table.

use klamm_decoding::Value;

/// The conversion of a value that is not null.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Conversion {
    Same,
    /// An `Int` in a column that was widened to `BigInt`.
    BigInt,
    /// A `Float` in a column of type `Double`.
    Double,
    /// The index of each field among `width` columns. The other columns are null.
    Struct {
        places: Vec<(usize, Conversion)>,
        width: usize,
    },
    Elements(Box<Conversion>),
    /// Conversion of a map's values.
    Entries(Box<Conversion>),
}

impl Conversion {
    /// The conversion of a list, from that of its elements.
    pub(super) fn of_elements(self) -> Self {
        match self {
            Self::Same => Self::Same,
            conversion => Self::Elements(Box::new(conversion)),
        }
    }

    /// The conversion of a map, from that of its values.
    pub(super) fn of_entries(self) -> Self {
        match self {
            Self::Same => Self::Same,
            conversion => Self::Entries(Box::new(conversion)),
        }
    }

    /// The conversion of a struct whose fields keep their positions.
    pub(super) fn of_fields(conversions: Vec<Self>) -> Self {
        match conversions
            .iter()
            .all(|conversion| *conversion == Self::Same)
        {
            true => Self::Same,
            false => Self::Struct {
                width: conversions.len(),
                places: conversions.into_iter().enumerate().collect(),
            },
        }
    }

    /// The index of the column that gets a field of a struct.
    pub(crate) fn place_of(&self, field: usize) -> usize {
        match self {
            Self::Struct { places, .. } => places[field].0,
            _ => field,
        }
    }

    /// Converts a value for its column.
    pub(crate) fn apply(&self, value: Value) -> Value {
        match (self, value) {
            (_, Value::Null) => Value::Null,
            (Self::Same, value) => value,
            (Self::BigInt, Value::Int(value)) => Value::BigInt(value.into()),
            (Self::Double, Value::Float(value)) => Value::Double(value.into()),
            (Self::Struct { places, width }, Value::Struct(fields)) => {
                Value::Struct(place(places, *width, fields))
            }
            (Self::Elements(conversion), Value::List(values)) => Value::List(
                values
                    .into_iter()
                    .map(|value| conversion.apply(value))
                    .collect(),
            ),
            (Self::Entries(conversion), Value::List(entries)) => Value::List(
                entries
                    .into_iter()
                    .map(|entry| conversion.apply_to_entry(entry))
                    .collect(),
            ),
            (conversion, value) => panic!("{value:?} is not what {conversion:?} was made for"),
        }
    }

    fn apply_to_entry(&self, entry: Value) -> Value {
        match entry {
            Value::Struct(mut fields) => {
                let value = fields.pop().expect("an entry has a key and a value");
                fields.push(self.apply(value));
                Value::Struct(fields)
            }
            other => panic!("{other:?} is not the entry of a map"),
        }
    }
}

fn place(places: &[(usize, Conversion)], width: usize, fields: Vec<Value>) -> Vec<Value> {
    let mut row = vec![Value::Null; width];
    for ((place, conversion), field) in places.iter().zip(fields) {
        row[*place] = conversion.apply(field);
    }
    row
}
