//! Reads messages from the rows of a CSV file. Each row is sent exactly as written.
//!
//! Spreadsheets separate columns by commas, semicolons or tabs, depending on their regional
//! settings.

use super::Body;
use crate::text::decode_line;

/// Accepted column separators. If two are equally frequent, the first one wins.
const SEPARATORS: &[u8] = b",;\t";

/// The rows below the header. `key` names the column that contains the key.
///
/// # Errors
/// There is no such column, or a row has a different number of columns.
pub(super) fn rows(bytes: &[u8], key: Option<&str>) -> Result<Vec<Body>, String> {
    if bytes.trim_ascii().is_empty() {
        return Ok(Vec::new());
    }
    let (separator, bytes) = separator(bytes);
    let mut reader = csv::ReaderBuilder::new()
        .delimiter(separator)
        .from_reader(bytes);
    let header = reader.byte_headers().map_err(|error| error.to_string())?;
    let column = key.map(|name| find(header, name)).transpose()?;
    // The start position and key of each row. A row ends where the next one starts.
    let mut rows: Vec<(usize, Option<Vec<u8>>)> = Vec::new();
    let mut row = csv::ByteRecord::new();
    while reader
        .read_byte_record(&mut row)
        .map_err(|error| error.to_string())?
    {
        let begin = row.position().map_or(0, |position| position.byte());
        let key = column
            .and_then(|column| row.get(column))
            .map(<[u8]>::to_vec);
        rows.push((usize::try_from(begin).unwrap_or(usize::MAX), key));
    }
    let ends = rows.iter().skip(1).map(|(begin, _)| *begin);
    let ends: Vec<_> = ends.chain([bytes.len()]).collect();
    let bodies = rows.into_iter().zip(ends).map(|((begin, key), end)| Body {
        key,
        value: without_line_ends(&bytes[begin..end]).to_vec(),
    });
    Ok(bodies.collect())
}

fn find(header: &csv::ByteRecord, name: &str) -> Result<usize, String> {
    let names = header
        .iter()
        .map(|name| decode_line(name.trim_ascii().to_vec()));
    let names: Vec<_> = names.collect();
    let found = names.iter().position(|column| column == name);
    found.ok_or_else(|| {
        format!(
            "there is no column {name}; the columns are {}",
            names.join(", ")
        )
    })
}

/// The column separator, and the file without the line `sep=;` that tells Excel which one it is.
fn separator(bytes: &[u8]) -> (u8, &[u8]) {
    if let Some([separator, rest @ ..]) = bytes.strip_prefix(b"sep=")
        && let [b'\r' | b'\n', ..] = rest
    {
        return (*separator, without_line_ends(rest));
    }
    let mut is_quoted = false;
    let mut counts = [0_usize; SEPARATORS.len()];
    for byte in without_line_ends(bytes) {
        match byte {
            b'"' => is_quoted = !is_quoted,
            b'\r' | b'\n' if !is_quoted => break,
            byte if !is_quoted => {
                if let Some(index) = SEPARATORS.iter().position(|known| known == byte) {
                    counts[index] += 1;
                }
            }
            _ => {}
        }
    }
    let mut most = 0;
    for index in 1..counts.len() {
        if counts[index] > counts[most] {
            most = index;
        }
    }
    (SEPARATORS[most], bytes)
}

fn without_line_ends(mut bytes: &[u8]) -> &[u8] {
    while let [b'\r' | b'\n', rest @ ..] | [rest @ .., b'\r' | b'\n'] = bytes {
        bytes = rest;
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_except_the_header_is_a_message() {
        let check = |text: &str, key: &str, expected: &[(&str, &str)]| {
            let bodies = rows(text.as_bytes(), Some(key)).expect("valid");
            let expected = expected.iter().map(|(key, value)| Body {
                key: Some(key.as_bytes().to_vec()),
                value: value.as_bytes().to_vec(),
            });
            assert_eq!(bodies, expected.collect::<Vec<_>>(), "{text}");
        };
        check(
            "id,name\n1,\"a, b\"\n\"2\",c\n",
            "name",
            &[("a, b", "1,\"a, b\""), ("c", "\"2\",c")],
        );
        check(
            "Device;Temp\r\nd-1;21,5\r\n\r\nd-2;\"a\r\nb\"",
            "Device",
            &[("d-1", "d-1;21,5"), ("d-2", "d-2;\"a\r\nb\"")],
        );
        check("a\tb\r1\t2\r", "b", &[("2", "1\t2")]);
        check("\"x;y;z\",b\n1,2\n", "b", &[("2", "1,2")]);
        check("sep=;\r\na;b,c,d\r\n1;2\r\n", "a", &[("1", "1;2")]);
        check("one\n1\n2\n", "one", &[("1", "1"), ("2", "2")]);
    }

    #[test]
    fn the_error_for_a_missing_column_lists_all_columns() {
        let refused = rows(b"Ger\xe4t;Temp\r\n1;2\r\n", Some("device")).expect_err("no column");
        assert_eq!(
            refused,
            "there is no column device; the columns are Gerät, Temp"
        );
        assert!(rows(b"a,b\n1\n", None).is_err(), "a short row");
    }
}
