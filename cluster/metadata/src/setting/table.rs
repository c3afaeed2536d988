//! A table of settings, searched by name.

use super::{ConfigError, Effect, Setting};

/// A table of settings. Lookups scan all rows, which is fast enough, since no request looks up more
/// than a few.
#[derive(Clone, Copy, Debug)]
pub struct Table {
    rows: &'static [&'static [Setting]],
}

impl Table {
    /// Combines several groups of rows into one table.
    pub const fn new(rows: &'static [&'static [Setting]]) -> Self {
        Self { rows }
    }

    /// All rows, in the order of their definition.
    pub fn rows(&self) -> impl Iterator<Item = &'static Setting> {
        self.rows.iter().flat_map(|part| part.iter())
    }

    /// The row for `name`. A row whose name ends with `*` covers all names with that prefix. With the
    /// prefix of a listener, or of a listener and a SASL mechanism, a name has the same row as
    /// without.
    pub fn get(&self, name: &str) -> Option<&'static Setting> {
        if let Some(common) = without_listener(name) {
            let of_mechanism = common.split_once('.').map(|(_, rest)| rest);
            return self.find(common).or_else(|| self.find(of_mechanism?));
        }
        self.find(name)
    }

    fn find(&self, name: &str) -> Option<&'static Setting> {
        self.rows()
            .find(|row| row.name == name)
            .or_else(|| self.rows().find(|row| row.covers(name)))
    }

    /// Whether `AlterConfigs` may change the setting `name`.
    pub fn is_dynamic(&self, name: &str) -> bool {
        let row = self.get(name);
        row.is_none_or(|row| match row.effect {
            Effect::AtOnceForListener => without_listener(name).is_some(),
            Effect::AtStart | Effect::AtOnce => row.is_dynamic(),
        })
    }

    /// The most similar setting name, if it is similar enough to suggest a typing error.
    pub fn nearest(&self, name: &str) -> Option<&'static str> {
        const NEAR: f64 = 0.7;
        let name = without_listener(name).unwrap_or(name);
        self.rows()
            .filter(|row| !row.name.ends_with('*'))
            .map(|row| (strsim::normalized_damerau_levenshtein(row.name, name), row))
            .filter(|(similarity, _)| *similarity >= NEAR)
            .max_by(|(a, _), (b, _)| a.total_cmp(b))
            .map(|(_, row)| row.name)
    }

    /// Checks a value for the setting `name`. `what` is "topic", "group" or "broker", for the error
    /// text.
    ///
    /// # Errors
    /// [`ConfigError::Unknown`] if there is no such setting, otherwise the errors of
    /// [`Setting::check`].
    pub fn check(&self, what: &'static str, name: &str, value: &str) -> Result<(), ConfigError> {
        let row = self.get(name).ok_or_else(|| ConfigError::Unknown {
            what,
            name: name.to_owned(),
        })?;
        row.check(value).map(drop)
    }
}

/// The name without `listener.name.<listener>.`, if it has that prefix.
fn without_listener(name: &str) -> Option<&str> {
    let (_, common) = name.strip_prefix("listener.name.")?.split_once('.')?;
    Some(common)
}

impl Setting {
    fn covers(&self, name: &str) -> bool {
        let prefix = self.name.strip_suffix('*');
        prefix.is_some_and(|prefix| name.starts_with(prefix))
    }
}
