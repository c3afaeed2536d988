//! JSON whose numbers keep their digits. `serde_json::Value` would round a decimal to a `double`.

use std::any::type_name;
use std::collections::BTreeMap;
use std::str::FromStr;

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};
use serde_json::value::RawValue;

use crate::mismatch::Mismatch;

/// The depth of nested arrays and objects. It also limits the recursion of the code that walks them.
pub(crate) const DEPTH_MAX: usize = 200;

/// A JSON value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Json {
    Null,
    Boolean(bool),
    Number(String),
    Text(String),
    Array(Vec<Json>),
    Object(Members),
}

pub(crate) type Members = BTreeMap<String, Json>;

impl Json {
    pub(crate) fn parse(text: &str) -> Result<Self, Mismatch> {
        Self::of_raw(serde_json::from_str(text).map_err(Mismatch::syntax)?, 0)
    }

    fn of_raw(raw: &RawValue, depth: usize) -> Result<Self, Mismatch> {
        if depth > DEPTH_MAX {
            return Err(Mismatch::new(format!(
                "the JSON is nested too deeply max={DEPTH_MAX}"
            )));
        }
        let text = raw.get();
        let child = |raw| Self::of_raw(raw, depth + 1);
        Ok(match text.as_bytes()[0] {
            b'n' => Self::Null,
            b't' | b'f' => Self::Boolean(text == "true"),
            b'"' => Self::Text(serde_json::from_str(text).map_err(Mismatch::syntax)?),
            b'[' => {
                let elements: Vec<&RawValue> =
                    serde_json::from_str(text).map_err(Mismatch::syntax)?;
                Self::Array(elements.into_iter().map(child).collect::<Result<_, _>>()?)
            }
            b'{' => {
                let members: BTreeMap<String, &RawValue> =
                    serde_json::from_str(text).map_err(Mismatch::syntax)?;
                let members = members
                    .into_iter()
                    .map(|(name, raw)| Ok((name, child(raw)?)));
                Self::Object(members.collect::<Result<_, Mismatch>>()?)
            }
            _ => Self::Number(text.to_owned()),
        })
    }

    /// A member of an object, or null.
    pub(crate) fn member(&self, name: &str) -> &Self {
        match self {
            Self::Object(members) => members.get(name).unwrap_or(&Self::Null),
            _ => &Self::Null,
        }
    }

    /// The error for a value that is not `wanted`.
    pub(crate) fn expected(&self, wanted: &str) -> Mismatch {
        let found = match self {
            Self::Null => "null".to_owned(),
            Self::Boolean(boolean) => boolean.to_string(),
            Self::Number(number) => number.clone(),
            Self::Text(text) => format!("{text:?}"),
            Self::Array(_) => "an array".to_owned(),
            Self::Object(_) => "an object".to_owned(),
        };
        Mismatch::new(format!("expected {wanted}, found {found}"))
    }

    pub(crate) fn boolean(&self) -> Result<bool, Mismatch> {
        match self {
            Self::Boolean(boolean) => Ok(*boolean),
            _ => Err(self.expected("true or false")),
        }
    }

    pub(crate) fn text(&self) -> Result<&str, Mismatch> {
        match self {
            Self::Text(text) => Ok(text),
            _ => Err(self.expected("a string")),
        }
    }

    pub(crate) fn elements(&self) -> Result<&[Self], Mismatch> {
        match self {
            Self::Array(elements) => Ok(elements),
            _ => Err(self.expected("an array")),
        }
    }

    pub(crate) fn members(&self) -> Result<&Members, Mismatch> {
        match self {
            Self::Object(members) => Ok(members),
            _ => Err(self.expected("an object")),
        }
    }

    /// The text of a number. Many programs quote numbers, so that JavaScript does not round them.
    pub(crate) fn numeral(&self) -> Option<&str> {
        match self {
            Self::Number(text) | Self::Text(text) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn integer<T: FromStr>(&self) -> Result<T, Mismatch> {
        self.numeral()
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| {
                let sign = if type_name::<T>().starts_with('u') {
                    "an unsigned"
                } else {
                    "an"
                };
                self.expected(&format!("{sign} integer of {} bits", size_of::<T>() * 8))
            })
    }

    /// Also takes `"NaN"`, `"inf"` and `"Infinity"`, but no digits that would become infinite.
    pub(crate) fn float<T: FromStr + Into<f64> + Copy>(&self) -> Result<T, Mismatch> {
        let text = self.numeral().unwrap_or_default();
        let number: T = text.parse().map_err(|_| self.expected("a number"))?;
        if number.into().is_infinite() && text.bytes().any(|byte| byte.is_ascii_digit()) {
            return Err(self.expected(&format!("a number that fits {} bits", size_of::<T>() * 8)));
        }
        Ok(number)
    }

    pub(crate) fn base64(&self) -> Result<Vec<u8>, Mismatch> {
        let expected = || self.expected("bytes in base 64");
        let text = self.text().map_err(|_| expected())?.trim_end_matches('=');
        let bytes = BASE64_STANDARD_NO_PAD
            .decode(text)
            .or_else(|_| BASE64_URL_SAFE_NO_PAD.decode(text));
        bytes.map_err(|_| expected())
    }
}
