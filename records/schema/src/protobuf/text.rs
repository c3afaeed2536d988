//! Parses the text of `.proto` files, as far as columns depend on it, for registries that return no
//! descriptors.
//!
//! Source: "Protocol Buffers Language Specification" (proto2, proto3 and editions).

use std::collections::BTreeMap;

use super::describe::{DEPTH_MAX, Files, MESSAGE, Raw, RawField};

/// The scalar types with their numbers in descriptors.
const SCALARS: &[(&str, u64)] = &[
    ("double", 1),
    ("float", 2),
    ("int64", 3),
    ("uint64", 4),
    ("int32", 5),
    ("fixed64", 6),
    ("fixed32", 7),
    ("bool", 8),
    ("string", 9),
    ("bytes", 12),
    ("uint32", 13),
    ("sfixed32", 15),
    ("sfixed64", 16),
    ("sint32", 17),
    ("sint64", 18),
];
const GROUP: u64 = 10;
const ENUM: u64 = 14;

/// Stands for a named type, which is looked up once all types are known.
const NAMED: u64 = 0;

impl Files {
    /// Adds a file. The files that it imports must have been added before.
    pub(crate) fn add_text(&mut self, text: &str) -> Result<(), String> {
        let mut reader = Reader {
            words: words(text)?.into_iter().peekable(),
            files: self,
            added: Vec::new(),
        };
        reader.read_file()?;
        let added = std::mem::take(&mut reader.added);
        for name in added {
            self.resolve_types(&name);
        }
        Ok(())
    }

    /// Looks up the named types of a message's fields.
    fn resolve_types(&mut self, message: &str) {
        let Some(mut raw) = self.messages.remove(message) else {
            return;
        };
        // The message may refer to itself.
        self.messages.insert(message.to_owned(), Raw::default());
        for field in raw.fields.iter_mut().filter(|field| field.kind == NAMED) {
            (field.kind, field.type_name) = self.find_type(message, &field.type_name);
        }
        self.messages.insert(message.to_owned(), raw);
    }

    /// Looks up a name in a message, then in the scopes around it.
    fn find_type(&self, message: &str, name: &str) -> (u64, String) {
        let mut scope = if name.starts_with('.') { "" } else { message };
        let name = name.trim_start_matches('.');
        loop {
            let full = format!("{scope}.{name}");
            if self.messages.contains_key(&full) {
                return (MESSAGE, full);
            }
            if self.enums.contains_key(&full) {
                return (ENUM, full);
            }
            match scope.rsplit_once('.') {
                Some((around, _)) => scope = around,
                // The type belongs to a file that comes with Protobuf.
                None => return (MESSAGE, full),
            }
        }
    }
}

struct Reader<'a> {
    words: std::iter::Peekable<std::vec::IntoIter<&'a str>>,
    files: &'a mut Files,
    /// The full names of the messages in this file.
    added: Vec<String>,
}

impl<'a> Reader<'a> {
    fn read_file(&mut self) -> Result<(), String> {
        let mut package = String::new();
        self.files.is_proto3 = false;
        self.files.top.clear();
        while let Some(word) = self.words.next() {
            match word {
                ";" => {}
                "syntax" => {
                    self.expect("=")?;
                    let version = self.next()?;
                    self.files.is_proto3 = version.trim_matches(['"', '\'']) == "proto3";
                }
                "package" => package = format!(".{}", self.next()?),
                "message" => {
                    let name = self.read_message(&package, 0)?;
                    self.files.top.push(name);
                }
                "enum" => self.read_enum(&package)?,
                "import" | "option" | "edition" | "service" | "extend" => self.skip()?,
                other => return Err(format!("a .proto file has {other:?} where a type begins")),
            }
        }
        Ok(())
    }

    /// Parses a message, starting at its name.
    fn read_message(&mut self, prefix: &str, depth: usize) -> Result<String, String> {
        if depth > DEPTH_MAX {
            return Err("messages lie too deep in each other".to_owned());
        }
        let name = format!("{prefix}.{}", self.next()?);
        self.expect("{")?;
        let mut raw = Raw {
            is_proto3: self.files.is_proto3,
            ..Raw::default()
        };
        let mut is_in_oneof = false;
        loop {
            match self.next()? {
                ";" => {}
                "}" if is_in_oneof => is_in_oneof = false,
                "}" => break,
                "message" => raw.nested.push(self.read_message(&name, depth + 1)?),
                "enum" => self.read_enum(&name)?,
                "option" | "reserved" | "extensions" | "extend" => self.skip()?,
                "oneof" => {
                    self.next()?;
                    self.expect("{")?;
                    is_in_oneof = true;
                }
                "map" if self.words.peek() == Some(&"<") => {
                    let field = self.read_map(&name, &mut raw)?;
                    raw.fields.push(field);
                }
                word => {
                    let mut field = self.read_field(word)?;
                    field.is_in_oneof |= is_in_oneof;
                    raw.fields.push(field);
                }
            }
        }
        self.files.messages.insert(name.clone(), raw);
        self.added.push(name.clone());
        Ok(name)
    }

    /// Parses a field whose first word is `first`.
    fn read_field(&mut self, first: &'a str) -> Result<RawField, String> {
        let label = matches!(first, "optional" | "required" | "repeated").then_some(first);
        let type_name = match label {
            Some(_) => self.next()?,
            None => first,
        };
        let (kind, type_name) = type_of(type_name);
        let field = RawField {
            name: self.next()?.to_owned(),
            number: self.read_number()?,
            is_repeated: label == Some("repeated"),
            kind,
            type_name,
            // An `optional` field in proto3 is described as a `oneof` with one field.
            is_in_oneof: label == Some("optional"),
        };
        self.skip()?;
        Ok(field)
    }

    /// Parses a map, which is described as a list of messages with a key and a value.
    fn read_map(&mut self, message: &str, raw: &mut Raw) -> Result<RawField, String> {
        self.expect("<")?;
        let key = type_of(self.next()?);
        self.expect(",")?;
        let value = type_of(self.next()?);
        self.expect(">")?;
        let name = self.next()?.to_owned();
        let entry = format!("{message}.{name}<>");
        let part = |name: &str, number, (kind, type_name)| RawField {
            name: name.to_owned(),
            number,
            kind,
            type_name,
            ..RawField::default()
        };
        let fields = vec![part("key", 1, key), part("value", 2, value)];
        let described = Raw {
            fields,
            is_entry: true,
            is_proto3: raw.is_proto3,
            ..Raw::default()
        };
        self.files.messages.insert(entry.clone(), described);
        self.added.push(entry.clone());
        raw.nested.push(entry.clone());
        let number = self.read_number()?;
        self.skip()?;
        Ok(RawField {
            name,
            number,
            is_repeated: true,
            kind: MESSAGE,
            type_name: entry,
            is_in_oneof: false,
        })
    }

    /// Parses an enum, starting at its name.
    fn read_enum(&mut self, prefix: &str) -> Result<(), String> {
        let name = format!("{prefix}.{}", self.next()?);
        self.expect("{")?;
        let mut names = BTreeMap::new();
        loop {
            match self.next()? {
                ";" => {}
                "}" => break,
                "option" | "reserved" => self.skip()?,
                symbol => {
                    // If a number has two names, the first is the main one.
                    let number = self.read_number()? as i32;
                    let symbol = symbol.to_owned();
                    names.entry(number).or_insert_with(|| symbol.into());
                    self.skip()?;
                }
            }
        }
        self.files.enums.insert(name, names);
        Ok(())
    }

    /// Parses `=` and a number. Only enums have negative ones.
    fn read_number(&mut self) -> Result<u32, String> {
        self.expect("=")?;
        let word = self.next()?;
        let (is_negative, digits) = match word {
            "-" => (true, self.next()?),
            digits => (false, digits),
        };
        let lower = digits.to_ascii_lowercase();
        let number = match lower.strip_prefix("0x") {
            Some(digits) => u32::from_str_radix(digits, 16),
            None if lower.len() > 1 && lower.starts_with('0') => u32::from_str_radix(&lower, 8),
            None => lower.parse(),
        };
        let number = number.map_err(|_| format!("a .proto file has {digits:?} as a number"))?;
        Ok(match is_negative {
            true => number.wrapping_neg(),
            false => number,
        })
    }

    /// Skips the rest of a statement: up to its semicolon or the end of its block.
    fn skip(&mut self) -> Result<(), String> {
        let mut depth = 0_usize;
        loop {
            match self.next()? {
                ";" if depth == 0 => return Ok(()),
                "{" | "[" => depth += 1,
                closing @ ("}" | "]") => {
                    depth = depth.checked_sub(1).ok_or(UNBALANCED)?;
                    if depth == 0 && closing == "}" {
                        return Ok(());
                    }
                }
                _ => {}
            }
        }
    }

    fn next(&mut self) -> Result<&'a str, String> {
        self.words.next().ok_or_else(|| UNBALANCED.to_owned())
    }

    fn expect(&mut self, wanted: &str) -> Result<(), String> {
        match self.next()? {
            word if word == wanted => Ok(()),
            word => Err(format!(
                "a .proto file has {word:?} where {wanted:?} is expected"
            )),
        }
    }
}

const UNBALANCED: &str = "a .proto file ends too early";

fn type_of(name: &str) -> (u64, String) {
    let scalar = SCALARS.iter().find(|(scalar, _)| *scalar == name);
    match scalar {
        Some((_, kind)) => (*kind, String::new()),
        None if name == "group" => (GROUP, String::new()),
        None => (NAMED, name.to_owned()),
    }
}

/// Splits text into names, numbers, quoted strings and symbols, without white space and comments.
fn words(text: &str) -> Result<Vec<&str>, String> {
    let mut words = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let is_in_word = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '.';
        let length = match first {
            '/' if rest.starts_with("//") => {
                rest = rest.split_once('\n').map_or("", |(_, after)| after);
                rest = rest.trim_start();
                continue;
            }
            '/' if rest.starts_with("/*") => {
                rest = rest.split_once("*/").ok_or(UNBALANCED)?.1.trim_start();
                continue;
            }
            '"' | '\'' => quoted_length(rest, first).ok_or(UNBALANCED)?,
            c if is_in_word(c) => rest.find(|c| !is_in_word(c)).unwrap_or(rest.len()),
            sign => sign.len_utf8(),
        };
        let (word, after) = rest.split_at(length);
        words.push(word);
        rest = after.trim_start();
    }
    Ok(words)
}

/// The length of a quoted string with both quotes.
fn quoted_length(text: &str, quote: char) -> Option<usize> {
    let mut is_escaped = false;
    let mut inner = text.char_indices().skip(1);
    let end = inner.find(|(_, c)| {
        let is_end = *c == quote && !is_escaped;
        is_escaped = *c == '\\' && !is_escaped;
        is_end
    });
    end.map(|(index, _)| index + 1)
}
