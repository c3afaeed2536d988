//! Upper bounds of the sizes of records in calls, without encoding them.

use bytes::Bytes;
use klamm_push::{CALL_BYTES_MAX, Format};

use crate::record::Record;

/// The names and numbers of a record and of a header, in any format.
const RECORD_OVERHEAD_BYTES: usize = 512;
const HEADER_OVERHEAD_BYTES: usize = 64;

pub(super) fn in_call(format: Option<Format>, record: &Record) -> usize {
    match format.unwrap_or(Format::Value) {
        Format::Json if is_too_large_as_text(record) => {
            record_size(record, as_text, as_base64, as_text)
        }
        Format::Json => record_size(record, as_text, as_text, as_text),
        // A header can be an attribute, and also in the list of all headers, which is in base64.
        Format::CloudEvents => record_size(record, as_text, as_base64, |bytes| 3 * as_text(bytes)),
        // Each byte of a header is a number with a sign and a comma.
        Format::Lambda | Format::Value => {
            record_size(record, as_base64, as_base64, |bytes| 6 * bytes.len())
        }
    }
}

/// Whether the format `json` has the value in base64 although it is UTF-8, as a megabyte of zeros is.
pub(super) fn is_too_large_as_text(record: &Record) -> bool {
    let value = record.value.as_deref().unwrap_or_default();
    6 * value.len() > CALL_BYTES_MAX / 2
        && as_text(value) > 2 * value.len()
        && record_size(record, as_text, as_text, as_text) > CALL_BYTES_MAX
}

type EncodedSize = fn(&[u8]) -> usize;

fn record_size(
    record: &Record,
    key_size: EncodedSize,
    value_size: EncodedSize,
    header_size: EncodedSize,
) -> usize {
    let size =
        |bytes: &Option<Bytes>, encoded_size: EncodedSize| bytes.as_deref().map_or(0, encoded_size);
    let headers = record.headers.iter().map(|(name, value)| {
        HEADER_OVERHEAD_BYTES + header_size(name.as_bytes()) + size(value, header_size)
    });
    RECORD_OVERHEAD_BYTES
        + 2 * record.topic.len()
        + size(&record.key, key_size)
        + size(&record.value, value_size)
        + headers.sum::<usize>()
}

fn as_base64(bytes: &[u8]) -> usize {
    bytes.len().div_ceil(3) * 4
}

/// The size as a JSON string, or in base64 if the bytes are not UTF-8.
fn as_text(bytes: &[u8]) -> usize {
    let escaped = |byte: &u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        ..b' ' => 6,
        _ => 1,
    };
    match str::from_utf8(bytes) {
        Ok(_) => bytes.iter().map(escaped).sum(),
        Err(_) => as_base64(bytes),
    }
}
