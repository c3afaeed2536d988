//! Columns that are dates or units of time, and the times that paths stand for.

use chrono::format::{Parsed, StrftimeItems, parse_and_remainder};
use chrono::{NaiveDate, NaiveTime};
use klamm_model::Timestamp;

use super::{Folder, FolderPart, Keys};
use crate::prefix::TimePattern;
use crate::prefix::time_pattern::{Piece, runs};

/// The type of a key's values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyKind {
    /// Dates, with or without a time of day, in a Java pattern.
    Date { pattern: String, step: DateStep },
    /// A unit of time that is a number.
    Number(&'static NumberUnit),
    /// A field of the record, escaped as in Hive.
    Field,
}

/// The time between two consecutive folders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DateStep {
    Day,
    Hour,
    Minute,
    Second,
}

impl DateStep {
    /// The steps within a day by the letter of their unit, the shortest first.
    const WITHIN_A_DAY: [(char, Self); 3] =
        [('s', Self::Second), ('m', Self::Minute), ('H', Self::Hour)];
}

/// A unit of time that is a number.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NumberUnit {
    letters: &'static str,
    /// The usual name of its column.
    pub(super) name: &'static str,
    pub(crate) from: u32,
    pub(crate) to: u32,
}

const UNITS: &[NumberUnit] = &[
    unit("yyyy", "year", 1970, 2100),
    unit("yy", "year", 0, 99),
    unit("y", "year", 1970, 2100),
    unit("MM", "month", 1, 12),
    unit("M", "month", 1, 12),
    unit("DDD", "day", 1, 366),
    unit("dd", "day", 1, 31),
    unit("d", "day", 1, 31),
    unit("HH", "hour", 0, 23),
    unit("H", "hour", 0, 23),
    unit("mm", "minute", 0, 59),
    unit("m", "minute", 0, 59),
    unit("ss", "second", 0, 59),
    unit("s", "second", 0, 59),
];

const fn unit(letters: &'static str, name: &'static str, from: u32, to: u32) -> NumberUnit {
    NumberUnit {
        letters,
        name,
        from,
        to,
    }
}

impl NumberUnit {
    /// The unit with these letters. `None` for separators.
    pub(super) fn of(letters: &str) -> Option<&'static Self> {
        UNITS.iter().find(|unit| unit.letters == letters)
    }

    /// Whether the numbers are complete years.
    pub(crate) fn is_year(&self) -> bool {
        self.from == 1970
    }

    /// The number of digits, if it is always the same because of leading zeros.
    pub(crate) fn digits(&self) -> Option<usize> {
        Some(self.letters.len()).filter(|digits| *digits > 1)
    }
}

impl KeyKind {
    /// A date with this pattern. `None` if parts of the date are missing, or if engines could not
    /// parse it.
    pub(super) fn date(pattern: &str) -> Option<Self> {
        let pieces = Piece::all_of(pattern).ok()?;
        let units = pieces.iter().flat_map(|piece| match piece {
            Piece::Units(units) => runs(units).collect(),
            Piece::Text(_) => vec!["'"],
        });
        let units: Vec<_> = units.collect();
        let is_unit = |run: &str| run.starts_with(char::is_alphabetic);
        let has = |letter: char| units.iter().any(|run| run.starts_with(letter));
        let has_day = has('D') || (has('M') && has('d'));
        let has_gap = (has('m') && !has('H')) || (has('s') && !has('m'));
        // Without a separator, the end of a number without leading zeros cannot be found.
        let is_unclear = units.windows(2).any(|pair| {
            is_unit(pair[0]) && is_unit(pair[1]) && pair.iter().any(|run| run.len() == 1)
        });
        let is_date = has('y') && has_day && !has_gap && !is_unclear;
        let mut steps = DateStep::WITHIN_A_DAY.into_iter();
        let step = steps.find(|(letter, _)| has(*letter));
        is_date.then(|| Self::Date {
            pattern: pattern.to_owned(),
            step: step.map_or(DateStep::Day, |(_, step)| step),
        })
    }

    fn strftime(&self) -> Option<String> {
        let pattern = match self {
            Self::Date { pattern, .. } => pattern,
            Self::Number(unit) => unit.letters,
            Self::Field => return None,
        };
        TimePattern::parse(pattern)
            .ok()
            .map(|parsed| parsed.strftime)
    }

    /// Whether the alphabetical order of the values is that of the times.
    fn is_sorted(&self) -> bool {
        const ORDER: [&str; 6] = ["yyyy", "MM", "dd", "HH", "mm", "ss"];
        match self {
            Self::Date { pattern, .. } => {
                // Every second piece is quoted text.
                let units = pattern.split('\'').step_by(2).flat_map(runs);
                let units = units.filter(|run| run.starts_with(char::is_alphabetic));
                ORDER.starts_with(&units.collect::<Vec<_>>())
            }
            Self::Number(unit) => unit.letters == ORDER[0],
            Self::Field => false,
        }
    }
}

impl Keys {
    /// The earliest time that a file can have according to its folders: a day, or the start of a
    /// year. `None` if they contain no time.
    pub(crate) fn time_of(&self, path: &str) -> Option<Timestamp> {
        self.find_time(path).map(|found| found.time)
    }

    /// The part of a path before the folders with its time. Of all files with the same part, the
    /// first in a listing is also the earliest, as far as the folders show. `None` if the order of
    /// these folders is not that of their times.
    pub(crate) fn before_time<'a>(&self, path: &'a str) -> Option<&'a str> {
        let found = self.find_time(path)?;
        found.folder.is_sorted().then_some(found.before)
    }

    fn find_time<'a>(&self, path: &'a str) -> Option<TimeFound<'a, '_>> {
        let mut rest = path.strip_prefix(&self.root)?;
        for folder in &self.folders {
            let (end, _) = rest.match_indices('/').nth(folder.levels() - 1)?;
            let name = &rest[..end];
            let after = &rest[end + 1..];
            if let Some(time) = folder.time_of(name) {
                return Some(TimeFound {
                    before: &path[..path.len() - rest.len()],
                    folder,
                    time,
                });
            }
            rest = after;
        }
        None
    }
}

/// The time in a path.
struct TimeFound<'a, 'b> {
    /// The part of the path before its folders.
    before: &'a str,
    folder: &'b Folder,
    time: Timestamp,
}

impl Folder {
    /// Number of folder levels.
    pub(crate) fn levels(&self) -> usize {
        let slashes = self.keys().map(|key| match &key.kind {
            KeyKind::Date { pattern, .. } => pattern.matches('/').count(),
            KeyKind::Number(_) | KeyKind::Field => 0,
        });
        1 + slashes.sum::<usize>()
    }

    /// Whether the alphabetical order of the folders is that of their times.
    fn is_sorted(&self) -> bool {
        let first = self.keys().next();
        first.is_some_and(|key| key.kind.is_sorted())
    }

    fn time_of(&self, name: &str) -> Option<Timestamp> {
        let parts = self.0.iter().map(|part| match part {
            FolderPart::Text(text) => Some(text.replace('%', "%%")),
            FolderPart::Key(key) => key.kind.strftime(),
        });
        let strftime = parts.collect::<Option<String>>()?;
        let mut parsed = Parsed::new();
        let rest = parse_and_remainder(&mut parsed, name, StrftimeItems::new(&strftime));
        if rest != Ok("") {
            return None;
        }
        let date = parsed.to_naive_date().ok();
        let date = date.or_else(|| NaiveDate::from_ymd_opt(parsed.year()?, 1, 1))?;
        let midnight = date.and_time(NaiveTime::MIN).and_utc();
        Some(Timestamp(midnight.timestamp_millis()))
    }
}
