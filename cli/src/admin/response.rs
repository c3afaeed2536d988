//! A response of a broker: its fields for the commands, and its JSON for `--output json`.

use std::borrow::Borrow;
use std::ops::Deref;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::error::CliError;

/// A response, or a part of one. It dereferences to the fields that this version knows.
#[derive(Debug, Default)]
pub(crate) struct BrokerResponse<T> {
    /// Exactly what the broker has sent, including the fields of later versions.
    pub(crate) json: Value,
    fields: T,
}

impl<T: DeserializeOwned> BrokerResponse<T> {
    pub(crate) fn from_json(json: Value) -> Result<Self, CliError> {
        let fields =
            T::deserialize(&json).map_err(|error| not_a_broker("not understood", &error))?;
        Ok(Self { json, fields })
    }

    pub(crate) fn parse(text: &str) -> Result<Self, CliError> {
        Self::from_json(parse(text)?)
    }
}

/// Parses a broker's answer as JSON.
pub(crate) fn parse(text: &str) -> Result<Value, CliError> {
    serde_json::from_str(text).map_err(|error| not_a_broker("not JSON", &error))
}

fn not_a_broker(fault: &str, error: &serde_json::Error) -> CliError {
    CliError::Refused {
        what: format!("the answer is {fault}; is this the admin port of a broker"),
        why: error.to_string(),
    }
}

impl<T> BrokerResponse<T> {
    pub(crate) fn into_fields(self) -> T {
        self.fields
    }
}

impl<T> Deref for BrokerResponse<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.fields
    }
}

impl<T> Borrow<T> for BrokerResponse<T> {
    fn borrow(&self) -> &T {
        &self.fields
    }
}

impl<T> Serialize for BrokerResponse<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for BrokerResponse<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        let fields = T::deserialize(&json).map_err(D::Error::custom)?;
        Ok(Self { json, fields })
    }
}

#[cfg(test)]
mod tests {
    use klamm_admin_api::cluster::Status;

    use super::*;

    #[test]
    fn the_responses_of_other_programs_are_errors() {
        let check = |text: &str, expected: &str| {
            let error = BrokerResponse::<Status>::parse(text)
                .unwrap_err()
                .to_string();
            assert!(error.starts_with(expected), "{error}");
        };
        check("<html>", "the answer is not JSON; is this the admin port");
        check(
            r#"{"brokers": 3}"#,
            "the answer is not understood; is this the admin port",
        );
    }
}
