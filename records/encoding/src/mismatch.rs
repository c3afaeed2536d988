//! Why a value does not fit its schema, and where.

use std::fmt;

/// Reasons quote the value, and those of nested unions quote each other.
const REASON_BYTES_MAX: usize = 600;

/// Why a value does not fit its schema. Prints `field items[2].price: expected a number, found true`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Mismatch {
    /// Such as `.items[2].price`; empty for the whole value.
    path: String,
    reason: String,
}

impl Mismatch {
    pub(crate) fn new(reason: impl fmt::Display) -> Self {
        let mut reason = reason.to_string();
        if reason.len() > REASON_BYTES_MAX {
            reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
            reason.push('…');
        }
        Self {
            path: String::new(),
            reason,
        }
    }

    /// Leaves out the parser's line number, which would contradict that of the input.
    pub(crate) fn syntax(error: serde_json::Error) -> Self {
        let text = error.to_string();
        let (reason, _) = text.rsplit_once(" at line ").unwrap_or((&text, ""));
        Self::new(format!(
            "invalid JSON: {reason} at column {}",
            error.column()
        ))
    }

    pub(crate) fn unknown_field(name: &str, owner: &str) -> Self {
        Self::new(format!("{owner} has no such field")).in_field(name)
    }

    pub(crate) fn in_field(mut self, name: &str) -> Self {
        self.path.insert_str(0, &format!(".{name}"));
        self
    }

    pub(crate) fn in_element(mut self, index: usize) -> Self {
        self.path.insert_str(0, &format!("[{index}]"));
        self
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path.strip_prefix('.') {
            Some(path) => write!(f, "field {path}: {}", self.reason),
            None if self.path.is_empty() => f.write_str(&self.reason),
            None => write!(f, "element {}: {}", self.path, self.reason),
        }
    }
}
