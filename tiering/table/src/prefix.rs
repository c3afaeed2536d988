//! The folders for rows, described by text with expressions in the syntax of Amazon Data Firehose.
//!
//! ```text
//! !{timestamp:yyyy/MM/dd}          the time of the record in UTC; y M d H m s and 'text', also
//! with slashes
//! !{partitionKeyFromQuery:a.b}     a field of the record's value, which is JSON
//! !{firehose:random-string}        11 characters that differ between plans
//! !{firehose:error-output-type}    for errors only: `format-conversion-failed`
//! ```
//! Firehose uses the time of the oldest record for a whole object. Here the time of each record
//! counts, so no file contains records of two hours. Source: "Custom prefixes for Amazon S3
//! objects" in its guide.

mod field;
mod folder_names;
mod keys;
mod time_pattern;

use std::mem;

use klamm_model::{Timestamp, TopicId, TopicName};
use klamm_tiering::{Crc64Nvme, ObjectKey};

use crate::plan::TablePlan;
pub(crate) use field::{FieldPath, FolderValue, HIVE_NULL};
pub(crate) use folder_names::FolderNames;
pub(crate) use keys::{DateStep, Folder, FolderPart, KeyKind, Keys};
use time_pattern::Piece;
pub(crate) use time_pattern::TimePattern;

/// A valid prefix: its expressions are known, and its keys are never too long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prefix(Vec<Part>);

/// The text is not a valid prefix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason} prefix={prefix:?}")]
pub struct InvalidPrefix {
    /// The text.
    pub prefix: String,
    /// The reason.
    pub reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Time(TimePattern),
    Field(FieldPath),
    Random,
}

/// The files for which a prefix is meant.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileKind {
    Rows,
    Errors,
}

/// The top-level names that the archive uses for other objects.
const RESERVED_FOLDERS: [&str; 7] = [
    "log",
    "manifest",
    "schemas",
    "cluster",
    "deleted",
    "lost",
    "klamm.json",
];

/// The maximum length of a folder, which leaves room for the name of a file.
const BYTES_MAX: usize = ObjectKey::BYTES_MAX - 160;

impl Prefix {
    /// Parses the prefix for rows.
    pub fn of_rows(text: &str) -> Result<Self, InvalidPrefix> {
        Self::parse(text, FileKind::Rows)
    }

    /// Parses the prefix for errors.
    pub fn of_errors(text: &str) -> Result<Self, InvalidPrefix> {
        Self::parse(text, FileKind::Errors)
    }

    /// The default prefix for the rows of a topic.
    pub fn default_of_rows(topic: &TopicName, topic_id: TopicId) -> Self {
        Self::default_in("tables", topic, topic_id)
    }

    /// The default prefix for the errors of a topic.
    pub fn default_of_errors(topic: &TopicName, topic_id: TopicId) -> Self {
        Self::default_in("errors", topic, topic_id)
    }

    /// The start of all keys with this prefix. Keys of other topics may start in the same way.
    pub fn root(&self) -> String {
        self.keys().root
    }

    /// Whether files under both prefixes can be in the same folder, or in folders within each other.
    /// Query engines also read the folders within that of a table.
    pub fn shares_folders(&self, other: &Self) -> bool {
        let names = |prefix: &Self| {
            let folders = prefix.folders().into_iter();
            folders
                .map(|parts| FolderNames::of(&parts))
                .collect::<Vec<_>>()
        };
        let own = names(self);
        let others = names(other);
        // Files at the top of the archive would otherwise exclude every other prefix.
        own.is_empty() == others.is_empty()
            && own
                .iter()
                .zip(&others)
                .all(|(own, other)| own.overlap(other))
    }

    /// The start of a file's key that it shares with files of other times. Of all files with the
    /// same start, the first in a listing is in the earliest folder. `None` if the folders are not
    /// listed by time.
    pub fn before_time<'a>(&self, key: &'a ObjectKey) -> Option<&'a str> {
        self.keys().before_time(key.as_str())
    }

    /// The day or the year of the folder that contains a file. `None` if the folders do not contain
    /// it.
    pub fn time_of(&self, key: &ObjectKey) -> Option<Timestamp> {
        self.keys().time_of(key.as_str())
    }

    fn default_in(top: &str, topic: &TopicName, topic_id: TopicId) -> Self {
        let hour = "dt=!{timestamp:yyyy-MM-dd}/hr=!{timestamp:HH}/";
        let text = format!("{top}/{topic}/{topic_id}/{hour}");
        Self::of_rows(&text)
            .expect("a topic's name contains no expressions and has at most 249 bytes")
    }

    fn parse(text: &str, file_kind: FileKind) -> Result<Self, InvalidPrefix> {
        let invalid = |reason: String| InvalidPrefix {
            prefix: text.to_owned(),
            reason,
        };
        let mut parts = Vec::new();
        // A leading slash makes Firehose create a folder without a name, which query engines cannot
        // find.
        let mut rest = text.trim_start_matches('/');
        while let Some((before, after)) = rest.split_once("!{") {
            let (expression, after) = after
                .split_once('}')
                .ok_or_else(|| invalid("an expression has no closing brace".to_owned()))?;
            parts.push(Part::Text(before.to_owned()));
            parts.extend(parse_expression(expression, file_kind).map_err(invalid)?);
            rest = after;
        }
        parts.push(Part::Text(rest.to_owned()));
        let prefix = Self(merge_texts(parts));
        prefix
            .check()
            .map_err(|reason| invalid(reason.to_owned()))?;
        Ok(prefix)
    }

    /// Checks that the prefix and a file name form a valid key for all possible records, and that
    /// the archive does not use this key for anything else.
    fn check(&self) -> Result<(), &'static str> {
        let sample = self.folder(Timestamp(0), SAMPLE, &FolderValue::None);
        let first = sample.split('/').next().unwrap_or_default();
        if RESERVED_FOLDERS.contains(&first) {
            return Err("the archive uses this folder for other objects");
        }
        if ObjectKey::new(&format!("{sample}x")).is_err() {
            return Err("a part of the path is empty, `.` or `..`");
        }
        let fields = self.0.iter().filter(|part| matches!(part, Part::Field(_)));
        if sample.len() + fields.count() * field::BYTES_MAX > BYTES_MAX {
            return Err("the prefix is too long");
        }
        Ok(())
    }

    /// Whether the folder depends on the values of records.
    pub(crate) fn depends_on_values(&self) -> bool {
        self.0.iter().any(|part| matches!(part, Part::Field(_)))
    }

    /// Whether all times within an hour have the same folder.
    pub(crate) fn is_hourly(&self) -> bool {
        let is_finer_than_hours =
            |part: &Part| matches!(part, Part::Time(pattern) if pattern.is_finer_than_hours());
        !self.0.iter().any(is_finer_than_hours)
    }

    /// The folder for a record with this time and value.
    pub(crate) fn folder(&self, time: Timestamp, random: &str, value: &FolderValue<'_>) -> String {
        let mut folder = String::new();
        for part in &self.0 {
            match part {
                Part::Text(text) => folder.push_str(text),
                Part::Time(pattern) => folder.push_str(&pattern.format(time)),
                Part::Field(path) => folder.push_str(&path.folder_of(value)),
                Part::Random => folder.push_str(random),
            }
        }
        folder
    }
}

/// A random string for checks; it has the length of those that [`random_string`] returns.
const SAMPLE: &str = "00000000000";

/// The value of `random-string`. It differs between plans, but stays the same when a plan is
/// carried out again.
pub(crate) fn random_string(plan: &TablePlan) -> String {
    const ALPHABET: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let name = format!("{}-{}-{}", plan.topic_id, plan.partition.0, plan.range);
    let mut rest = Crc64Nvme::of(name.as_bytes()).0;
    let mut characters = String::new();
    for _ in 0..SAMPLE.len() {
        characters.push(ALPHABET[(rest % 62) as usize].into());
        rest /= 62;
    }
    characters
}

/// Merges adjacent texts and removes empty ones.
fn merge_texts(parts: Vec<Part>) -> Vec<Part> {
    let mut joined: Vec<Part> = Vec::new();
    for part in parts {
        match (joined.last_mut(), part) {
            (_, Part::Text(text)) if text.is_empty() => {}
            (Some(Part::Text(before)), Part::Text(text)) => before.push_str(&text),
            (_, part) => joined.push(part),
        }
    }
    joined
}

fn parse_expression(expression: &str, file_kind: FileKind) -> Result<Vec<Part>, String> {
    let unknown = || format!("there is no expression {expression:?}");
    let (kind, argument) = expression.split_once(':').ok_or_else(unknown)?;
    match (kind, argument) {
        ("timestamp", pattern) => parse_time(pattern),
        ("partitionKeyFromQuery", path) => {
            let path = FieldPath::parse(path);
            let path = path.ok_or("expected the path of a field, such as customer.id")?;
            Ok(vec![Part::Field(path)])
        }
        ("firehose", "random-string") => Ok(vec![Part::Random]),
        // Firehose uses this name for records that it cannot convert to Parquet.
        ("firehose", "error-output-type") if file_kind == FileKind::Errors => {
            Ok(vec![Part::Text("format-conversion-failed".to_owned())])
        }
        ("firehose", "error-output-type") => {
            Err("only errors have an error-output-type".to_owned())
        }
        _ => Err(unknown()),
    }
}

/// Parses a time pattern. Slashes divide it into one pattern for each folder, even slashes in
/// quoted text.
fn parse_time(pattern: &str) -> Result<Vec<Part>, String> {
    let mut parts = Vec::new();
    let mut folder = Vec::new();
    for piece in Piece::all_of(pattern)? {
        for (index, piece) in piece.folders().into_iter().enumerate() {
            if index > 0 {
                parts.extend(parse_folder(&mem::take(&mut folder))?);
                parts.push(Part::Text("/".to_owned()));
            }
            folder.push(piece);
        }
    }
    parts.extend(parse_folder(&folder)?);
    Ok(parts)
}

/// Parses the pattern of one folder and separates text from both ends of the time: `'year='yyyy` is
/// the key `year` with a value, not a time that starts with text.
fn parse_folder(pieces: &[Piece]) -> Result<Vec<Part>, String> {
    let is_time = |piece: &Piece| matches!(piece, Piece::Units(units) if !units.is_empty());
    let text = |pieces: &[Piece]| {
        let texts = pieces.iter().map(|piece| match piece {
            Piece::Units(text) | Piece::Text(text) => &text[..],
        });
        Part::Text(texts.collect())
    };
    let first = pieces.iter().position(is_time);
    let (Some(first), Some(last)) = (first, pieces.iter().rposition(is_time)) else {
        return Ok(vec![text(pieces)]);
    };
    let pattern: String = pieces[first..=last].iter().map(Piece::java).collect();
    let time = Part::Time(TimePattern::parse(&pattern)?);
    Ok(vec![
        text(&pieces[..first]),
        time,
        text(&pieces[last + 1..]),
    ])
}

#[cfg(test)]
mod tests;
