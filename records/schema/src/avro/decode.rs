//! Decodes values. Text and bytes are slices of the record.

use bytes::Bytes;

use super::{AvroType, TimestampUnit, real_branches};
use crate::json_text::JsonText;
use crate::scalar;
use crate::value::{VALUES_MAX, Value};

/// Decodes one value, which must take up all the bytes.
pub(super) fn decode(kind: &AvroType, bytes: Bytes) -> Result<Value, String> {
    Input::read_all(bytes, |input| input.take(kind))
}

/// Like [`decode`], but writes JSON instead of building a tree.
pub(super) fn write_json(kind: &AvroType, bytes: Bytes, out: &mut JsonText) -> Result<(), String> {
    Input::read_all(bytes, |input| input.write(kind, out))
}

struct Input {
    bytes: Bytes,
    /// Number of values that may still be decoded. Nulls take no bytes, so a few bytes could stand
    /// for any number of them.
    left: usize,
}

impl Input {
    fn read_all<T>(
        bytes: Bytes,
        read: impl FnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<T, String> {
        let left = VALUES_MAX;
        let mut input = Self { bytes, left };
        let value = read(&mut input)?;
        match input.bytes.len() {
            0 => Ok(value),
            left => Err(format!("{left} bytes are left over")),
        }
    }

    fn count_value(&mut self) -> Result<(), String> {
        self.left = self
            .left
            .checked_sub(1)
            .ok_or("it comes to too many values")?;
        Ok(())
    }

    fn write(&mut self, kind: &AvroType, out: &mut JsonText) -> Result<(), String> {
        match kind {
            AvroType::Array(element) => out.array(|out| {
                self.take_blocks(|input| input.write(element, out))
                    .map(drop)
            })?,
            AvroType::Map(value) => out.object(|out| {
                let entries = self.take_blocks(|input| {
                    out.name(&input.take_sized()?)?;
                    input.write(value, out)
                });
                entries.map(drop)
            })?,
            AvroType::Record(fields) => out.object(|out| {
                fields.iter().try_for_each(|(name, field)| {
                    out.name(name.as_bytes())?;
                    self.write(field, out)
                })
            })?,
            AvroType::Union(branches) => {
                let branch = self.take_branch(branches)?;
                self.write(branch, out)?;
            }
            scalar => return out.value(&self.take(scalar)?, &scalar.kind()),
        }
        self.count_value()
    }

    fn take(&mut self, kind: &AvroType) -> Result<Value, String> {
        self.count_value()?;
        Ok(match kind {
            AvroType::Null => Value::Null,
            AvroType::Boolean => Value::Boolean(self.take_byte()? != 0),
            AvroType::Int => Value::Int(self.take_int()?),
            AvroType::Long => Value::BigInt(self.take_long()?),
            AvroType::Float => Value::Float(f32::from_le_bytes(self.take_array()?)),
            AvroType::Double => Value::Double(f64::from_le_bytes(self.take_array()?)),
            AvroType::Bytes => Value::Bytes(self.take_sized()?),
            AvroType::Text => scalar::text(self.take_sized()?)?,
            AvroType::Fixed(size) => Value::Bytes(self.take_bytes(*size)?),
            AvroType::Uuid => scalar::uuid(self.take_array()?),
            AvroType::Enum(symbols) => {
                let symbol = usize::try_from(self.take_int()?)
                    .ok()
                    .and_then(|it| symbols.get(it));
                Value::Bytes(symbol.ok_or("an enum has no such symbol")?.clone())
            }
            AvroType::Decimal {
                precision, size, ..
            } => {
                let digits = match size {
                    Some(size) => self.take_bytes(*size)?,
                    None => self.take_sized()?,
                };
                scalar::decimal(&digits, *precision)?
            }
            AvroType::Date => scalar::date(self.take_int()?)?,
            AvroType::TimeMillis => Value::BigInt(i64::from(self.take_int()?) * 1000),
            AvroType::Timestamp(unit) => take_timestamp(*unit, self.take_long()?)?,
            AvroType::Array(element) => Value::List(self.take_blocks(|input| input.take(element))?),
            AvroType::Map(value) => Value::List(self.take_blocks(|input| {
                let key = scalar::text(input.take_sized()?)?;
                Ok(Value::Struct(vec![key, input.take(value)?]))
            })?),
            AvroType::Record(fields) if fields.is_empty() => Value::Boolean(true),
            AvroType::Record(fields) => {
                let fields = fields.iter().map(|(_, field)| self.take(field));
                Value::Struct(fields.collect::<Result<_, _>>()?)
            }
            AvroType::Union(branches) => self.take_union(branches)?,
        })
    }

    /// Decodes the value of a union: the value itself if there is only one branch besides null,
    /// otherwise a struct in which only the field of the chosen branch is not null.
    fn take_union(&mut self, branches: &[(String, AvroType)]) -> Result<Value, String> {
        let kind = self.take_branch(branches)?;
        let value = self.take(kind)?;
        let real = real_branches(branches);
        if real.len() < 2 || *kind == AvroType::Null {
            return Ok(value);
        }
        let is_this = |other: &&(String, AvroType)| std::ptr::eq(&other.1, kind);
        let place = real
            .iter()
            .position(is_this)
            .expect("the branch is not null");
        let mut fields = vec![Value::Null; real.len()];
        fields[place] = value;
        Ok(Value::Struct(fields))
    }

    fn take_branch<'a>(
        &mut self,
        branches: &'a [(String, AvroType)],
    ) -> Result<&'a AvroType, String> {
        let branch = usize::try_from(self.take_long()?).ok();
        let (_, kind) = branch
            .and_then(|it| branches.get(it))
            .ok_or("a union has no such branch")?;
        Ok(kind)
    }

    /// Decodes blocks of elements. Each block starts with its number of elements; a block of 0 ends
    /// the list.
    fn take_blocks<T>(
        &mut self,
        mut take: impl FnMut(&mut Self) -> Result<T, String>,
    ) -> Result<Vec<T>, String> {
        let mut values = Vec::new();
        loop {
            let count = self.take_long()?;
            if count < 0 {
                // The size of the block follows, for readers that skip it.
                self.take_long()?;
            }
            if count == 0 {
                return Ok(values);
            }
            for _ in 0..count.unsigned_abs() {
                values.push(take(self)?);
            }
        }
    }

    fn take_long(&mut self) -> Result<i64, String> {
        let mut bits = 0_u64;
        for shift in (0..70).step_by(7) {
            let byte = self.take_byte()?;
            bits |= u64::from(byte & 0x7f).checked_shl(shift).unwrap_or(0);
            if byte < 0x80 {
                return Ok((bits >> 1) as i64 ^ -((bits & 1) as i64));
            }
        }
        Err("a number has more than 64 bits".to_owned())
    }

    fn take_int(&mut self) -> Result<i32, String> {
        let long = self.take_long()?;
        long.try_into()
            .map_err(|_| "a number has more than 32 bits".to_owned())
    }

    fn take_byte(&mut self) -> Result<u8, String> {
        let [byte] = self.take_array()?;
        Ok(byte)
    }

    fn take_array<const N: usize>(&mut self) -> Result<[u8; N], String> {
        let bytes = self.take_bytes(N)?;
        Ok(*bytes.first_chunk().expect("N bytes were taken"))
    }

    fn take_sized(&mut self) -> Result<Bytes, String> {
        let size = self.take_long()?;
        self.take_bytes(size.try_into().map_err(|_| "a size is negative")?)
    }

    fn take_bytes(&mut self, size: usize) -> Result<Bytes, String> {
        match size <= self.bytes.len() {
            true => Ok(self.bytes.split_to(size)),
            false => Err("the value is cut short".to_owned()),
        }
    }
}

fn take_timestamp(unit: TimestampUnit, time: i64) -> Result<Value, String> {
    let micros = match unit {
        TimestampUnit::Millis => time.checked_mul(1000),
        TimestampUnit::Micros => Some(time),
        TimestampUnit::Nanos => Some(time.div_euclid(1000)),
    };
    scalar::timestamp(micros)
}
