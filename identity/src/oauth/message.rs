//! The client's first message, in the format of Kafka's `OAuthBearerClientInitialResponse`:
//! `n,[a=authzid],` and pairs `name=value`, each part followed by a byte 0x01.

use crate::gs2;

const SEPARATOR: char = '\u{1}';

pub(crate) struct Message {
    pub(crate) authzid: String,
    pub(crate) token: String,
}

impl Message {
    /// Ignores extensions, such as Confluent's `logicalCluster`.
    pub(crate) fn parse(message: &[u8]) -> Option<Self> {
        let (header, rest) = gs2::split(gs2::ascii(message)?)?;
        let mut pairs = rest.strip_prefix(SEPARATOR)?.strip_suffix(SEPARATOR)?;
        let mut token = None;
        while !pairs.is_empty() {
            let (pair, next) = pairs.split_once(SEPARATOR)?;
            pairs = next;
            let (name, value) = pair.split_once('=')?;
            if !is_name(name) || !is_value(value) {
                return None;
            }
            if name == "auth" {
                token = Some(bearer_token(value)?);
            }
        }
        Some(Self {
            authzid: header.authzid,
            token: token?.to_owned(),
        })
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphabetic())
}

fn is_value(text: &str) -> bool {
    let allows = |byte: u8| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte);
    !text.is_empty() && text.bytes().all(allows)
}

/// `Bearer TOKEN`
fn bearer_token(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim_start_matches(' ');
    let characters = token.trim_end_matches('=');
    let allows = |byte: u8| byte.is_ascii_alphanumeric() || b"-_~+/.".contains(&byte);
    let is_token = !characters.is_empty() && characters.bytes().all(allows);
    (scheme.eq_ignore_ascii_case("bearer") && is_token).then_some(token)
}
