//! The files that contain [deletion vectors](super::deletion_vector). Source: "Puffin Spec", "File structure".
//!
//! ```text
//! magic | blobs | magic | footer as JSON | size of the JSON (4 bytes) | flags (4 bytes) | magic
//! ```

use serde_json::Value;

const MAGIC: &[u8; 4] = b"PFA1";
/// The only flag marks a compressed footer, which Iceberg's libraries do not write.
const NO_FLAGS: &[u8; 4] = &[0; 4];

/// Changes the URI of the data file that each vector belongs to. The vectors keep their positions in the file.
///
/// `None` if the file is damaged, or its footer is compressed.
pub(crate) fn with_referenced_files(
    file: &[u8],
    change: impl Fn(&str) -> String,
) -> Option<Vec<u8>> {
    let rest = file.strip_suffix(MAGIC)?.strip_suffix(NO_FLAGS)?;
    let (rest, size) = rest.split_last_chunk::<4>()?;
    let footer_start = rest.len().checked_sub(u32::from_le_bytes(*size) as usize)?;
    let (blobs, footer) = rest.split_at(footer_start);

    let mut footer: Value = serde_json::from_slice(footer).ok()?;
    for blob in footer.get_mut("blobs")?.as_array_mut()? {
        if let Some(Value::String(uri)) = blob.pointer_mut("/properties/referenced-data-file") {
            *uri = change(uri);
        }
    }
    let footer = footer.to_string();
    let size = u32::try_from(footer.len()).ok()?.to_le_bytes();
    Some([blobs, footer.as_bytes(), &size, NO_FLAGS, MAGIC].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file_for(uri: &str) -> Vec<u8> {
        let footer =
            format!(r#"{{"blobs":[{{"properties":{{"referenced-data-file":"{uri}"}}}}]}}"#);
        let size = u32::try_from(footer.len()).unwrap().to_le_bytes();
        [b"PFA1vectorPFA1", footer.as_bytes(), &size, b"\0\0\0\0PFA1"].concat()
    }

    #[test]
    fn only_the_uris_and_the_size_of_the_footer_change() {
        let changed = with_referenced_files(&file_for("s3://a/x"), |uri| uri.replace('a', "copy"));
        assert_eq!(changed, Some(file_for("s3://copy/x")));
    }

    #[test]
    fn a_shortened_file_is_refused() {
        let file = file_for("s3://a/x");
        for length in 0..file.len() {
            assert_eq!(with_referenced_files(&file[..length], str::to_owned), None);
        }
    }
}
