//! The keys of a table's files.
//!
//! ```text
//! tables/<topic>/<topic id>/dt=YYYY-MM-DD/hr=HH/p<partition>-<lo>-<hi>-<epoch>-<plan>.parquet
//! errors/<topic>/<topic id>/dt=YYYY-MM-DD/hr=HH/p<partition>-<lo>-<hi>-<epoch>-<plan>.parquet
//! <prefix>p<partition>-<lo>-<hi>-<epoch>-<plan>-<topic id>.parquet
//! ```
//! Rows that a redrive made from errors are in files whose names end with `-again<attempt>`.
//!
//! The topic id separates a topic from an earlier one of the same name, which had other offsets.
//! Topics with a custom prefix have the id in the names of files, because several topics may share
//! the prefix. Numbers have 20 digits, except the partition's. Keys are relative to the prefix that
//! the store adds.

use chrono::{NaiveDate, NaiveTime};
use klamm_model::{PartitionIndex, Timestamp, TopicId};
use klamm_tiering::{ObjectKey, ObjectName};

use crate::config::TableConfig;
use crate::plan::TablePlan;
use crate::prefix::Prefix;

/// The prefix and the file name for one kind of rows.
pub(crate) struct RowsLocation {
    pub(crate) prefix: Prefix,
    pub(crate) name: String,
}

/// The place for the rows of a plan.
pub(crate) fn of_rows(plan: &TablePlan, config: &TableConfig) -> RowsLocation {
    place(plan, config.prefix.as_ref(), || {
        Prefix::default_of_rows(&plan.topic, plan.topic_id)
    })
}

/// The place for rows that were errors of the plan and were converted in a later attempt.
pub(crate) fn of_redriven_rows(
    plan: &TablePlan,
    config: &TableConfig,
    attempt: u32,
) -> RowsLocation {
    let RowsLocation { prefix, name } = of_rows(plan, config);
    let name = name.trim_end_matches(EXTENSION);
    RowsLocation {
        prefix,
        name: format!("{name}{REDRIVE_SUFFIX}{attempt}{EXTENSION}"),
    }
}

const EXTENSION: &str = ".parquet";
const REDRIVE_SUFFIX: &str = "-again";

/// The place for the errors of a plan.
pub(crate) fn of_errors(plan: &TablePlan, config: &TableConfig) -> RowsLocation {
    place(plan, config.errors_prefix.as_ref(), || {
        Prefix::default_of_errors(&plan.topic, plan.topic_id)
    })
}

fn place(plan: &TablePlan, own: Option<&Prefix>, default: impl FnOnce() -> Prefix) -> RowsLocation {
    let partition = plan.partition.0;
    let range = &plan.range;
    match own {
        Some(prefix) => RowsLocation {
            prefix: prefix.clone(),
            name: format!("p{partition}-{range}-{}{EXTENSION}", plan.topic_id),
        },
        None => RowsLocation {
            prefix: default(),
            name: format!("p{partition}-{range}{EXTENSION}"),
        },
    }
}

/// The parts of a file's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableFileName {
    /// The partition whose records the file contains.
    pub partition: PartitionIndex,
    /// The plan for which the file was made.
    pub plan: ObjectName,
    /// The attempt that turned errors of the plan into these rows. 0 for the files of the plan
    /// itself.
    pub attempt: u32,
}

impl TableFileName {
    /// Parses a key. Returns `None` if it does not belong to a file of this topic.
    pub fn of(key: &ObjectKey, topic_id: TopicId) -> Option<Self> {
        let (_, name) = key.as_str().rsplit_once('/').unwrap_or(("", key.as_str()));
        let (partition, rest) = name.strip_prefix('p')?.split_once('-')?;
        let (range, rest) = rest
            .strip_suffix(EXTENSION)?
            .split_at_checked(RANGE_LENGTH)?;
        let own = format!("-{topic_id}");
        let rest = rest.strip_prefix(&own).unwrap_or(rest);
        Some(Self {
            partition: PartitionIndex(partition.parse().ok()?),
            plan: ObjectName::parse(range)?,
            attempt: match rest {
                "" => 0,
                again => again.strip_prefix(REDRIVE_SUFFIX)?.parse().ok()?,
            },
        })
    }
}

/// Whether the name of a file contains a topic id. Only files under custom prefixes have one.
pub(crate) fn has_topic_id(key: &ObjectKey) -> bool {
    /// 16 bytes in Base64.
    const ID_LENGTH: usize = 22;
    let (_, name) = key.as_str().rsplit_once('/').unwrap_or(("", key.as_str()));
    let parts = name.strip_prefix('p').and_then(|name| name.split_once('-'));
    let parts = parts.and_then(|(_, rest)| rest.split_at_checked(RANGE_LENGTH));
    parts.is_some_and(|(range, rest)| {
        ObjectName::parse(range).is_some() && rest.len() >= 1 + ID_LENGTH + EXTENSION.len()
    })
}

/// The length of an [`ObjectName`]: four numbers of 20 digits.
const RANGE_LENGTH: usize = 4 * 20 + 3;

/// The day of a file's default folder. `None` for other keys.
pub fn day_of(key: &str) -> Option<Timestamp> {
    let (_, rest) = key.split_once("/dt=")?;
    let (day, _) = rest.split_once('/')?;
    let day = NaiveDate::parse_from_str(day, "%Y-%m-%d").ok()?;
    let midnight = day.and_time(NaiveTime::MIN).and_utc();
    Some(Timestamp(midnight.timestamp_millis()))
}

/// The hour of a file's default folder. `None` for other keys.
pub fn hour_of(key: &str) -> Option<Timestamp> {
    const HOUR_MS: i64 = 60 * 60 * 1000;
    let (_, rest) = key.split_once("/hr=")?;
    let (hour, _) = rest.split_once('/')?;
    Some(day_of(key)?.plus_millis(HOUR_MS * hour.parse::<i64>().ok()?))
}

/// The key of a file in a folder.
pub(crate) fn key(folder: &str, name: &str) -> ObjectKey {
    ObjectKey::new(&format!("{folder}{name}")).expect("a prefix leaves room for a name")
}
