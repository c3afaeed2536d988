//! Compiles the regular expressions of one filter, within limits on time and memory.

use regex::bytes::{Regex, RegexBuilder};

use super::{CASELESS_CLASSES_MAX, REGEX_BYTES_MAX, REGEXES_MAX};

/// Counts what a filter has used so far.
#[derive(Debug, Default)]
pub(super) struct Regexes {
    count: usize,
    caseless_classes: usize,
}

impl Regexes {
    /// # Errors
    /// The text says what was expected instead.
    pub(super) fn compile(&mut self, pattern: &str) -> Result<Regex, String> {
        self.count += 1;
        if self.count > REGEXES_MAX {
            return Err(format!("at most {REGEXES_MAX} regular expressions"));
        }
        if may_ignore_case(pattern) {
            self.caseless_classes += classes(pattern);
        }
        if self.caseless_classes > CASELESS_CLASSES_MAX {
            return Err(format!(
                "at most {CASELESS_CLASSES_MAX} classes such as [a-z] with (?i): write [a-zA-Z] without it"
            ));
        }
        let regex = RegexBuilder::new(pattern)
            .size_limit(REGEX_BYTES_MAX)
            .build();
        regex.map_err(|error| expected(&error))
    }
}

/// Whether a group of flags contains `i`. With the flag `x`, a comment could hide one.
fn may_ignore_case(pattern: &str) -> bool {
    pattern.split("(?").skip(1).any(|rest| {
        let mut flags = rest.chars().take_while(char::is_ascii_alphabetic);
        flags.any(|flag| "ix".contains(flag))
    })
}

/// An upper bound for the sets of characters whose other cases the library has to look up. It
/// visits each character of a set, up to a million, before it checks the size limit.
fn classes(pattern: &str) -> usize {
    let starts = ["[", r"\p", r"\P", "&&", "--", "~~"];
    starts
        .iter()
        .map(|start| pattern.matches(start).count())
        .sum()
}

fn expected(error: &regex::Error) -> String {
    let regex::Error::Syntax(text) = error else {
        return r"a smaller regular expression: repeat less, or write [0-9a-z] instead of \w"
            .to_owned();
    };
    // The lines before the reason repeat the expression.
    let reason = text.rsplit("error: ").next().unwrap_or(text);
    format!("a valid regular expression: {reason}")
}
