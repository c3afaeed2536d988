//! The plan of a file and its audit, stored in the file's footer under the name `klamm.plan`.
//!
//! It distinguishes a file from that of another plan, and allows the offsets of a table to be
//! counted without reading its rows.

use bytes::Bytes;
use klamm_tiering::ObjectName;
use parquet::file::metadata::{KeyValue, ParquetMetaDataReader};
use serde_json::{Value, json};

use crate::audit::Audit;

/// The offsets of a plan and what happened to each of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlanNote {
    /// The range, as in the names of the plan's files.
    pub range: ObjectName,
    /// The counts for all files of the plan together.
    pub audit: Audit,
    /// Number of files. If fewer exist, their writer was interrupted.
    pub files: u64,
}

impl PlanNote {
    /// The name of the note in a footer.
    pub const NAME: &str = "klamm.plan";

    /// Reads the note from the bytes of a file. `None` if it is not a Parquet file or was not
    /// written by Klamm.
    pub fn of_file(content: &Bytes) -> Option<Self> {
        let metadata = ParquetMetaDataReader::new()
            .parse_and_finish(content)
            .ok()?;
        let mut entries = metadata.file_metadata().key_value_metadata()?.iter();
        let entry = entries.find(|entry| entry.key == Self::NAME)?;
        Self::parse(entry.value.as_deref()?)
    }

    pub(crate) fn entry(&self) -> KeyValue {
        let audit = &self.audit;
        let value = json!({
            "range": self.range.to_string(), "rows": audit.rows, "errors": audit.errors,
            "control": audit.control, "aborted": audit.aborted, "gaps": audit.gaps,
            "files": self.files,
        });
        KeyValue::new(Self::NAME.to_owned(), value.to_string())
    }

    fn parse(text: &str) -> Option<Self> {
        let value: Value = serde_json::from_str(text).ok()?;
        let count = |name| value[name].as_u64();
        Some(Self {
            range: ObjectName::parse(value["range"].as_str()?)?,
            audit: Audit {
                rows: count("rows")?,
                errors: count("errors")?,
                control: count("control")?,
                aborted: count("aborted")?,
                gaps: count("gaps")?,
            },
            files: count("files")?,
        })
    }
}
