//! One line of output: names with values, as text or as JSON.

use std::fmt;
use std::path::Path;

use serde_json::Value;

/// See the [module](self).
#[derive(Clone, Debug)]
pub(super) struct Line {
    fields: Vec<(&'static str, Value)>,
}

const FILE: &str = "file";
const PROBLEM: &str = "problem";

impl Line {
    /// A line about a file, without further fields.
    pub(super) fn of(path: &Path) -> Self {
        let file = Value::from(path.display().to_string());
        Self {
            fields: vec![(FILE, file)],
        }
    }

    /// A line that reports a problem with a file.
    pub(super) fn problem(path: &Path, text: impl Into<String>) -> Self {
        Self::of(path).field(PROBLEM, text.into())
    }

    #[must_use]
    pub(super) fn field(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.fields.push((name, value.into()));
        self
    }

    #[must_use]
    pub(super) fn fields(
        self,
        fields: impl IntoIterator<Item = (&'static str, impl Into<Value>)>,
    ) -> Self {
        fields
            .into_iter()
            .fold(self, |line, (name, value)| line.field(name, value))
    }

    /// Whether the line reports a problem.
    pub(super) fn is_problem(&self) -> bool {
        self.fields.iter().any(|(name, _)| *name == PROBLEM)
    }

    pub(super) fn to_json(&self) -> String {
        let fields = self.fields.iter();
        let fields = fields.map(|(name, value)| ((*name).to_owned(), value.clone()));
        Value::Object(fields.collect()).to_string()
    }
}

/// The format of `kafka-dump-log`. Only the first line of a file and lines with problems name the
/// file.
impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names_file =
            self.is_problem() || self.fields.iter().any(|(name, _)| *name == "dumping");
        let shown = self
            .fields
            .iter()
            .filter(|(name, _)| names_file || *name != FILE);
        for (at, (name, value)) in shown.enumerate() {
            let space = if at == 0 { "" } else { " " };
            match value {
                Value::String(text) => write!(f, "{space}{name}: {text}")?,
                value => write!(f, "{space}{name}: {value}")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_json_have_the_same_fields() {
        let line = Line::of(Path::new("/a/b.log"))
            .field("baseOffset", 7)
            .field("key", "k");
        assert_eq!(line.to_string(), "baseOffset: 7 key: k");
        assert_eq!(
            line.to_json(),
            r#"{"baseOffset":7,"file":"/a/b.log","key":"k"}"#
        );
        let problem = Line::problem(Path::new("x"), "torn");
        assert_eq!(problem.to_string(), "file: x problem: torn");
        assert!(problem.is_problem() && !line.is_problem());
    }
}
