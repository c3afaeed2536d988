//! Reads what decides between the rows of one key: their identity, their order, and whether they delete it.
//!
//! Identities are computed from the stored columns. So a table that exists already needs no new ones.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::Hasher as _;
use std::ops::Range;
use std::sync::Arc;

use klamm_model::{Offset, PartitionIndex};
use klamm_table::{CurrentRules, DECODED_KEY_ID, Identity, OPERATION_ID, RowChange, UNCHANGED_ID};
use roaring::RoaringTreemap;
use siphasher::sip128::{Hasher128 as _, SipHasher13};

use crate::error::LakeError;
use crate::format::schema::{
    self, COPIED_ID, EPOCH_ID, KEY_ID, OFFSET_ID, PARTITION_ID, TIMESTAMP_ID, VALUE_NULL_ID,
};
use crate::rewrite::{RecordId, Scalar, ScannedRow};
use crate::table::{Deletes, RowVisitor, Table};
use crate::version::{LiveFile, Version};

/// The places of the scanned columns. Those of the identity come last.
const PARTITION: usize = 0;
const OFFSET: usize = 1;
const EPOCH: usize = 2;
const TIMESTAMP: usize = 3;
const UNCHANGED: usize = 4;
const COPIED: usize = 5;
const VALUE_NULL: usize = 6;
const OPERATION: usize = 7;
const MARKER: usize = 8;
const IDENTITY: usize = 9;

/// An id that no column has.
const NO_COLUMN: i32 = -1;

/// Offsets by partition.
pub(crate) type Offsets = BTreeMap<PartitionIndex, Range<Offset>>;

/// A row that is not deleted.
pub(crate) struct KeyedRow<'a> {
    pub(crate) place: RowLocation,
    /// `None` unless the row is that of a record within the scanned offsets. The other fields then mean nothing.
    pub(crate) rank: Option<Rank>,
    /// A hash of 128 bits; `None` if all columns of the identity are null.
    pub(crate) identity: Option<u128>,
    pub(crate) is_delete: bool,
    /// `cdc_unchanged`.
    pub(crate) unchanged: Option<&'a [u8]>,
    /// `cdc_copied`.
    pub(crate) copied: Option<&'a [u8]>,
}

/// A row among the scanned files. The numbers are short, because a round keeps one for each key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RowLocation {
    pub(crate) file: u32,
    pub(crate) position: u32,
}

/// The place of a record in the order of its key's changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rank {
    pub(crate) record: RecordId,
    pub(crate) micros: i64,
}

impl Rank {
    /// A key is in two partitions after partitions were added. Only then does the time decide.
    pub(crate) fn is_after(self, other: Self) -> bool {
        match self.record.partition == other.record.partition {
            true => self.record.offset > other.record.offset,
            false => {
                (self.micros, Reverse(self.record.partition))
                    > (other.micros, Reverse(other.record.partition))
            }
        }
    }
}

/// The columns that [`CurrentRules`] stand for.
#[derive(Clone)]
pub(crate) struct KeyColumns {
    ids: Vec<i32>,
    marker_value: String,
    /// False if an engine has dropped `kafka_leader_epoch`, by which the rows of records are told from its own.
    has_epochs: bool,
}

impl KeyColumns {
    pub(crate) fn new(rules: &CurrentRules, history: &Version) -> Result<Self, LakeError> {
        let columns = schema::plain_columns(&history.metadata.columns);
        let id_of = |path: &String| match columns.iter().find(|column| column.path == *path) {
            Some(column) => Ok(column.id),
            // The columns come with the first rows.
            None if history.file_count() == 0 => Ok(NO_COLUMN),
            None => Err(LakeError::UnknownColumn(path.clone())),
        };
        if !history.has_column(PARTITION_ID) || !history.has_column(OFFSET_ID) {
            return Err(LakeError::WithoutOffsets);
        }
        let marker = rules.delete_marker.as_ref();
        let marker_id = marker.map_or(Ok(NO_COLUMN), |marker| id_of(&marker.column))?;
        let mut ids = vec![
            PARTITION_ID,
            OFFSET_ID,
            EPOCH_ID,
            TIMESTAMP_ID,
            UNCHANGED_ID,
            COPIED_ID,
            VALUE_NULL_ID,
            OPERATION_ID,
            marker_id,
        ];
        assert_eq!(ids.len(), IDENTITY, "each column has its place");
        match &rules.identity {
            Identity::Key => ids.push(KEY_ID),
            Identity::DecodedKey => ids.push(DECODED_KEY_ID),
            Identity::Columns(paths) => {
                ids.extend(paths.iter().map(id_of).collect::<Result<Vec<_>, _>>()?)
            }
        }
        Ok(Self {
            ids,
            marker_value: marker
                .map(|marker| marker.value.clone())
                .unwrap_or_default(),
            has_epochs: history.has_column(EPOCH_ID),
        })
    }

    /// Leaves out the columns that mark deletes, for a table that has no such rows.
    #[must_use]
    pub(crate) fn without_deletes(mut self) -> Self {
        self.ids[VALUE_NULL..=MARKER].fill(NO_COLUMN);
        self
    }

    fn read<'a>(
        &self,
        place: RowLocation,
        row: &ScannedRow<'a>,
        offsets: &Offsets,
    ) -> KeyedRow<'a> {
        let is_scanned = |record: &RecordId| {
            offsets
                .get(&record.partition)
                .is_some_and(|range| range.contains(&record.offset))
        };
        let record = RecordId::of(row.number(PARTITION), row.number(OFFSET))
            .filter(|record| is_scanned(record) && (!self.has_epochs || row.get(EPOCH).is_some()));
        KeyedRow {
            place,
            rank: record.map(|record| Rank {
                record,
                micros: row.number(TIMESTAMP).unwrap_or(i64::MIN),
            }),
            identity: record.and_then(|_| self.identity(row)),
            is_delete: self.is_delete(row),
            unchanged: row.bytes(UNCHANGED),
            copied: row.bytes(COPIED),
        }
    }

    /// All brokers need the same hashes, because one may continue the pass of another. So the hash has no secret. Finding
    /// a key with the hash of a given one still takes 2^128 attempts.
    fn identity(&self, row: &ScannedRow<'_>) -> Option<u128> {
        let mut hasher = SipHasher13::new();
        let mut has_value = false;
        for column in IDENTITY..self.ids.len() {
            let value = row.get(column);
            has_value |= value.is_some();
            let (tag, number, bytes) = match value {
                None => (0, 0, &[][..]),
                Some(Scalar::Boolean(flag)) => (1, flag.into(), &[][..]),
                Some(Scalar::Number(number)) => (2, number.cast_unsigned(), &[][..]),
                Some(Scalar::Float(number)) => (3, number.to_bits(), &[][..]),
                Some(Scalar::Bytes(bytes)) => (4, bytes.len() as u64, bytes),
            };
            hasher.write(&[tag]);
            hasher.write(&number.to_le_bytes());
            hasher.write(bytes);
        }
        has_value.then(|| hasher.finish128().as_u128())
    }

    fn is_delete(&self, row: &ScannedRow<'_>) -> bool {
        let marker = &self.marker_value;
        let is_marked = match row.get(MARKER) {
            Some(Scalar::Boolean(flag)) => marker.parse() == Ok(flag),
            Some(Scalar::Number(number)) => marker.parse() == Ok(number),
            Some(Scalar::Bytes(text)) => text == marker.as_bytes(),
            Some(Scalar::Float(_)) | None => false,
        };
        is_marked
            || row.get(VALUE_NULL) == Some(Scalar::Boolean(true))
            || row.bytes(OPERATION) == Some(RowChange::DELETE)
    }
}

/// Some files of one version of a table, ready to be scanned.
pub(crate) struct KeyedFiles<'a> {
    pub(crate) table: &'a Table,
    pub(crate) version: &'a Version,
    pub(crate) deletes: &'a Deletes,
    pub(crate) files: Vec<LiveFile>,
    reader: Arc<RowReader>,
}

struct RowReader {
    columns: KeyColumns,
    offsets: Offsets,
    /// The positions of the deleted rows in each file.
    deleted: Vec<RoaringTreemap>,
}

impl<'a> KeyedFiles<'a> {
    pub(crate) async fn open(
        table: &'a Table,
        version: &'a Version,
        deletes: &'a Deletes,
        files: Vec<LiveFile>,
        columns: KeyColumns,
        offsets: Offsets,
    ) -> Result<Self, LakeError> {
        if files.iter().any(|file| file.file().rows > u32::MAX.into()) {
            return Err(LakeError::Unsupported(
                "a file of more than four billion rows".to_owned(),
            ));
        }
        let deleted = table.deleted_positions(deletes, &files).await?;
        Ok(Self {
            table,
            version,
            deletes,
            files,
            reader: Arc::new(RowReader {
                columns,
                offsets,
                deleted,
            }),
        })
    }

    /// The positions of the rows that are deleted already.
    pub(crate) fn deleted(&self, file: usize) -> &RoaringTreemap {
        &self.reader.deleted[file]
    }

    /// Passes each row to `visit` on a blocking thread, and returns the state.
    pub(crate) async fn scan<S: Send + 'static>(
        &self,
        state: S,
        visit: impl FnMut(&mut S, &KeyedRow<'_>) + Send + 'static,
    ) -> Result<S, LakeError> {
        let scan = Scan {
            reader: self.reader.clone(),
            state,
            visit,
        };
        let ids = &self.reader.columns.ids;
        Ok(self
            .table
            .scan_columns(self.version, &self.files, ids, scan)
            .await?
            .state)
    }
}

struct Scan<S, F> {
    reader: Arc<RowReader>,
    state: S,
    visit: F,
}

impl<S: Send + 'static, F: FnMut(&mut S, &KeyedRow<'_>) + Send + 'static> RowVisitor
    for Scan<S, F>
{
    fn visit(&mut self, file: usize, row: &ScannedRow<'_>) {
        let RowReader {
            columns,
            offsets,
            deleted,
        } = &*self.reader;
        if !deleted[file].contains(row.position) {
            let place = RowLocation {
                file: file as u32,
                position: row.position as u32,
            };
            (self.visit)(&mut self.state, &columns.read(place, row, offsets));
        }
    }
}

/// The offsets of all records that a version has listed.
pub(crate) fn listed_offsets(version: &Version) -> Offsets {
    version
        .all_progress()
        .map(|(partition, listed)| (partition, Offset::ZERO..listed.end))
        .collect()
}
