//! The values of a stored column, in any of Parquet's types.

use std::ops::Range;

use parquet::basic::Type as PhysicalType;
use parquet::column::reader::ColumnReader;
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, FixedLenByteArray, Int96};
use parquet::errors::Result;
use parquet::file::writer::SerializedColumnWriter;

use super::parquet_error;
use crate::format::value;

/// Values that are not null.
pub(super) enum Values {
    Boolean(Vec<bool>),
    Int(Vec<i32>),
    Long(Vec<i64>),
    Float(Vec<f32>),
    Double(Vec<f64>),
    Bytes(Vec<ByteArray>),
    Fixed(Vec<FixedLenByteArray>),
    /// The timestamps of Hive and Firehose.
    Int96(Vec<Int96>),
}

/// The values and levels of one stored column, for whole rows.
pub(crate) struct Cells {
    pub(super) values: Values,
    pub(super) definitions: Vec<i16>,
    /// May be empty if the column is in no list.
    pub(super) repetitions: Vec<i16>,
}

impl Cells {
    /// One row of an optional column of text, at the top of a table.
    pub(crate) fn of_text(text: Option<String>) -> Self {
        Self {
            definitions: vec![text.is_some().into()],
            repetitions: Vec::new(),
            values: Values::Bytes(
                text.into_iter()
                    .map(|text| text.into_bytes().into())
                    .collect(),
            ),
        }
    }

    /// About the memory that they use.
    pub(crate) fn size_bytes(&self) -> usize {
        /// Its levels, and the value or the reference to it.
        const ENTRY_BYTES: usize = 40;
        let bytes = match &self.values {
            Values::Bytes(values) => values.iter().map(ByteArray::len).sum(),
            _ => 0,
        };
        size_of::<Self>() + ENTRY_BYTES * self.definitions.len() + bytes
    }

    pub(super) fn write(&self, column: &mut ColumnOutput<'_>) -> Result<()> {
        self.values
            .write(column, &self.definitions, &self.repetitions)
    }

    /// Copies the cells of each row. `with_value` is the definition level of a value that is not null.
    pub(super) fn rows(&self, with_value: i16) -> impl Iterator<Item = Self> {
        let repetition = |at: usize| self.repetitions.get(at).copied().unwrap_or(0);
        let count = self.definitions.len();
        let mut first_value = 0;
        (0..count)
            .filter(move |at| repetition(*at) == 0)
            .map(move |start| {
                let end = (start + 1..count)
                    .find(|at| repetition(*at) == 0)
                    .unwrap_or(count);
                let definitions = self.definitions[start..end].to_vec();
                let values = first_value
                    ..first_value
                        + definitions
                            .iter()
                            .filter(|level| **level >= with_value)
                            .count();
                first_value = values.end;
                Self {
                    values: self.values.copy(values),
                    definitions,
                    repetitions: (start..end).map(repetition).collect(),
                }
            })
    }
}

/// A column of a new file.
pub(super) struct ColumnOutput<'a> {
    writer: SerializedColumnWriter<'a>,
    pub(super) has_nans: bool,
}

impl<'a> ColumnOutput<'a> {
    pub(super) fn new(writer: SerializedColumnWriter<'a>) -> Self {
        Self {
            writer,
            has_nans: false,
        }
    }

    pub(super) fn close(self) -> Result<()> {
        self.writer.close()
    }
}

/// Evaluates `$body` if the values and a reader or writer have the same type.
macro_rules! with_same_type {
    ($values:expr, $column:expr, $of:ident { $($kind:ident $variant:ident),* }, |$list:ident, $typed:ident| $body:expr) => {
        match ($values, $column) {
            $((Values::$kind($list), $of::$variant($typed)) => $body,)*
            _ => Err(parquet_error("a column has another type than in the table")),
        }
    };
}

impl Values {
    pub(super) fn of(physical: PhysicalType) -> Self {
        match physical {
            PhysicalType::BOOLEAN => Self::Boolean(Vec::new()),
            PhysicalType::INT32 => Self::Int(Vec::new()),
            PhysicalType::INT64 => Self::Long(Vec::new()),
            PhysicalType::FLOAT => Self::Float(Vec::new()),
            PhysicalType::DOUBLE => Self::Double(Vec::new()),
            PhysicalType::BYTE_ARRAY => Self::Bytes(Vec::new()),
            PhysicalType::FIXED_LEN_BYTE_ARRAY => Self::Fixed(Vec::new()),
            PhysicalType::INT96 => Self::Int96(Vec::new()),
        }
    }

    /// A partition value, repeated for each of `rows` rows.
    pub(super) fn repeated(physical: PhysicalType, value: &[u8], rows: usize) -> Result<Self> {
        let wrong_type = || parquet_error("a partition has another type than its column");
        let number = || value::number(value).ok_or_else(wrong_type);
        let float = || value::float(value).ok_or_else(wrong_type);
        Ok(match physical {
            PhysicalType::BOOLEAN => Self::Boolean(vec![number()? != 0; rows]),
            PhysicalType::INT32 => Self::Int(vec![number()? as i32; rows]),
            PhysicalType::INT64 => Self::Long(vec![number()?; rows]),
            PhysicalType::FLOAT => Self::Float(vec![float()? as f32; rows]),
            PhysicalType::DOUBLE => Self::Double(vec![float()?; rows]),
            PhysicalType::BYTE_ARRAY => Self::Bytes(vec![value.into(); rows]),
            PhysicalType::FIXED_LEN_BYTE_ARRAY => Self::Fixed(vec![value.to_vec().into(); rows]),
            PhysicalType::INT96 => return Err(wrong_type()),
        })
    }

    /// Adds the values and levels of up to `rows` rows. Returns the number of rows.
    pub(super) fn read(
        &mut self,
        reader: &mut ColumnReader,
        rows: usize,
        definitions: &mut Vec<i16>,
        repetitions: &mut Vec<i16>,
    ) -> Result<usize> {
        let (rows, ..) = with_same_type!(
            self,
            reader,
            ColumnReader {
                Boolean BoolColumnReader, Int Int32ColumnReader, Long Int64ColumnReader,
                Float FloatColumnReader, Double DoubleColumnReader, Bytes ByteArrayColumnReader,
                Fixed FixedLenByteArrayColumnReader, Int96 Int96ColumnReader
            },
            |values, reader| reader.read_records(rows, Some(definitions), Some(repetitions), values)
        )?;
        Ok(rows)
    }

    /// Writes the values. A column ignores levels that it does not store.
    pub(super) fn write(
        &self,
        column: &mut ColumnOutput<'_>,
        definitions: &[i16],
        repetitions: &[i16],
    ) -> Result<()> {
        if definitions.is_empty() {
            return Ok(());
        }
        column.has_nans |= match self {
            Self::Float(values) => values.iter().any(|value| value.is_nan()),
            Self::Double(values) => values.iter().any(|value| value.is_nan()),
            _ => false,
        };
        let repetitions = Some(repetitions).filter(|levels| !levels.is_empty());
        with_same_type!(
            self,
            column.writer.untyped(),
            ColumnWriter {
                Boolean BoolColumnWriter, Int Int32ColumnWriter, Long Int64ColumnWriter,
                Float FloatColumnWriter, Double DoubleColumnWriter, Bytes ByteArrayColumnWriter,
                Fixed FixedLenByteArrayColumnWriter, Int96 Int96ColumnWriter
            },
            |values, writer| writer.write_batch(values, Some(definitions), repetitions).map(drop)
        )
    }

    /// Copies some values. The copies do not keep the pages of their file in memory.
    fn copy(&self, range: Range<usize>) -> Self {
        match self {
            Self::Boolean(values) => Self::Boolean(values[range].to_vec()),
            Self::Int(values) => Self::Int(values[range].to_vec()),
            Self::Long(values) => Self::Long(values[range].to_vec()),
            Self::Float(values) => Self::Float(values[range].to_vec()),
            Self::Double(values) => Self::Double(values[range].to_vec()),
            Self::Bytes(values) => Self::Bytes(
                values[range]
                    .iter()
                    .map(|value| value.data().to_vec().into())
                    .collect(),
            ),
            Self::Fixed(values) => Self::Fixed(
                values[range]
                    .iter()
                    .map(|value| value.data().to_vec().into())
                    .collect(),
            ),
            Self::Int96(values) => Self::Int96(values[range].to_vec()),
        }
    }

    /// Removes the values whose flag is `false`.
    pub(super) fn kept(mut self, flags: &[bool]) -> Self {
        fn keep<T>(values: &mut Vec<T>, flags: &[bool]) {
            let mut flags = flags.iter();
            values.retain(|_| flags.next() == Some(&true));
        }
        match &mut self {
            Self::Boolean(values) => keep(values, flags),
            Self::Int(values) => keep(values, flags),
            Self::Long(values) => keep(values, flags),
            Self::Float(values) => keep(values, flags),
            Self::Double(values) => keep(values, flags),
            Self::Bytes(values) => keep(values, flags),
            Self::Fixed(values) => keep(values, flags),
            Self::Int96(values) => keep(values, flags),
        }
        self
    }

    /// Converts the values to a wider type. Other engines store short decimals as numbers.
    pub(super) fn widened(self, physical: PhysicalType, length: i32) -> Result<Self> {
        fn convert<T, U>(values: Vec<T>, convert: impl Fn(T) -> U) -> Vec<U> {
            values.into_iter().map(convert).collect()
        }
        use PhysicalType::{DOUBLE, FIXED_LEN_BYTE_ARRAY as FIXED, INT64};
        let length = length as usize;
        let extend = |digits: &[u8]| {
            let sign = if digits.first().is_some_and(|first| *first >= 0x80) {
                0xff
            } else {
                0
            };
            let mut extended = vec![sign; length.saturating_sub(digits.len())];
            extended.extend(digits);
            FixedLenByteArray::from(extended)
        };
        let widened = match (self, physical) {
            (Self::Int(values), INT64) => Self::Long(convert(values, i64::from)),
            (Self::Float(values), DOUBLE) => Self::Double(convert(values, f64::from)),
            (Self::Int(values), FIXED) => {
                Self::Fixed(convert(values, |number| extend(&number.to_be_bytes())))
            }
            (Self::Long(values), FIXED) => {
                Self::Fixed(convert(values, |number| extend(&number.to_be_bytes())))
            }
            (Self::Fixed(values), FIXED) if values.iter().any(|value| value.len() < length) => {
                Self::Fixed(convert(values, |bytes| extend(bytes.data())))
            }
            (same, _) => same,
        };
        match &widened {
            Self::Fixed(values) if values.iter().any(|value| value.len() != length) => {
                Err(parquet_error("a value is longer than its column"))
            }
            _ => Ok(widened),
        }
    }
}
