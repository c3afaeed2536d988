//! Splits a JAAS configuration into tokens as Java's `StreamTokenizer` does, with all its quirks: a
//! configuration must mean the same here as in Kafka.

use std::iter::Peekable;
use std::str::Chars;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A word, or a text in single or double quotes.
    Text(String),
    /// Any other character. Numbers have no meaning in JAAS, so their first character is enough.
    Symbol(char),
}

/// Knows the next token, and the line in which it starts.
pub(super) struct Tokens<'a> {
    source: Source<'a>,
    next: Option<Token>,
    line: usize,
}

struct Source<'a> {
    chars: Peekable<Chars<'a>>,
    line: usize,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let chars = text.chars().peekable();
        let mut tokens = Self {
            source: Source { chars, line: 1 },
            next: None,
            line: 1,
        };
        tokens.take();
        tokens
    }

    pub(super) fn line(&self) -> usize {
        self.line
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.next.is_none()
    }

    pub(super) fn take(&mut self) -> Option<Token> {
        self.source.skip_blanks();
        self.line = self.source.line;
        std::mem::replace(&mut self.next, self.source.token())
    }

    /// Takes the next token if it is this symbol.
    pub(super) fn skip(&mut self, symbol: char) -> bool {
        let found = self.next == Some(Token::Symbol(symbol));
        if found {
            self.take();
        }
        found
    }
}

impl Source<'_> {
    fn next(&mut self) -> Option<char> {
        let next = self.chars.next();
        self.line += usize::from(next == Some('\n'));
        next
    }

    fn next_in_line(&mut self) -> Option<char> {
        self.chars.next_if(|c| !matches!(c, '\n' | '\r'))
    }

    /// Skips white space and comments. A single slash starts a comment, too, even in a word: the
    /// password in `user_alice=a/b` is `a`.
    fn skip_blanks(&mut self) {
        while let Some(next) = self.chars.next_if(|c| matches!(c, '\0'..=' ' | '/')) {
            match next {
                '/' if self.chars.next_if_eq(&'*').is_some() => self.skip_block_comment(),
                '/' => while self.next_in_line().is_some() {},
                _ => self.line += usize::from(next == '\n'),
            }
        }
    }

    fn skip_block_comment(&mut self) {
        let mut previous = None;
        while let Some(next) = self.next() {
            if (previous, next) == (Some('*'), '/') {
                return;
            }
            previous = Some(next);
        }
    }

    fn token(&mut self) -> Option<Token> {
        Some(match self.next()? {
            quote @ ('"' | '\'') => Token::Text(self.quoted(quote)),
            first if starts_word(first) => {
                let mut word = String::from(first);
                while let Some(next) = self.chars.next_if(|c| continues_word(*c)) {
                    word.push(next);
                }
                Token::Text(word)
            }
            symbol => Token::Symbol(symbol),
        })
    }

    /// Reads up to the closing quote, or to the end of the line.
    fn quoted(&mut self, quote: char) -> String {
        let mut text = String::new();
        while let Some(next) = self.next_in_line() {
            match next {
                '\\' => text.extend(self.escaped()),
                _ if next == quote => break,
                _ => text.push(next),
            }
        }
        text
    }

    /// Reads what follows a backslash: a letter, up to three octal digits, or the character itself.
    fn escaped(&mut self) -> Option<char> {
        Some(match self.next()? {
            first @ '0'..='7' => {
                // Java allows \377, but reads \477 as \47 and a 7.
                let more_digits_max = if first <= '3' { 2 } else { 1 };
                let mut code = first.to_digit(8)?;
                for _ in 0..more_digits_max {
                    let Some(digit) = self.chars.next_if(|c| c.is_digit(8)) else {
                        break;
                    };
                    code = code * 8 + digit.to_digit(8)?;
                }
                char::from_u32(code)?
            }
            'a' => '\u{7}',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            other => other,
        })
    }
}

/// Java reads the asterisk as part of a word only in files.
fn starts_word(c: char) -> bool {
    c.is_ascii_alphabetic() || matches!(c, '_' | '$' | '*' | '\u{a0}'..)
}

fn continues_word(c: char) -> bool {
    starts_word(c) || c.is_ascii_digit() || matches!(c, '.' | '-')
}
