//! Encodes a file of position deletes. Source: "Iceberg Table Spec", "Position Delete Files".

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parquet::basic::Encoding;
use parquet::data_type::{ByteArray, ByteArrayType, Int64Type};
use parquet::errors::Result;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use roaring::RoaringTreemap;

use super::schema::{DELETED_PATH_ID, DELETED_POSITION_ID};

/// Rows that are encoded at once.
const STEP_ROWS: usize = 4096;

/// The positions of deleted rows, by the URI of their file.
pub(crate) type DeletedRows = BTreeMap<Vec<u8>, RoaringTreemap>;

/// Writes the rows in the order that the specification demands: by URI, and then by position.
pub(crate) fn write(deleted: &DeletedRows) -> Result<Bytes> {
    let schema = parse_message_type(&format!(
        "message table {{
            required binary file_path (STRING) = {DELETED_PATH_ID};
            required int64 pos = {DELETED_POSITION_ID};
        }}"
    ))?;
    // Positions rise, so their differences are small.
    let properties = klamm_table::encoding(false)
        .set_column_dictionary_enabled("pos".into(), false)
        .set_column_encoding("pos".into(), Encoding::DELTA_BINARY_PACKED);
    let mut writer =
        SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::new(properties.build()))?;
    let mut row_group = writer.next_row_group()?;

    let mut column = row_group.next_column()?.expect("there are two columns");
    for (uri, positions) in deleted {
        let count = positions.len() as usize;
        let uris = vec![ByteArray::from(uri.clone()); count.min(STEP_ROWS)];
        for written in (0..count).step_by(STEP_ROWS) {
            column.typed::<ByteArrayType>().write_batch(
                &uris[..STEP_ROWS.min(count - written)],
                None,
                None,
            )?;
        }
    }
    column.close()?;

    let mut column = row_group.next_column()?.expect("there are two columns");
    for positions in deleted.values() {
        let positions = Vec::from_iter(positions.iter().map(u64::cast_signed));
        column
            .typed::<Int64Type>()
            .write_batch(&positions, None, None)?;
    }
    column.close()?;

    row_group.close()?;
    klamm_table::seal(writer)
}
