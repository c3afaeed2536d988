//! Which destinations push delivery may call (`klamm.push.allow`).
//!
//! Whoever creates a subscription makes brokers send requests from inside their network. So an address
//! is checked after its name has been resolved, right before each connection.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use ipnet::IpNet;

use crate::Destination;
use crate::destination::host_and_port;

/// The entries of the setting.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowList(Vec<Entry>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Entry {
    /// `https` to public addresses.
    Public,
    /// `REGION:FUNCTION`, or its beginning and `*`.
    Lambda(String),
    Range(IpNet),
    Socket(SocketAddr),
    /// A host, or `.` and a domain for the hosts in it.
    Name(String, Option<u16>),
}

/// The class of an address. Each class needs a more specific entry than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum AddressClass {
    Public,
    /// A name is enough.
    Private,
    /// Loopback, link-local and the like need a range: no DNS record may lead there.
    Local,
    /// Metadata services and the ports of brokers need their exact address and port.
    Sensitive,
}

/// The server to which a connection is about to be opened.
#[derive(Clone, Copy, Debug)]
pub struct RequestTarget<'a> {
    /// Whether the scheme is `https`.
    pub has_tls: bool,
    /// The host in the URL.
    pub host: &'a str,
    /// One of the host's addresses.
    pub address: SocketAddr,
    /// Whether a broker listens at that address.
    pub is_broker: bool,
}

/// A destination is not allowed. The text names the entry that would allow it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the destination is not allowed: if it should be, add {0} to klamm.push.allow on all brokers"
)]
pub struct Denial(String);

/// The metadata services of AWS (instances, ECS, EKS), Azure and Alibaba. Google's is the first.
const SENSITIVE: &[&str] = &[
    "169.254.169.0/24",
    "169.254.170.0/24",
    "fd00:ec2::/32",
    "168.63.129.16/32",
    "100.100.100.200/32",
];
const PRIVATE: &[&str] = &[
    "10.0.0.0/8",
    "172.16.0.0/12",
    "192.168.0.0/16",
    "100.64.0.0/10",
    "198.18.0.0/15",
    "fc00::/7",
];
/// Includes Teredo and 6to4, whose addresses contain IPv4 addresses.
const LOCAL: &[&str] = &[
    "0.0.0.0/8",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "192.0.0.0/24",
    "224.0.0.0/3",
    "2001::/32",
    "2002::/16",
];

impl AllowList {
    /// Parses the entries. The error is the first that is invalid.
    pub fn parse(entries: &[String]) -> Result<Self, String> {
        let entries = entries
            .iter()
            .map(|text| Entry::parse(text).ok_or_else(|| text.clone()));
        entries.collect::<Result<_, _>>().map(Self)
    }

    /// Checks a destination as far as possible without DNS.
    pub fn check(&self, destination: &Destination) -> Result<(), Denial> {
        match destination {
            Destination::Lambda { region, function } => {
                let name = format!("{region}:{function}");
                let is_allowed = self.0.iter().any(|entry| entry.matches_function(&name));
                is_allowed
                    .then_some(())
                    .ok_or_else(|| Denial(format!("lambda:{name}")))
            }
            Destination::Http {
                has_tls,
                host,
                port,
            } => {
                if let Ok(address) = host.parse() {
                    return self.check_address(RequestTarget {
                        has_tls: *has_tls,
                        host,
                        address: SocketAddr::new(address, *port),
                        is_broker: false,
                    });
                }
                let may_match = |entry: &Entry| match entry {
                    Entry::Public => *has_tls,
                    Entry::Range(_) | Entry::Socket(_) => true,
                    Entry::Name(..) => entry.matches_host(host, *port),
                    Entry::Lambda(_) => false,
                };
                self.0
                    .iter()
                    .any(may_match)
                    .then_some(())
                    .ok_or_else(|| Denial(host.clone()))
            }
        }
    }

    /// Checks an address that a host has resolved to.
    pub fn check_address(&self, target: RequestTarget<'_>) -> Result<(), Denial> {
        let RequestTarget {
            has_tls,
            host,
            address,
            is_broker,
        } = target;
        let ip = canonical(address.ip());
        let port = address.port();
        let class = if is_broker {
            AddressClass::Sensitive
        } else {
            AddressClass::of(ip)
        };
        let allows = |entry: &Entry| match entry {
            Entry::Public => has_tls && class == AddressClass::Public,
            Entry::Name(..) => class <= AddressClass::Private && entry.matches_host(host, port),
            Entry::Range(range) => class <= AddressClass::Local && range.contains(&ip),
            Entry::Socket(socket) => *socket == SocketAddr::new(ip, port),
            Entry::Lambda(_) => false,
        };
        if self.0.iter().any(allows) {
            return Ok(());
        }
        Err(Denial(match class {
            AddressClass::Public | AddressClass::Private => host.to_owned(),
            AddressClass::Local => ip.to_string(),
            AddressClass::Sensitive => SocketAddr::new(ip, port).to_string(),
        }))
    }
}

impl Entry {
    fn parse(text: &str) -> Option<Self> {
        if text == "public" {
            return Some(Self::Public);
        }
        if let Some(pattern) = text.strip_prefix("lambda:") {
            return (!pattern.is_empty()).then(|| Self::Lambda(pattern.to_owned()));
        }
        let range = text
            .parse()
            .ok()
            .or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
        let name = || {
            let (host, port) = host_and_port(
                text.strip_prefix('*')
                    .filter(|rest| rest.starts_with('.'))
                    .unwrap_or(text),
            )?;
            Some(Self::Name(host, port))
        };
        range
            .map(Self::Range)
            .or_else(|| text.parse().ok().map(Self::Socket))
            .or_else(name)
    }

    fn matches_function(&self, name: &str) -> bool {
        let Self::Lambda(pattern) = self else {
            return false;
        };
        match pattern.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => pattern == name,
        }
    }

    fn matches_host(&self, host: &str, port: u16) -> bool {
        let Self::Name(name, only_port) = self else {
            return false;
        };
        let is_named = if name.starts_with('.') {
            host.ends_with(name)
        } else {
            host == name
        };
        is_named && only_port.is_none_or(|only| only == port)
    }
}

impl AddressClass {
    fn of(ip: IpAddr) -> Self {
        let is_in = |ranges: &[&str]| {
            let mut ranges = ranges.iter().map(|range| range.parse::<IpNet>());
            ranges.any(|range| range.expect("a test reads each").contains(&ip))
        };
        match ip {
            _ if is_in(SENSITIVE) => Self::Sensitive,
            _ if is_in(PRIVATE) => Self::Private,
            _ if is_in(LOCAL) => Self::Local,
            IpAddr::V6(_) if !is_in(&["2000::/3"]) => Self::Local,
            _ => Self::Public,
        }
    }
}

/// The IPv4 address that a mapped or NAT64 address leads to, or the address itself.
fn canonical(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V6(v6) if v6.segments()[..6] == [0x64, 0xff9b, 0, 0, 0, 0] => {
            Ipv4Addr::from(v6.to_bits() as u32).into()
        }
        _ => ip.to_canonical(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(entries: &str) -> AllowList {
        AllowList::parse(&entries.split(',').map(str::to_owned).collect::<Vec<_>>()).unwrap()
    }

    /// Whether `https://a.example` may be called at an address.
    fn allows(entries: &str, address: &str) -> bool {
        list(entries)
            .check_address(RequestTarget {
                has_tls: true,
                host: "a.example",
                address: address.parse().unwrap(),
                is_broker: false,
            })
            .is_ok()
    }

    #[test]
    fn each_kind_of_address_needs_its_kind_of_entry() {
        let kinds = ["public", "*.example", "0.0.0.0/0,::/0"];
        let check = |addresses: &[&str], expected: [bool; 3]| {
            for address in addresses {
                assert_eq!(
                    kinds.map(|entries| allows(entries, address)),
                    expected,
                    "{address}"
                );
            }
        };
        check(
            &[
                "203.0.113.1:443",
                "[2600::1]:443",
                "[64:ff9b::cb00:7101]:443",
            ],
            [true; 3],
        );
        check(
            &[
                "10.1.2.3:443",
                "100.64.0.1:1",
                "[fd12::1]:1",
                "[::ffff:192.168.0.1]:1",
            ],
            [false, true, true],
        );
        check(
            &[
                "127.0.0.2:1",
                "0.0.0.0:1",
                "169.254.1.1:1",
                "224.0.0.1:1",
                "255.255.255.255:1",
                "[::1]:1",
                "[::]:1",
                "[fe80::1]:1",
                "[ff02::1]:1",
                "[2002:7f00:1::]:1",
                "[::7f00:1]:1",
            ],
            [false, false, true],
        );
        check(
            &[
                "169.254.169.254:80",
                "169.254.170.2:80",
                "[fd00:ec2::254]:80",
                "[::ffff:169.254.169.254]:80",
                "[64:ff9b::a9fe:a9fe]:80",
            ],
            [false; 3],
        );
        assert!(allows("169.254.169.254:80", "169.254.169.254:80"));
    }

    #[test]
    fn the_port_of_a_broker_needs_its_exact_address() {
        let address = "10.0.0.1:9644".parse().unwrap();
        let check = |entries| {
            list(entries).check_address(RequestTarget {
                has_tls: false,
                host: "a",
                address,
                is_broker: true,
            })
        };
        assert_eq!(
            check("a,10.0.0.0/8,10.0.0.1"),
            Err(Denial("10.0.0.1:9644".to_owned()))
        );
        assert_eq!(check("10.0.0.1:9644"), Ok(()));
    }

    #[test]
    fn a_destination_that_no_entry_can_allow_is_refused_at_once() {
        for (entries, destination, expected) in [
            ("public", "https://a.example", true),
            ("public", "http://a.example", false),
            ("public", "https://127.0.0.1", false),
            ("a.example:81", "http://a.example:81", true),
            ("a.example:81", "http://a.example", false),
            ("*.example", "http://aexample", false),
            ("public", "lambda:r:f", false),
            ("lambda:r:f*", "lambda:r:fg", true),
            ("lambda:r:f", "lambda:r:fg", false),
        ] {
            let checked = list(entries).check(&destination.parse().unwrap());
            assert_eq!(checked.is_ok(), expected, "{entries} {destination}");
        }
        for entry in ["https://a", "*", "10.0.0.0/33", "lambda:"] {
            assert!(AllowList::parse(&[entry.to_owned()]).is_err(), "{entry}");
        }
    }
}
