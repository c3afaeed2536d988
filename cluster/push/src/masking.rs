//! Hides the parts of a destination that may be secrets. Many services put a token into their URLs.

use std::ops::Range;

/// Stands for a secret.
pub const MASK: &str = "***";
/// A shorter segment of a path is taken for a name.
const TOKEN_BYTES_MIN: usize = 16;
/// A longer segment without a separator is taken for a token, even if it has only small letters.
const WORD_BYTES_MAX: usize = 19;

/// The destination as a status shows it.
pub fn masked(destination: &str) -> String {
    let mut text = destination.to_owned();
    for range in secret_ranges(destination).into_iter().rev() {
        text.replace_range(range, MASK);
    }
    text
}

/// The parts that [`masked`] hides.
pub fn secrets_in(destination: &str) -> impl Iterator<Item = &str> {
    secret_ranges(destination)
        .into_iter()
        .map(|range| &destination[range])
}

/// All values in the query, and the segments of the path that look random.
fn secret_ranges(url: &str) -> Vec<Range<usize>> {
    /// The scheme, the empty part between its two slashes, and the host.
    const PARTS_BEFORE_PATH: usize = 3;
    let (before_query, query) = url.split_once('?').unwrap_or((url, ""));
    let mut ranges = Vec::new();
    let mut start = 0;
    for (number, segment) in before_query.split('/').enumerate() {
        if number >= PARTS_BEFORE_PATH && looks_random(segment) {
            ranges.push(start..start + segment.len());
        }
        start += segment.len() + 1;
    }
    for parameter in query.split('&') {
        let name_bytes = parameter
            .trim_end_matches('=')
            .find('=')
            .map_or(0, |at| at + 1);
        ranges.push(start + name_bytes..start + parameter.len());
        start += parameter.len() + 1;
    }
    ranges.retain(|range| !range.is_empty());
    ranges
}

fn looks_random(segment: &str) -> bool {
    let unusual = segment
        .bytes()
        .filter(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
    let is_one_word = segment.bytes().all(|byte| byte.is_ascii_alphanumeric());
    segment.len() >= TOKEN_BYTES_MIN && unusual.count() >= 3
        || segment.len() > WORD_BYTES_MAX && is_one_word
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_hidden_and_names_are_not() {
        for (destination, expected) in [
            ("https://192.168.100.200:8443/v1/order-confirmations", None),
            ("arn:aws:lambda:us-east-1:123456789012:function:f", None),
            (
                "https://a/b?code=x=y&YQ==&&c=1",
                Some("https://a/b?code=***&***&&c=***"),
            ),
            (
                "https://a/hook/qwhdkzmvbxpalsoeurtygnfc",
                Some("https://a/hook/***"),
            ),
            (
                "https://a/services/T01/0123456789abcdefXYZ/in?",
                Some("https://a/services/T01/***/in?"),
            ),
        ] {
            assert_eq!(masked(destination), expected.unwrap_or(destination));
        }
    }
}
