//! Properties that say how a table's earlier rows have changed. A reader that follows only new offsets would miss that.
//!
//! | property | value |
//! |---|---|
//! | `klamm.revision` | the sequence number of the last redrive, rebuild, erasure or cut |
//! | `klamm.cuts.PARTITION` | `SEQUENCE:END` for the cuts of a partition, the oldest first, separated by commas |
//! | `klamm.expired` | the two numbers of [`ExpiryLimits`] |
//!
//! A *cut* takes a partition back to an earlier offset. The later offsets may then be used for other records.

use std::collections::BTreeMap;

use klamm_model::{Offset, PartitionIndex, Timestamp};

use crate::format::data_file::end_of_day;
use crate::version::Version;

pub(crate) const REVISION_PROPERTY: &str = "klamm.revision";
const CUTS_PROPERTY: &str = "klamm.cuts.";
/// Empty once a rebuild has made all rows again.
pub(crate) const EXPIRED_PROPERTY: &str = "klamm.expired";

/// The limits of the rows that have expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExpiryLimits {
    /// The day of the latest `kafka_timestamp`. It can be later than any expired `dt`, if that comes from another column.
    pub(crate) last_record_day: i32,
    /// The highest sequence number.
    pub(crate) sequence: i64,
}

impl ExpiryLimits {
    pub(crate) fn to_property(self) -> String {
        format!("{} {}", self.last_record_day, self.sequence)
    }

    /// The limits of both sets of rows.
    #[must_use]
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            last_record_day: self.last_record_day.max(other.last_record_day),
            sequence: self.sequence.max(other.sequence),
        }
    }
}

#[derive(Clone, Copy)]
struct Cut {
    sequence: i64,
    end: Offset,
}

impl Version {
    /// The sequence number of the last commit that has changed the rows of earlier records; 0 if none has.
    pub(crate) fn revision(&self) -> i64 {
        self.metadata
            .property(REVISION_PROPERTY)
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    }

    pub(crate) fn expired(&self) -> Option<ExpiryLimits> {
        let (day, sequence) = self.metadata.property(EXPIRED_PROPERTY)?.split_once(' ')?;
        Some(ExpiryLimits {
            last_record_day: day.parse().ok()?,
            sequence: sequence.parse().ok()?,
        })
    }

    /// The latest timestamp that a record may have whose row has expired.
    pub fn expired_through(&self) -> Option<Timestamp> {
        self.expired()
            .map(|expired| end_of_day(expired.last_record_day))
    }

    /// The lowest offset to which each partition was cut after a sequence number.
    pub(crate) fn cuts_after(&self, sequence: i64) -> BTreeMap<PartitionIndex, Offset> {
        let lowest_end = |(partition, cuts): (&str, &str)| {
            let end = parse_cuts(cuts)
                .filter(|cut| cut.sequence > sequence)
                .map(|cut| cut.end)
                .min()?;
            Some((PartitionIndex(partition.parse().ok()?), end))
        };
        self.metadata
            .properties(CUTS_PROPERTY)
            .filter_map(lowest_end)
            .collect()
    }

    /// The name and the value of the property with which the next commit notes a cut.
    pub(crate) fn note_of_cut(&self, partition: PartitionIndex, end: Offset) -> (String, String) {
        let name = format!("{CUTS_PROPERTY}{}", partition.0);
        let earlier = parse_cuts(self.metadata.property(&name).unwrap_or_default());
        // The new cut covers the earlier ones that end at or after it.
        let cuts = earlier.filter(|cut| cut.end < end).chain([Cut {
            sequence: self.metadata.sequence() + 1,
            end,
        }]);
        let value =
            Vec::from_iter(cuts.map(|cut| format!("{}:{}", cut.sequence, cut.end))).join(",");
        (name, value)
    }
}

fn parse_cuts(text: &str) -> impl Iterator<Item = Cut> {
    text.split(',').filter_map(|cut| {
        let (sequence, end) = cut.split_once(':')?;
        Some(Cut {
            sequence: sequence.parse().ok()?,
            end: Offset::checked(end.parse().ok()?)?,
        })
    })
}
