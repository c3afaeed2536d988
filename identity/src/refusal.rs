//! Reasons for refusing a login. They are for the log: clients learn only that they were refused,
//! because every detail would help to guess names and passwords.

use std::fmt;

use crate::oauth::InvalidToken;

/// The reason for refusing a login.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(
    missing_docs,
    reason = "each variant's text says what it is; the fields are named in it"
)]
pub enum Refusal {
    #[error("the login message does not have the mechanism's format")]
    Malformed,
    #[error("the client sent a login message out of turn")]
    OutOfTurn,
    #[error("unknown user user={0}")]
    UnknownUser(ClaimedName),
    #[error("wrong password user={0}")]
    WrongPassword(ClaimedName),
    #[error("the client wants to act as somebody else user={user} authzid={authzid}")]
    OtherAuthorizationId {
        user: ClaimedName,
        authzid: ClaimedName,
    },
    #[error(
        "the stored credential has too few or too many iterations; set the password again \
         user={user} iterations={iterations}"
    )]
    Iterations { user: ClaimedName, iterations: u32 },
    #[error("the client's last message belongs to another exchange user={0}")]
    WrongNonce(ClaimedName),
    #[error("the client's last message repeats another channel binding user={0}")]
    WrongChannelBinding(ClaimedName),
    #[error("unknown or expired delegation token id={0}")]
    UnknownDelegationToken(ClaimedName),
    #[error(transparent)]
    InvalidToken(#[from] InvalidToken),
}

/// A name as a client sent it. Shortened and escaped, so that clients can neither fill the log nor
/// forge lines in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimedName(String);

/// RFC 4616 demands support for names of up to 255 bytes.
const SHOWN_CHARS_MAX: usize = 255;

impl ClaimedName {
    /// Shortens and escapes a name.
    pub fn new(name: &str) -> Self {
        let shown = name.chars().take(SHOWN_CHARS_MAX);
        Self(shown.flat_map(char::escape_debug).collect())
    }
}

impl fmt::Display for ClaimedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Refuses a client that asks to act under another name than its own.
pub(crate) fn check_authorization_id(user: &str, authzid: &str) -> Result<(), Refusal> {
    if authzid.is_empty() || authzid == user {
        return Ok(());
    }
    Err(Refusal::OtherAuthorizationId {
        user: ClaimedName::new(user),
        authzid: ClaimedName::new(authzid),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_can_neither_fill_the_log_nor_forge_lines() {
        let check = |name: &str, expected: &str| {
            assert_eq!(ClaimedName::new(name).to_string(), expected);
        };
        check("alice", "alice");
        check("a\nINFO b\u{1b}[2J", "a\\nINFO b\\u{1b}[2J");
        check(&"a".repeat(500_000), &"a".repeat(255));
    }
}
