//! Exact decimal numbers.

use num_bigint::BigInt;

use crate::json::Json;
use crate::mismatch::Mismatch;

/// More than any decoded value has. The time for the conversion grows with the square of the digits.
const DIGITS_MAX: usize = 2_000;

/// The number `unscaled × 10^-scale`.
pub(crate) struct Decimal {
    pub(crate) unscaled: BigInt,
    pub(crate) scale: i32,
}

impl Decimal {
    pub(crate) fn of(json: &Json) -> Result<Self, Mismatch> {
        json.numeral()
            .and_then(Self::parse)
            .ok_or_else(|| json.expected("a decimal number"))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let mut digits = whole
            .strip_prefix('-')
            .unwrap_or(whole)
            .bytes()
            .chain(fraction.bytes());
        if mantissa.len() > DIGITS_MAX || !digits.all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        Some(Self {
            unscaled: format!("{whole}{fraction}").parse().ok()?,
            scale: (fraction.len() as i64)
                .checked_sub(exponent.parse().ok()?)?
                .try_into()
                .ok()?,
        })
    }

    /// The same number with another scale; `None` if it would lose digits, or get too many.
    pub(crate) fn with_scale(self, scale: i32) -> Option<Self> {
        let shift = scale.abs_diff(self.scale);
        if shift as usize > DIGITS_MAX {
            return None;
        }
        let factor = BigInt::from(10).pow(shift);
        let unscaled = if scale >= self.scale {
            self.unscaled * factor
        } else if &self.unscaled % &factor == BigInt::ZERO {
            self.unscaled / factor
        } else {
            return None;
        };
        Some(Self { unscaled, scale })
    }

    pub(crate) fn divides(&self, number: Self) -> bool {
        self.unscaled != BigInt::ZERO
            && number
                .with_scale(self.scale)
                .is_some_and(|number| number.unscaled % &self.unscaled == BigInt::ZERO)
    }

    pub(crate) fn precision(&self) -> usize {
        self.unscaled.magnitude().to_string().len()
    }

    /// The unscaled number, big-endian in two's complement.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        self.unscaled.to_signed_bytes_be()
    }
}
