//! The filter language: comparisons of a record's fields with literals, without loops or calls.
//!
//! ```text
//! key == "4711" && value.customer.id > 5 && headers.type ~ "order.*"
//! ```
//!
//! # Grammar
//!
//! ```text
//! filter     = all { "||" all }
//! all        = condition { "&&" condition }
//! condition  = "!" condition | "(" filter ")" | field operator literal
//! field      = ("key" | "value") { step | "[" index "]" } | "headers" step
//!            | "partition" | "offset" | "timestamp"
//! step       = "." name | "[" string "]"
//! operator   = "==" | "!=" | "<" | "<=" | ">" | ">=" | "~" | "contains"
//! literal    = string | number | "true" | "false" | "null"
//! ```
//! Strings and numbers are written as in JSON. A name consists of letters, digits and `_-$@`.
//!
//! # Fields
//!
//! | field | content |
//! |---|---|
//! | `key`, `value` | the bytes as text; with a schema, the decoded JSON |
//! | `value.a.b[0]`, `value["a b"]`, `key.a` | a part of JSON, or of a decoded key or value. Of a repeated name, the last counts |
//! | `headers.NAME`, `headers["a.b"]` | the headers with this name. A comparison is true if it is true for any of them |
//! | `partition`, `offset` | numbers |
//! | `timestamp` | milliseconds since 1970. A string is a time, such as `"2026-11-25T10:00:00Z"` |
//!
//! A missing field is null, and so is every part of a key or value that is not JSON. The parts of one that
//! names a schema and cannot be decoded are unknown: neither a test nor its negation is true.
//!
//! # Operators
//!
//! | operator | true if |
//! |---|---|
//! | `== null` | the field is null or missing |
//! | `== true`, `== false` | the field is this value, or this word as text |
//! | `==`, `<`, `<=`, `>`, `>=` with a number | the field is such a number, or text that is such a number, as in `key == 4711` |
//! | the same with a string | the field's text compares like this, byte for byte; two times of the form `2026-11-25T10:00:00Z` as times. If the field is a number, the string is read as a number, as in `value.id == "4711"` |
//! | `!=` | `==` is false. So `value.a != 1` is true if `a` is missing |
//! | `~` | the regular expression matches somewhere in the field's text. `^` and `$` anchor it, `(?i)` ignores case; there are no backreferences or look-arounds |
//! | `contains` | an element of a JSON array equals the literal; any other field has the literal in its text |
//!
//! Numbers are compared exactly, whatever their size: 1.0 equals 1, and 9007199254740993 differs
//! from 9007199254740992. The text of an array or an object is its JSON. Values that cannot be
//! compared are neither equal, less nor greater.
//!
//! # Limits
//!
//! | limit | value |
//! |---|---|
//! | length | [`BYTES_MAX`], 4 KiB |
//! | nested `(` and `!`; steps of one field | [`DEPTH_MAX`], 32 |
//! | regular expressions | [`REGEXES_MAX`], 8, each up to [`REGEX_BYTES_MAX`], 1 MiB, when compiled |
//! | classes such as `[a-z]` in expressions with `(?i)` or `(?x)` | [`CASELESS_CLASSES_MAX`], 4 |

mod parse;
mod regexes;
mod token;

mod evaluate;
mod number;

use regex::bytes::Regex;

use crate::subject::Subject;

/// The length of a filter.
pub const BYTES_MAX: usize = 4 << 10;
/// The nesting of conditions, and the steps of one field.
pub const DEPTH_MAX: usize = 32;
/// The regular expressions in one filter.
pub const REGEXES_MAX: usize = 8;
/// The memory for one compiled regular expression.
pub const REGEX_BYTES_MAX: usize = 1 << 20;
/// The classes of characters in all regular expressions that ignore case. They are slow to compile.
pub const CASELESS_CLASSES_MAX: usize = 4;

/// The first mistake in a filter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct FilterError {
    /// Says what was expected.
    pub message: String,
    /// The start of the mistake, in Unicode characters from 0.
    pub position: usize,
    /// The length of the mistake in Unicode characters; 0 if the filter ends too early.
    pub length: usize,
}

/// A parsed filter.
#[derive(Clone, Debug)]
pub(crate) struct Filter(Condition);

#[derive(Clone, Debug)]
enum Condition {
    Any(Vec<Condition>),
    All(Vec<Condition>),
    Not(Box<Condition>),
    Test(Field, Test),
}

#[derive(Clone, Debug)]
enum Field {
    Key(Vec<Step>),
    Value(Vec<Step>),
    Header(String),
    Partition,
    Offset,
    Timestamp,
}

#[derive(Clone, Debug)]
enum Step {
    Name(String),
    Index(usize),
}

#[derive(Clone, Debug)]
enum Test {
    Compare(Comparison, Literal),
    Contains(Literal),
    Matches(Regex),
}

/// `!=` is missing, because it is parsed as the negation of `==`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Literal {
    Null,
    Boolean(bool),
    /// The number as it was written.
    Number(String),
    Text(String),
}

impl Filter {
    pub(crate) fn parse(text: &str) -> Result<Self, FilterError> {
        parse::parse(text).map(Self)
    }

    /// The key that every match has.
    pub(crate) fn key(&self) -> Option<&[u8]> {
        self.0.key()
    }

    pub(crate) fn matches(&self, subject: &Subject<'_>) -> bool {
        self.0.is_true(subject) == Some(true)
    }
}

impl Condition {
    fn key(&self) -> Option<&[u8]> {
        match self {
            Self::All(conditions) => conditions.iter().find_map(Self::key),
            Self::Test(Field::Key(path), Test::Compare(Comparison::Equal, Literal::Text(key))) => {
                path.is_empty().then_some(key.as_bytes())
            }
            Self::Any(_) | Self::Not(_) | Self::Test(..) => None,
        }
    }
}

#[cfg(test)]
mod tests;
