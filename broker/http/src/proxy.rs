//! Reads what the headers of a request say about its way: the client behind a proxy, and whether
//! it is a browser.

use std::net::{IpAddr, SocketAddr};

use hyper::header::{REFERER, VIA};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Version};
use klamm_metadata::acl::Host;

use crate::Peer;

const FOR: &str = "x-forwarded-for";
const PROTOCOL: &str = "x-forwarded-proto";

/// A trusted proxy has named its client by something other than an address.
#[derive(Debug, thiserror::Error)]
#[error("X-Forwarded-For must list IP addresses")]
pub struct ProxyError;

/// The client of a request. Only `trusted` proxies can speak for another one.
pub fn client(peer: &Peer, headers: &HeaderMap, trusted: &[Host]) -> Result<Peer, ProxyError> {
    let is_trusted = |client: &Peer| trusted.iter().any(|one| one.matches(client.address.ip()));
    let mut client = peer.clone();
    if !is_trusted(peer) {
        return Ok(client);
    }
    if let Some(protocol) = last_first(headers, PROTOCOL).next() {
        client.has_tls = protocol.eq_ignore_ascii_case("https");
    }
    // Each proxy appends the address that it has seen. A client can write whatever comes before.
    let mut addresses = last_first(headers, FOR);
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
fn last_first<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = &'a str> {
    let lines = headers.get_all(name).iter().rev();
    let lines = lines.map(|line| line.to_str().unwrap_or_default());
    lines.flat_map(|line| line.rsplit(',').map(str::trim))
}

/// Whether a request seems to have passed a proxy. nginx adds no header by default, but uses
/// HTTP/1.0.
pub fn is_proxied(head: &Parts) -> bool {
    let has = |name| head.headers.contains_key(name);
    head.version == Version::HTTP_10 || has(FOR) || has(VIA.as_str())
}

/// Whether a request seems to come from a browser. They send the first header only with TLS or to
/// their own machine, and the second for all that a page requests.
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
        headers.insert(PROTOCOL, protocol.parse().unwrap());
        for line in forwarded {
            headers.append(FOR, line.parse().unwrap());
        }
        let trusted = ["127.0.0.1", "10.0.1.0/28"].map(|one| Host::parse(one).unwrap());
        let found = client(&peer, &headers, &trusted).ok();
        let found = found.map(|one| (one.address.ip().to_string(), one.can_log_in()));
        let found = found
            .as_ref()
            .map(|(address, may)| (address.as_str(), *may));
        assert_eq!(found, expected, "{forwarded:?}");
    }

    #[test]
    fn only_trusted_proxies_speak_for_their_clients() {
        let (proxy, far) = ("10.0.1.5", "192.0.2.7");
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
