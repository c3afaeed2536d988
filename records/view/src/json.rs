//! JSON whose values are passed on exactly as written: numbers keep their digits, and objects the
//! order of their fields. [`Object`] writes fields without building a tree first.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

/// The fields of an object, each as written. If a name occurs twice, the last value counts.
pub type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// Parses a line that contains one object.
///
/// # Errors
/// The line is not a JSON object.
pub fn fields(line: &[u8]) -> Result<Fields<'_>, String> {
    let line = std::str::from_utf8(line).map_err(|error| {
        let column = error.valid_up_to() + 1;
        format!("invalid UTF-8 at column {column}: save the file as UTF-8")
    })?;
    serde_json::from_str(line).map_err(|error| match error.is_data() {
        true => "not a JSON object".to_owned(),
        false => problem(&error),
    })
}

/// The error in a line, without the parser's own line number: it would contradict the number of the
/// line in the file.
fn problem(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let (message, _) = text.rsplit_once(" at line ").unwrap_or((&text, ""));
    format!("{message} at column {}", error.column())
}

/// The content of a JSON string, or any other value exactly as written; `None` for null.
///
/// # Errors
/// The string contains half of a surrogate pair.
pub fn payload(value: &RawValue) -> Result<Option<Vec<u8>>, String> {
    match value.get() {
        "null" => Ok(None),
        text if text.starts_with('"') => {
            let text: String = serde_json::from_str(text).map_err(|error| problem(&error))?;
            Ok(Some(text.into_bytes()))
        }
        other => Ok(Some(other.as_bytes().to_vec())),
    }
}

/// An object that is being written.
#[derive(Debug)]
pub struct Object<'a> {
    out: &'a mut Vec<u8>,
    is_empty: bool,
}

const INFALLIBLE: &str = "a vector takes any bytes";

impl Object<'_> {
    /// Appends an object with the fields that `fields` writes.
    pub fn write(out: &mut Vec<u8>, fields: impl FnOnce(&mut Object<'_>)) {
        out.push(b'{');
        fields(&mut Object {
            out,
            is_empty: true,
        });
        out.push(b'}');
    }

    /// Adds a string, without the copy that [`value`](Self::value) would make.
    pub fn text(&mut self, name: &str, text: &str) {
        self.name(name);
        serde_json::to_writer(&mut *self.out, text).expect(INFALLIBLE);
    }

    /// Adds any value.
    pub fn value(&mut self, name: &str, value: impl Into<Value>) {
        self.name(name);
        serde_json::to_writer(&mut *self.out, &value.into()).expect(INFALLIBLE);
    }

    /// Adds a list with one object for each item.
    pub fn list<T>(&mut self, name: &str, items: &[T], fields: impl Fn(&mut Object<'_>, &T)) {
        self.name(name);
        self.out.push(b'[');
        for (index, item) in items.iter().enumerate() {
            if index > 0 {
                self.out.push(b',');
            }
            Object::write(self.out, |object| fields(object, item));
        }
        self.out.push(b']');
    }

    fn name(&mut self, name: &str) {
        if !std::mem::take(&mut self.is_empty) {
            self.out.push(b',');
        }
        serde_json::to_writer(&mut *self.out, name).expect(INFALLIBLE);
        self.out.push(b':');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_original_text() {
        let line = br#"{"a": {"z": 327267367867168100000, "y" : 1.0, "z":1e2}, "b": [ ], "c": 0.10, "a2": "\u00fc\"", "n": null}"#;
        let fields = fields(line).expect("an object");
        let check = |name: &str, expected: Option<&str>| {
            let found = payload(fields[name]).expect("valid");
            assert_eq!(found.as_deref(), expected.map(str::as_bytes), "{name}");
        };
        check(
            "a",
            Some(r#"{"z": 327267367867168100000, "y" : 1.0, "z":1e2}"#),
        );
        check("b", Some("[ ]"));
        check("c", Some("0.10"));
        check("a2", Some("ü\""));
        check("n", None);
    }

    #[test]
    fn errors_name_their_position_in_the_line() {
        let check = |line: &[u8], expected: &str| {
            assert_eq!(fields(line).expect_err("refused"), expected);
        };
        check(b"[]", "not a JSON object");
        check(b"{\"a\" 1}", "expected `:` at column 6");
        check(
            b"{\"a\":\"\xfc\"}",
            "invalid UTF-8 at column 7: save the file as UTF-8",
        );
    }
}
