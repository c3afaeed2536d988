//! Splits JSON text into its parts without changing them: all digits, spaces and repeated names are
//! kept.

use std::borrow::Cow;

use serde::de::IgnoredAny;

/// A value within valid JSON text, without surrounding white space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RawJson<'a>(&'a str);

/// The kind of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RawKind {
    /// `null`.
    Null,
    /// `true` or `false`.
    Boolean,
    /// A number of any size.
    Number,
    /// A string.
    Text,
    /// An array.
    Array,
    /// An object.
    Object,
}

impl<'a> RawJson<'a> {
    /// Checks that the whole text is valid JSON.
    pub fn parse(text: &'a str) -> Result<Self, serde_json::Error> {
        serde_json::from_str::<IgnoredAny>(text)?;
        Ok(Self(text.trim_matches(is_space)))
    }

    /// The value as it was written.
    pub fn as_str(self) -> &'a str {
        self.0
    }

    /// The kind of the value.
    pub fn kind(self) -> RawKind {
        match self.0.as_bytes()[0] {
            b'n' => RawKind::Null,
            b't' | b'f' => RawKind::Boolean,
            b'"' => RawKind::Text,
            b'[' => RawKind::Array,
            b'{' => RawKind::Object,
            _ => RawKind::Number,
        }
    }

    /// The text of a string. `None` if it is not valid Unicode, such as half of a surrogate pair.
    pub fn text(self) -> Option<Cow<'a, str>> {
        let inner = &self.0[1..self.0.len() - 1];
        match inner.contains('\\') {
            false => Some(Cow::Borrowed(inner)),
            true => serde_json::from_str(self.0).ok().map(Cow::Owned),
        }
    }

    /// The elements of an array.
    pub fn elements(self) -> impl Iterator<Item = Self> {
        let mut rest = Rest::inside(self);
        std::iter::from_fn(move || rest.take())
    }

    /// The names and values of an object, in their original order.
    pub fn entries(self) -> impl Iterator<Item = (Self, Self)> {
        let mut rest = Rest::inside(self);
        std::iter::from_fn(move || Some((rest.take()?, rest.take()?)))
    }

    /// The field of an object with this name. The last one counts if the name is repeated.
    pub fn field(self, name: &str) -> Option<Self> {
        let object = Some(self).filter(|json| json.kind() == RawKind::Object)?;
        let is_wanted = |known: Self| known.text().is_some_and(|known| known == name);
        let fields = object.entries().filter(|(known, _)| is_wanted(*known));
        fields.last().map(|(_, value)| value)
    }
}

/// The part of an array or an object that has not been read yet.
struct Rest<'a>(&'a str);

impl<'a> Rest<'a> {
    fn inside(value: RawJson<'a>) -> Self {
        Self(&value.0[1..value.0.len() - 1])
    }

    fn take(&mut self) -> Option<RawJson<'a>> {
        let between = |c| is_space(c) || c == ',' || c == ':';
        let rest = self.0.trim_start_matches(between);
        let (value, rest) = rest.split_at(length(rest.as_bytes()));
        self.0 = rest;
        (!value.is_empty()).then_some(RawJson(value))
    }
}

/// The length of the first value in `json`, which must be valid.
fn length(json: &[u8]) -> usize {
    let mut depth = 0;
    let mut position = 0;
    while let Some(byte) = json.get(position) {
        match byte {
            b'"' => {
                position += text_length(&json[position..]);
                if depth == 0 {
                    return position;
                }
                continue;
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' if depth == 1 => return position + 1,
            b']' | b'}' => depth -= 1,
            b',' | b' ' | b'\t' | b'\n' | b'\r' if depth == 0 => return position,
            _ => {}
        }
        position += 1;
    }
    position
}

/// The length of a string with both quotes.
fn text_length(json: &[u8]) -> usize {
    let mut position = 1;
    while json[position] != b'"' {
        position += if json[position] == b'\\' { 2 } else { 1 };
    }
    position + 1
}

fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    #[test]
    fn parts_keep_their_original_text() {
        let text = " { \"a\\\"}\" : [1.50 , {\"b\":[]},\"],\"] ,\"a\":-1e5,\"a\" :null }\n";
        let object = RawJson::parse(text).unwrap();
        let entries = object.entries();
        let entries: Vec<_> = entries
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        let list = "[1.50 , {\"b\":[]},\"],\"]";
        assert_eq!(
            entries,
            [("\"a\\\"}\"", list), ("\"a\"", "-1e5"), ("\"a\"", "null")]
        );
        let elements = RawJson(list).elements();
        let elements: Vec<_> = elements.map(RawJson::as_str).collect();
        assert_eq!(elements, ["1.50", "{\"b\":[]}", "\"],\""]);
        assert_eq!(RawJson("[ ]").elements().count(), 0);
        assert_eq!(RawJson("{}").entries().count(), 0);
    }

    #[test]
    fn escapes_in_strings_are_decoded() {
        let text = |json| RawJson(json).text().map(Cow::into_owned);
        assert_eq!(text(r#""plain""#), Some("plain".to_owned()));
        assert_eq!(text(r#""a\u00e4\n""#), Some("aä\n".to_owned()));
        assert_eq!(text(r#""\ud800""#), None);
    }

    fn json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            ".*".prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 30, 5, |inner| {
            let list = proptest::collection::vec(inner.clone(), 0..5);
            let map = proptest::collection::btree_map(".*", inner, 0..5);
            let map = map.prop_map(|map| Value::Object(map.into_iter().collect()));
            prop_oneof![list.prop_map(Value::from), map]
        })
    }

    proptest! {
        #[test]
        fn any_value_can_be_rebuilt_from_its_parts(value in json(), is_pretty: bool) {
            let text = match is_pretty {
                true => serde_json::to_string_pretty(&value).unwrap(),
                false => value.to_string(),
            };
            let raw = RawJson::parse(&text).unwrap();
            let read = |raw: RawJson<'_>| serde_json::from_str::<Value>(raw.as_str()).unwrap();
            match value {
                Value::Array(values) => {
                    prop_assert_eq!(raw.elements().map(read).collect::<Vec<_>>(), values);
                }
                Value::Object(fields) => {
                    let entries = raw.entries();
                    let entries = entries.map(|(name, value)| (name.text().unwrap().into_owned(), read(value)));
                    prop_assert_eq!(entries.collect::<serde_json::Map<_, _>>(), fields);
                }
                plain => prop_assert_eq!(read(raw), plain),
            }
        }
    }
}
