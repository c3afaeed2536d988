//! Single values, as bounds and partitions have them. Source: "Iceberg Table Spec", appendix D.
//!
//! A value is kept as its bytes. Numbers are little-endian, except decimals. A column that was widened has values
//! of both sizes.

use std::cmp::Ordering;

use super::schema::decimal;

/// A type without parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueType {
    Boolean,
    Int,
    Date,
    Long,
    Time,
    Timestamp { is_utc: bool },
    Float,
    Double,
    Decimal { precision: i32, scale: i32 },
    Text,
    Binary,
    Uuid,
    Fixed(usize),
}

impl ValueType {
    /// Parses Iceberg's name of a type.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        if let Some((precision, scale)) = decimal(name) {
            return (1..=38)
                .contains(&precision)
                .then_some(Self::Decimal { precision, scale });
        }
        Some(match name {
            "boolean" => Self::Boolean,
            "int" => Self::Int,
            "date" => Self::Date,
            "long" => Self::Long,
            "time" => Self::Time,
            "timestamp" => Self::Timestamp { is_utc: false },
            "timestamptz" => Self::Timestamp { is_utc: true },
            "float" => Self::Float,
            "double" => Self::Double,
            "string" => Self::Text,
            "binary" => Self::Binary,
            "uuid" => Self::Uuid,
            _ => Self::Fixed(
                name.strip_prefix("fixed[")?
                    .strip_suffix(']')?
                    .parse()
                    .ok()?,
            ),
        })
    }

    /// The value for a boolean, a whole number or a time.
    pub(crate) fn of_number(self, number: i64) -> Vec<u8> {
        let size = match self {
            Self::Boolean => 1,
            Self::Int | Self::Date => 4,
            _ => 8,
        };
        number.to_le_bytes()[..size].to_vec()
    }

    /// A value in the size of this type, although it may be from before its column was widened.
    pub(crate) fn normalized(self, value: &[u8]) -> Vec<u8> {
        let converted = match self {
            Self::Long => number(value).map(|number| self.of_number(number)),
            Self::Double => float(value).map(|number| number.to_le_bytes().to_vec()),
            Self::Decimal { .. } => Some(of_unscaled(unscaled(value))),
            _ => None,
        };
        converted.unwrap_or_else(|| value.to_vec())
    }

    pub(crate) fn compare(self, left: &[u8], right: &[u8]) -> Ordering {
        match self {
            Self::Boolean
            | Self::Int
            | Self::Date
            | Self::Long
            | Self::Time
            | Self::Timestamp { .. } => number(left).cmp(&number(right)),
            Self::Float | Self::Double => float(left)
                .unwrap_or_default()
                .total_cmp(&float(right).unwrap_or_default()),
            Self::Decimal { .. } => unscaled(left).cmp(&unscaled(right)),
            Self::Text | Self::Binary | Self::Uuid | Self::Fixed(_) => left.cmp(right),
        }
    }

    pub(crate) fn is_float(self) -> bool {
        matches!(self, Self::Float | Self::Double)
    }
}

/// Reads a boolean, a whole number or a time.
pub(crate) fn number(value: &[u8]) -> Option<i64> {
    match *value {
        [byte] => Some(byte.into()),
        [a, b, c, d] => Some(i32::from_le_bytes([a, b, c, d]).into()),
        _ => value.try_into().ok().map(i64::from_le_bytes),
    }
}

pub(crate) fn float(value: &[u8]) -> Option<f64> {
    match *value {
        [a, b, c, d] => Some(f32::from_le_bytes([a, b, c, d]).into()),
        _ => value.try_into().ok().map(f64::from_le_bytes),
    }
}

/// The digits of a decimal, which is a big-endian number in two's complement.
pub(crate) fn unscaled(value: &[u8]) -> i128 {
    let sign = if value.first() >= Some(&0x80) { -1 } else { 0 };
    value
        .iter()
        .fold(sign, |digits, byte| digits << 8 | i128::from(*byte))
}

/// A decimal in as few bytes as possible.
pub(crate) fn of_unscaled(digits: i128) -> Vec<u8> {
    let sign_bits = digits.leading_zeros().max(digits.leading_ones()) as usize;
    digits.to_be_bytes()[(sign_bits - 1) / 8..].to_vec()
}

#[test]
fn decimals_have_as_few_bytes_as_their_sign_allows() {
    let check = |digits, bytes: &[u8]| {
        assert_eq!(of_unscaled(digits), bytes);
        assert_eq!(unscaled(bytes), digits);
    };
    check(0, &[0]);
    check(127, &[127]);
    check(128, &[0, 128]);
    check(-1, &[255]);
    check(-128, &[128]);
    check(-129, &[255, 127]);
}
