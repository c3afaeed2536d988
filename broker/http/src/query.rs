//! Reads the query of a request.

use std::collections::BTreeSet;
use std::str::FromStr;

/// The parameters that have not been read yet, in their order. A parameter without `=` has no value.
#[derive(Debug)]
pub struct Parameters(Vec<(String, Option<String>)>);

/// An invalid parameter. The first field of each variant is its name.
#[derive(Debug, thiserror::Error)]
pub enum ParameterError {
    /// The parameter occurs more than once.
    #[error("the parameter {0:?} is given twice")]
    Repeated(String),
    /// The route has no such parameter.
    #[error("unknown parameter {0:?}")]
    Unknown(String),
    /// The value is neither `true` nor `false`.
    #[error("{0} must be true or false")]
    Flag(&'static str),
    /// The value, which is the second field, is negative, too large or not a whole number.
    #[error("{0} must be a number from 0, not {1:?}")]
    Number(String, String),
}

impl Parameters {
    /// Decodes `%20` and `+`, as for a form.
    pub fn decoded(query: &str) -> Self {
        let pairs = form_urlencoded::parse(query.as_bytes()).into_owned();
        Self(pairs.map(|(name, value)| (name, Some(value))).collect())
    }

    /// Takes names and values as they are written.
    pub fn literal(query: &str) -> Self {
        let pairs = query.split('&').filter(|pair| !pair.is_empty());
        let pairs = pairs.map(|pair| match pair.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (pair.to_owned(), None),
        });
        Self(pairs.collect())
    }

    /// Refuses a parameter that occurs twice.
    pub fn unique(self) -> Result<Self, ParameterError> {
        let mut seen = BTreeSet::new();
        match self.0.iter().find(|(name, _)| !seen.insert(name)) {
            Some((name, _)) => Err(ParameterError::Repeated(name.clone())),
            None => Ok(self),
        }
    }

    /// Whether each parameter has a value, even an empty one.
    pub fn have_values(&self) -> bool {
        self.0.iter().all(|(_, value)| value.is_some())
    }

    /// The first value of a parameter, which stays unread.
    pub fn first(&self, name: &str) -> Option<&str> {
        let mut named = self.0.iter().filter(|pair| pair.0 == name);
        named.find_map(|(_, value)| value.as_deref())
    }

    /// Reads the last value of a parameter.
    pub fn text(&mut self, name: &str) -> Option<String> {
        let (_, value) = self.0.extract_if(.., |pair| pair.0 == name).last()?;
        Some(value.unwrap_or_default())
    }

    /// Reads `true` or `false`. A missing parameter is `false`.
    pub fn flag(&mut self, name: &'static str) -> Result<bool, ParameterError> {
        let flag = self.text(name).map_or(Ok(false), |text| text.parse());
        flag.map_err(|_| ParameterError::Flag(name))
    }

    /// Reads a [`number`].
    pub fn number<T: FromStr>(&mut self, name: &str) -> Result<Option<T>, ParameterError> {
        self.text(name).map(|text| number(name, &text)).transpose()
    }

    /// Refuses a parameter that was not read, so that a typing error cannot silently change the
    /// meaning of a request.
    pub fn end(self) -> Result<(), ParameterError> {
        let unread = self.0.into_iter().map(|(name, _)| name).min();
        unread.map_or(Ok(()), |name| Err(ParameterError::Unknown(name)))
    }
}

/// Parses a whole number that is not negative.
pub fn number<T: FromStr>(name: &str, text: &str) -> Result<T, ParameterError> {
    let number = text.parse().ok().filter(|_| !text.starts_with('-'));
    number.ok_or_else(|| ParameterError::Number(name.to_owned(), text.to_owned()))
}
