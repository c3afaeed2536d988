//! The result of a replay that is done, as it is kept in the metadata.
//!
//! It takes the place of a failure's reason, as a sentence: earlier versions show that as it is.

use serde_json::{Value, json};

const LOWER_BOUND: &str = "at least ";
const COPIED: &str = " records copied";

/// The sentence for the last line that a replay's process has printed.
pub(super) fn write(last: &Value) -> String {
    let Some(copied) = last["copied"].as_u64() else {
        return String::new();
    };
    let doubt = match last["is_lower_bound"] == true {
        true => LOWER_BOUND,
        false => "",
    };
    let trouble = last["trouble"].as_str().map(|text| format!("; {text}"));
    format!("{doubt}{copied}{COPIED}{}", trouble.unwrap_or_default())
}

/// The final progress in such a sentence, and the trouble that follows it.
pub(super) fn read(sentence: &str) -> Option<(Value, &str)> {
    let (count, trouble) = sentence.split_once(COPIED)?;
    let copied: u64 = count.trim_start_matches(LOWER_BOUND).parse().ok()?;
    let progress = json!({"copied": copied, "is_lower_bound": count.starts_with(LOWER_BOUND)});
    Some((progress, trouble.trim_start_matches("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_read_as_it_was_written() {
        for is_lower_bound in [false, true] {
            let mut last = json!({"copied": 7, "is_lower_bound": is_lower_bound});
            let progress = last.clone();
            assert_eq!(read(&write(&last)), Some((progress.clone(), "")));
            last["trouble"] = "a; b".into();
            assert_eq!(read(&write(&last)), Some((progress, "a; b")));
        }
        assert_eq!(read(&write(&Value::Null)), None);
    }
}
