//! Push subscriptions.

use std::fmt;

use klamm_model::Principal;

const PAUSED_BY: &str = "paused by ";
const ENDPOINT_GONE: &str = "the endpoint has answered 410 Gone";

/// A push subscription.
#[derive(Clone, PartialEq, Eq)]
pub struct PushImage {
    /// A `klamm_push::Definition`, in JSON. It contains secrets.
    pub definition: String,
    /// The principal whose permissions are used to read the records.
    pub user: Principal,
    /// `None` if it runs.
    pub pause: Option<PushPause>,
}

impl fmt::Debug for PushImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("PushImage");
        fields
            .field("user", &self.user)
            .field("pause", &self.pause)
            .finish_non_exhaustive()
    }
}

/// Why a subscription is paused.
///
/// The metadata, the archive and other clusters get the text that it displays, because earlier releases read it that way.
/// So these texts must not change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PushPause {
    /// The user with this name has paused it.
    ByUser(String),
    /// Its endpoint has answered with 410.
    EndpointGone,
    /// A recovery could not restore its secrets. The text says what to do.
    LacksSecrets(String),
}

impl PushPause {
    /// Reads a stored reason. Any text is valid, and is displayed unchanged.
    pub fn from_stored(text: &str) -> Self {
        match text.strip_prefix(PAUSED_BY) {
            Some(user) => Self::ByUser(user.to_owned()),
            None if text == ENDPOINT_GONE => Self::EndpointGone,
            None => Self::LacksSecrets(text.to_owned()),
        }
    }
}

impl fmt::Display for PushPause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ByUser(user) => write!(f, "{PAUSED_BY}{user}"),
            Self::EndpointGone => f.write_str(ENDPOINT_GONE),
            Self::LacksSecrets(advice) => f.write_str(advice),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(stored: &str, expected: &PushPause) {
        assert_eq!(PushPause::from_stored(stored), *expected);
        assert_eq!(expected.to_string(), stored);
    }

    #[test]
    fn the_reasons_of_earlier_releases_keep_their_meaning() {
        check("paused by User:ana", &PushPause::ByUser("User:ana".into()));
        check(
            "the endpoint has answered 410 Gone",
            &PushPause::EndpointGone,
        );
        let advice = "recovered without its secrets";
        check(advice, &PushPause::LacksSecrets(advice.into()));
    }
}
