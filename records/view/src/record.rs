//! A record as one line of JSON: [`Line`] writes it, and [`Input`] reads it.
//!
//! Bytes that are not UTF-8 are encoded in base 64, in a field with the suffix `_base64`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::json::{Fields, Object, fields, payload};

/// A record as `klamm consume --output json` prints it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// The number of the partition.
    pub partition: i32,
    /// The offset in the partition.
    pub offset: i64,
    /// Milliseconds since 1970; `None` if the record has no timestamp.
    pub timestamp: Option<i64>,
    /// The key.
    pub key: Content<'a>,
    /// The value.
    pub value: Content<'a>,
    /// The names and values of the headers.
    pub headers: Vec<(&'a str, Content<'a>)>,
}

impl Line<'_> {
    /// Appends the line, with its line break.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.write_with(out, |_| {});
    }

    /// Appends the line with the additional fields that `more` writes.
    pub fn write_with(&self, out: &mut Vec<u8>, more: impl FnOnce(&mut Object<'_>)) {
        Object::write(out, |object| {
            object.list("headers", &self.headers, |object, (name, value)| {
                object.text("key", name);
                value.write(object, "value", "value_base64");
            });
            self.key.write(object, "key", "key_base64");
            object.value("offset", self.offset);
            object.value("partition", self.partition);
            object.value("timestamp", self.timestamp);
            object.text("topic", self.topic);
            self.value.write(object, "value", "value_base64");
            more(object);
        });
        out.push(b'\n');
    }
}

/// A key, a value, or the value of a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content<'a> {
    /// No bytes at all, which differs from empty text.
    Null,
    /// UTF-8.
    Text(&'a str),
    /// Any other bytes.
    Binary(&'a [u8]),
}

impl<'a> Content<'a> {
    /// Classifies the bytes.
    pub fn of(bytes: Option<&'a [u8]>) -> Self {
        match bytes {
            None => Self::Null,
            Some(bytes) => std::str::from_utf8(bytes).map_or(Self::Binary(bytes), Self::Text),
        }
    }

    /// Keeps at most `bytes_max` bytes, and only whole characters of text. Returns whether anything
    /// was removed.
    pub fn truncate(&mut self, bytes_max: usize) -> bool {
        *self = match *self {
            Self::Text(text) if text.len() > bytes_max => {
                Self::Text(&text[..text.floor_char_boundary(bytes_max)])
            }
            Self::Binary(bytes) if bytes.len() > bytes_max => Self::Binary(&bytes[..bytes_max]),
            Self::Null | Self::Text(_) | Self::Binary(_) => return false,
        };
        true
    }

    fn write(self, object: &mut Object<'_>, name: &str, name_if_binary: &str) {
        match self {
            Self::Null => object.value(name, ()),
            Self::Text(text) => object.text(name, text),
            Self::Binary(bytes) => object.text(name_if_binary, &STANDARD.encode(bytes)),
        }
    }
}

/// A record to be written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Input {
    /// `None` leaves the choice to the partitioner.
    pub partition: Option<i32>,
    /// Milliseconds since 1970; `None` stands for the current time.
    pub timestamp: Option<i64>,
    /// The key.
    pub key: Option<Vec<u8>>,
    /// `None` is a tombstone.
    pub value: Option<Vec<u8>>,
    /// The headers, in their order.
    pub headers: Vec<Header>,
}

/// Name and value of a header. The value may be null.
pub type Header = (String, Option<Vec<u8>>);

impl Input {
    /// Parses a JSON object with the fields that [`Line`] writes. `topic`, `offset` and the details
    /// that a search adds are ignored, so that found records can be produced again. A key or value
    /// that is not a JSON string is sent as written.
    ///
    /// # Errors
    /// The line is not such an object, or has other fields but no value. Without that check, a line
    /// of data or a misspelt name would become a tombstone.
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        Ok(Self::of_fields(&fields(json)?)?.0)
    }

    /// Like [`parse`](Self::parse), for an object that is parsed already. Also returns the name of the first unknown
    /// field, which is ignored.
    pub fn of_fields(object: &Fields<'_>) -> Result<(Self, Option<String>), String> {
        let unknown = unknown_field(object, &[&HEADER_FIELDS, &RECORD_FIELDS, &SEARCH_FIELDS]);
        let has_value = object.contains_key("value") || object.contains_key("value_base64");
        if let Some(unknown) = unknown.as_ref().filter(|_| !has_value) {
            return Err(format!(
                "there is no field \"value\", but an unknown one, {unknown:?}; to send whole lines \
                 as values, leave out --format json"
            ));
        }
        if object
            .get("truncated")
            .is_some_and(|flag| flag.get() == "true")
        {
            return Err("the record is truncated: read it again without preview".to_owned());
        }
        let headers = headers(object)?;
        let unknown_in_headers = || {
            headers
                .iter()
                .find_map(|header| unknown_field(header, &[&HEADER_FIELDS]))
        };
        let unknown = unknown.or_else(|| Some(format!("headers.{}", unknown_in_headers()?)));
        let input = Self {
            key: bytes(object, "key")?,
            value: bytes(object, "value")?,
            headers: headers.iter().map(header).collect::<Result<_, _>>()?,
            partition: number(object, "partition")?,
            timestamp: number(object, "timestamp")?,
        };
        Ok((input, unknown))
    }
}

/// The fields of a header, and those that records and the results of searches have in addition.
const HEADER_FIELDS: [&str; 3] = ["key", "value", "value_base64"];
const RECORD_FIELDS: [&str; 6] = [
    "key_base64",
    "headers",
    "partition",
    "timestamp",
    "topic",
    "offset",
];
const SEARCH_FIELDS: [&str; 10] = [
    "key_bytes",
    "value_bytes",
    "archived",
    "format",
    "schema",
    "registry",
    "decoded",
    "decoded_key",
    "problem",
    "truncated",
];

fn unknown_field(object: &Fields<'_>, known: &[&[&str]]) -> Option<String> {
    let is_known = |name: &&String| known.iter().any(|names| names.contains(&name.as_str()));
    object.keys().find(|name| !is_known(name)).cloned()
}

fn bytes(object: &Fields<'_>, name: &str) -> Result<Option<Vec<u8>>, String> {
    let encoded = format!("{name}_base64");
    let given = |name: &str| object.get(name).filter(|value| value.get() != "null");
    match (given(&encoded), given(name)) {
        (Some(_), Some(_)) => Err(format!("give either {name} or {encoded}, not both")),
        (Some(text), None) if !text.get().starts_with('"') => {
            Err(format!("{encoded} must be a string"))
        }
        (Some(text), None) => {
            let decoded = payload(text)?.map(|text| STANDARD.decode(text)).transpose();
            decoded.map_err(|error| format!("{encoded}: {error}"))
        }
        (None, value) => value.map_or(Ok(None), |value| payload(value)),
    }
}

fn headers<'a>(object: &Fields<'a>) -> Result<Vec<Fields<'a>>, String> {
    match object.get("headers").map(|headers| headers.get()) {
        None | Some("null") => Ok(Vec::new()),
        Some(all) => serde_json::from_str(all)
            .map_err(|_| "headers must be a list of objects with key and value".to_owned()),
    }
}

fn header(header: &Fields<'_>) -> Result<Header, String> {
    let name = header
        .get("key")
        .and_then(|name| serde_json::from_str(name.get()).ok());
    let name = name.ok_or("a header must be an object with key and value")?;
    Ok((name, bytes(header, "value")?))
}

fn number<T: TryFrom<i64>>(object: &Fields<'_>, name: &str) -> Result<Option<T>, String> {
    let text = match object.get(name).map(|number| number.get()) {
        None | Some("null") => return Ok(None),
        Some(text) => text,
    };
    let number = text.parse::<i64>().ok();
    number
        .and_then(|number| T::try_from(number).ok())
        .map(Some)
        .ok_or_else(|| format!("{name} must be a whole number, and not {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_can_be_read_again() {
        let line = Line {
            topic: "t",
            partition: 3,
            offset: 9,
            timestamp: None,
            key: Content::of(Some(b"\"\n")),
            value: Content::of(Some(&[0xff, 0])),
            headers: vec![("a", Content::Null), ("b", Content::of(Some(&[0xff])))],
        };
        let mut out = Vec::new();
        line.write(&mut out);
        let expected = concat!(
            r#"{"headers":[{"key":"a","value":null},{"key":"b","value_base64":"/w=="}],"#,
            r#""key":"\"\n","offset":9,"partition":3,"timestamp":null,"topic":"t","#,
            r#""value_base64":"/wA="}"#,
            "\n"
        );
        assert_eq!(String::from_utf8_lossy(&out), expected);
        let expected = Input {
            partition: Some(3),
            timestamp: None,
            key: Some(b"\"\n".to_vec()),
            value: Some(vec![0xff, 0]),
            headers: vec![("a".to_owned(), None), ("b".to_owned(), Some(vec![0xff]))],
        };
        assert_eq!(Input::parse(&out), Ok(expected));
    }

    #[test]
    fn truncating_keeps_whole_characters_and_the_kind_of_content() {
        let check = |bytes: &[u8], expected: Content<'_>, is_truncated: bool| {
            let mut content = Content::of(Some(bytes));
            assert_eq!(content.truncate(3), is_truncated);
            assert_eq!(content, expected);
        };
        check(b"abc", Content::Text("abc"), false);
        check("ab\u{fc}".as_bytes(), Content::Text("ab"), true);
        check(b"abc\xff", Content::Binary(b"abc"), true);
    }

    #[test]
    fn json_without_a_record_is_refused() {
        let check = |text: &str| {
            assert!(Input::parse(text.as_bytes()).is_err(), "{text}");
        };
        check("[]");
        check("{");
        check(r#"{"partition": "x"}"#);
        check(r#"{"headers": {"a": 1}}"#);
        check(r#"{"value_base64": "%"}"#);
        check(r#"{"value_base64": 5}"#);
        check(r#"{"value": "a", "value_base64": "AA=="}"#);
        check(r#"{"value": "the beginning of", "truncated": true}"#);
    }

    #[test]
    fn json_values_are_sent_unchanged() {
        let line =
            br#"{"value": {"id":327267367867168100000, "lat":1.5777777777770001,"b":1,"a":2,"a":3},
            "key": 1.50, "headers": [{"key": "h", "value": [1 ,2]}]}"#;
        let record = Input::parse(line).expect("valid");
        let value = br#"{"id":327267367867168100000, "lat":1.5777777777770001,"b":1,"a":2,"a":3}"#;
        assert_eq!(record.value.as_deref(), Some(value.as_slice()));
        assert_eq!(record.key.as_deref(), Some(b"1.50".as_slice()));
        assert_eq!(record.headers, [("h".to_owned(), Some(b"[1 ,2]".to_vec()))]);
    }
}
