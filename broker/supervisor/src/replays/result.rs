//! The result of a replay that is done, as it is kept in the metadata.
//!
//! The result is stored in the field that holds a failed replay's reason. It is a sentence, because earlier
//! versions show that field unchanged.

use klamm_admin_api::replay::ReplayProgress;

const LOWER_BOUND: &str = "at least ";
const COPIED: &str = " records copied";

/// Formats the last progress that a replay's process has reported.
pub(super) fn write(last: &ReplayProgress) -> Option<String> {
    let copied = last.copied?;
    let prefix = if last.is_lower_bound { LOWER_BOUND } else { "" };
    Some(match &last.trouble {
        Some(Some(trouble)) => format!("{prefix}{copied}{COPIED}; {trouble}"),
        _ => format!("{prefix}{copied}{COPIED}"),
    })
}

/// Parses the output of [`write()`] into the final progress and the problem, which may be empty.
pub(super) fn read(sentence: &str) -> Option<(ReplayProgress, &str)> {
    let (count, trouble) = sentence.split_once(COPIED)?;
    let progress = ReplayProgress {
        copied: Some(count.trim_start_matches(LOWER_BOUND).parse().ok()?),
        is_lower_bound: count.starts_with(LOWER_BOUND),
        ..ReplayProgress::default()
    };
    Some((progress, trouble.trim_start_matches("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_read_as_it_was_written() {
        for is_lower_bound in [false, true] {
            let mut last = ReplayProgress {
                copied: Some(7),
                is_lower_bound,
                ..ReplayProgress::default()
            };
            let progress = last.clone();
            assert_eq!(read(&write(&last).unwrap()), Some((progress.clone(), "")));
            last.trouble = Some(Some("a; b".to_owned()));
            assert_eq!(read(&write(&last).unwrap()), Some((progress, "a; b")));
        }
        assert_eq!(write(&ReplayProgress::default()), None);
        assert_eq!(read(""), None);
    }
}
