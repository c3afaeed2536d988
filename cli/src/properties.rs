//! Reads the properties files that commands take. A backslash in them is an ordinary character.

use std::path::Path;

use crate::error::CliError;
use crate::files;

/// The pairs of a file, or of standard input for `-`, in order.
pub(crate) fn read(path: &Path) -> Result<Vec<(String, String)>, CliError> {
    parse(&files::read_text(path)?, path)
}

/// The pairs of the text of a file.
pub(crate) fn parse(text: &str, path: &Path) -> Result<Vec<(String, String)>, CliError> {
    match klamm_properties::parse_verbatim(text) {
        Ok(lines) => Ok(lines
            .into_iter()
            .map(|(key, value, _)| (key, value))
            .collect()),
        Err(error) => {
            let path = path.display();
            let line = error.line();
            Err(CliError::Usage(format!(
                "{path}:{line}: expected KEY=VALUE"
            )))
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_a_property_per_line() {
        let text = "# a comment\n! another\n\n a.b = SASL_SSL\nc=a=b\nd: \\x:1\ne f\ng=\n";
        let parse = |text| parse(text, Path::new("f")).map_err(|error| error.to_string());
        let expected = [
            ("a.b", "SASL_SSL"),
            ("c", "a=b"),
            ("d", "\\x:1"),
            ("e", "f"),
            ("g", ""),
        ];
        let expected = expected.map(|(key, value)| (key.to_owned(), value.to_owned()));
        assert_eq!(parse(text), Ok(expected.to_vec()));
        assert_eq!(parse("a=b\nc"), Err("f:2: expected KEY=VALUE".to_owned()));
        assert_eq!(parse("=b"), Err("f:1: expected KEY=VALUE".to_owned()));
    }

    #[test]
    fn the_last_value_of_a_property_counts() {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let pairs = vec![pair("a", "1"), pair("b", "2"), pair("a", "3")];
        assert_eq!(last_of_each(pairs), [pair("a", "3"), pair("b", "2")]);
    }
}
