//! The columns that query engines derive from paths.

mod time;

use std::collections::BTreeSet;

use super::folder_names::FolderNames;
use super::time_pattern::{Piece, runs};
use super::{Part, Prefix};
pub(crate) use time::{DateStep, KeyKind, NumberUnit};

/// The root of a table and the meaning of the folders below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Keys {
    /// The part of the prefix that all files share. It is empty or ends with a slash.
    pub(crate) root: String,
    /// The folders below the root, up to the first one with a random string. Engines have to read
    /// everything below such a folder, because nobody can name it.
    pub(crate) folders: Vec<Folder>,
    /// The possible names of all folders between the root and the files.
    pub(crate) names: Vec<FolderNames>,
}

/// A level of folders, or several levels that together form a date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Folder(pub(crate) Vec<FolderPart>);

/// A part of a folder's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FolderPart {
    Text(String),
    Key(PartitionKey),
}

/// A column that exists only in paths, not in files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartitionKey {
    /// The column's name.
    pub(crate) name: String,
    pub(crate) kind: KeyKind,
}

impl Prefix {
    /// The meaning of the folders.
    pub(crate) fn keys(&self) -> Keys {
        let folders = self.folders();
        let is_fixed = |folder: &&Vec<Part>| matches!(&folder[..], [Part::Text(_)]);
        let (root, below) = folders.split_at(folders.iter().take_while(is_fixed).count());
        let root = root.iter().flatten().map(|part| match part {
            Part::Text(name) => format!("{name}/"),
            other => panic!("{other:?} is not fixed"),
        });
        let mut keys = Keys {
            root: root.collect(),
            folders: Vec::new(),
            names: below.iter().map(|parts| FolderNames::of(parts)).collect(),
        };
        let is_known = |folder: &&Vec<Part>| !folder.contains(&Part::Random);
        let known = below.iter().take_while(is_known).count();
        let mut rest = &below[..known];
        while let [folder, after @ ..] = rest {
            match split_date(rest) {
                Some((date, levels)) => {
                    keys.add(vec![NewPart::Key("dt", date)]);
                    rest = &rest[levels..];
                }
                None => {
                    keys.add(parts_of(folder));
                    rest = after;
                }
            }
        }
        keys
    }

    /// The parts of each folder, without slashes. Anything after the last slash belongs to the
    /// names of files.
    pub(super) fn folders(&self) -> Vec<Vec<Part>> {
        let mut folders = vec![Vec::new()];
        for part in &self.0 {
            let Part::Text(text) = part else {
                folders.last_mut().expect("there is one").push(part.clone());
                continue;
            };
            for (index, text) in text.split('/').enumerate() {
                if index > 0 {
                    folders.push(Vec::new());
                }
                if !text.is_empty() {
                    let text = Part::Text(text.to_owned());
                    folders.last_mut().expect("there is one").push(text);
                }
            }
        }
        folders.pop();
        folders
    }
}

impl Keys {
    /// All columns, in the order of their folders.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &PartitionKey> {
        self.folders.iter().flat_map(Folder::keys)
    }

    /// The path from the root to the files, with `${name}` for each key and without a trailing
    /// slash.
    pub(crate) fn template(&self) -> String {
        let part = |part: &FolderPart| match part {
            FolderPart::Text(text) => text.clone(),
            FolderPart::Key(key) => format!("${{{}}}", key.name),
        };
        let folders = self.folders.iter();
        let folders = folders.map(|folder| folder.0.iter().map(part).collect::<String>());
        folders.collect::<Vec<_>>().join("/")
    }

    /// Whether all folders are named `key=value`, so that engines can derive the path by Hive's
    /// rules.
    pub(crate) fn is_hive_style(&self) -> bool {
        let is_usual = |folder: &Folder| match &folder.0[..] {
            [FolderPart::Text(label), FolderPart::Key(key)] => *label == format!("{}=", key.name),
            _ => false,
        };
        self.folders.iter().all(is_usual)
    }

    /// Renames keys that have the same name as a column of the files, because they would hide that
    /// column.
    pub(crate) fn rename_apart_from<'a>(&mut self, columns: impl Iterator<Item = &'a str>) {
        let mut taken: BTreeSet<_> = columns.map(str::to_owned).collect();
        for part in self.folders.iter_mut().flat_map(|folder| &mut folder.0) {
            if let FolderPart::Key(key) = part {
                while !taken.insert(key.name.clone()) {
                    key.name.push('_');
                }
            }
        }
    }

    /// Adds a folder, whose columns get names that are legal and not used yet.
    fn add(&mut self, parts: Vec<NewPart<'_>>) {
        let mut taken: BTreeSet<_> = self.keys().map(|key| key.name.clone()).collect();
        let parts = parts.into_iter().map(|part| match part {
            NewPart::Text(text) => FolderPart::Text(text),
            NewPart::Key(name, kind) => {
                let mut name = column_name(name);
                while !taken.insert(name.clone()) {
                    name.push('_');
                }
                FolderPart::Key(PartitionKey { name, kind })
            }
        });
        let folder = Folder(parts.collect());
        self.folders.push(folder);
    }
}

impl Folder {
    fn keys(&self) -> impl Iterator<Item = &PartitionKey> {
        self.0.iter().filter_map(|part| match part {
            FolderPart::Key(key) => Some(key),
            FolderPart::Text(_) => None,
        })
    }
}

/// A part of a folder, with the usual name of its column.
enum NewPart<'a> {
    Text(String),
    Key(&'a str, KeyKind),
}

/// Splits the name of a folder into columns and the text between them.
fn parts_of(folder: &[Part]) -> Vec<NewPart<'_>> {
    let is_field = |part: &Part| matches!(part, Part::Field(_));
    let groups = folder.chunk_by(|part, next| !is_field(part) && !is_field(next));
    let mut parts: Vec<_> = groups.flat_map(parts_of_group).collect();
    // A folder such as `day=2026-12-18` names its column itself.
    if let [NewPart::Text(_), NewPart::Key(name, _)] = &mut parts[..]
        && let Some(Part::Text(label)) = folder.first()
        && let Some(label) = label.strip_suffix('=').filter(|label| !label.is_empty())
    {
        *name = label;
    }
    parts
}

/// The columns of a field, or of texts and times without fields. Times are one date if possible,
/// otherwise a number for each unit.
fn parts_of_group(group: &[Part]) -> Vec<NewPart<'_>> {
    if let [Part::Field(path)] = group {
        return vec![NewPart::Key(path.name(), KeyKind::Field)];
    }
    let is_time = |part: &Part| matches!(part, Part::Time(_));
    let first = group.iter().position(is_time).unwrap_or(group.len());
    let end = group
        .iter()
        .rposition(is_time)
        .map_or(first, |last| last + 1);
    let text = |parts: &[Part]| {
        let texts = parts.iter().filter_map(|part| match part {
            Part::Text(text) => Some(NewPart::Text(text.clone())),
            _ => None,
        });
        texts.collect::<Vec<_>>()
    };
    let pattern = pattern_of(&group[first..end]).unwrap_or_default();
    let mut parts = text(&group[..first]);
    match KeyKind::date(&pattern) {
        Some(date) => parts.push(NewPart::Key("dt", date)),
        None => parts.extend(numbers(&pattern)),
    }
    parts.extend(text(&group[end..]));
    parts
}

/// A column for each unit of a time pattern.
fn numbers<'a>(pattern: &str) -> Vec<NewPart<'a>> {
    let pieces = Piece::all_of(pattern).expect("the pattern was parsed before");
    let parts = pieces.iter().flat_map(|piece| match piece {
        Piece::Text(text) => vec![NewPart::Text(text.clone())],
        Piece::Units(units) => runs(units)
            .map(|run| match NumberUnit::of(run) {
                Some(unit) => NewPart::Key(unit.name, KeyKind::Number(unit)),
                None => NewPart::Text(run.to_owned()),
            })
            .collect(),
    });
    parts.collect()
}

/// The date that starts in a folder and continues in the next ones, such as `2026/12/18/05`, and the
/// number of its folders. A single date column can be compared, and engines do not have to try every
/// combination of year, month, day and hour. Folders with names, such as `year=2026/month=12`, are
/// columns of their own nevertheless, because queries use these names.
fn split_date(folders: &[Vec<Part>]) -> Option<(KeyKind, usize)> {
    let has_time = |folder: &&Vec<Part>| folder.iter().any(|part| matches!(part, Part::Time(_)));
    let patterns = folders.iter().take_while(has_time);
    let patterns: Vec<_> = patterns.map_while(|folder| pattern_of(folder)).collect();
    let folders = &folders[..patterns.len()];
    let is_plain = folders.iter().all(|folder| folder.len() == 1);
    // In `dt=2026-12-18/hr=05`, the first folder is a date already.
    let is_split = is_plain
        || patterns
            .iter()
            .all(|pattern| KeyKind::date(pattern).is_none());
    let is_split = is_split && !folders.iter().all(|folder| is_named(folder));
    let date = KeyKind::date(&patterns.join("/")).filter(|_| patterns.len() > 1 && is_split);
    Some((date?, patterns.len()))
}

/// Whether a folder is a time with a name of its own, such as `year=2026`.
fn is_named(folder: &[Part]) -> bool {
    match folder {
        [Part::Text(label), Part::Time(_)] => {
            let name = label.strip_suffix('=');
            name.is_some_and(|name| name == column_name(name))
        }
        _ => false,
    }
}

/// Combines times and texts into a pattern. `None` if there is anything else.
fn pattern_of(parts: &[Part]) -> Option<String> {
    let patterns = parts.iter().map(|part| match part {
        Part::Time(pattern) => Some(pattern.java.clone()),
        Part::Text(text) if text.chars().all(|c| "-_.:".contains(c)) => Some(text.clone()),
        Part::Text(text) => Some(format!("'{}'", text.replace('\'', "''"))),
        Part::Field(_) | Part::Random => None,
    });
    patterns.collect()
}

/// The name of a column. Glue and Hive allow only lowercase letters, digits and underscores.
fn column_name(name: &str) -> String {
    let legal = |c: char| match c {
        c if c.is_alphanumeric() => c,
        _ => '_',
    };
    name.to_lowercase().chars().map(legal).collect()
}
