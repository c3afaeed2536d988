//! Reads text files as people save them: with or without a byte-order mark, in UTF-8, UTF-16 or
//! Latin-1, and with any line ending.
//!
//! All text that the command line reads goes through [`open`]. [`Lines`] splits it into lines, and
//! [`decode`] converts it into one string. Payloads are only split into lines; their bytes are
//! never decoded.

use std::io::{self, BufRead, Cursor, Read as _};

/// Limit for UTF-16 text, which is decoded as a whole and must fit into memory.
const UTF16_BYTES_MAX: u64 = 256 << 20;
/// Limit for a line, so that a file without line endings does not fill the memory. Clusters accept
/// no records of this size by default.
const LINE_BYTES_MAX: usize = 64 << 20;

/// The encoding that the first bytes of an input indicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mark {
    /// More bytes are needed to tell.
    Unfinished,
    Utf8,
    Utf16(Endian),
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Endian {
    Little,
    Big,
}

impl Mark {
    /// A byte-order mark of UTF-16 counts only if a Latin-1 character follows, as in all formats
    /// that the command line reads. Binary payloads may begin with the same two bytes.
    fn of(head: &[u8]) -> Self {
        match head {
            [] | [0xef] | [0xef, 0xbb] => Self::Unfinished,
            [0xff] | [0xff, 0xfe] | [0xff, 0xfe, 1..=0xff] => Self::Unfinished,
            [0xfe] | [0xfe, 0xff] | [0xfe, 0xff, 0] => Self::Unfinished,
            [0xef, 0xbb, 0xbf] => Self::Utf8,
            [0xff, 0xfe, 1..=0xff, 0] => Self::Utf16(Endian::Little),
            [0xfe, 0xff, 0, 1..=0xff] => Self::Utf16(Endian::Big),
            _ => Self::None,
        }
    }
}

/// The input without its byte-order mark, converted to UTF-8 if the mark indicates UTF-16.
pub(crate) fn open(mut input: Box<dyn BufRead + Send>) -> io::Result<Box<dyn BufRead + Send>> {
    let mut head = Vec::new();
    // Read single bytes: a user at a terminal may have typed only one character so far.
    while Mark::of(&head) == Mark::Unfinished {
        if (&mut input).take(1).read_to_end(&mut head)? == 0 {
            // Reading on would wait: a terminal continues after Ctrl-D.
            return Ok(Box::new(Cursor::new(head)));
        }
    }
    match Mark::of(&head) {
        Mark::Utf8 => Ok(input),
        Mark::Utf16(endian) => {
            let text = utf16(endian, Cursor::new(head.split_off(2)).chain(input))?;
            Ok(Box::new(Cursor::new(text.into_bytes())))
        }
        Mark::None | Mark::Unfinished => Ok(Box::new(Cursor::new(head).chain(input))),
    }
}

fn utf16(endian: Endian, input: impl io::Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.take(UTF16_BYTES_MAX).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == UTF16_BYTES_MAX {
        return Err(io::Error::other(
            "UTF-16 text is limited to 256 MiB: save it as UTF-8",
        ));
    }
    let (units, rest) = bytes.as_chunks::<2>();
    let units = units.iter().map(|unit| match endian {
        Endian::Little => u16::from_le_bytes(*unit),
        Endian::Big => u16::from_be_bytes(*unit),
    });
    let text: Result<String, _> = char::decode_utf16(units).collect();
    text.ok().filter(|_| rest.is_empty()).ok_or_else(|| {
        io::Error::other("invalid UTF-16 in spite of its byte-order mark: save it as UTF-8")
    })
}

/// Lines without their endings: `\n`, `\r\n` or `\r`, as in Kafka's console producer.
pub(crate) struct Lines<R> {
    input: R,
    /// The last line ended with `\r`, so a `\n` that follows belongs to the same line ending.
    after_return: bool,
}

impl<R: BufRead> Lines<R> {
    pub(crate) fn new(input: R) -> Self {
        Self {
            input,
            after_return: false,
        }
    }

    fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut line = Vec::new();
        loop {
            let found = match self.input.fill_buf() {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                found => found?,
            };
            if found.is_empty() {
                return Ok((!line.is_empty()).then_some(line));
            }
            let begin = usize::from(self.after_return && found[0] == b'\n');
            self.after_return = false;
            let found = &found[begin..];
            let end = found.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
            line.extend_from_slice(&found[..end.unwrap_or(found.len())]);
            if line.len() >= LINE_BYTES_MAX {
                return Err(io::Error::other("a line is longer than 64 MiB"));
            }
            let Some(end) = end else {
                let length = begin + found.len();
                self.input.consume(length);
                continue;
            };
            self.after_return = found[end] == b'\r';
            self.input.consume(begin + end + 1);
            return Ok(Some(line));
        }
    }
}

impl<R: BufRead> Iterator for Lines<R> {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

/// The whole text, with `\n` after each line. A line that is not valid UTF-8 is read as Latin-1,
/// the encoding of Java's properties files.
pub(crate) fn decode(input: impl BufRead) -> io::Result<String> {
    let mut text = String::new();
    for line in Lines::new(input) {
        text.push_str(&decode_line(line?));
        text.push('\n');
    }
    Ok(text)
}

/// Decodes a line as UTF-8, or as Latin-1 if it is not valid UTF-8.
pub(crate) fn decode_line(line: Vec<u8>) -> String {
    String::from_utf8(line)
        .unwrap_or_else(|error| error.as_bytes().iter().copied().map(char::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(bytes: &[u8]) -> Vec<String> {
        let input = open(Box::new(Cursor::new(bytes.to_vec()))).expect("readable");
        Lines::new(input)
            .map(|line| String::from_utf8_lossy(&line.expect("readable")).into_owned())
            .collect()
    }

    #[test]
    fn line_endings_match_kafkas_console_producer() {
        let check = |text: &str, expected: &[&str]| {
            assert_eq!(lines(text.as_bytes()), expected, "{text:?}");
            // The result must not depend on how the bytes are split into reads.
            let bytes = io::BufReader::with_capacity(1, text.as_bytes());
            let one_by_one = Lines::new(bytes).map(|line| decode_line(line.expect("readable")));
            assert_eq!(one_by_one.collect::<Vec<_>>(), expected, "{text:?}");
        };
        check("", &[]);
        check("a\n\nb", &["a", "", "b"]);
        check("a\r\n\r\nb\r\n", &["a", "", "b"]);
        check("a\r\rb\r", &["a", "", "b"]);
        check("a\n\rb", &["a", "", "b"]);
    }

    #[test]
    fn a_byte_order_mark_is_removed() {
        let check = |bytes: &[u8], expected: &[&str]| assert_eq!(lines(bytes), expected);
        check(b"\xef\xbb\xbfa\nb", &["a", "b"]);
        check(b"a\n\xef\xbb\xbfb", &["a", "\u{feff}b"]);
        check(b"\xff\xfea\0\r\0\n\0\xfc\0", &["a", "ü"]);
        check(b"\xfe\xff\0a\0\n\x20\xac", &["a", "€"]);
        check(b"\xef", &["\u{fffd}"]);
    }

    #[test]
    fn bytes_that_resemble_a_mark_are_kept() {
        for bytes in [
            b"\xff\xfe".as_slice(),
            b"\xff\xfe\x01\x02",
            b"\xfe\xff\x01\0",
            b"\xef\xbbx",
            b"x\xef\xbb\xbf",
        ] {
            let input = open(Box::new(Cursor::new(bytes.to_vec()))).expect("readable");
            let read: Vec<_> = Lines::new(input)
                .map(|line| line.expect("readable"))
                .collect();
            assert_eq!(read, [bytes.to_vec()]);
        }
    }

    #[test]
    fn incomplete_utf_16_is_refused() {
        let bytes = b"\xff\xfea\0b".to_vec();
        let refused = open(Box::new(Cursor::new(bytes))).err();
        let refused = refused.map(|error| error.to_string()).unwrap_or_default();
        assert!(refused.contains("save it as UTF-8"), "{refused}");
    }

    #[test]
    fn lines_in_latin_1_and_utf_8_can_be_mixed() {
        let text = decode(b"# gr\xfc\xdfe\r\na=\xc3\xbc".as_slice()).expect("readable");
        assert_eq!(text, "# grüße\na=ü\n");
    }
}
