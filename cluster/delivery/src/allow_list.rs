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

/// Which entries can allow an address. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Public,
    /// A name is enough.
    Private,
    /// Loopback, link-local and the like need a range: no DNS record may lead there.
    Local,
    /// Metadata services and the ports of brokers need their exact address and port.
    Sensitive,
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
/// With Teredo and 6to4, which contain IPv4 addresses.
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

    /// Checks what can be known without DNS.
    pub fn check(&self, destination: &Destination) -> Result<(), Denial> {
        match destination {
            Destination::Lambda { region, function } => {
                let name = format!("{region}:{function}");
                let is_allowed = self.0.iter().any(|entry| {
                    matches!(entry, Entry::Lambda(pattern) if pattern.strip_suffix('*').map_or(*pattern == name, |start| name.starts_with(start)))
                });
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
                    return self.check_address(
                        (*has_tls, host),
                        SocketAddr::new(address, *port),
                        false,
                    );
                }
                let may_match = |entry: &Entry| match entry {
                    Entry::Public => *has_tls,
                    Entry::Range(_) | Entry::Socket(_) => true,
                    Entry::Name(..) => entry.names(host, *port),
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

    /// Checks an address that `host` has resolved to. `is_broker` says whether a broker listens there.
    pub fn check_address(
        &self,
        (has_tls, host): (bool, &str),
        address: SocketAddr,
        is_broker: bool,
    ) -> Result<(), Denial> {
        let (ip, port) = (canonical(address.ip()), address.port());
        let reach = if is_broker {
            Reach::Sensitive
        } else {
            Reach::of(ip)
        };
        let allows = |entry: &Entry| match entry {
            Entry::Public => has_tls && reach == Reach::Public,
            Entry::Name(..) => reach <= Reach::Private && entry.names(host, port),
            Entry::Range(range) => reach <= Reach::Local && range.contains(&ip),
            Entry::Socket(socket) => *socket == SocketAddr::new(ip, port),
            Entry::Lambda(_) => false,
        };
        if self.0.iter().any(allows) {
            return Ok(());
        }
        Err(Denial(match reach {
            Reach::Public | Reach::Private => host.to_owned(),
            Reach::Local => ip.to_string(),
            Reach::Sensitive => SocketAddr::new(ip, port).to_string(),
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

    fn names(&self, host: &str, port: u16) -> bool {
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

impl Reach {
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
            .check_address((true, "a.example"), address.parse().unwrap(), false)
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
        let check = |entries| list(entries).check_address((false, "a"), address, true);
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
