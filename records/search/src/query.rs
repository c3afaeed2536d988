//! The conditions of a search. A record has to meet all of them.

use crate::filter::{Filter, FilterError};
use crate::subject::Subject;
use crate::text::Text;

/// The conditions of a search. The default matches every record.
#[derive(Clone, Debug, Default)]
pub struct Query {
    key: Option<Vec<u8>>,
    text: Option<Text>,
    filter: Option<Filter>,
}

impl Query {
    /// A query for records with exactly this key, with this text anywhere in any case, and for
    /// which this [filter](crate::filter) is true. An empty text and a blank filter are no
    /// conditions, but an empty key is one.
    ///
    /// # Errors
    /// The filter is invalid. Or the text is too long; position and length are then 0.
    pub fn new(
        key: Option<&str>,
        text: Option<&str>,
        filter: Option<&str>,
    ) -> Result<Self, FilterError> {
        let text = text.filter(|text| !text.is_empty());
        let filter = filter.filter(|filter| !filter.trim().is_empty());
        Ok(Self {
            key: key.map(|key| key.as_bytes().to_vec()),
            text: text.map(Text::new).transpose()?,
            filter: filter.map(Filter::parse).transpose()?,
        })
    }

    /// The key that every match has, if the query names one.
    pub fn key(&self) -> Option<&[u8]> {
        let in_filter = || self.filter.as_ref()?.key();
        self.key.as_deref().or_else(in_filter)
    }

    pub(crate) fn matches(&self, subject: &Subject<'_>) -> bool {
        // The key comes first, because comparing it rarely needs decoding.
        self.key().is_none_or(|key| subject.has_key(key))
            && self
                .filter
                .as_ref()
                .is_none_or(|filter| filter.matches(subject))
            && self.text.as_ref().is_none_or(|text| text.is_in(subject))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_names_a_key_only_if_every_match_has_it() {
        let check = |filter: &str, expected: Option<&str>| {
            let query = Query::new(None, None, Some(filter)).expect(filter);
            assert_eq!(query.key(), expected.map(str::as_bytes), "{filter}");
        };
        check(r#"key == "a""#, Some("a"));
        check(r#"offset > 1 && (partition == 0 && key == "a")"#, Some("a"));
        check(r#"key == "a" || offset > 1"#, None);
        check(r#"key == "a" && offset > 1 || offset == 0"#, None);
        check(r#"!(key == "a")"#, None);
        check(r#"key != "a""#, None);
        check(r#"key.id == "a""#, None);
        // The key 4711.0 matches too.
        check("key == 4711", None);
    }

    #[test]
    fn an_empty_key_is_a_condition_but_empty_text_is_not() {
        let is_empty = |key, text, filter| {
            let query = Query::new(key, text, filter).expect("valid");
            query.key.is_none() && query.text.is_none() && query.filter.is_none()
        };
        assert!(is_empty(None, Some(""), Some(" \n")));
        assert!(!is_empty(Some(""), None, None));
        assert!(!is_empty(None, Some(" "), None));
    }
}
