//! The `jq` queries with which a stream takes the keys of its folders from records.

use crate::prefix::FieldPath;

/// An expression that a prefix can stand for.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum PartitionKey {
    /// The path of a field.
    Field(String),
    /// A field with `strftime`, and its format as a pattern of prefixes.
    Time { path: String, pattern: String },
}

impl PartitionKey {
    pub(super) fn parse(expression: &str) -> Option<Self> {
        let inner = expression
            .strip_prefix('(')
            .and_then(|rest| rest.strip_suffix(')'));
        let steps = split(inner.unwrap_or(expression), '|');
        let (path, steps) = steps.split_first()?;
        let path = path.strip_prefix('.')?;
        // A name with a hyphen needs quotes. One with a dot cannot be part of a path.
        let names: Vec<_> = split(path, '.')
            .iter()
            .map(|name| name.trim_matches('"'))
            .collect();
        let is_name = |name: &&str| !name.contains('.') && FieldPath::parse(name).is_some();
        let path = names.iter().all(is_name).then(|| names.join("."))?;
        match steps {
            [] | ["tostring"] => Some(Self::Field(path)),
            [step] => {
                let format = step.strip_prefix("strftime(\"")?.strip_suffix("\")")?;
                let pattern = time_pattern(format)?;
                Some(Self::Time { path, pattern })
            }
            _ => None,
        }
    }
}

/// The names and expressions of a query such as `{id: .customer.id, region}`.
pub(super) fn keys(query: &str) -> Vec<(String, String)> {
    let query = query.trim();
    let inner = query
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'));
    let key = |field: &str| {
        let (name, expression) = match field.split_once(':') {
            Some((name, expression)) => (name.trim(), expression.trim().to_owned()),
            None => (field, format!(".{field}")),
        };
        (name.trim_matches('"').to_owned(), expression)
    };
    split(inner.unwrap_or(query), ',')
        .into_iter()
        .map(key)
        .collect()
}

/// Splits text at each separator outside of strings and brackets, and trims the parts.
fn split(text: &str, separator: char) -> Vec<&str> {
    let mut depth = 0_i64;
    let mut is_quoted = false;
    let mut is_escaped = false;
    let parts = text.split(|c| {
        match c {
            '"' if !is_escaped => is_quoted = !is_quoted,
            '(' | '[' | '{' if !is_quoted => depth += 1,
            ')' | ']' | '}' if !is_quoted => depth -= 1,
            _ => {}
        }
        is_escaped = c == '\\' && !is_escaped;
        c == separator && depth == 0 && !is_quoted
    });
    parts.map(str::trim).collect()
}

/// Converts a format of `strftime`; `None` if prefixes have nothing for a part of it.
fn time_pattern(format: &str) -> Option<String> {
    let mut pattern = String::new();
    let mut characters = format.chars();
    while let Some(character) = characters.next() {
        match character {
            '%' => {
                pattern += match characters.next()? {
                    'Y' => "yyyy",
                    'y' => "yy",
                    'm' => "MM",
                    'd' => "dd",
                    'j' => "DDD",
                    'F' => "yyyy-MM-dd",
                    'H' => "HH",
                    'M' => "mm",
                    'S' => "ss",
                    _ => return None,
                }
            }
            '-' | '_' | '/' => pattern.push(character),
            'T' => pattern += "'T'",
            _ => return None,
        }
    }
    Some(pattern)
}
