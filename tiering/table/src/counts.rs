//! The numbers of rows and errors in one partition's part of a table.
//!
//! Counting them in the files would mean reading the footers of all files. So they are an object of
//! their own, to which each plan adds its audit.

use klamm_model::{Offset, Timestamp};
use klamm_tiering::ObjectName;
use serde_json::{Value, json};

use crate::audit::Audit;

/// The rows and errors that were written for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableCounts {
    /// The end of the last plan that was counted.
    pub end: Offset,
    /// Records that became rows, including those that were deleted from the store since.
    pub rows: u64,
    /// Records that are errors.
    pub errors: u64,
    /// Whether all plans were counted. Otherwise there may be more rows and errors.
    pub is_complete: bool,
    /// The error with the highest offset.
    pub last_error: Option<LastError>,
}

/// A record that could not become a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastError {
    /// Its offset.
    pub offset: Offset,
    /// The time of its plan.
    pub timestamp: Timestamp,
    /// The text of the column `error_code`.
    pub code: String,
    /// The reason. It quotes nothing from the record, because operators may not be allowed to read
    /// the topic.
    pub message: String,
}

impl TableCounts {
    /// No rows and errors up to `end`. `is_complete` is whether the table has none below it.
    pub fn empty(end: Offset, is_complete: bool) -> Self {
        Self {
            end,
            rows: 0,
            errors: 0,
            is_complete,
            last_error: None,
        }
    }

    /// Adds a plan's counts. A plan that is repeated after an interruption counts only once.
    pub fn add_plan(&mut self, plan: ObjectName, audit: Audit, last_error: Option<LastError>) {
        if self.end == plan.end() {
            return;
        }
        if self.end > plan.base() {
            // A recovery has taken the table back, and it is unknown which counted rows are left.
            *self = Self::empty(plan.base(), false);
        }
        self.is_complete &= self.end == plan.base();
        self.end = plan.end();
        self.rows += audit.rows;
        self.errors += audit.errors;
        self.last_error = last_error.or(self.last_error.take());
    }

    /// Records the result of a redrive, which turned `redriven` errors into rows and left `left` errors.
    /// `has_seen_all` says that no plan was written meanwhile, so that `left` is the exact total.
    pub fn add_redrive(&mut self, redriven: u64, left: u64, has_seen_all: bool) {
        let expected = self.errors.saturating_sub(redriven);
        self.rows += redriven;
        self.errors = if has_seen_all {
            left
        } else {
            expected.max(left)
        };
        // An interrupted redrive has moved rows without counting them.
        self.is_complete &= self.errors == expected;
        self.last_error.take_if(|_| self.errors == 0);
    }

    /// Records the result of a rebuild, in which `more_errors` rows became errors. A negative number means
    /// that errors became rows.
    pub fn add_rebuild(&mut self, more_errors: i64) {
        self.errors = self.errors.saturating_add_signed(more_errors);
        self.rows = self.rows.saturating_add_signed(-more_errors);
        self.last_error.take_if(|_| self.errors == 0);
    }

    /// The counts as they are stored.
    pub fn to_json(&self) -> Value {
        let last_error = self.last_error.as_ref().map(|error| {
            json!({
                "offset": error.offset.get(), "timestamp": error.timestamp.millis(),
                "code": error.code, "message": error.message,
            })
        });
        json!({
            "end": self.end.get(), "rows": self.rows, "errors": self.errors,
            "is_complete": self.is_complete, "last_error": last_error,
        })
    }

    /// Parses the output of [`to_json`](Self::to_json).
    pub fn parse(text: &[u8]) -> Option<Self> {
        let counts: Value = serde_json::from_slice(text).ok()?;
        let last_error = |error: &Value| {
            Some(LastError {
                offset: Offset::checked(error["offset"].as_i64()?)?,
                timestamp: Timestamp(error["timestamp"].as_i64()?),
                code: error["code"].as_str()?.to_owned(),
                message: error["message"].as_str()?.to_owned(),
            })
        };
        Some(Self {
            end: Offset::checked(counts["end"].as_i64()?)?,
            rows: counts["rows"].as_u64()?,
            errors: counts["errors"].as_u64()?,
            is_complete: counts["is_complete"].as_bool()?,
            last_error: last_error(&counts["last_error"]),
        })
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::LeaderEpoch;

    use super::*;

    /// Adds plans with one error each.
    fn counted(plans: &[(i64, i64)]) -> TableCounts {
        let mut counts = TableCounts::empty(Offset::ZERO, true);
        for (base, end) in plans {
            let rows = (end - base - 1) as u64;
            let base = Offset::new(*base);
            let plan = ObjectName::new(base, Offset::new(*end), LeaderEpoch(1), 1).unwrap();
            let error = LastError {
                offset: base,
                timestamp: Timestamp(5),
                code: "not_json".to_owned(),
                message: "why".to_owned(),
            };
            counts.add_plan(
                plan,
                Audit {
                    rows,
                    errors: 1,
                    ..Audit::default()
                },
                Some(error),
            );
        }
        assert_eq!(
            TableCounts::parse(counts.to_json().to_string().as_bytes()).as_ref(),
            Some(&counts)
        );
        counts
    }

    fn check(counts: &TableCounts, expected: (u64, u64, bool)) {
        assert_eq!((counts.rows, counts.errors, counts.is_complete), expected);
    }

    #[test]
    fn each_plan_counts_once_and_missing_ones_are_noticed() {
        check(&counted(&[(0, 10), (0, 10), (10, 20)]), (18, 2, true));
        check(&counted(&[(0, 10), (15, 20)]), (13, 2, false));
        check(&counted(&[(0, 10), (10, 20), (10, 15)]), (4, 1, false));
    }

    #[test]
    fn a_redrive_turns_errors_into_rows() {
        let mut counts = counted(&[(0, 10), (10, 20), (20, 30)]);
        counts.add_redrive(1, 1, false);
        check(&counts, (28, 2, true));
        assert!(counts.last_error.is_some());
        counts.add_redrive(1, 0, true);
        check(&counts, (29, 0, false));
        assert_eq!(counts.last_error, None);
    }
}
