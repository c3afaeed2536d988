//! The messages that `docs/troubleshooting.md` quotes exist in the source code.

use crate::tree::{assert_none, files};

const PAGE: &str = "docs/troubleshooting.md";

#[test]
fn quoted_messages_exist() {
    let sources: Vec<_> = files(&[".rs"])
        .into_iter()
        .filter(|file| !file.path.starts_with("tests/") && !file.path.starts_with("xtask/"))
        .map(|file| joined(&file.text))
        .collect();
    let page = files(&[PAGE]).pop().expect("the page exists");
    let mut quoted = 0;
    let mut findings = Vec::new();
    for (line_index, line) in page.text.lines().enumerate() {
        for message in messages(line) {
            quoted += 1;
            if !sources.iter().any(|source| source.contains(message)) {
                findings.push(format!("{} {message}", page.at(line_index)));
            }
        }
    }
    assert!(quoted > 10, "the messages of the page were found");
    assert_none(
        &findings,
        "a message that docs/troubleshooting.md quotes is in the source code",
    );
}

/// Returns the quoted messages in the first column of a table row: texts in backticks with a space,
/// in contrast to names and codes.
fn messages(line: &str) -> impl Iterator<Item = &str> {
    let cell = line
        .strip_prefix("| ")
        .and_then(|row| row.split('|').next());
    let quoted = cell.unwrap_or_default().split('`').skip(1).step_by(2);
    quoted.filter(|text| text.contains(' '))
}

/// Joins string literals that span several lines into one line.
fn joined(source: &str) -> String {
    let mut parts = source.split("\\\n");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.trim_start())
}

#[test]
fn messages_are_found_in_the_first_column() {
    let row = "| `a disk fills up`, `KAFKA_STORAGE_ERROR` | the `store is away` | wait |";
    assert_eq!(messages(row).collect::<Vec<_>>(), ["a disk fills up"]);
    assert_eq!(messages("`not in` a table").count(), 0);
    assert_eq!(joined("\"one \\\n    text\""), "\"one text\"");
}
