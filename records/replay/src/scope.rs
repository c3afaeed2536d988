//! The records of a partition that a replay was asked for. Each copy has them in a header.
//!
//! A replay continues after its last copy, and so takes all earlier records that it selects for copied. That is true only
//! if the process that made the copy has selected them, too.

use std::fmt;
use std::str::FromStr;

/// The selection of a replay in one partition. Limits of the search are no part of it, because a replay continues beyond them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    /// The id of the source topic, if its cluster has ids. A topic that was created again has other records at these offsets.
    pub(crate) topic_id: Option<String>,
    /// `--from`.
    pub(crate) from: Option<i64>,
    /// `--until`.
    pub(crate) until: Option<i64>,
    /// `--from-offset`.
    pub(crate) from_offset: Option<i64>,
    /// A checksum of the filters for keys, values and headers, which may contain personal data.
    pub(crate) filters: Option<u32>,
}

impl Scope {
    /// The number of fields in the text.
    pub(crate) const FIELD_COUNT: usize = 5;

    /// Why `later` may select records that this scope has not; `None` if it cannot.
    pub(crate) fn addition_by(&self, later: &Self) -> Option<&'static str> {
        let ids = self.topic_id.as_ref().zip(later.topic_id.as_ref());
        if ids.is_some_and(|(id, later_id)| id != later_id) {
            Some("another topic with the same name")
        } else if later.from < self.from {
            Some("a later --from")
        } else if later.until.unwrap_or(i64::MAX) > self.until.unwrap_or(i64::MAX) {
            Some("an earlier --until")
        } else if later.from_offset < self.from_offset {
            Some("a later --from-offset")
        } else if self.filters.is_some() && later.filters != self.filters {
            Some("other filters")
        } else {
            None
        }
    }

    /// Parses the output of [`Display`](fmt::Display). Later versions may append fields.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let fields = Vec::from_iter(text.split(','));
        let [topic_id, from, until, from_offset, filters, ..] = fields[..] else {
            return None;
        };
        Some(Self {
            topic_id: optional(topic_id).ok()?,
            from: optional(from).ok()?,
            until: optional(until).ok()?,
            from_offset: optional(from_offset).ok()?,
            filters: optional(filters).ok()?,
        })
    }
}

/// Parses a field that may be empty.
fn optional<T: FromStr>(field: &str) -> Result<Option<T>, T::Err> {
    (!field.is_empty()).then(|| field.parse()).transpose()
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.topic_id.as_deref().unwrap_or_default())?;
        let filters = self.filters.map(i64::from);
        for number in [self.from, self.until, self.from_offset, filters] {
            match number {
                Some(number) => write!(f, ",{number}")?,
                None => f.write_str(",")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replay_can_be_continued_by_the_same_or_a_narrower_one() {
        let check = |earlier: &str, later: &str, expected: Option<&str>| {
            let scope = Scope::parse(earlier).expect("it is valid");
            assert_eq!(scope.to_string(), earlier);
            let later = Scope::parse(later).expect("it is valid");
            assert_eq!(scope.addition_by(&later), expected, "{later}");
        };
        check("id,10,20,5,77", "id,10,20,5,77", None);
        check("id,10,20,5,77", "id,11,19,6,77", None);
        check(",,,,", "id,10,20,5,77", None);
        check(
            "id,,,,",
            "other,,,,",
            Some("another topic with the same name"),
        );
        check("id,10,20,,", "id,9,20,,", Some("a later --from"));
        check("id,10,20,,", "id,,20,,", Some("a later --from"));
        check("id,10,20,,", "id,10,21,,", Some("an earlier --until"));
        check("id,10,20,,", "id,10,,,", Some("an earlier --until"));
        check("id,,,5,", "id,,,4,", Some("a later --from-offset"));
        check("id,,,,77", "id,,,,78", Some("other filters"));
        check("id,,,,77", "id,,,,", Some("other filters"));
    }
}
