//! Reads properties files: `key=value`, `key: value` or `key value` on each line.
//!
//! They are parsed as in Java, except that a backslash is an ordinary character: librdkafka's files
//! and JSON values contain them.

use std::path::Path;

use crate::error::CliError;
use crate::files;

/// The pairs of a file, or of standard input for `-`, in order.
pub(crate) fn read(path: &Path) -> Result<Vec<(String, String)>, CliError> {
    parse(&files::read_text(path)?, path)
}

/// The pairs of the text of a file.
pub(crate) fn parse(text: &str, path: &Path) -> Result<Vec<(String, String)>, CliError> {
    parse_lines(text).map_err(|(number, problem)| {
        CliError::Usage(format!("{}:{number}: {problem}", path.display()))
    })
}

/// The pairs of an optional file, and `others`, which override them. Each name occurs once.
pub(crate) fn with(
    file: Option<&Path>,
    others: &[(String, String)],
) -> Result<Vec<(String, String)>, CliError> {
    let mut pairs = file.map_or(Ok(Vec::new()), read)?;
    pairs.extend_from_slice(others);
    Ok(last_of_each(pairs))
}

/// Keeps the last value of each name, as Java does. Clusters refuse requests in which a name occurs
/// twice.
fn last_of_each(pairs: Vec<(String, String)>) -> Vec<(String, String)> {
    let mut kept: Vec<(String, String)> = Vec::new();
    for (key, value) in pairs {
        match kept.iter_mut().find(|(known, _)| *known == key) {
            Some((_, earlier)) => *earlier = value,
            None => kept.push((key, value)),
        }
    }
    kept
}

/// The pairs of a text, or the number of the first invalid line and what is wrong with it.
fn parse_lines(text: &str) -> Result<Vec<(String, String)>, (usize, &'static str)> {
    let lines = text.lines().enumerate();
    lines
        .map(|(index, line)| (index + 1, line.trim()))
        .filter(|(_, line)| !line.is_empty() && !line.starts_with(['#', '!']))
        .map(|(number, line)| pair(line).ok_or((number, "expected KEY=VALUE")))
        .collect()
}

fn is_separator(one: char) -> bool {
    one.is_whitespace() || matches!(one, '=' | ':')
}

/// What follows the separator.
fn value(rest: &str) -> &str {
    let rest = rest.trim_start();
    rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start()
}

fn pair(line: &str) -> Option<(String, String)> {
    let (key, rest) = line.split_at(line.find(is_separator).filter(|at| *at > 0)?);
    Some((key.to_owned(), value(rest).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_a_property_per_line() {
        let text = "# a comment\n! another\n\n a.b = SASL_SSL\nc=a=b\nd: \\x:1\ne f\ng=\n";
        let parsed = parse_lines(text).expect("valid");
        let expected = [
            ("a.b", "SASL_SSL"),
            ("c", "a=b"),
            ("d", "\\x:1"),
            ("e", "f"),
            ("g", ""),
        ];
        let expected = expected.map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(parsed, expected);
        assert_eq!(parse_lines("a=b\nc"), Err((2, "expected KEY=VALUE")));
        assert_eq!(parse_lines("=b"), Err((1, "expected KEY=VALUE")));
    }

    #[test]
    fn the_last_value_of_a_property_counts() {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let pairs = vec![pair("a", "1"), pair("b", "2"), pair("a", "3")];
        assert_eq!(last_of_each(pairs), [pair("a", "3"), pair("b", "2")]);
    }
}
