//! The rest of a search, as text that a client can send back: `0:17..100,1:b..t1764064800000`.
//!
//! Positions are usually offsets. Those of a partition that could not be reached stay as the user
//! has named them, so that a later search can still find their offsets.

use std::collections::BTreeMap;
use std::fmt;

use crate::error::ApiError;
use crate::input::malformed;
use crate::kafka::Position;

/// The span of each partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursor(pub(super) BTreeMap<i32, Span>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) from: Position,
    /// `None` to continue with new records.
    pub(super) until: Option<Position>,
}

impl Cursor {
    pub(super) fn parse(text: &str) -> Result<Self, ApiError> {
        let spans = text.split(',').map(|part| {
            let (partition, span) = part.split_once(':')?;
            let (from, until) = span.split_once("..")?;
            let until = match until {
                "" => None,
                _ => Some(parse_position(until)?),
            };
            let from = parse_position(from)?;
            Some((partition.parse().ok()?, Span { from, until }))
        });
        let spans = spans.collect::<Option<_>>().map(Self);
        spans.ok_or_else(|| malformed("the cursor is not from an earlier search"))
    }
}

fn parse_position(text: &str) -> Option<Position> {
    let number = |digits: &str| digits.parse().ok().filter(|number| *number >= 0);
    Some(match text.split_at_checked(1)? {
        ("b", "") => Position::Beginning,
        ("e", "") => Position::End,
        ("e", count) => Position::BeforeEnd(number(count)?),
        ("t", millis) => Position::Time(number(millis)?),
        _ => Position::Offset(number(text)?),
    })
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let write = |f: &mut fmt::Formatter<'_>, position| match position {
            Position::Beginning => write!(f, "b"),
            Position::End => write!(f, "e"),
            Position::BeforeEnd(count) => write!(f, "e{count}"),
            Position::Time(millis) => write!(f, "t{millis}"),
            Position::Offset(offset) => write!(f, "{offset}"),
        };
        for (index, (partition, span)) in self.0.iter().enumerate() {
            write!(f, "{}{partition}:", if index == 0 { "" } else { "," })?;
            write(f, span.from)?;
            f.write_str("..")?;
            span.until.map_or(Ok(()), |until| write(f, until))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_read_as_it_was_written() {
        for text in ["0:17..100", "0:17..,1:b..e,2:e50..,30:t5..t1764064800000"] {
            assert_eq!(Cursor::parse(text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_damaged_cursor_is_refused() {
        for text in [
            "",
            "0",
            "0:1",
            "0:..",
            "0:-1..",
            "0:b1..",
            "0:t-1..",
            "0:1..2,",
            "0:\u{e9}..",
        ] {
            assert!(Cursor::parse(text).is_err(), "{text}");
        }
    }
}
