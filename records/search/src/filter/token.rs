//! Splits a filter into tokens, one at a time, so that the first mistake is the one reported.

use std::ops::Range;

use super::FilterError;
use crate::escapes::escape;

/// A token, with its bytes in the filter.
#[derive(Clone, Debug)]
pub(super) struct Token<'a> {
    pub(super) kind: Kind<'a>,
    pub(super) span: Range<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind<'a> {
    /// A name, a keyword or a number.
    Word(&'a str),
    /// The content of a string.
    Text(String),
    /// An operator or a bracket, or any other character.
    Symbol(&'a str),
    End,
}

/// The part of a filter that has not been read yet.
#[derive(Clone, Debug)]
pub(super) struct Tokens<'a> {
    filter: &'a str,
    position: usize,
}

/// Symbols of several characters, each before its prefixes. Some are operators of other languages,
/// so that errors can name them.
const LONG_SYMBOLS: [&str; 11] = [
    "===", "!==", "==", "!=", "<=", ">=", "&&", "||", "<>", "=~", "!~",
];

impl<'a> Tokens<'a> {
    pub(super) fn new(filter: &'a str) -> Self {
        Self {
            filter,
            position: 0,
        }
    }

    pub(super) fn next(&mut self) -> Result<Token<'a>, FilterError> {
        self.next_with_words_of(is_in_name)
    }

    /// Like [`next`](Self::next), but a number such as `1.5e+3` is one word.
    pub(super) fn next_literal(&mut self) -> Result<Token<'a>, FilterError> {
        self.next_with_words_of(|character| is_in_name(character) || ".+:".contains(character))
    }

    /// Skips the next token if it is this symbol, and returns its position.
    pub(super) fn skip(&mut self, symbol: &str) -> Option<Range<usize>> {
        let mut after = self.clone();
        let token = after
            .next()
            .ok()
            .filter(|token| token.kind == Kind::Symbol(symbol))?;
        *self = after;
        Some(token.span)
    }

    pub(super) fn error(&self, span: Range<usize>, message: impl Into<String>) -> FilterError {
        FilterError {
            message: message.into(),
            position: self.filter[..span.start].chars().count(),
            length: self.filter[span].chars().count(),
        }
    }

    fn next_with_words_of(
        &mut self,
        is_in_word: fn(char) -> bool,
    ) -> Result<Token<'a>, FilterError> {
        let rest = self.filter[self.position..].trim_start();
        let start = self.filter.len() - rest.len();
        let (kind, length) = match rest.chars().next() {
            None => (Kind::End, 0),
            Some('"') => self.string(start)?,
            Some(quote @ ('\'' | '`' | '\u{2018}' | '\u{201c}' | '\u{201e}')) => {
                let inside = quote.len_utf8();
                let length = rest[inside..]
                    .find(quote)
                    .map_or(inside, |end| end + 2 * inside);
                return Err(self.error(start..start + length, r#"expected double quotes: "…""#));
            }
            Some(first) if is_in_word(first) => {
                let length = rest.find(|next| !is_in_word(next)).unwrap_or(rest.len());
                (Kind::Word(&rest[..length]), length)
            }
            Some(first) => {
                let long = LONG_SYMBOLS
                    .iter()
                    .find(|symbol| rest.starts_with(**symbol));
                let length = long.map_or(first.len_utf8(), |symbol| symbol.len());
                (Kind::Symbol(&rest[..length]), length)
            }
        };
        self.position = start + length;
        let span = start..self.position;
        Ok(Token { kind, span })
    }

    /// Reads the string whose opening quote is at `start`. Returns it with its length in the filter.
    fn string(&self, start: usize) -> Result<(Kind<'a>, usize), FilterError> {
        let mut text = String::new();
        let mut position = start + 1;
        loop {
            let rest = &self.filter[position..];
            let (character, length) = match rest.chars().next() {
                None => {
                    return Err(
                        self.error(start..position, r#"expected " at the end of the string"#)
                    );
                }
                Some('"') => return Ok((Kind::Text(text), position + 1 - start)),
                Some('\\') => escape(rest.as_bytes()).ok_or_else(|| {
                    let end = position + rest.ceil_char_boundary(2);
                    let message =
                        r#"expected an escape such as \n, \" or \u00fc; write \\ for a backslash"#;
                    self.error(position..end, message)
                })?,
                Some(character) => (character, character.len_utf8()),
            };
            text.push(character);
            position += length;
        }
    }
}

/// The language has no subtraction, so names such as `trace-id` need no quotes.
fn is_in_name(character: char) -> bool {
    character.is_alphanumeric() || "_-$@".contains(character)
}
