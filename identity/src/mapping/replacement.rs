//! The second part of a mapping rule: text with references to groups of the pattern.

use fancy_regex::{Captures, Regex};

/// The template that replaces each match.
#[derive(Debug)]
pub(super) struct Replacement(Vec<Piece>);

#[derive(Debug)]
enum Piece {
    Character(char),
    Group(usize),
}

impl Replacement {
    /// Parses text such as `$1@${domain}`. A backslash makes the next character literal.
    ///
    /// A number has as many digits as there are groups for: with two groups, `$12` is the first one,
    /// followed by `2`. Without such a group, the reference is literal, unless the pattern has no
    /// groups at all: Kafka then rejects every client.
    pub(super) fn parse(text: &str, pattern: &Regex) -> Result<Self, String> {
        let groups = pattern.captures_len() - 1;
        let mut pieces = Vec::new();
        let mut rest = text.chars();
        while let Some(character) = rest.next() {
            let piece = match character {
                '\\' => Piece::Character(rest.next().ok_or("a character is missing after \\")?),
                '$' => match rest.clone().next() {
                    Some('{') => {
                        let (name, after) = rest.as_str()[1..].split_once('}').unwrap_or_default();
                        rest = after.chars();
                        let group = pattern
                            .capture_names()
                            .position(|group_name| group_name == Some(name));
                        Piece::Group(group.ok_or_else(|| format!("there is no group {name:?}"))?)
                    }
                    Some('0'..='9') => match group(&mut rest, groups) {
                        Some(group) => Piece::Group(group),
                        None if groups == 0 => return Err("the pattern has no groups".to_owned()),
                        None => Piece::Character('$'),
                    },
                    _ => return Err("$ must be followed by a group, or written as \\$".to_owned()),
                },
                _ => Piece::Character(character),
            };
            pieces.push(piece);
        }
        Ok(Self(pieces))
    }

    /// Appends the replacement of one match.
    pub(super) fn append_to(&self, result: &mut String, found: &Captures<'_, str>) {
        for piece in &self.0 {
            match piece {
                Piece::Character(character) => result.push(*character),
                Piece::Group(group) => {
                    result.push_str(found.get(*group).map_or("", |group| group.as_str()));
                }
            }
        }
    }
}

/// Takes the longest number that is a group.
fn group(rest: &mut std::str::Chars<'_>, groups: usize) -> Option<usize> {
    let mut found = None;
    while let Some(digit) = rest.clone().next().and_then(|next| next.to_digit(10)) {
        let number = found.unwrap_or(0) * 10 + digit as usize;
        if number > groups {
            break;
        }
        found = Some(number);
        rest.next();
    }
    found
}
