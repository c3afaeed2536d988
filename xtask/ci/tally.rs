//! Adds up the results that test runners print.

use std::fmt;
use std::ops::AddAssign;

/// Number of passed, failed and skipped tests or checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) passed: u64,
    pub(crate) failed: u64,
    pub(crate) skipped: u64,
}

impl Tally {
    /// Whether no test was counted.
    pub(crate) fn is_empty(self) -> bool {
        self == Tally::default()
    }

    /// Parses the last line of a test runner; `None` for any other line.
    ///
    /// Supports libtest's `test result: ok. 3 passed; 0 failed; 0 ignored; …`, and a line with only
    /// `3 passed, 0 failed` (`, 1 skipped` may follow).
    pub(crate) fn from_line(line: &str) -> Option<Tally> {
        let line = line.trim();
        if let Some(result) = line.strip_prefix("test result: ") {
            let (_verdict, counts) = result.split_once(". ")?;
            return Self::from_counts(counts.split("; "), "ignored");
        }
        Self::from_counts(line.split(", "), "skipped")
    }

    fn from_counts<'a>(mut counts: impl Iterator<Item = &'a str>, skipped: &str) -> Option<Tally> {
        Some(Tally {
            passed: count(counts.next()?, "passed")?,
            failed: count(counts.next()?, "failed")?,
            skipped: counts.next().map_or(Some(0), |text| count(text, skipped))?,
        })
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Tally) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed, {} failed", self.passed, self.failed)?;
        if self.skipped > 0 {
            write!(f, ", {} skipped", self.skipped)?;
        }
        Ok(())
    }
}

/// Parses `3 passed` as 3, if the word is the expected one.
fn count(text: &str, word: &str) -> Option<u64> {
    text.strip_suffix(word)?.strip_suffix(' ')?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str, expected: Option<(u64, u64, u64)>) {
        let expected = expected.map(|(passed, failed, skipped)| Tally {
            passed,
            failed,
            skipped,
        });
        assert_eq!(Tally::from_line(line), expected, "{line}");
    }

    #[test]
    fn closing_lines_are_read_and_other_lines_are_not() {
        check(
            "test result: ok. 7 passed; 0 failed; 0 ignored; 0 measured; 2 filtered out; finished in 0.00s",
            Some((7, 0, 0)),
        );
        check(
            "test result: FAILED. 1 passed; 2 failed; 4 ignored; 0 measured",
            Some((1, 2, 4)),
        );
        check("12 passed, 3 failed", Some((12, 3, 0)));
        check("12 passed, 3 failed, 1 skipped", Some((12, 3, 1)));
        check("java: 12 passed, 3 failed", None);
        check("12 passed, 3 failed, so far", None);
        check("test produce ... ok", None);
        check("", None);
    }

    #[test]
    fn skipped_tests_are_mentioned_only_if_there_are_some() {
        for line in ["12 passed, 3 failed", "12 passed, 0 failed, 1 skipped"] {
            assert_eq!(Tally::from_line(line).unwrap().to_string(), line);
        }
    }
}
