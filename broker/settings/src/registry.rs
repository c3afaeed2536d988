//! The settings of the built-in schema registry, and of an external one.

use std::fmt;

use klamm_identity::tls::ClientTls;
use percent_encoding::percent_decode_str;

use crate::TlsConfig;

/// The topic of the built-in registry.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// The name of the registry's ports in `listener.name.registry.ssl.*`, metrics and the audit log.
pub const REGISTRY_LISTENER: &str = "REGISTRY";

/// The ports of the built-in registry.
#[derive(Clone, Debug, PartialEq)]
pub struct RegistryListeners {
    /// The hosts and ports to bind.
    pub addresses: Vec<(String, u16)>,
    /// Whether the addresses were configured. The default port is left to another registry.
    pub is_given: bool,
    /// Encryption, and client certificates; `None` for plaintext.
    pub tls: Option<TlsConfig>,
}

/// An external registry, with which tables and searches decode values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistryConfig {
    /// Its servers, at least one. They all have the same schemas.
    pub servers: Vec<RegistryServer>,
    /// `klamm.schema.registry.ssl.*`.
    pub tls: ClientTls,
}

/// One URL of `klamm.schema.registry.url`.
#[derive(Clone, PartialEq, Eq)]
pub struct RegistryServer {
    /// The URL without its login and without a slash at the end, such as `https://registry:8081`.
    pub url: String,
    /// `user:password`.
    pub user_info: Option<String>,
}

/// Leaves out the password.
impl fmt::Debug for RegistryServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RegistryServer").field(&self.url).finish()
    }
}

impl RegistryServer {
    /// Parses a URL. `user_info` is the login unless the URL has its own.
    pub(crate) fn parse(url: &str, user_info: Option<&str>) -> Option<Self> {
        let (scheme, rest) = url.trim().split_once("://")?;
        let scheme = scheme.to_ascii_lowercase();
        let (own, place) = rest
            .rsplit_once('@')
            .map_or((None, rest), |(own, place)| (Some(own), place));
        let place = place.trim_end_matches('/');
        let is_valid = ["http", "https"].contains(&&*scheme) && is_place(place);
        let own = own.map(|own| percent_decode_str(own).decode_utf8_lossy().into_owned());
        is_valid.then(|| Self {
            url: format!("{scheme}://{place}"),
            user_info: own.or(user_info.map(str::to_owned)),
        })
    }
}

/// Whether text is a host, with an optional port and path.
fn is_place(place: &str) -> bool {
    let server = place.split('/').next().unwrap_or_default();
    let port = server.rsplit_once(':').filter(|_| !server.ends_with(']'));
    let has_valid_port =
        port.is_none_or(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    !server.is_empty() && has_valid_port && !place.contains([' ', '?', '#'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_login_is_taken_out_of_a_url() {
        let check = |url: &str, expected: Option<(&str, &str)>| {
            let server = RegistryServer::parse(url, Some("other:one"));
            let found = server
                .as_ref()
                .map(|server| (&*server.url, server.user_info.as_deref().unwrap()));
            assert_eq!(found, expected, "{url}");
        };
        check(
            " https://a:8081/api/ ",
            Some(("https://a:8081/api", "other:one")),
        );
        check(
            "http://me:p%2C@s/s@[::1]",
            Some(("http://[::1]", "me:p,@s/s")),
        );
        for invalid in [
            "",
            "a:8081",
            "ftp://a",
            "http://",
            "http://me:half",
            "http://a b",
        ] {
            check(invalid, None);
        }
    }
}
