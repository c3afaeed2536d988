//! The rest of a search, as text that a client can send back: `0:17..100,1:b..t1764064800000`.
//!
//! Positions are usually offsets. Those of a partition that could not be reached stay as the user
//! has named them, so that a later search can still find their offsets. A time window is
//! the last element: `t:1764064800000..`.

use std::collections::BTreeMap;
use std::fmt;

use klamm_model::SeekPosition;
use klamm_view::time::Window;

use crate::error::ApiError;
use crate::input::malformed;

/// The offsets and the time window that a search has not read yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursor {
    /// By partition.
    pub(super) spans: BTreeMap<i32, Span>,
    pub(super) window: Window,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) from: SeekPosition,
    /// `None` to continue with new records.
    pub(super) until: Option<SeekPosition>,
}

impl Cursor {
    pub(super) fn parse(text: &str) -> Result<Self, ApiError> {
        let (spans, window) = text.split_once(",t:").unwrap_or((text, ".."));
        let spans = spans.split(',').map(|part| {
            let (partition, span) = part.split_once(':')?;
            let (from, until) = span.split_once("..")?;
            let until = match until {
                "" => None,
                _ => Some(parse_position(until)?),
            };
            let from = parse_position(from)?;
            Some((partition.parse().ok()?, Span { from, until }))
        });
        let both = spans.collect::<Option<_>>().zip(parse_window(window));
        let cursor = both.map(|(spans, window)| Self { spans, window });
        cursor.ok_or_else(|| malformed("the cursor is not from an earlier search"))
    }
}

fn parse_window(text: &str) -> Option<Window> {
    let limit = |text: &str| match text {
        "" => Some(None),
        _ => text.parse().ok().map(Some),
    };
    let (from, until) = text.split_once("..")?;
    let from = limit(from)?;
    let until = limit(until)?;
    Some(Window { from, until })
}

fn parse_position(text: &str) -> Option<SeekPosition> {
    let number = |digits: &str| digits.parse().ok().filter(|number| *number >= 0);
    Some(match text.split_at_checked(1)? {
        ("b", "") => SeekPosition::Beginning,
        ("e", "") => SeekPosition::End,
        ("e", count) => SeekPosition::BeforeEnd(number(count)?),
        ("t", millis) => SeekPosition::Time(number(millis)?),
        _ => SeekPosition::Offset(number(text)?),
    })
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let write = |f: &mut fmt::Formatter<'_>, position| match position {
            SeekPosition::Beginning => write!(f, "b"),
            SeekPosition::End => write!(f, "e"),
            SeekPosition::BeforeEnd(count) => write!(f, "e{count}"),
            SeekPosition::Time(millis) => write!(f, "t{millis}"),
            SeekPosition::Offset(offset) => write!(f, "{offset}"),
        };
        for (index, (partition, span)) in self.spans.iter().enumerate() {
            write!(f, "{}{partition}:", if index == 0 { "" } else { "," })?;
            write(f, span.from)?;
            f.write_str("..")?;
            span.until.map_or(Ok(()), |until| write(f, until))?;
        }
        let limit = |time: Option<i64>| time.map(|time| time.to_string()).unwrap_or_default();
        let Window { from, until } = self.window;
        match from.or(until) {
            Some(_) => write!(f, ",t:{}..{}", limit(from), limit(until)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_read_as_it_was_written() {
        for text in [
            "0:17..100",
            "0:1..2,t:5..",
            "0:1..2,1:3..4,t:..9",
            "0:17..,1:b..e,2:e50..,30:t5..t1764064800000",
        ] {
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
            "0:1..2,t:5",
            "0:\u{e9}..",
        ] {
            assert!(Cursor::parse(text).is_err(), "{text}");
        }
    }
}
