//! The credentials with which a subscription calls a web service. All values are secrets, so no error quotes one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Destination;

/// Names and prefixes of the headers that HTTP or Klamm sets.
const RESERVED_HEADERS: [&str; 8] = [
    "connection",
    "content-encoding",
    "content-length",
    "expect",
    "host",
    "te",
    "transfer-encoding",
    "upgrade",
];
const RESERVED_PREFIXES: [&str; 3] = ["ce-", "klamm-", "webhook-"];
const HEADERS_MAX: usize = 16;
const VALUE_BYTES_MAX: usize = 8 << 10;

/// A part of the stored format of a [`Definition`](crate::Definition).
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Credentials {
    /// Headers that are added to each call.
    pub headers: BTreeMap<String, String>,
    /// Gives each call a bearer token.
    pub oauth: Option<OAuthClient>,
}

/// The grant "client credentials" of OAuth 2 (RFC 6749, section 4.4).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the names are those of OAuth")]
pub struct OAuthClient {
    pub token_url: String,
    pub client_id: String,
    pub client_secret: String,
    pub scope: Option<String>,
    pub audience: Option<String>,
}

/// Credentials in the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StoredCredentials {
    /// In a cluster without `klamm.cluster.secret`.
    Plain(Credentials),
    /// The credentials as JSON, encrypted with `klamm.cluster.secret`.
    Sealed(String),
    /// A recovery could not restore the credentials.
    Lost,
}

impl Credentials {
    /// Whether there are neither headers nor an OAuth client.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The names of the headers, and `oauth`. A status may show these.
    pub fn names(&self) -> Vec<String> {
        self.headers
            .keys()
            .cloned()
            .chain(self.oauth.as_ref().map(|_| "oauth".to_owned()))
            .collect()
    }

    /// Checks that the credentials can be sent to this destination. The error says what to change.
    pub fn check(&self, destination: &Destination) -> Result<(), String> {
        if !self.is_empty() && matches!(destination, Destination::Lambda { .. }) {
            return Err("a function is called with the brokers' credentials for AWS: leave out headers and OAuth".to_owned());
        }
        if self.headers.len() > HEADERS_MAX {
            return Err(format!("a subscription has at most {HEADERS_MAX} headers"));
        }
        self.headers
            .iter()
            .try_for_each(|(name, value)| check_header(&name.to_ascii_lowercase(), value))?;
        let Some(oauth) = &self.oauth else {
            return Ok(());
        };
        if self
            .headers
            .keys()
            .any(|name| name.eq_ignore_ascii_case("authorization"))
        {
            return Err("OAuth sets the header Authorization: give only one of them".to_owned());
        }
        if oauth.client_id.is_empty() || oauth.client_secret.is_empty() {
            return Err("the id and the secret of the OAuth client must not be empty".to_owned());
        }
        oauth.destination().map(drop)
    }
}

impl OAuthClient {
    /// The parsed token URL.
    pub fn destination(&self) -> Result<Destination, String> {
        let url = self
            .token_url
            .parse()
            .ok()
            .filter(|parsed| matches!(parsed, Destination::Http { .. }));
        url.ok_or_else(|| {
            "the token URL must be https://HOST/PATH, without a user or password".to_owned()
        })
    }
}

fn check_header(name: &str, value: &str) -> Result<(), String> {
    if !(1..=100).contains(&name.len())
        || !name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
    {
        return Err(
            "the name of a header has up to 100 letters, digits, dots, hyphens and underscores"
                .to_owned(),
        );
    }
    if RESERVED_HEADERS.contains(&name)
        || RESERVED_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix))
    {
        return Err(format!(
            "the header {name} belongs to the call, and cannot be set"
        ));
    }
    if !(1..=VALUE_BYTES_MAX).contains(&value.len())
        || !value
            .bytes()
            .all(|byte| byte == b' ' || byte.is_ascii_graphic())
    {
        return Err(format!(
            "the header {name} needs a value of 1 to {VALUE_BYTES_MAX} printable ASCII characters"
        ));
    }
    Ok(())
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.names()).finish()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn credentials_that_would_damage_a_call_are_refused_without_being_quoted() {
        let oauth = |url| json!({"token_url": url, "client_id": "i", "client_secret": "hush"});
        for (credentials, expected) in [
            (json!({"headers": {"a": "hush\r\nb: c"}}), "printable"),
            (
                json!({"headers": {"Bearer hush": "a"}}),
                "the name of a header",
            ),
            (
                json!({"headers": {"Content-Length": "hush"}}),
                "belongs to the call",
            ),
            (
                json!({"headers": {"webhook-id": "hush"}}),
                "belongs to the call",
            ),
            (
                json!({"headers": {"Authorization": "hush"}, "oauth": oauth("https://a")}),
                "only one",
            ),
            (json!({"oauth": oauth("lambda:r:hush")}), "token URL"),
        ] {
            let credentials: Credentials = serde_json::from_value(credentials).unwrap();
            let problem = credentials
                .check(&"https://a".parse().unwrap())
                .unwrap_err();
            assert!(
                problem.contains(expected) && !problem.contains("hush"),
                "{problem}"
            );
        }
    }
}
