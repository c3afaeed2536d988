//! The addresses from which an ACL applies.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;

use super::WILDCARD;

/// The host of an ACL: `*`, an address, or a range such as `10.0.0.0/8`.
///
/// Two hosts are equal if their texts are, as in Kafka. But unlike Kafka, an address applies to
/// clients however it is written: `::1` is also `0:0:0:0:0:0:0:1`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Host {
    text: Box<str>,
    clients: Clients,
}

/// The clients that a host stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Clients {
    All,
    At(IpAddr),
    Within(IpNet),
    /// Kafka accepts host names, but never resolves them.
    None,
}

/// The reason why a text is not a host. The texts are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHost {
    /// There is no text.
    #[error("Host pattern cannot be null or empty")]
    Empty,
    /// The text contains a slash, but is not a range of addresses.
    #[error("Invalid CIDR notation '{0}': Could not parse [{0}]")]
    Range(String),
}

impl Host {
    /// Parses a host.
    ///
    /// # Errors
    /// The text is empty, or an invalid range.
    pub fn parse(text: &str) -> Result<Self, InvalidHost> {
        let clients = match text {
            "" => return Err(InvalidHost::Empty),
            WILDCARD => Clients::All,
            range if range.contains('/') => {
                let range = range.parse().ok().filter(|range| !is_mapped(range));
                Clients::Within(range.ok_or_else(|| InvalidHost::Range(text.to_owned()))?)
            }
            address => match address.parse::<IpAddr>() {
                Ok(address) => Clients::At(address.to_canonical()),
                Err(_) => Clients::None,
            },
        };
        Ok(Self {
            text: text.into(),
            clients,
        })
    }

    /// The text from which the host was parsed.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Whether the host stands for the client with this address, which is canonical: an IPv4
    /// address is not in its IPv6 form.
    pub fn matches(&self, address: IpAddr) -> bool {
        match &self.clients {
            Clients::All => true,
            Clients::At(host) => *host == address,
            Clients::Within(range) => range.contains(&address),
            Clients::None => false,
        }
    }
}

/// Whether a range contains IPv4 addresses in their IPv6 form, which no client has.
fn is_mapped(range: &IpNet) -> bool {
    matches!(range, IpNet::V6(range) if range.addr().to_ipv4_mapped().is_some())
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
