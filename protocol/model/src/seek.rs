//! Places in a partition as users name them, on the command line and in the HTTP API.

/// Where to start or stop reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeekPosition {
    /// The first record.
    Beginning,
    /// After the last readable record.
    End,
    /// This offset.
    Offset(i64),
    /// This many offsets before the end.
    BeforeEnd(i64),
    /// The first record with at least this timestamp, in milliseconds since 1970.
    Time(i64),
}

impl SeekPosition {
    /// Parses `beginning`, `end`, an offset or `-N`. Any other text goes to `parse_time`.
    pub fn parse<E>(
        text: &str,
        parse_time: impl FnOnce(&str) -> Result<i64, E>,
    ) -> Result<Self, E> {
        Ok(match (text, text.parse::<i64>()) {
            ("beginning", _) => Self::Beginning,
            ("end", _) => Self::End,
            (_, Ok(offset @ 0..)) => Self::Offset(offset),
            (_, Ok(negative)) => Self::BeforeEnd(negative.saturating_neg()),
            (_, Err(_)) => Self::Time(parse_time(text)?),
        })
    }

    /// The timestamp, if the position is a time.
    pub fn time(self) -> Option<i64> {
        match self {
            Self::Time(millis) => Some(millis),
            _ => None,
        }
    }
}
