//! The cookie with the token of a session.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use hyper::HeaderMap;
use hyper::header::{COOKIE, HOST, HeaderValue};
use hyper::http::uri::Authority;

use crate::sessions::{LIFETIME_SECONDS, Token};

/// The cookie for one port. Its name contains the port, because browsers share cookies between the
/// ports of a host, which may belong to different brokers.
pub(crate) struct Cookie {
    name: String,
}

impl Cookie {
    /// The cookie for the port that the browser has connected to, which may be that of a tunnel.
    pub(crate) fn for_request(headers: &HeaderMap) -> Self {
        let host = headers.get(HOST).map(HeaderValue::as_bytes);
        let port = host.and_then(|host| Authority::try_from(host).ok()?.port_u16());
        let name = format!("klamm_session_{}", port.unwrap_or_default());
        Self { name }
    }

    /// The token that a request has sent.
    pub(crate) fn token(&self, headers: &HeaderMap) -> Option<Token> {
        let lines = headers.get_all(COOKIE).iter();
        let mut cookies = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        let prefix = format!("{}=", self.name);
        let value =
            cookies.find_map(|cookie| cookie.trim_ascii().strip_prefix(prefix.as_bytes()))?;
        BASE64.decode(value).ok()?.try_into().ok()
    }

    /// The `Set-Cookie` header that stores a token, or deletes the cookie. Without `Path`, it is for
    /// the folder of `/v1/session`, including the prefix that a proxy has removed.
    pub(crate) fn header(&self, token: Option<&Token>, has_tls: bool) -> HeaderValue {
        let (value, seconds) = match token {
            Some(token) => (BASE64.encode(token), LIFETIME_SECONDS),
            None => (String::new(), 0),
        };
        let name = &self.name;
        let secure = if has_tls { "; Secure" } else { "" };
        let header =
            format!("{name}={value}; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}");
        HeaderValue::try_from(header).expect("all parts are plain text")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_found_only_for_its_port_and_among_other_cookies() {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, HeaderValue::from_static("localhost:8080"));
        let set = Cookie::for_request(&headers).header(Some(&[7; 32]), true);
        let (pair, attributes) = set.to_str().unwrap().split_once(';').unwrap();
        assert!(attributes.ends_with("HttpOnly; SameSite=Strict; Secure"));
        let sent = HeaderValue::from_bytes(format!("a=\u{e9}; {pair}; b").as_bytes());
        headers.insert(COOKIE, sent.unwrap());
        assert_eq!(Cookie::for_request(&headers).token(&headers), Some([7; 32]));
        headers.insert(HOST, HeaderValue::from_static("localhost:808"));
        assert_eq!(Cookie::for_request(&headers).token(&headers), None);
    }
}
