//! Parses files in the format of `java.util.Properties`, such as Kafka's `server.properties` and
//! `meta.properties`.
//!
//! A line is `key=value`, `key: value` or `key value`. Lines that begin with `#` or `!` are
//! comments. A backslash at the end continues the value on the next line. The escapes `\t \n \r \f
//! \\ \uXXXX` are supported, as is a backslash before any other character. Lines end with `\n`,
//! `\r\n` or `\r`.
//!
//! Java reads every file as Latin-1. This parser also accepts UTF-8, and UTF-16 with a byte-order
//! mark: see [`decode`]. [`parse_verbatim`] reads the dialect without escapes.
#![forbid(unsafe_code)]

use std::iter::Peekable;
use std::str::Chars;

/// Why a properties file is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PropertiesError {
    /// `\u` without four hexadecimal digits, or half of a surrogate pair.
    #[error("\\u must be followed by four hexadecimal digits of a character line={line}")]
    Unicode {
        /// Line number, counted from 1.
        line: usize,
    },
    /// A value without a key.
    #[error("a line needs a key before the separator line={line}")]
    NoKey {
        /// Line number, counted from 1.
        line: usize,
    },
    /// A key without a separator. Java allows it, [`parse_verbatim`] does not.
    #[error("expected KEY=VALUE line={line}")]
    NoPair {
        /// Line number, counted from 1.
        line: usize,
    },
    /// A NUL character, which never occurs in text.
    #[error(
        "the file is not text, or is UTF-16 without a byte-order mark: save it as UTF-8 line={line}"
    )]
    NotText {
        /// Line number, counted from 1.
        line: usize,
    },
}

impl PropertiesError {
    /// The number of the invalid line, counted from 1.
    pub fn line(&self) -> usize {
        let (Self::Unicode { line }
        | Self::NoKey { line }
        | Self::NoPair { line }
        | Self::NotText { line }) = self;
        *line
    }
}

/// Decodes a file as UTF-8 or UTF-16 if it has a byte-order mark. Otherwise decodes each line as
/// UTF-8 if it is valid UTF-8, and as Latin-1 if not, because files that several people edit may
/// mix both. An ASCII file, as Java writes it, means the same here and in Java.
pub fn decode(bytes: &[u8]) -> String {
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8_lossy(rest).into_owned(),
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        _ => bytes
            .split_inclusive(|byte| matches!(byte, b'\n' | b'\r'))
            .map(unmarked)
            .collect(),
    }
}

fn unmarked(line: &[u8]) -> String {
    match std::str::from_utf8(line) {
        Ok(text) => text.to_owned(),
        Err(_) => line.iter().copied().map(char::from).collect(),
    }
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> String {
    let units = bytes.chunks(2).map(|pair| match *pair {
        [first, second] => unit([first, second]),
        // An incomplete character at the end becomes a replacement character.
        _ => 0xfffd,
    });
    char::decode_utf16(units)
        .map(|decoded| decoded.unwrap_or(char::REPLACEMENT_CHARACTER))
        .collect()
}

/// The pairs of a file in order, each with the number of its first line.
///
/// # Errors
/// [`PropertiesError`]. Any other text is valid.
pub fn parse(text: &str) -> Result<Vec<(String, String, usize)>, PropertiesError> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    if let Some(position) = text.find('\0') {
        let line = text[..position].matches('\n').count() + 1;
        return Err(PropertiesError::NotText { line });
    }
    let mut pairs = Vec::new();
    for (line, text) in logical_lines(&text) {
        let mut chars = text.chars().peekable();
        let key = unescape(&mut chars, is_separator).ok_or(PropertiesError::Unicode { line })?;
        skip_blanks(&mut chars);
        if chars.next_if(|c| matches!(c, '=' | ':')).is_some() {
            skip_blanks(&mut chars);
        }
        let value = unescape(&mut chars, |_| false).ok_or(PropertiesError::Unicode { line })?;
        if key.is_empty() {
            return Err(PropertiesError::NoKey { line });
        }
        pairs.push((key, value, line));
    }
    Ok(pairs)
}

/// Like [`parse`], for librdkafka's files and for JSON values, in which a backslash is an ordinary
/// character. Spaces of any kind around keys and values are dropped.
///
/// # Errors
/// [`PropertiesError::NoPair`] for the first line without a key or a separator.
pub fn parse_verbatim(text: &str) -> Result<Vec<(String, String, usize)>, PropertiesError> {
    let lines = (1..).zip(text.lines().map(str::trim));
    lines
        .filter(|(_, text)| !text.is_empty() && !text.starts_with(['#', '!']))
        .map(|(line, text)| {
            let end = text.find(|c: char| c.is_whitespace() || is_separator(c));
            let end = end.filter(|end| *end > 0);
            let (key, rest) = text.split_at(end.ok_or(PropertiesError::NoPair { line })?);
            let rest = rest.trim_start();
            let value = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start();
            Ok((key.to_owned(), value.to_owned(), line))
        })
        .collect()
}

/// The lines that are neither blank nor comments, with their numbers. Continued lines are joined.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    let mut goes_on = false;
    for (index, line) in text.lines().enumerate() {
        let line = line.trim_start_matches(is_blank);
        if !goes_on && (line.is_empty() || line.starts_with(['#', '!'])) {
            continue;
        }
        let backslashes = line.len() - line.trim_end_matches('\\').len();
        let ends_open = backslashes % 2 == 1;
        let part = if ends_open {
            &line[..line.len() - 1]
        } else {
            line
        };
        match lines.last_mut() {
            Some((_, begun)) if goes_on => begun.push_str(part),
            _ => lines.push((index + 1, part.to_owned())),
        }
        goes_on = ends_open;
    }
    // A line that consists of a single backslash is ignored.
    lines.retain(|(_, line)| !line.is_empty());
    lines
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

fn is_separator(c: char) -> bool {
    is_blank(c) || matches!(c, '=' | ':')
}

fn skip_blanks(chars: &mut Peekable<Chars<'_>>) {
    while chars.next_if(|c| is_blank(*c)).is_some() {}
}

fn unescape(chars: &mut Peekable<Chars<'_>>, ends: impl Fn(char) -> bool) -> Option<String> {
    let mut text = String::new();
    while let Some(c) = chars.next_if(|c| !ends(*c)) {
        if c != '\\' {
            text.push(c);
            continue;
        }
        match chars.next() {
            Some('t') => text.push('\t'),
            Some('n') => text.push('\n'),
            Some('r') => text.push('\r'),
            Some('f') => text.push('\u{c}'),
            Some('u') => text.push(unicode(chars)?),
            Some(other) => text.push(other),
            None => {}
        }
    }
    Some(text)
}

/// The character after `\u`. Characters outside the basic plane are written as surrogate pairs, as
/// in Java.
fn unicode(chars: &mut Peekable<Chars<'_>>) -> Option<char> {
    let mut units = vec![unit(chars)?];
    if (0xd800..0xdc00).contains(&units[0]) {
        (chars.next()? == '\\' && chars.next()? == 'u').then_some(())?;
        units.push(unit(chars)?);
    }
    char::decode_utf16(units).next()?.ok()
}

fn unit(chars: &mut Peekable<Chars<'_>>) -> Option<u16> {
    let mut unit = 0;
    for _ in 0..4 {
        unit = unit << 4 | u16::try_from(chars.next()?.to_digit(16)?).ok()?;
    }
    Some(unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &[(&str, &str)]) {
        let pairs = parse(text).expect(text);
        let pairs: Vec<_> = pairs
            .iter()
            .map(|(k, v, _)| (k.as_str(), v.as_str()))
            .collect();
        assert_eq!(pairs, expected, "{text:?}");
    }

    #[test]
    fn pairs_are_separated_as_java_does_it() {
        check(
            "a=1\nb: 2\nc 3\nd\t=\t4\n",
            &[("a", "1"), ("b", "2"), ("c", "3"), ("d", "4")],
        );
        check("a==1\nb = x=y:z \n", &[("a", "=1"), ("b", "x=y:z ")]);
        check("alone\nempty=\n", &[("alone", ""), ("empty", "")]);
        check("a=1\r\nb=2\r\n", &[("a", "1"), ("b", "2")]);
        check("# x\ra=1\rb=2,\\\r  3\r", &[("a", "1"), ("b", "2,3")]);
    }

    #[test]
    fn comments_and_blank_lines_are_ignored() {
        check(
            "# a=1\n  ! b=2\n\n \t\n  c=3 # no comment",
            &[("c", "3 # no comment")],
        );
    }

    #[test]
    fn a_backslash_at_the_end_continues_on_the_next_line() {
        check("a=1,\\\n   2,\\\n\t3\nb=4", &[("a", "1,2,3"), ("b", "4")]);
        check("a=1\\\\\nb=2", &[("a", "1\\"), ("b", "2")]);
        check(
            "a=1\\\n# part of the value\n",
            &[("a", "1# part of the value")],
        );
        check("a=1\\", &[("a", "1")]);
        check("\\\n\na=1\n\\", &[("a", "1")]);
    }

    #[test]
    fn escapes_are_decoded() {
        check(r"a\ b\:c=\u00e4\t\q", &[("a b:c", "ä\tq")]);
        check(r"a=\ud83d\ude00", &[("a", "😀")]);
        for bad in [r"a=\u12", r"a=\u12g4", r"a=\ud83d", r"a=\ud83d\u0041"] {
            assert_eq!(
                parse(bad),
                Err(PropertiesError::Unicode { line: 1 }),
                "{bad}"
            );
        }
    }

    #[test]
    fn a_file_is_read_in_the_encoding_that_it_was_saved_in() {
        let text = "# größer\na=ä€😀\n";
        let utf_16 = |mark: u16, bytes: fn(u16) -> [u8; 2]| {
            let units = std::iter::once(mark).chain(text.encode_utf16());
            units.flat_map(bytes).collect::<Vec<u8>>()
        };
        let marked = [b"\xef\xbb\xbf", text.as_bytes()].concat();
        assert_eq!(decode(text.as_bytes()), text);
        assert_eq!(decode(&marked), text);
        assert_eq!(decode(&utf_16(0xfeff, u16::to_le_bytes)), text);
        assert_eq!(decode(&utf_16(0xfeff, u16::to_be_bytes)), text);
        assert_eq!(decode(b"# gr\xf6\xdfer\na=\xe4"), "# größer\na=ä");
        assert_eq!(decode("# \u{e4}\r\na=ä".as_bytes()), "# ä\r\na=ä");
        assert_eq!(decode(b"# \xe4\ra=\xc3\xa4"), "# ä\ra=ä");
        assert_eq!(decode(b"\xff\xfea\0="), "a\u{fffd}");
        assert_eq!(decode(b""), "");
        let unmarked: Vec<u8> = "\na=1".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let refused = parse(&decode(&unmarked));
        assert_eq!(refused, Err(PropertiesError::NotText { line: 2 }));
    }

    #[test]
    fn errors_contain_the_line_number() {
        assert_eq!(parse("\n# x\n=1"), Err(PropertiesError::NoKey { line: 3 }));
    }
}
