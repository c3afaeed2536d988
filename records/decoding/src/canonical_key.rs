//! The text by which keys are compared. It stays the same if a key gets another schema, or is written in another way.

use crate::connect::ConnectValue;
use crate::error::NotDecoded;
use crate::json::{RawJson, RawKind, integer};

/// Limits the recursion, and how often each byte is read.
const DEPTH_MAX: usize = 16;

/// Writes JSON without spaces and null fields, with sorted names, and with whole numbers as plain digits. Of a key from
/// Kafka Connect's JSON converter, only the payload counts. `None` if the key is null.
pub fn canonical_key(json: &[u8]) -> Result<Option<String>, NotDecoded> {
    let text = str::from_utf8(json).map_err(|_| NotDecoded::ValueNotText)?;
    let json = RawJson::parse(text).map_err(|error| NotDecoded::NotJson(error.to_string()))?;
    let json = ConnectValue::split(json).map_or(json, |(_, payload)| payload);
    (json.kind() != RawKind::Null)
        .then(|| canonical(json, 0))
        .transpose()
}

fn canonical(json: RawJson<'_>, depth: usize) -> Result<String, NotDecoded> {
    let invalid = |reason: &str| NotDecoded::NotJson(reason.to_owned());
    if depth > DEPTH_MAX {
        return Err(invalid("it is nested too deeply"));
    }
    let written = json.as_str();
    Ok(match json.kind() {
        RawKind::Null | RawKind::Boolean => written.to_owned(),
        RawKind::Number => {
            integer(written).map_or_else(|| written.to_owned(), |number| number.to_string())
        }
        RawKind::Text => serde_json::Value::from(
            json.text()
                .ok_or_else(|| invalid("a string is not Unicode"))?,
        )
        .to_string(),
        RawKind::Array => {
            let elements: Result<Vec<_>, _> = json
                .elements()
                .map(|element| canonical(element, depth + 1))
                .collect();
            format!("[{}]", elements?.join(","))
        }
        RawKind::Object => {
            let mut fields = Vec::new();
            for (name, value) in json
                .entries()
                .filter(|(_, value)| value.kind() != RawKind::Null)
            {
                fields.push(format!(
                    "{}:{}",
                    canonical(name, depth)?,
                    canonical(value, depth + 1)?
                ));
            }
            fields.sort_unstable();
            format!("{{{}}}", fields.join(","))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(key: &str, expected: Option<&str>) {
        assert_eq!(
            canonical_key(key.as_bytes()),
            Ok(expected.map(str::to_owned)),
            "{key}"
        );
    }

    #[test]
    fn the_same_key_has_one_text_however_it_is_written() {
        let expected = Some(r#"{"id":7,"shop":"ä"}"#);
        check(r#"{"id":7,"shop":"ä"}"#, expected);
        check(r#" {"shop": "\u00e4", "new": null, "id": 7.0} "#, expected);
        check(
            r#"{"schema": {"type": "struct"}, "payload": {"id": 7, "shop": "ä"}}"#,
            expected,
        );
        check("18446744073709551617", Some("18446744073709551617"));
        check(r#"{"schema": null, "payload": null}"#, None);
    }

    #[test]
    fn other_keys_are_refused() {
        for key in [
            "abc".to_owned(),
            r#""\ud800""#.to_owned(),
            "[".repeat(100) + &"]".repeat(100),
        ] {
            assert!(
                matches!(canonical_key(key.as_bytes()), Err(NotDecoded::NotJson(_))),
                "{key}"
            );
        }
    }
}
