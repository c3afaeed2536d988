//! `cargo ci sizes`: prints long files and functions, which may do more than one thing. This is a
//! report, not a check: enforcing a limit would lead to splits in the wrong places.

use std::fs;

use crate::cache::tree;
use crate::job::Job;
use crate::outcome::Outcome;

/// Longer files are listed.
const LINES_NOTED: usize = 600;
/// Longer functions are listed. Most of them contain a wide `match`, which is fine.
const FUNCTION_LINES_NOTED: usize = 70;

/// Prints the longest files and functions.
pub(crate) fn report(_: &Job) -> Outcome {
    let listing = klamm_xtask::git(&tree(), "ls-files *.rs").unwrap_or_default();
    let mut found = Vec::new();
    for path in listing.lines() {
        let text = fs::read_to_string(tree().join(path)).unwrap_or_default();
        let shipped = text.split("#[cfg(test)]").next().unwrap_or_default();
        let lines = shipped.lines().count();
        if lines > LINES_NOTED {
            found.push((lines, format!("{path}: {lines} lines without tests")));
        }
        for (line_index, name, length) in functions(shipped) {
            if length > FUNCTION_LINES_NOTED {
                found.push((
                    length,
                    format!("{path}:{}: {name}, {length} lines", line_index + 1),
                ));
            }
        }
    }
    found.sort_unstable_by(|a, b| b.cmp(a));
    for (_, line) in &found {
        println!("  | {line}");
    }
    Outcome::passed()
}

/// Finds all functions, with the index of their first line, their name and their length. Relies on
/// rustfmt's indentation of the closing brace.
fn functions(text: &str) -> Vec<(usize, &str, usize)> {
    let lines: Vec<_> = text.lines().collect();
    let mut found = Vec::new();
    for (start, line) in lines.iter().enumerate() {
        let Some((before, after)) = line.split_once("fn ") else {
            continue;
        };
        let qualifiers = [
            "pub",
            "pub(crate)",
            "pub(super)",
            "async",
            "const",
            "unsafe",
        ];
        if !before
            .split_whitespace()
            .all(|word| qualifiers.contains(&word))
        {
            continue;
        }
        let indent = line.len() - line.trim_start().len();
        let closing = format!("{}}}", " ".repeat(indent));
        let length = lines[start..].iter().position(|line| **line == closing);
        let name = after.split(['(', '<']).next().unwrap_or_default();
        found.extend(length.map(|length| (start, name, length + 1)));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_are_measured_to_their_closing_brace() {
        let text =
            "impl A {\n    pub fn b<T>(t: T) {\n        if t {\n        }\n    }\n}\nfn c() {\n}\n";
        assert_eq!(functions(text), [(1, "b", 4), (6, "c", 2)]);
    }
}
