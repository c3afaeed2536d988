//! Normalizes a JSON key as the proxy does, which parses the key and serializes it again with Jackson. Otherwise
//! two spellings of one key would go to different partitions.

use std::fmt::Write;

use serde_json::value::RawValue;

/// Normalizes whitespace, strings and numbers. Fields stay in their order.
pub(super) fn normalize(key: &RawValue) -> String {
    let mut rest = key.get();
    let mut out = String::with_capacity(rest.len());
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' | '-' | '0'..='9' => {
                let mut values = serde_json::Deserializer::from_str(rest).into_iter::<&RawValue>();
                values
                    .next()
                    .and_then(Result::ok)
                    .map_or(rest.len(), |value| value.get().len())
            }
            _ => first.len_utf8(),
        };
        let (token, after) = rest.split_at(length);
        match first {
            '"' => put_string(&mut out, token),
            '-' | '0'..='9' => out += &number(token),
            _ => out += token.trim_ascii(),
        }
        rest = after;
    }
    out
}

fn put_string(out: &mut String, token: &str) {
    let Ok(text) = serde_json::from_str::<String>(token) else {
        // The string contains an unpaired surrogate.
        return out.push_str(token);
    };
    out.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\u{8}' => out.push_str("\\b"),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\u{c}' => out.push_str("\\f"),
            '\r' => out.push_str("\\r"),
            ' '..='\u{ffff}' => out.push(character),
            _ => {
                for unit in character.encode_utf16(&mut [0; 2]) {
                    write!(out, "\\u{unit:04X}").expect("a string takes any text");
                }
            }
        }
    }
    out.push('"');
}

/// Whole numbers stay exact. Others are written like a `double` in Java.
fn number(token: &str) -> String {
    let double = token
        .parse::<f64>()
        .ok()
        .filter(|double| double.is_finite() && token.contains(['.', 'e', 'E']));
    match double {
        None if token == "-0" => "0".to_owned(),
        None => token.to_owned(),
        Some(double) if double == 0.0 || (1e-3..1e7).contains(&double.abs()) => {
            format!("{double:?}")
        }
        Some(double) => {
            let scientific = format!("{double:E}");
            if scientific.contains('.') {
                scientific
            } else {
                scientific.replace('E', ".0E")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_key_become_one() {
        for (key, expected) in [
            (r#""m\u00fcller\/\u000a\u001f""#, r#""müller/\n\u001F""#),
            (r#""😀""#, r#""\uD83D\uDE00""#),
            (
                r#"{ "b" : [true, null, "\"1.50"], "\u0061": -0 }"#,
                r#"{"b":[true,null,"\"1.50"],"a":0}"#,
            ),
            (
                "[1.50, 1e2, 1e7, 0.00025, 12345678901234567890123]",
                "[1.5,100.0,1.0E7,2.5E-4,12345678901234567890123]",
            ),
        ] {
            assert_eq!(normalize(serde_json::from_str(key).unwrap()), expected);
        }
    }
}
