//! The name of a type is a noun that says what it is.
//!
//! A program cannot tell whether a name is good. This test rejects the usual mistakes.

use crate::tree::{assert_none, files};

/// Nouns that end like a participle.
const NOUNS: &[&str] = &[
    "Bed", "Binding", "Encoding", "Finding", "Greeting", "Listing", "Mapping", "Meaning", "Need",
    "Nesting", "Seed", "Setting", "Sibling", "Timing", "Warning",
];

/// Irregular participles, and words that say nothing alone.
const VAGUE: &[&str] = &[
    "Begun", "Built", "Entrance", "Found", "Held", "Inner", "Kept", "Known", "Look", "Lost",
    "Made", "Outside", "Place", "Said", "Seen", "Sent", "Shown", "Told", "Turn", "Written",
];

#[test]
fn types_are_named_with_nouns() {
    let mut findings = Vec::new();
    for file in files(&[".rs"]) {
        for (line_index, line) in file.text.lines().enumerate() {
            if let Some(name) = declared_type(line).filter(|name| is_vague(name)) {
                findings.push(format!("{} {name}", file.at(line_index)));
            }
        }
    }
    assert_none(&findings, "a type's name is a noun that says what it is");
}

fn declared_type(line: &str) -> Option<&str> {
    let mut words = line
        .split_whitespace()
        .skip_while(|word| word.starts_with("pub"));
    let name = match words.next()? {
        "struct" | "enum" | "trait" => words.next()?,
        // Associated types are indented, and other crates choose their names.
        "type" if !line.starts_with(' ') => words.next()?,
        _ => return None,
    };
    name.split(|next: char| !next.is_alphanumeric()).next()
}

fn is_vague(name: &str) -> bool {
    let is_one_word = name.matches(char::is_uppercase).count() == 1;
    let is_participle = name.ends_with("ed") || name.ends_with("ing");
    VAGUE.contains(&name) || (is_one_word && is_participle && !NOUNS.contains(&name))
}

#[test]
fn a_participle_alone_is_rejected() {
    let is_rejected = |line| declared_type(line).is_some_and(is_vague);
    assert!(is_rejected("pub(crate) struct Asked<'a> {"));
    assert!(is_rejected("type Found = u8;"));
    assert!(!is_rejected("enum StagedBatch {"));
    assert!(!is_rejected("/// struct Asked"));
}
