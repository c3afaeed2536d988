//! Prints schemas for people. Registries store Avro and JSON Schema on one line.

use serde::de::IgnoredAny;

use crate::output::printable;

/// Deeper levels are not indented further, since the text would grow with the square of the depth.
const INDENT_MAX: usize = 40;

/// The same schema with line breaks. It can be registered again, and gets the same id.
pub(super) fn pretty(schema: &str) -> String {
    if serde_json::from_str::<IgnoredAny>(schema).is_ok() {
        return indented(schema);
    }
    schema
        .lines()
        .map(|line| {
            line.split('\t')
                .map(printable)
                .collect::<Vec<_>>()
                .join("\t")
                + "\n"
        })
        .collect()
}

/// Changes only white space. `serde_json` would also sort the keys, and round numbers.
fn indented(json: &str) -> String {
    let mut out = String::new();
    let mut depth = 0;
    let mut characters = json.chars();
    while let Some(character) = characters.find(|character| !character.is_ascii_whitespace()) {
        let is_first = out.ends_with(['{', '[']);
        let is_end = matches!(character, '}' | ']');
        depth -= usize::from(is_end);
        if is_first != is_end || out.ends_with(',') {
            out.push('\n');
            out.push_str(&"  ".repeat(depth.min(INDENT_MAX)));
        }
        out.push(character);
        match character {
            '{' | '[' => depth += 1,
            ':' => out.push(' '),
            '"' => copy_string(&mut characters, &mut out),
            _ => {}
        }
    }
    out + "\n"
}

fn copy_string(characters: &mut std::str::Chars<'_>, out: &mut String) {
    while let Some(character) = characters.next() {
        match character.is_control() {
            true => out.push_str(&format!("\\u{:04x}", u32::from(character))),
            false => out.push(character),
        }
        match character {
            '\\' => out.extend(characters.next()),
            '"' => return,
            _ => {}
        }
    }
}

#[test]
fn keys_keep_their_order_and_numbers_their_digits() {
    let expected = "{\n  \"z\": [\n    1.50,\n    {}\n  ],\n  \"a\": \"\\\", [\"\n}\n";
    assert_eq!(pretty(r#"{"z":[1.50,{ }],"a":"\", ["}"#), expected);
    assert_eq!(pretty(expected), expected);
    assert_eq!(
        pretty("message M {\r\n\t// \u{1b}\n}"),
        "message M {\n\t// \\u{1b}\n}\n"
    );
}
