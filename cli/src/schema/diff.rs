//! The changed lines between two texts, as a unified diff.
//!
//! `similar::TextDiff` does the same, but it chooses its algorithm at run time. All algorithms would be compiled for
//! several types of lines, and make up a fifth of this crate.

use std::ops::Range;

use similar::algorithms::{Capture, Compact, Replace, myers};
use similar::{DiffOp, DiffTag, group_diff_ops};

/// The number of unchanged lines that are shown before and after a change.
const CONTEXT_LINES: usize = 3;

/// The hunks of a unified diff, without the lines that name the files. Empty if the texts are equal.
pub(super) fn hunks(old: &str, new: &str) -> String {
    let old: Vec<_> = old.split_inclusive('\n').collect();
    let new: Vec<_> = new.split_inclusive('\n').collect();
    let mut diff = String::new();
    for hunk in group_diff_ops(edits(&old, &new), CONTEXT_LINES) {
        let (Some(first), Some(last)) = (hunk.first(), hunk.last()) else {
            continue;
        };
        let old_span = span(first.old_range().start..last.old_range().end);
        let new_span = span(first.new_range().start..last.new_range().end);
        diff += &format!("@@ -{old_span} +{new_span} @@\n");
        for edit in &hunk {
            if edit.tag() == DiffTag::Equal {
                push_lines(&mut diff, ' ', &old[edit.old_range()]);
            } else {
                push_lines(&mut diff, '-', &old[edit.old_range()]);
                push_lines(&mut diff, '+', &new[edit.new_range()]);
            }
        }
    }
    diff
}

/// Runs Myers' algorithm. Its memory is linear, and it accepts a longer diff if the shortest takes too long to find.
fn edits(old: &[&str], new: &[&str]) -> Vec<DiffOp> {
    let mut edits = Compact::new(Replace::new(Capture::new()), old, new);
    let Ok(()) = myers::diff(&mut edits, old, 0..old.len(), new, 0..new.len());
    edits.into_inner().into_inner().into_ops()
}

/// The first line and the number of lines, for a hunk's header. An empty range names the line before it.
fn span(lines: Range<usize>) -> String {
    match lines.len() {
        0 => format!("{},0", lines.start),
        1 => format!("{}", lines.start + 1),
        count => format!("{},{count}", lines.start + 1),
    }
}

fn push_lines(diff: &mut String, sign: char, lines: &[&str]) {
    for line in lines {
        diff.push(sign);
        diff.push_str(line);
        if !line.ends_with('\n') {
            diff.push_str("\n\\ No newline at end of file\n");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_shown_as_by_diff() {
        let check = |old, new, expected| assert_eq!(hunks(old, new), expected);
        check("", "", "");
        check("a\nb\n", "a\nb\n", "");
        check("", "a\n", "@@ -0,0 +1 @@\n+a\n");
        check("a\nb\n", "", "@@ -1,2 +0,0 @@\n-a\n-b\n");
        check(
            "a\nb\nc\n",
            "a\nx\nc\n",
            "@@ -1,3 +1,3 @@\n a\n-b\n+x\n c\n",
        );
        check(
            "a\n",
            "a",
            "@@ -1 +1 @@\n-a\n+a\n\\ No newline at end of file\n",
        );
        check(
            "a\n1\n2\n3\n4\n5\n6\n7\nb\n",
            "1\n2\n3\n4\n5\n6\n7\nc\n",
            "@@ -1,4 +1,3 @@\n-a\n 1\n 2\n 3\n@@ -6,4 +5,4 @@\n 5\n 6\n 7\n-b\n+c\n",
        );
    }
}
