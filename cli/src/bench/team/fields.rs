//! Fields that have another type in JSON, as modules for `#[serde(with)]`.

use std::convert::Infallible;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::bench::outcome::Outcome;
use crate::bench::plan::Plan;

/// Defines a module that writes the first type as the second one, with functions for both ways.
macro_rules! written_as {
    ($name:ident: $own:ty => $json:ty, $write:expr, $read:expr) => {
        pub(in crate::bench) mod $name {
            use super::*;

            pub(in crate::bench) fn serialize<S: Serializer>(
                own: &$own,
                to: S,
            ) -> Result<S::Ok, S::Error> {
                <$json>::serialize(&$write(own), to)
            }

            pub(in crate::bench) fn deserialize<'a, D: Deserializer<'a>>(
                from: D,
            ) -> Result<$own, D::Error> {
                $read(&<$json>::deserialize(from)?).map_err(serde::de::Error::custom)
            }
        }
    };
}

written_as!(micros: Duration => u64,
    |time: &Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX),
    |us: &u64| Ok::<_, Infallible>(Duration::from_micros(*us)));
written_as!(bytes: Vec<u8> => String, |bytes| STANDARD.encode(bytes), |text| STANDARD.decode(text));
// Many JSON parsers cannot represent 64-bit integers exactly.
written_as!(digits: u64 => String, u64::to_string, str::parse);
written_as!(words: Plan => Vec<String>, Plan::words, Plan::from_arguments);
written_as!(document: Box<Outcome> => Value,
    Outcome::to_json,
    |value| Outcome::from_json(value).map(Box::new));
