//! The search for text in key, value and headers, in any case.

use regex::bytes::{Regex, RegexBuilder};

use crate::escapes::unescaped;
use crate::filter::{BYTES_MAX, FilterError};
use crate::subject::Subject;

/// The text to find. A regular expression knows Unicode's cases, and needs no lower-case copy of
/// each record.
#[derive(Clone, Debug)]
pub(crate) struct Text(Regex);

impl Text {
    pub(crate) fn new(text: &str) -> Result<Self, FilterError> {
        let regex = (text.len() <= BYTES_MAX).then(|| {
            RegexBuilder::new(&regex::escape(text))
                .case_insensitive(true)
                .build()
        });
        let Some(Ok(regex)) = regex else {
            return Err(FilterError {
                message: format!("expected a search text of at most {BYTES_MAX} bytes"),
                position: 0,
                length: 0,
            });
        };
        Ok(Self(regex))
    }

    pub(crate) fn is_in(&self, subject: &Subject<'_>) -> bool {
        let record = subject.record;
        let finds = |bytes: Option<&[u8]>| bytes.is_some_and(|bytes| self.is_in_bytes(bytes));
        let mut headers = record.headers.iter();
        // Closures, so that the value is decoded only if neither the key nor a header has the text.
        let key = || {
            subject
                .decoded_key()
                .map(str::as_bytes)
                .or(record.key.as_deref())
        };
        let value = || {
            subject
                .decoded()
                .map(str::as_bytes)
                .or(record.value.as_deref())
        };
        finds(key())
            || headers
                .any(|header| finds(Some(header.key.as_bytes())) || finds(header.value.as_deref()))
            || finds(value())
    }

    fn is_in_bytes(&self, bytes: &[u8]) -> bool {
        // Many JSON libraries escape every character outside ASCII by default.
        self.0.is_match(bytes) || (bytes.contains(&b'\\') && self.0.is_match(&unescaped(bytes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Query;
    use crate::sample::{ORDER, matches, record, with_headers};

    fn check(text: &str, value: impl AsRef<[u8]>, expected: bool) {
        let record = with_headers(record("Schl\u{fc}ssel", value), &[("trace", Some("T-17"))]);
        let query = Query::new(None, Some(text), None).expect("valid");
        assert_eq!(matches(query, &record), expected, "{text}");
    }

    #[test]
    fn text_is_found_in_every_part_and_in_any_case() {
        check("SCHL\u{dc}SS", "", true);
        check("Trace", "", true);
        check("t-17", "", true);
        check("needle", b"\xff a NeEdLe \xff", true);
        check("a.c", "abc", false);
        check("a.c(", "A.C(", true);
    }

    #[test]
    fn text_is_found_behind_the_escapes_of_json() {
        check("M\u{dc}LLER", r#"{"name": "M\u00fcller"}"#, true);
        check("a\u{1f600}b", r#""a\ud83d\uDE00b""#, true);
        check("https://a", r#""https:\/\/a""#, true);
        check(r#"say "hi""#, r#""say \"hi\"""#, true);
        check(r"C:\new", r"C:\new", true);
        check("M\u{fc}ller", r#""M\\u00fcller \ud83d \u12 \"#, false);
    }

    #[test]
    fn text_is_found_in_the_decoded_value() {
        check("4711", ORDER, true);
        check("4712", ORDER, false);
    }

    #[test]
    fn the_length_of_the_text_is_limited() {
        check(&"k".repeat(BYTES_MAX), "K".repeat(BYTES_MAX), true);
        assert!(Text::new(&"k".repeat(BYTES_MAX + 1)).is_err());
    }
}
