//! Java's regular expressions, translated into those of `fancy_regex`.
//!
//! Most of the syntax is the same. Translated are character classes, which are ASCII in Java, and
//! escapes. Flags with another meaning are rejected. One difference remains: a repeated group that
//! can be empty, as in `(.*)+`, keeps its last text, where Java keeps the empty one.

use std::iter;
use std::str::Chars;

use fancy_regex::{Captures, Error, Regex, RegexBuilder};

/// Limit for backtracking steps. Only patterns with look-ahead and similar features backtrack.
const BACKTRACKS_MAX: usize = 100_000;

pub(super) fn compile(pattern: &str) -> Result<Regex, String> {
    let mut builder = RegexBuilder::new(&translate(pattern)?);
    let regex = builder.backtrack_limit(BACKTRACKS_MAX).build();
    regex.map_err(|error| match error {
        // Drop the position, because it refers to the translated pattern.
        Error::ParseError(_, error) => error.to_string(),
        _ => error.to_string(),
    })
}

/// Finds all matches as Java does. `find_iter` would leave out an empty match directly after another
/// match, which Java replaces as well.
pub(super) fn matches<'a>(
    regex: &'a Regex,
    text: &'a str,
) -> impl Iterator<Item = fancy_regex::Result<Captures<'a, str>>> {
    let mut start = Some(0);
    iter::from_fn(move || {
        let found = regex.captures_from_pos(text, start?).transpose()?;
        start = found.as_ref().ok().and_then(|found| {
            let range = found.get(0)?.range();
            let is_empty = range.is_empty();
            match text[range.end..].chars().next() {
                Some(next) if is_empty => Some(range.end + next.len_utf8()),
                None if is_empty => None,
                _ => Some(range.end),
            }
        });
        Some(found)
    })
}

fn translate(pattern: &str) -> Result<String, String> {
    let mut translated = String::new();
    let mut rest = pattern.chars();
    while let Some(character) = rest.next() {
        match character {
            '(' => {
                check_flags(rest.as_str())?;
                translated.push('(');
            }
            '\\' => translated.push_str(&escape(&mut rest)?),
            _ => translated.push(character),
        }
    }
    Ok(translated)
}

/// Translates what follows a backslash.
fn escape(rest: &mut Chars<'_>) -> Result<String, String> {
    let escaped = rest.next().ok_or("a character is missing after \\")?;
    let text = rest.as_str();
    let class = match escaped.to_ascii_lowercase() {
        'd' => "[:digit:]",
        'w' => "[:word:]",
        's' => "[:space:]",
        'h' => r" \t\xA0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000",
        'v' => r"\n\x0B\f\r\x85\u2028\u2029",
        'p' => match posix_class(text) {
            Some((class, after)) => {
                *rest = after.chars();
                class
            }
            // A class of Unicode has the same name.
            None => return Ok(format!("\\{escaped}")),
        },
        'q' if escaped == 'Q' => {
            let (quoted, after) = text.split_once("\\E").unwrap_or((text, ""));
            *rest = after.chars();
            return Ok(quoted.chars().map(literal).collect());
        }
        other if other.is_ascii_alphanumeric() => return Ok(format!("\\{escaped}")),
        _ => return Ok(literal(escaped)),
    };
    let negation = if escaped.is_ascii_uppercase() {
        "^"
    } else {
        ""
    };
    Ok(format!("[{negation}{class}]"))
}

/// Returns the class that `{Lower}` and the like stand for, and the text after it.
fn posix_class(text: &str) -> Option<(&'static str, &str)> {
    const CLASSES: [(&str, &str); 13] = [
        ("Lower", "[:lower:]"),
        ("Upper", "[:upper:]"),
        ("ASCII", "[:ascii:]"),
        ("Alpha", "[:alpha:]"),
        ("Digit", "[:digit:]"),
        ("Alnum", "[:alnum:]"),
        ("Punct", "[:punct:]"),
        ("Graph", "[:graph:]"),
        ("Print", "[:print:]"),
        ("Blank", "[:blank:]"),
        ("Cntrl", "[:cntrl:]"),
        ("XDigit", "[:xdigit:]"),
        ("Space", "[:space:]"),
    ];
    let (name, after) = text.strip_prefix('{')?.split_once('}')?;
    let (_, class) = CLASSES.iter().find(|(java_name, _)| *java_name == name)?;
    Some((class, after))
}

/// Writes a character so that it has no special meaning, inside and outside of brackets.
fn literal(character: char) -> String {
    match character.is_alphanumeric() {
        true => character.to_string(),
        false => format!("\\x{{{:X}}}", u32::from(character)),
    }
}

/// Rejects flags that exist in both dialects with different meanings.
fn check_flags(group: &str) -> Result<(), String> {
    let flags = group.strip_prefix('?').unwrap_or_default();
    let end = flags.find(|c: char| !c.is_ascii_alphabetic() && c != '-');
    let flags = &flags[..end.unwrap_or(flags.len())];
    match flags.contains(['d', 'u', 'U']) {
        true => Err("the flags d, u and U are not supported".to_owned()),
        false => Ok(()),
    }
}
