//! Removes the rows of the days that are older than a table's retention.
//!
//! Most files have the rows of one day, and leave the table unread. Only those with several days are rewritten.

use std::collections::BTreeMap;

use bytes::Bytes;
use klamm_model::{Offset, PartitionIndex};
use klamm_table::CurrentRules;
use roaring::RoaringTreemap;

use crate::current::keyed::{KeyColumns, KeyedFiles, listed_offsets};
use crate::error::LakeError;
use crate::format::data_file::{DataFile, PARQUET};
use crate::format::schema::{DAY_ID, OFFSET_ID, PARTITION_ID};
use crate::lake::Lake;
use crate::revision::{EXPIRED_PROPERTY, ExpiryLimits};
use crate::rewrite::{Input, RecordId, ScannedRow};
use crate::table::{Deletes, Effect, Replacement, RowVisitor, Table};
use crate::version::{LiveFile, Version};

/// The removal of the old rows from one version of a table.
pub(super) struct Expiry<'a> {
    pub(super) lake: &'a Lake,
    pub(super) table: &'a Table,
    pub(super) version: &'a Version,
    /// The first day that stays, counted from 1970.
    pub(super) first_day: i32,
    /// `None` unless this table is the history of a current table.
    pub(super) current: Option<&'a CurrentRules>,
}

/// What an expiry has done.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ExpiryOutcome {
    /// No row was due.
    Nothing,
    /// A commit was attempted. Only the next version shows whether it has succeeded.
    Attempted,
}

impl Expiry<'_> {
    pub(super) async fn run(&self) -> Result<ExpiryOutcome, LakeError> {
        let Self {
            table,
            version,
            first_day,
            ..
        } = *self;
        let files = table
            .select(version, |live| self.may_have_old_rows(live.file()))
            .await?;
        if files.is_empty() {
            return Ok(ExpiryOutcome::Nothing);
        }
        let deletes = table.deletes(version).await?;
        let mut needed = self.needed_deletes(&files, &deletes).await?;
        let mut replacement =
            Replacement::new(table, version, &deletes).with_effect(Effect::Expiry);
        let mut expired = version.expired();
        for file in files {
            let needed = needed.remove(&file.file().path).unwrap_or_default();
            let removal = if file.file().day().is_some() && needed.is_empty() {
                OldRows {
                    last_record_day: file.file().record_days().map(|days| *days.end()),
                    rest: None,
                }
            } else if file.file().format != PARQUET || table.key_of(&file).is_err() {
                continue;
            } else {
                match table
                    .with_input(version, &deletes, &file, move |input| {
                        OldRows::find(input, first_day, &needed)
                    })
                    .await?
                {
                    Some(removal) => removal,
                    None => continue,
                }
            };
            let limits = ExpiryLimits {
                last_record_day: removal
                    .last_record_day
                    .unwrap_or(i32::MIN)
                    .max(first_day - 1),
                sequence: file.entry.sequence,
            };
            expired = Some(expired.map_or(limits, |earlier| earlier.and(limits)));
            replacement.replace(vec![file], removal.rest).await?;
        }
        let Some(expired) = expired.filter(|_| !replacement.removed().is_empty()) else {
            return Ok(ExpiryOutcome::Nothing);
        };
        replacement
            .change
            .properties
            .insert(EXPIRED_PROPERTY.to_owned(), expired.to_property());
        // After a revision, the current table may need these rows first.
        replacement
            .commit(|base| {
                base.revision() == version.revision() && base.expired() == version.expired()
            })
            .await?;
        Ok(ExpiryOutcome::Attempted)
    }

    fn may_have_old_rows(&self, file: &DataFile) -> bool {
        let first_day = file
            .day()
            .map(i64::from)
            .or_else(|| Some(*file.metrics.range(DAY_ID)?.start()));
        first_day.is_some_and(|day| day < self.first_day.into())
    }

    /// The positions of the deletes that have to stay, by the URIs of their files.
    ///
    /// A delete can have an earlier day than the row that it deletes. If it expired first, a repair of the current table
    /// would bring that row back. So a delete stays as long as any earlier row of its partition.
    async fn needed_deletes(
        &self,
        files: &[LiveFile],
        deletes: &Deletes,
    ) -> Result<BTreeMap<String, RoaringTreemap>, LakeError> {
        let Some(rules) = self.current else {
            return Ok(BTreeMap::new());
        };
        let columns = KeyColumns::new(rules, self.version)?;
        let of_records = Vec::from_iter(files.iter().filter(|file| !file.lacks_records).cloned());
        let old = KeyedFiles::open(
            self.table,
            self.version,
            deletes,
            of_records,
            columns,
            listed_offsets(self.version),
        )
        .await?;
        if !old
            .scan(false, |has_deletes, row| *has_deletes |= row.is_delete)
            .await?
        {
            return Ok(BTreeMap::new());
        }
        let mut first_kept = FirstKept {
            first_day: self.first_day,
            offsets: BTreeMap::new(),
        };
        // An error can become a row later.
        let errors = self.lake.errors.current().await?;
        for (table, version) in [(self.table, self.version), (&self.lake.errors, &*errors)] {
            first_kept = first_kept.add_table(table, version, self.version).await?;
        }
        let needed = old.scan(
            BTreeMap::<u32, RoaringTreemap>::new(),
            move |needed, row| {
                if row.is_delete
                    && row
                        .rank
                        .is_some_and(|rank| first_kept.is_before(rank.record))
                {
                    needed
                        .entry(row.place.file)
                        .or_default()
                        .insert(row.place.position.into());
                }
            },
        );
        let with_uri =
            |(file, positions): (u32, _)| (old.files[file as usize].file().path.clone(), positions);
        Ok(needed.await?.into_iter().map(with_uri).collect())
    }
}

/// The rows that leave one file.
struct OldRows {
    /// The day of their latest `kafka_timestamp`.
    last_record_day: Option<i32>,
    /// The file without them; `None` if it has no others.
    rest: Option<Bytes>,
}

impl OldRows {
    /// `None` if all rows stay.
    fn find(
        mut input: Input,
        first_day: i32,
        needed: &RoaringTreemap,
    ) -> Result<Option<Self>, LakeError> {
        let mut old = RoaringTreemap::new();
        let mut last_record_day = None;
        input.scan(|row| {
            let is_due = !needed.contains(row.position) && !input.dropped.contains(row.position);
            if is_due && row.day.is_some_and(|day| day < first_day) {
                old.insert(row.position);
                last_record_day = last_record_day.max(row.record_day);
            }
        })?;
        if old.is_empty() {
            return Ok(None);
        }
        input.dropped |= old;
        Ok(Some(Self {
            last_record_day,
            rest: input.remaining_rows()?,
        }))
    }
}

/// The lowest offset in each partition whose row does not expire yet.
struct FirstKept {
    first_day: i32,
    offsets: BTreeMap<PartitionIndex, Offset>,
}

impl FirstKept {
    const COLUMNS: [i32; 3] = [PARTITION_ID, OFFSET_ID, DAY_ID];

    /// `history` tells which partitions there are.
    async fn add_table(
        mut self,
        table: &Table,
        version: &Version,
        history: &Version,
    ) -> Result<Self, LakeError> {
        let first_day = self.first_day;
        let is_kept = |live: &LiveFile| {
            !live.lacks_records && live.file().day().is_none_or(|day| day >= first_day)
        };
        let mut files = table.select(version, is_kept).await?;
        let first_offset = |live: &LiveFile| {
            live.file()
                .metrics
                .range(OFFSET_ID)
                .map_or(0, |offsets| *offsets.start())
        };
        // The oldest files come first, so that the bounds rule out most others.
        files.sort_by_key(first_offset);
        for file in files {
            let may_be_first = |partition: PartitionIndex| {
                file.file().may_have(partition, Offset::ZERO)
                    && self
                        .offsets
                        .get(&partition)
                        .is_none_or(|known| first_offset(&file) < known.get())
            };
            if history
                .all_progress()
                .any(|(partition, _)| may_be_first(partition))
            {
                self = table
                    .scan_columns(version, &[file], &Self::COLUMNS, self)
                    .await?;
            }
        }
        Ok(self)
    }

    fn is_before(&self, record: RecordId) -> bool {
        self.offsets
            .get(&record.partition)
            .is_some_and(|first| *first < record.offset)
    }
}

impl RowVisitor for FirstKept {
    fn visit(&mut self, _: usize, row: &ScannedRow<'_>) {
        let is_kept = row.number(2).is_none_or(|day| day >= self.first_day.into());
        if let Some(record) = RecordId::of(row.number(0), row.number(1)).filter(|_| is_kept) {
            let first = self
                .offsets
                .entry(record.partition)
                .or_insert(record.offset);
            *first = record.offset.min(*first);
        }
    }
}
