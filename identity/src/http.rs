//! Logins over HTTP: the `Authorization` header as the first message of a SASL mechanism, so that
//! both protocols accept the same users.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::sasl::Mechanism;

/// The login in an `Authorization` header.
pub struct HttpLogin {
    /// PLAIN for `Basic`, OAUTHBEARER for `Bearer`.
    pub mechanism: Mechanism,
    /// The client's first message. It contains the password or token.
    pub message: Vec<u8>,
}

impl HttpLogin {
    /// `None` if the header has another scheme, or is damaged.
    pub fn parse(header: &[u8]) -> Option<Self> {
        let (scheme, value) = std::str::from_utf8(header).ok()?.split_once(' ')?;
        let value = value.trim();
        if scheme.eq_ignore_ascii_case("basic") {
            let pair = BASE64.decode(value).ok()?;
            let colon = pair.iter().position(|byte| *byte == b':')?;
            let user = &pair[..colon];
            let password = &pair[colon + 1..];
            return Some(Self::with_password(user, password));
        }
        let is_bearer = scheme.eq_ignore_ascii_case("bearer");
        is_bearer.then(|| Self::with_token(value))
    }

    /// A login with name and password.
    pub fn with_password(user: &[u8], password: &[u8]) -> Self {
        Self {
            mechanism: Mechanism::Plain,
            message: [b"\0", user, b"\0", password].concat(),
        }
    }

    /// A login with the token of an identity provider.
    pub fn with_token(token: &str) -> Self {
        Self {
            mechanism: Mechanism::OAuthBearer,
            message: format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}").into_bytes(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(header: &str, expected: Option<(Mechanism, &str)>) {
        let login = HttpLogin::parse(header.as_bytes());
        let login = login.map(|login| (login.mechanism, login.message));
        let expected = expected.map(|(mechanism, message)| (mechanism, message.into()));
        assert_eq!(login, expected, "{header}");
    }

    #[test]
    fn headers_become_messages_of_sasl_mechanisms() {
        let plain = |message| Some((Mechanism::Plain, message));
        check("Basic YWxpY2U6c2VjcmV0", plain("\0alice\0secret"));
        check("basic  YTpiOmM=", plain("\0a\0b:c"));
        let bearer = "n,,\u{1}auth=Bearer a.b-c\u{1}\u{1}";
        check("Bearer a.b-c", Some((Mechanism::OAuthBearer, bearer)));
        for damaged in [
            "",
            "Basic",
            "Basic YWxpY2U",
            "Basic YWxpY2U=",
            "Digest username=\"alice\"",
        ] {
            check(damaged, None);
        }
    }
}
