//! Adds the quotes that Confluent's Java client leaves out in `optional bytes b = 1 [default = x]`.

use super::tokens::{self, is_name_character};

/// Quotes each default of a `bytes` field that is a single word.
pub(super) fn quote(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len());
    let mut before_previous = "";
    let mut previous = "";
    let mut is_in_bytes_field = false;
    for token in tokens::of(text).map(|token| token.text) {
        let is_default = before_previous == "default" && previous == "=";
        if is_in_bytes_field && is_default && token.starts_with(is_name_character) {
            quoted.extend(["\"", token, "\""]);
        } else {
            quoted.push_str(token);
        }
        match token {
            // After any other token, this word is a name.
            "bytes" if matches!(previous, "optional" | "required" | "{" | ";") => {
                is_in_bytes_field = true
            }
            // A brace begins the value of an option, which can have its own member `default`.
            ";" | "{" => is_in_bytes_field = false,
            _ => {}
        }
        if !token.trim().is_empty() {
            before_previous = previous;
            previous = token;
        }
    }
    quoted
}
