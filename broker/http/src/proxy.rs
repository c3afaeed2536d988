//! Reads from a request's headers which client is behind a proxy, and whether that client is a browser.

use std::net::{IpAddr, SocketAddr};

use hyper::header::{REFERER, VIA};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Version};
use klamm_metadata::acl::Host;

use crate::Peer;

const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED_PROTO: &str = "x-forwarded-proto";

/// A trusted proxy's `X-Forwarded-For` contains something other than an IP address.
#[derive(Debug, thiserror::Error)]
#[error("X-Forwarded-For must list IP addresses")]
pub struct ProxyError;

/// The client of a request. The `X-Forwarded-` headers are ignored unless the peer is a `trusted` proxy.
pub fn client(peer: &Peer, headers: &HeaderMap, trusted: &[Host]) -> Result<Peer, ProxyError> {
    let is_trusted = |client: &Peer| {
        trusted
            .iter()
            .any(|proxy| proxy.matches(client.address.ip()))
    };
    let mut client = peer.clone();
    if !is_trusted(peer) {
        return Ok(client);
    }
    if let Some(protocol) = values_in_reverse(headers, FORWARDED_PROTO).next() {
        client.has_tls = protocol.eq_ignore_ascii_case("https");
    }
    // Each proxy appends the address of its own peer, and a client can forge all entries before that. So read from
    // the end, and stop at the first address that is not a trusted proxy.
    let mut addresses = values_in_reverse(headers, FORWARDED_FOR);
    while is_trusted(&client)
        && let Some(text) = addresses.next()
    {
        let with_port = || Some(text.parse::<SocketAddr>().ok()?.ip());
        let address = text.parse::<IpAddr>().ok().or_else(with_port);
        let address = address.ok_or(ProxyError)?;
        client.address.set_ip(address.to_canonical());
        client.is_local &= client.address.ip().is_loopback();
    }
    Ok(client)
}

/// The elements of a header's list, from the last to the first.
fn values_in_reverse<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = &'a str> {
    let lines = headers.get_all(name).iter().rev();
    let lines = lines.map(|line| line.to_str().unwrap_or_default());
    lines.flat_map(|line| line.rsplit(',').map(str::trim))
}

/// Whether a request seems to have passed a proxy. nginx adds no header by default, but uses
/// HTTP/1.0.
pub fn is_proxied(head: &Parts) -> bool {
    let has = |name| head.headers.contains_key(name);
    head.version == Version::HTTP_10 || has(FORWARDED_FOR) || has(VIA.as_str())
}

/// Whether a request seems to come from a browser. Browsers send `Sec-Fetch-Site` only over TLS or to their own
/// machine, and `Referer` with all requests of a page.
pub fn is_browser(headers: &HeaderMap) -> bool {
    headers.contains_key("sec-fetch-site") || headers.contains_key(REFERER)
}

#[cfg(test)]
mod tests {
    use klamm_model::Principal;

    use super::*;

    /// The client's address, and whether it may log in.
    fn check(peer: &str, forwarded: &[&str], protocol: &str, expected: Option<(&str, bool)>) {
        let address = SocketAddr::new(peer.parse().unwrap(), 1);
        let peer = Peer {
            address,
            principal: Principal::anonymous(),
            is_local: address.ip().is_loopback(),
            has_tls: false,
        };
        let mut headers = HeaderMap::new();
        headers.insert(FORWARDED_PROTO, protocol.parse().unwrap());
        for line in forwarded {
            headers.append(FORWARDED_FOR, line.parse().unwrap());
        }
        let trusted = ["127.0.0.1", "10.0.1.0/28"].map(|proxy| Host::parse(proxy).unwrap());
        let found = client(&peer, &headers, &trusted).ok();
        let found = found.map(|client| (client.address.ip().to_string(), client.can_log_in()));
        let found = found
            .as_ref()
            .map(|(address, may)| (address.as_str(), *may));
        assert_eq!(found, expected, "{forwarded:?}");
    }

    #[test]
    fn only_trusted_proxies_speak_for_their_clients() {
        let proxy = "10.0.1.5";
        let far = "192.0.2.7";
        check(proxy, &[far], "https", Some((far, true)));
        check(proxy, &["192.0.2.7:5000"], "http", Some((far, false)));
        check("10.0.2.5", &[far], "https", Some(("10.0.2.5", false)));
        check(
            proxy,
            &["x, 127.0.0.1", far],
            "https, http",
            Some((far, false)),
        );
        check(
            "127.0.0.1",
            &["192.0.2.7, 10.0.1.5"],
            "http",
            Some((far, false)),
        );
        check(proxy, &["127.0.0.1"], "http", Some(("127.0.0.1", false)));
        check(proxy, &["unknown"], "https", None);
    }
}
