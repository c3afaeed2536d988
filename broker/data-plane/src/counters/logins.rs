//! Counts logins by listener and mechanism.

use std::collections::BTreeMap;

use klamm_identity::sasl::Mechanism;
use parking_lot::Mutex;

/// Logins of clients. Both labels come from the settings, so clients cannot add any.
#[derive(Debug, Default)]
pub struct Logins(Mutex<BTreeMap<(String, &'static str), LoginCounts>>);

/// The logins on one listener with one mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct LoginCounts {
    /// Logins that succeeded.
    pub accepted: u64,
    /// Logins that failed.
    pub refused: u64,
}

impl Logins {
    /// Counts the end of a login.
    pub fn ended(&self, listener: &str, mechanism: Mechanism, is_accepted: bool) {
        let mut counts = self.0.lock();
        let key = (listener.to_owned(), mechanism.name());
        let counts = counts.entry(key).or_default();
        match is_accepted {
            true => counts.accepted += 1,
            false => counts.refused += 1,
        }
    }

    /// The counts by listener and mechanism, without those that nobody has used.
    pub fn read(&self) -> Vec<((String, &'static str), LoginCounts)> {
        let counts = self.0.lock();
        let counts = counts.iter();
        counts.map(|(key, counts)| (key.clone(), *counts)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_are_counted_by_listener_and_mechanism() {
        let logins = Logins::default();
        logins.ended("SASL_SSL", Mechanism::Plain, true);
        logins.ended("SASL_SSL", Mechanism::Plain, false);
        logins.ended("SASL_SSL", Mechanism::Plain, true);
        logins.ended("INTERNAL", Mechanism::ScramSha512, false);
        let counts = |accepted, refused| LoginCounts { accepted, refused };
        let expected = [
            (("INTERNAL".to_owned(), "SCRAM-SHA-512"), counts(0, 1)),
            (("SASL_SSL".to_owned(), "PLAIN"), counts(2, 1)),
        ];
        assert_eq!(logins.read(), expected);
    }
}
