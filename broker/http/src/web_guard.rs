//! Keeps web pages of other sites away from a port.
//!
//! A port may need no login, and a browser on this machine reaches it. Two headers that a
//! page cannot forge tell its requests from those of programs:
//! - `Origin` names the site that a page comes from. Any site but the port itself is rejected.
//! - `Host` is the name that the browser looked up. A site whose name suddenly resolves to
//!   127.0.0.1 (DNS rebinding) has its own name there, so only names that nobody else can own are
//!   accepted.
//!
//! Programs such as Prometheus and curl send no `Origin`, and an address or `localhost` as `Host`.

use std::net::IpAddr;

use hyper::HeaderMap;
use hyper::header::{HOST, HeaderValue, ORIGIN};
use hyper::http::uri::{Authority, Uri};

/// Decides which requests may come from a web page.
pub struct WebGuard {
    /// Names of this machine that are accepted besides `localhost`.
    own_names: Vec<String>,
}

/// Why a request is rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// `Origin` names another site.
    #[error("requests from web pages of other sites are rejected origin={0:?}")]
    ForeignOrigin(String),
    /// `Host` is a name that somebody else may own.
    #[error(
        "over loopback, the host must be an address, localhost or this machine's name host={0:?}; \
         use http://127.0.0.1 with the same port"
    )]
    ForeignHost(String),
}

impl WebGuard {
    /// `listener_hosts` are the names of this machine in the settings.
    pub fn new(listener_hosts: impl IntoIterator<Item = String>) -> Self {
        let machine = rustix::system::uname();
        let machine = machine.nodename().to_string_lossy().into_owned();
        Self::with_names(listener_hosts.into_iter().chain([machine]))
    }

    fn with_names(names: impl IntoIterator<Item = String>) -> Self {
        let own_names = names.into_iter().filter(|name| !name.is_empty()).collect();
        Self { own_names }
    }

    /// Checks a request's `Origin`, and also its `Host` if `checks_host` is set.
    pub fn check(&self, headers: &HeaderMap, checks_host: bool) -> Result<(), Rejection> {
        let host = headers.get(HOST);
        if let Some(origin) = headers.get(ORIGIN)
            && !is_same_site(origin, host)
        {
            return Err(Rejection::ForeignOrigin(printable(origin)));
        }
        match host {
            Some(host) if checks_host && !self.is_own_host(host) => {
                Err(Rejection::ForeignHost(printable(host)))
            }
            // Browsers always send `Host`, so a request without it comes from a program.
            _ => Ok(()),
        }
    }

    fn is_own_host(&self, host: &HeaderValue) -> bool {
        let Some(authority) = authority(host) else {
            return false;
        };
        let name = authority.host();
        let unbracketed = name.trim_start_matches('[').trim_end_matches(']');
        unbracketed.parse::<IpAddr>().is_ok()
            || name.eq_ignore_ascii_case("localhost")
            || self
                .own_names
                .iter()
                .any(|own_name| name.eq_ignore_ascii_case(own_name))
    }
}

/// Whether `Origin` names the same host and port as `Host`.
fn is_same_site(origin: &HeaderValue, host: Option<&HeaderValue>) -> bool {
    let origin = Uri::try_from(origin.as_bytes()).ok();
    let origin = origin.as_ref().and_then(Uri::authority);
    // `Authority` compares without regard to case.
    origin.is_some() && origin == host.and_then(authority).as_ref()
}

fn authority(host: &HeaderValue) -> Option<Authority> {
    Authority::try_from(host.as_bytes()).ok()
}

fn printable(value: &HeaderValue) -> String {
    String::from_utf8_lossy(value.as_bytes()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(host: Option<&str>, origin: Option<&str>, checks_host: bool) -> bool {
        let mut headers = HeaderMap::new();
        for (name, value) in [(HOST, host), (ORIGIN, origin)] {
            if let Some(value) = value {
                let value = HeaderValue::from_str(value).expect("a valid header");
                headers.insert(name, value);
            }
        }
        let guard = WebGuard::with_names(["box.lan".to_owned(), String::new()]);
        guard.check(&headers, checks_host).is_ok()
    }

    #[test]
    fn programs_are_accepted() {
        for host in [
            "127.0.0.1:9644",
            "[::1]:9644",
            "localhost",
            "LocalHost:1",
            "box.lan:9644",
        ] {
            assert!(check(Some(host), None, true), "{host}");
        }
        assert!(check(None, None, true));
        assert!(check(Some("broker-1.example.com:9644"), None, false));
    }

    #[test]
    fn a_name_that_resolves_to_loopback_is_rejected() {
        for host in [
            "attacker.example:9644",
            "localhost.attacker.example",
            "127.0.0.1.nip.io",
            "",
            "::1",
        ] {
            assert!(!check(Some(host), None, true), "{host}");
        }
    }

    #[test]
    fn pages_of_other_sites_are_rejected() {
        let port = "127.0.0.1:9644";
        for origin in [
            "http://attacker.example",
            "http://127.0.0.1:8080",
            "http://localhost:9644",
            "null",
            "",
        ] {
            assert!(!check(Some(port), Some(origin), true), "{origin}");
            assert!(!check(Some(port), Some(origin), false), "{origin}");
        }
        assert!(!check(None, Some("http://127.0.0.1:9644"), true));
        assert!(check(Some(port), Some("http://127.0.0.1:9644"), true));
        assert!(check(Some("b.example"), Some("https://b.example"), false));
        // A site that was rebound to this machine is the same site, and caught by its name.
        assert!(!check(
            Some("attacker.example"),
            Some("http://attacker.example"),
            true
        ));
    }
}
