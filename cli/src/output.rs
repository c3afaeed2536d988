//! Prints results: as a table for people, or as one JSON object per line for programs.
//!
//! Commands pass their results once, as rows; each column of the table shows a part of a row.
//! Colours are omitted if the output is not a terminal or `NO_COLOR` is set.

use std::borrow::Borrow;
use std::io::Write;

use anstyle::Style;
use clap::ValueEnum;
use klamm_admin_api::to_json;
use serde::Serialize;
use serde_json::Value;

use crate::error::CliError;

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// Tables and sentences for people. They may change between versions.
    Table,
    /// One JSON object per line, for programs. Field names never change.
    Json,
}

/// A column for JSON objects: its heading, and the name of the field that it shows.
pub(crate) type Column = (&'static str, &'static str);

/// A column for rows of the type `T`: its heading, and the function that returns a row's [`cell`].
pub(crate) type TypedColumn<T> = (&'static str, fn(&T) -> Value);

/// Either kind of column.
pub(crate) trait ColumnOf<T> {
    /// The heading, and the cells for these rows.
    fn fill(&self, rows: &[&T]) -> (&'static str, Vec<Value>);
}

impl ColumnOf<Value> for Column {
    fn fill(&self, rows: &[&Value]) -> (&'static str, Vec<Value>) {
        (self.0, rows.iter().map(|row| row[self.1].clone()).collect())
    }
}

impl<T> ColumnOf<T> for TypedColumn<T> {
    fn fill(&self, rows: &[&T]) -> (&'static str, Vec<Value>) {
        (self.0, rows.iter().copied().map(self.1).collect())
    }
}

/// The content of a cell. Its JSON type decides how it is shown.
pub(crate) fn cell(content: impl Serialize) -> Value {
    to_json(&content)
}

const BOLD: Style = Style::new().bold();

/// Prints to standard output or a file.
pub(crate) struct Printer {
    format: Output,
    /// Record contents pass through unchanged, including binary data and escape sequences.
    out: Box<dyn Write>,
    has_colours: bool,
}

impl Printer {
    pub(crate) fn new(format: Output) -> Self {
        let out = std::io::stdout();
        let has_colours = anstream::AutoStream::choice(&out) != anstream::ColorChoice::Never;
        Self {
            format,
            // Buffered: line buffering would take a system call for each record.
            out: Box::new(std::io::BufWriter::new(out)),
            has_colours,
        }
    }

    /// Prints JSON to a file.
    pub(crate) fn to(file: std::fs::File) -> Self {
        Self {
            format: Output::Json,
            out: Box::new(std::io::BufWriter::new(file)),
            has_colours: false,
        }
    }

    pub(crate) fn is_json(&self) -> bool {
        self.format == Output::Json
    }

    /// Prints one row for each object, or the text `none` if there are no rows.
    pub(crate) fn rows<T>(
        &mut self,
        columns: &[impl ColumnOf<T>],
        rows: &[impl Borrow<T> + Serialize],
        none: &str,
    ) -> Result<(), CliError> {
        if self.is_json() {
            for row in rows {
                writeln!(self.out, "{}", to_json(row))?;
            }
        } else if rows.is_empty() {
            writeln!(self.out, "{none}")?;
        } else {
            self.table(columns, rows)?;
        }
        Ok(self.out.flush()?)
    }

    /// Prints `object` for programs, or `sentence` for people.
    pub(crate) fn say(&mut self, object: &Value, sentence: &str) -> Result<(), CliError> {
        match self.format {
            Output::Json => writeln!(self.out, "{object}")?,
            Output::Table => writeln!(self.out, "{sentence}")?,
        }
        Ok(self.out.flush()?)
    }

    /// Prints a line in bold, in any format.
    pub(crate) fn title(&mut self, text: &str) -> Result<(), CliError> {
        let bold = if self.has_colours { BOLD } else { Style::new() };
        Ok(writeln!(self.out, "{bold}{text}{bold:#}")?)
    }

    /// Writes bytes unchanged.
    pub(crate) fn raw(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        Ok(self.out.write_all(bytes)?)
    }

    pub(crate) fn flush(&mut self) -> Result<(), CliError> {
        Ok(self.out.flush()?)
    }

    /// Prints a table, in any format.
    pub(crate) fn table<T>(
        &mut self,
        columns: &[impl ColumnOf<T>],
        rows: &[impl Borrow<T>],
    ) -> Result<(), CliError> {
        let rows: Vec<&T> = rows.iter().map(Borrow::borrow).collect();
        let text = table(columns.iter().map(|column| column.fill(&rows)).collect());
        let (head, body) = text.split_once('\n').unwrap_or((&text, ""));
        self.title(head)?;
        Ok(writeln!(self.out, "{body}")?)
    }
}

/// Writes finished text to standard output.
pub(crate) fn print(text: &[u8]) -> Result<(), CliError> {
    let mut printer = Printer::new(Output::Table);
    printer.raw(text)?;
    printer.flush()
}

/// Prints a message to standard error: a progress note, warning or error, as opposed to a result.
pub(crate) fn note(text: &str) {
    // If standard error is closed, nobody wants to read the message.
    let _ = writeln!(anstream::stderr(), "klamm: {text}");
}

/// Asks a person at a terminal for input.
pub(crate) fn ask(question: &str) -> Result<(), CliError> {
    Ok(write!(anstream::stderr(), "{question}: ")?)
}

/// Asks a question, and returns whether the person types `expected`.
pub(crate) fn confirm(question: &str, expected: &str) -> Result<bool, CliError> {
    ask(question)?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(answer.trim() == expected)
}

/// Formats columns without borders, so that other tools can split them.
fn table(columns: Vec<(&str, Vec<Value>)>) -> String {
    let mut table = comfy_table::Table::new();
    table.load_style(comfy_table::presets::NOTHING);
    table.set_header(columns.iter().map(|(heading, _)| *heading));
    for row in 0..columns.first().map_or(0, |(_, cells)| cells.len()) {
        table.add_row(columns.iter().map(|(_, cells)| text_of(&cells[row])));
    }
    for (index, (_, cells)) in columns.iter().enumerate() {
        let numbers = cells.iter().all(|cell| cell.is_number() || cell.is_null());
        if let Some(column) = table.column_mut(index) {
            column.set_padding((0, 2));
            if numbers {
                column.set_cell_alignment(comfy_table::CellAlignment::Right);
            }
        }
    }
    let lines = table.lines().map(|line| line.trim_end().to_owned());
    lines.collect::<Vec<_>>().join("\n")
}

/// Formats a value for a table cell.
fn text_of(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => printable(text),
        Value::Array(items) => items.iter().map(text_of).collect::<Vec<_>>().join(","),
        Value::Bool(true) => "yes".to_owned(),
        Value::Bool(false) => "no".to_owned(),
        other => other.to_string(),
    }
}

/// Escapes line breaks and other control characters, so that a name cannot change the table or the
/// terminal.
pub(crate) fn printable(text: &str) -> String {
    let escaped = text.chars().map(|character| match character.is_control() {
        true => character.escape_default().to_string(),
        false => character.to_string(),
    });
    escaped.collect()
}

/// Chooses the form of a verb or phrase that agrees with a count.
pub(crate) fn agreeing<'a>(
    count: impl std::fmt::Display,
    singular: &'a str,
    plural: &'a str,
) -> &'a str {
    match count.to_string().as_str() {
        "1" => singular,
        _ => plural,
    }
}

/// Quotes a word if necessary, so that a shell treats it as one word.
pub(crate) fn quoted(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-".contains(letter);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tables_have_a_column_per_field_and_a_dash_for_unknown_values() {
        let rows = [
            json!({"topic": "orders", "isr": [1, 2], "end": 5}),
            json!({"topic": "a", "isr": [], "end": null}),
        ];
        let columns = [("TOPIC", "topic"), ("ISR", "isr"), ("END", "end")];
        let text = table(columns.map(|column| column.fill(&rows.each_ref())).into());
        let lines: Vec<Vec<&str>> = text
            .lines()
            .map(|line| line.split_whitespace().collect())
            .collect();
        assert_eq!(lines[0], ["TOPIC", "ISR", "END"]);
        assert_eq!(lines[1], ["orders", "1,2", "5"]);
        assert_eq!(lines[2], ["a", "-"]);
    }
}
