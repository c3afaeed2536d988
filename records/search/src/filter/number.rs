//! Compares decimal numbers by their digits. A float would confuse ids above 2^53.

use std::cmp::Ordering;

/// A number as in JSON, except that it may have leading zeros, as keys often do.
#[derive(Clone, Copy, Debug)]
pub(super) struct Number<'a> {
    is_negative: bool,
    whole: &'a [u8],
    fraction: &'a [u8],
    exponent: i64,
}

impl<'a> Number<'a> {
    pub(super) fn parse(text: &'a [u8]) -> Option<Self> {
        let unsigned = text.strip_prefix(b"-");
        let (whole, rest) = split_digits(unsigned.unwrap_or(text))?;
        let (fraction, rest) = match rest {
            [b'.', rest @ ..] => split_digits(rest)?,
            _ => (&[][..], rest),
        };
        let exponent = match rest {
            [] => 0,
            [b'e' | b'E', exponent @ ..] => std::str::from_utf8(exponent).ok()?.parse().ok()?,
            _ => return None,
        };
        Some(Self {
            is_negative: unsigned.is_some(),
            whole,
            fraction,
            exponent,
        })
    }

    pub(super) fn compare(&self, other: &Self) -> Ordering {
        let size = || {
            let magnitudes = self.magnitude().cmp(&other.magnitude());
            magnitudes.then_with(|| self.compare_digits(other))
        };
        match (self.sign(), other.sign()) {
            (1, 1) => size(),
            (-1, -1) => size().reverse(),
            (own, others) => own.cmp(&others),
        }
    }

    fn sign(&self) -> i8 {
        match (self.digits().next(), self.is_negative) {
            (None, _) => 0,
            (Some(_), true) => -1,
            (Some(_), false) => 1,
        }
    }

    /// The digits from the first one that is not zero.
    fn digits(&self) -> impl Iterator<Item = u8> {
        let all = self.whole.iter().chain(self.fraction).copied();
        all.skip_while(|digit| *digit == b'0')
    }

    /// The position of the first of the [`digits`](Self::digits): 1 for 5, 2 for 50, 0 for 0.5.
    fn magnitude(&self) -> i128 {
        self.digits().count() as i128 - self.fraction.len() as i128 + i128::from(self.exponent)
    }

    fn compare_digits(&self, other: &Self) -> Ordering {
        let length = self.digits().count().max(other.digits().count());
        let zeros = || std::iter::repeat(b'0');
        let own = self.digits().chain(zeros()).take(length);
        own.cmp(other.digits().chain(zeros()).take(length))
    }
}

/// Splits off at least one digit.
fn split_digits(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    (length > 0).then(|| text.split_at(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_ordered_exactly() {
        let ascending: [&[&str]; 9] = [
            &["-1e400"],
            &["-9007199254740993"],
            &["-9007199254740992"],
            &["-0.5", "-5e-1"],
            &["0", "-0", "0.00", "0e9"],
            &["0.05"],
            &["0.1", "0.10"],
            &["0.10000000000000000001"],
            &["120", "0120", "1.2E+2", "12000e-2"],
        ];
        let ranked = ascending.iter().enumerate();
        let ranked = ranked.flat_map(|(rank, equal)| equal.iter().map(move |text| (rank, text)));
        let number = |text: &'static str| Number::parse(text.as_bytes()).expect(text);
        for (rank, text) in ranked.clone() {
            for (other_rank, other) in ranked.clone() {
                let order = number(text).compare(&number(other));
                assert_eq!(order, rank.cmp(&other_rank), "{text} {other}");
            }
        }
    }

    #[test]
    fn other_text_is_no_number() {
        for text in [
            "", "-", "+1", " 1", "1 ", "1.", ".5", "1e", "1e1.5", "0x1", "NaN",
        ] {
            assert!(Number::parse(text.as_bytes()).is_none(), "{text}");
        }
    }
}
