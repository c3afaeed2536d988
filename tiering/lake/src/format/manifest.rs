//! Manifests: lists of data files, each with the snapshot that added or removed it.
//!
//! Fields are read by Iceberg's ids. The schema in [`writing`] has their names.

mod writing;

pub(crate) use self::writing::{ManifestHeader, write};
use super::avro::{self, Datum};
use super::data_file::{Content, DataFile, FileDetails, PARQUET};
use super::manifest_list::ManifestFile;
use super::metrics::{ColumnMetrics, Metrics};
use super::partition::PartitionSpec;
use crate::error::FormatError;

const INCOMPLETE: FormatError = FormatError("an entry of the manifest is incomplete");

/// A file in a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) status: Status,
    pub(crate) snapshot_id: i64,
    /// The age of the rows, which decides whether a file of deletes applies to them.
    pub(crate) sequence: i64,
    /// The sequence number of the commit that added the file.
    pub(crate) file_sequence: i64,
    pub(crate) file: DataFile,
}

/// The status of a file in the snapshot that wrote its manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Existing = 0,
    Added = 1,
    Deleted = 2,
}

/// The files of a manifest, including those that its snapshot has removed.
pub(crate) fn read(
    content: &[u8],
    manifest: &ManifestFile,
    spec: &PartitionSpec,
) -> Result<Vec<Entry>, FormatError> {
    let mut next_row_id = manifest.first_row_id;
    avro::read(content, |entry| {
        let status = match entry.field(0).number().ok_or(INCOMPLETE)? {
            0 => Status::Existing,
            1 => Status::Added,
            _ => Status::Deleted,
        };
        let mut file = read_file(entry.field(2), spec).ok_or(INCOMPLETE)?;
        // Writers leave out this and the next three numbers until they know that their commit succeeds.
        if status != Status::Deleted && file.details.first_row_id.is_none() {
            file.details.first_row_id = next_row_id;
            next_row_id = next_row_id.map(|id| id.saturating_add_unsigned(file.rows));
        }
        Ok(Entry {
            status,
            snapshot_id: entry.field(1).number().unwrap_or(manifest.snapshot_id),
            sequence: entry.field(3).number().unwrap_or(manifest.sequence),
            file_sequence: entry.field(4).number().unwrap_or(manifest.sequence),
            file,
        })
    })
}

/// A file in a manifest, or a manifest in a list.
pub(crate) struct FileReference {
    pub(crate) uri: String,
    /// Whether an earlier commit has added the file. The manifest's own commit may still be running.
    pub(crate) is_committed: bool,
    pub(crate) has_deletes: bool,
    /// The URI of the only data file to which these deletes apply, if that is known.
    pub(crate) target: Option<String>,
}

/// Reads a manifest or a manifest list without knowing its table.
pub(crate) fn references(content: &[u8]) -> Result<Vec<FileReference>, FormatError> {
    let no_fields = PartitionSpec {
        id: 0,
        fields: Vec::new(),
    };
    avro::read(content, |entry| {
        Ok(match read_file(entry.field(2), &no_fields) {
            Some(file) => FileReference {
                is_committed: entry.field(0).number() != Some(Status::Added as i64),
                has_deletes: file.content != Content::Data,
                target: file.only_target(),
                uri: file.path,
            },
            None => FileReference {
                is_committed: false,
                uri: entry.field(500).text().unwrap_or_default().to_owned(),
                has_deletes: false,
                target: None,
            },
        })
    })
}

fn read_file(file: &Datum<'_>, spec: &PartitionSpec) -> Option<DataFile> {
    let numbers = |id| {
        file.field(id)
            .items()
            .iter()
            .filter_map(Datum::number)
            .collect()
    };
    Some(DataFile {
        content: match file.field(134).number() {
            None | Some(0) => Content::Data,
            Some(1) => Content::PositionDeletes,
            Some(_) => Content::EqualityDeletes,
        },
        path: file.field(100).text()?.to_owned(),
        format: match file.field(101).text()? {
            name if name.eq_ignore_ascii_case(PARQUET) => PARQUET.into(),
            other => other.to_ascii_uppercase().into(),
        },
        partition_values: spec.read(file.field(102)),
        rows: file.field(103).number()?.try_into().ok()?,
        bytes: file.field(104).number()?.try_into().ok()?,
        metrics: read_metrics(file),
        details: FileDetails {
            split_offsets: numbers(132),
            equality_ids: numbers(135),
            sort_order_id: file.field(140).number(),
            first_row_id: file.field(142).number(),
            referenced_file: file.field(143).text().map(str::to_owned),
            content_offset: file.field(144).number(),
            content_bytes: file.field(145).number(),
        },
    })
}

fn read_metrics(file: &Datum<'_>) -> Metrics {
    let mut metrics = Metrics::default();
    // A map with numbers as keys is a list of records. The id of the value follows that of the key.
    let mut read = |map_id: i64, key_id: i64, set: fn(&mut ColumnMetrics, &Datum<'_>)| {
        for pair in file.field(map_id).items() {
            if let Some(id) = pair
                .field(key_id)
                .number()
                .and_then(|id| id.try_into().ok())
            {
                set(metrics.0.entry(id).or_default(), pair.field(key_id + 1));
            }
        }
    };
    read(108, 117, |column, value| column.bytes = value.number());
    read(109, 119, |column, value| column.values = value.number());
    read(110, 121, |column, value| column.nulls = value.number());
    read(137, 138, |column, value| column.nans = value.number());
    read(125, 126, |column, value| {
        column.lower = value.bytes().map(Vec::from)
    });
    read(128, 129, |column, value| {
        column.upper = value.bytes().map(Vec::from)
    });
    metrics
}
