//! Time patterns in Java's notation, such as `yyyy-MM-dd`.

use chrono::DateTime;
use klamm_model::Timestamp;

/// A pattern without slashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TimePattern {
    /// The pattern as given.
    pub(crate) java: String,
    /// The same pattern for `chrono`.
    pub(super) strftime: String,
}

/// The supported units by their letters.
const UNITS: &[(&str, &str)] = &[
    ("yyyy", "%Y"),
    ("yy", "%y"),
    ("y", "%Y"),
    ("MM", "%m"),
    ("M", "%-m"),
    ("dd", "%d"),
    ("d", "%-d"),
    ("DDD", "%j"),
    ("HH", "%H"),
    ("H", "%-H"),
    ("mm", "%M"),
    ("m", "%-M"),
    ("ss", "%S"),
    ("s", "%-S"),
];

/// A piece of a pattern: either units of time with separators, or quoted text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Piece {
    Units(String),
    Text(String),
}

impl Piece {
    /// Parses a pattern. Two quotes stand for one, both inside and outside quoted text.
    pub(super) fn all_of(java: &str) -> Result<Vec<Self>, &'static str> {
        let mut pieces = Vec::new();
        let mut rest = java;
        while !rest.is_empty() {
            let Some(quoted) = rest.strip_prefix('\'') else {
                let (units, after) = rest.split_at(rest.find('\'').unwrap_or(rest.len()));
                pieces.push(Self::Units(units.to_owned()));
                rest = after;
                continue;
            };
            let (text, after) = take_text(quoted).ok_or("a quote is not closed")?;
            pieces.push(Self::Text(match text.is_empty() {
                true => "'".to_owned(),
                false => text,
            }));
            rest = after;
        }
        Ok(pieces)
    }

    /// The parts of the piece between slashes.
    pub(super) fn folders(&self) -> Vec<Self> {
        match self {
            Self::Units(units) => units
                .split('/')
                .map(|part| Self::Units(part.into()))
                .collect(),
            Self::Text(text) => text
                .split('/')
                .map(|part| Self::Text(part.into()))
                .collect(),
        }
    }

    /// The piece in Java's notation.
    pub(super) fn java(&self) -> String {
        match self {
            Self::Units(units) => units.clone(),
            Self::Text(text) => format!("'{}'", text.replace('\'', "''")),
        }
    }
}

/// The text up to the closing quote, and what follows that quote.
fn take_text(quoted: &str) -> Option<(String, &str)> {
    let mut text = String::new();
    let mut rest = quoted;
    loop {
        let (before, after) = rest.split_once('\'')?;
        text.push_str(before);
        match after.strip_prefix('\'') {
            Some(after) => {
                text.push('\'');
                rest = after;
            }
            None => return Some((text, after)),
        }
    }
}

impl TimePattern {
    /// Parses a pattern, or returns what is wrong with it.
    pub(crate) fn parse(java: &str) -> Result<Self, String> {
        let mut strftime = String::new();
        for piece in Piece::all_of(java)? {
            match piece {
                Piece::Text(text) => strftime.push_str(&text.replace('%', "%%")),
                Piece::Units(units) => strftime.push_str(&units_in_strftime(&units)?),
            }
        }
        Ok(Self {
            java: java.to_owned(),
            strftime,
        })
    }

    /// Whether the pattern distinguishes times within an hour.
    pub(crate) fn is_finer_than_hours(&self) -> bool {
        self.java.contains(['m', 's'])
    }

    /// Whether all times have the same number of characters.
    pub(super) fn has_fixed_length(&self) -> bool {
        !self.strftime.contains("%-")
    }

    /// Formats a time in UTC. A time that no calendar supports is shown as 1970-01-01.
    pub(crate) fn format(&self, time: Timestamp) -> String {
        let time = DateTime::from_timestamp_millis(time.millis()).unwrap_or_default();
        time.format(&self.strftime).to_string()
    }
}

fn units_in_strftime(units: &str) -> Result<String, String> {
    let mut strftime = String::new();
    for run in runs(units) {
        match UNITS.iter().find(|(letters, _)| *letters == run) {
            Some((_, unit)) => strftime.push_str(unit),
            None if run.starts_with(char::is_alphabetic) => {
                return Err(format!("{run:?} is not a unit of time"));
            }
            None => strftime.push_str(&run.replace('%', "%%")),
        }
    }
    Ok(strftime)
}

/// Splits units into runs of the same character: one unit or one separator each.
pub(super) fn runs(units: &str) -> impl Iterator<Item = &str> {
    let mut rest = units;
    std::iter::from_fn(move || {
        let first = rest.chars().next()?;
        let end = rest.find(|c| c != first).unwrap_or(rest.len());
        let (run, after) = rest.split_at(end);
        rest = after;
        Some(run)
    })
}
