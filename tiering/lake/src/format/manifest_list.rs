//! Manifest lists: the manifests of one snapshot, with the counts and bounds by which readers skip them.

use bytes::Bytes;
use serde_json::{Value, json};

use super::avro::{self, Datum, Output, field, optional, record};
use super::manifest::{Entry, ManifestHeader, Status};
use super::partition::SpecField;
use super::value::{self, ValueType};
use crate::error::FormatError;

/// A manifest in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ManifestFile {
    /// The URI.
    pub(crate) path: String,
    bytes: i64,
    pub(crate) spec_id: i64,
    pub(crate) has_deletes: bool,
    /// The sequence number of the commit that wrote it.
    pub(crate) sequence: i64,
    sequence_min: i64,
    pub(crate) snapshot_id: i64,
    files: StatusCounts,
    rows: StatusCounts,
    /// One for each field of the partition spec.
    partitions: Option<Vec<PartitionRange>>,
    /// In format version 3, the id of the first row among the files that have no id of their own.
    pub(crate) first_row_id: Option<i64>,
}

/// Numbers of files or rows in a manifest, by the status of their entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StatusCounts {
    added: i64,
    existing: i64,
    deleted: i64,
}

impl StatusCounts {
    fn from_fn(count: impl Fn(Status) -> i64) -> Self {
        Self {
            added: count(Status::Added),
            existing: count(Status::Existing),
            deleted: count(Status::Deleted),
        }
    }

    fn live(self) -> i64 {
        self.added.saturating_add(self.existing)
    }

    fn write(self, output: &mut Output) {
        output.number(self.added);
        output.number(self.existing);
        output.number(self.deleted);
    }
}

/// The values that a partition field has in a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PartitionRange {
    has_null: bool,
    has_nan: Option<bool>,
    /// The lowest and the highest.
    bounds: [Option<Vec<u8>>; 2],
}

/// The identifiers of the snapshot that a commit adds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotNumbers {
    pub(crate) id: i64,
    pub(crate) parent_id: Option<i64>,
    pub(crate) sequence: i64,
    /// The next free id of a row; `None` in format version 2, which has no such ids.
    pub(crate) first_row_id: Option<i64>,
}

impl SnapshotNumbers {
    pub(super) fn format_version(self) -> u8 {
        if self.first_row_id.is_some() { 3 } else { 2 }
    }
}

impl PartitionRange {
    fn of<'a>(kind: ValueType, values: impl Iterator<Item = Option<&'a [u8]>> + Clone) -> Self {
        let is_nan = |value: &[u8]| kind.is_float() && value::float(value).is_some_and(f64::is_nan);
        let mut sorted: Vec<_> = values
            .clone()
            .flatten()
            .filter(|value| !is_nan(value))
            .collect();
        sorted.sort_by(|left, right| kind.compare(left, right));
        Self {
            has_null: values.clone().any(|value| value.is_none()),
            has_nan: Some(values.flatten().any(is_nan)),
            bounds: [sorted.first(), sorted.last()].map(|bound| Some(kind.normalized(bound?))),
        }
    }
}

impl ManifestFile {
    /// Describes a new manifest.
    pub(crate) fn of(
        path: String,
        bytes: usize,
        header: &ManifestHeader<'_>,
        entries: &[Entry],
    ) -> Self {
        let with = |status| entries.iter().filter(move |entry| entry.status == status);
        let live = entries
            .iter()
            .filter(|entry| entry.status != Status::Deleted);
        let snapshot = header.snapshot;
        let range = |(index, field): (usize, &SpecField)| {
            PartitionRange::of(
                field.known_kind(),
                entries
                    .iter()
                    .map(|entry| entry.file.partition_values[index].value.as_deref()),
            )
        };
        Self {
            path,
            bytes: bytes as i64,
            spec_id: header.spec.id,
            has_deletes: header.has_deletes,
            sequence: snapshot.sequence,
            sequence_min: live
                .map(|entry| entry.sequence)
                .min()
                .unwrap_or(snapshot.sequence),
            snapshot_id: snapshot.id,
            files: StatusCounts::from_fn(|status| with(status).count() as i64),
            rows: StatusCounts::from_fn(|status| {
                with(status)
                    .map(|entry| entry.file.rows.cast_signed())
                    .sum()
            }),
            partitions: Some(header.spec.fields.iter().enumerate().map(range).collect()),
            first_row_id: None,
        }
    }

    /// Number of files that are part of the table.
    pub(crate) fn live_files(&self) -> i64 {
        self.files.live()
    }

    /// Number of rows in these files.
    pub(crate) fn live_rows(&self) -> i64 {
        self.rows.live()
    }

    /// Whether the manifest has entries for files that its snapshot has removed.
    pub(crate) fn has_removed_files(&self) -> bool {
        self.files.deleted > 0
    }

    /// The numbers are Iceberg's field ids. [`avro_schema`] has their names.
    fn read(manifest: &Datum<'_>) -> Option<Self> {
        let number = |id| manifest.field(id).number();
        let range = |range: &Datum<'_>| PartitionRange {
            has_null: range.field(509).number() != Some(0),
            has_nan: range.field(518).number().map(|has| has != 0),
            bounds: [510, 511].map(|id| range.field(id).bytes().map(<[u8]>::to_vec)),
        };
        let partitions = Some(manifest.field(507)).filter(|datum| **datum != Datum::Null);
        Some(Self {
            path: manifest.field(500).text()?.to_owned(),
            bytes: number(501)?,
            spec_id: number(502)?,
            has_deletes: number(517)? != 0,
            sequence: number(515)?,
            sequence_min: number(516)?,
            snapshot_id: number(503)?,
            files: StatusCounts {
                added: number(504)?,
                existing: number(505)?,
                deleted: number(506)?,
            },
            rows: StatusCounts {
                added: number(512)?,
                existing: number(513)?,
                deleted: number(514)?,
            },
            first_row_id: number(520),
            partitions: partitions.map(|ranges| ranges.items().iter().map(range).collect()),
        })
    }

    fn write(&self, output: &mut Output) {
        output.bytes(&self.path);
        output.number(self.bytes);
        output.number(self.spec_id);
        output.number(self.has_deletes);
        output.number(self.sequence);
        output.number(self.sequence_min);
        output.number(self.snapshot_id);
        self.files.write(output);
        self.rows.write(output);
        output.optional(self.partitions.as_ref(), |output, ranges| {
            output.list(ranges, |output, range| {
                output.boolean(range.has_null);
                output.optional(range.has_nan, Output::boolean);
                for bound in &range.bounds {
                    output.optional(bound.as_ref(), Output::bytes);
                }
            });
        });
    }
}

pub(crate) fn read(content: &[u8]) -> Result<Vec<ManifestFile>, FormatError> {
    let incomplete = FormatError("an entry of the manifest list is incomplete");
    avro::read(content, |manifest| {
        ManifestFile::read(manifest).ok_or(incomplete)
    })
}

pub(crate) fn write(manifests: &[ManifestFile], snapshot: SnapshotNumbers) -> Bytes {
    let numbers = [
        json!(snapshot.id),
        json!(snapshot.parent_id),
        json!(snapshot.sequence),
    ];
    let [id, parent_id, sequence] = numbers.map(|number| number.to_string());
    let header = [
        ("snapshot-id", id.as_str()),
        ("parent-snapshot-id", &parent_id),
        ("sequence-number", &sequence),
        ("format-version", &snapshot.format_version().to_string()),
    ];
    avro::write(
        &avro_schema(snapshot).to_string(),
        &header,
        manifests,
        |output, manifest| {
            manifest.write(output);
            if snapshot.format_version() >= 3 {
                output.optional(manifest.first_row_id, Output::number);
            }
        },
    )
}

fn avro_schema(snapshot: SnapshotNumbers) -> Value {
    let range = [
        field(509, "contains_null", json!("boolean")),
        optional(518, "contains_nan", json!("boolean")),
        optional(510, "lower_bound", json!("bytes")),
        optional(511, "upper_bound", json!("bytes")),
    ];
    let ranges = json!({"type": "array", "items": record("r508", &range), "element-id": 508});
    let plain = [
        (500, "manifest_path", "string"),
        (501, "manifest_length", "long"),
        (502, "partition_spec_id", "int"),
        (517, "content", "int"),
        (515, "sequence_number", "long"),
        (516, "min_sequence_number", "long"),
        (503, "added_snapshot_id", "long"),
        (504, "added_files_count", "int"),
        (505, "existing_files_count", "int"),
        (506, "deleted_files_count", "int"),
        (512, "added_rows_count", "long"),
        (513, "existing_rows_count", "long"),
        (514, "deleted_rows_count", "long"),
    ];
    let plain = plain
        .into_iter()
        .map(|(id, name, kind)| field(id, name, json!(kind)));
    let mut fields: Vec<_> = plain.chain([optional(507, "partitions", ranges)]).collect();
    if snapshot.format_version() >= 3 {
        fields.push(optional(520, "first_row_id", json!("long")));
    }
    record("manifest_file", &fields)
}
