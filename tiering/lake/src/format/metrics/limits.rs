//! Decides which metrics of a file go into its manifest. Source: Iceberg's table properties `write.metadata.metrics.*`.

use std::collections::BTreeMap;

use super::{ColumnMetrics, Metrics, OWN_IDS};
use crate::format::metadata::Metadata;
use crate::format::schema::{Field, KEY_ID, plain_columns};
use crate::format::value::ValueType;

const PREFIX: &str = "write.metadata.metrics.";
const DEFAULT_MODE: Mode = Mode::Bounds { length_max: 16 };
/// Further columns have no metrics by default: the manifests of a wide table would be larger than its small files.
const DEFAULT_COLUMNS_MAX: usize = 100;

/// The limits for the columns of one table, by their ids.
pub(crate) struct MetricsLimits(BTreeMap<i32, ColumnLimit>);

struct ColumnLimit {
    mode: Mode,
    kind: Option<ValueType>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    None,
    Counts,
    /// Counts, and bounds that are truncated to `length_max` characters or bytes.
    Bounds {
        length_max: usize,
    },
}

impl MetricsLimits {
    pub(crate) fn new(metadata: &Metadata, columns: &[Field]) -> Self {
        let properties: BTreeMap<_, _> = metadata.properties(PREFIX).collect();
        let mode_of = |name: &str| Mode::parse(properties.get(name)?);
        let columns_max = properties
            .get("max-inferred-column-defaults")
            .and_then(|count| count.parse().ok());
        let mut limits = BTreeMap::new();
        for (index, column) in plain_columns(columns).into_iter().enumerate() {
            let mode = match mode_of(&format!("column.{}", column.path)).or(mode_of("default")) {
                _ if OWN_IDS.contains(&column.id) => DEFAULT_MODE,
                Some(mode) => mode,
                None if index < columns_max.unwrap_or(DEFAULT_COLUMNS_MAX) => DEFAULT_MODE,
                None => Mode::None,
            };
            limits.insert(
                column.id,
                ColumnLimit {
                    mode,
                    kind: column.kind,
                },
            );
        }
        Self(limits)
    }

    /// Whether all writers count the offsets and keys of their files.
    pub(crate) fn covers_offsets_and_keys(metadata: &Metadata) -> bool {
        let is_own = |name| {
            metadata
                .columns
                .iter()
                .any(|column| column.id <= KEY_ID && Some(&*column.name) == name)
        };
        let mut without = metadata
            .properties(PREFIX)
            .filter(|(_, mode)| Mode::parse(mode) == Some(Mode::None));
        !without.any(|(name, _)| name == "default" || is_own(name.strip_prefix("column.")))
    }

    pub(crate) fn apply(&self, metrics: &mut Metrics) {
        metrics
            .0
            .retain(|id, _| self.0.get(id).is_some_and(|limit| limit.mode != Mode::None));
        for (id, column) in &mut metrics.0 {
            self.0[id].shorten(column);
        }
    }
}

impl ColumnLimit {
    fn shorten(&self, column: &mut ColumnMetrics) {
        let lower = column.lower.take();
        let upper = column.upper.take();
        let Mode::Bounds { length_max } = self.mode else {
            return;
        };
        match self.kind {
            Some(ValueType::Text) => {
                column.lower = lower.and_then(|bound| {
                    change_text(&bound, |text| Some(lower_bound(text, length_max)))
                });
                let next = |last: char| (last..=char::MAX).nth(1);
                column.upper = upper.and_then(|bound| {
                    change_text(&bound, |text| upper_bound(text, length_max, next))
                });
            }
            Some(ValueType::Binary) => {
                column.lower = lower.map(|bound| lower_bound(bound, length_max));
                column.upper = upper
                    .and_then(|bound| upper_bound(bound, length_max, |last| last.checked_add(1)));
            }
            // Engines disagree on the order of UUIDs.
            None | Some(ValueType::Uuid) => {}
            Some(kind) => {
                column.lower = lower.map(|bound| kind.normalized(&bound));
                column.upper = upper.map(|bound| kind.normalized(&bound));
            }
        }
    }
}

impl Mode {
    fn parse(text: &str) -> Option<Self> {
        Some(match text.to_ascii_lowercase().as_str() {
            "none" => Self::None,
            "counts" => Self::Counts,
            "full" => Self::Bounds {
                length_max: usize::MAX,
            },
            other => Self::Bounds {
                length_max: other
                    .strip_prefix("truncate(")?
                    .strip_suffix(')')?
                    .parse()
                    .ok()?,
            },
        })
    }
}

fn change_text(
    text: &[u8],
    change: impl FnOnce(Vec<char>) -> Option<Vec<char>>,
) -> Option<Vec<u8>> {
    let changed = change(str::from_utf8(text).ok()?.chars().collect())?;
    Some(String::from_iter(changed).into_bytes())
}

fn lower_bound<T>(mut value: Vec<T>, length_max: usize) -> Vec<T> {
    value.truncate(length_max);
    value
}

/// A short value that is not lower than this one; `None` if there is none.
fn upper_bound<T>(
    mut value: Vec<T>,
    length_max: usize,
    next: impl Fn(T) -> Option<T>,
) -> Option<Vec<T>> {
    if value.len() <= length_max {
        return Some(value);
    }
    value.truncate(length_max);
    loop {
        if let Some(higher) = next(value.pop()?) {
            value.push(higher);
            return Some(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn short_bounds_enclose_their_value(text in "[a\u{7f}\u{d7ff}\u{10ffff}]{0,4}", is_text: bool) {
            let value = Some(text.into_bytes());
            let mut column = ColumnMetrics { lower: value.clone(), upper: value.clone(), ..ColumnMetrics::default() };
            let kind = Some(if is_text { ValueType::Text } else { ValueType::Binary });
            ColumnLimit { mode: Mode::Bounds { length_max: 2 }, kind }.shorten(&mut column);
            prop_assert!(column.lower.is_some() && column.lower <= value);
            prop_assert!(column.upper.is_none() || column.upper >= value);
            for bound in column.lower.iter().chain(&column.upper) {
                let length = if is_text { str::from_utf8(bound).unwrap().chars().count() } else { bound.len() };
                prop_assert!(length <= 2);
            }
        }
    }
}
