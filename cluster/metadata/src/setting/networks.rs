//! The value of `klamm.client.racks`: the rack of each network.

use std::cmp::Reverse;
use std::net::IpAddr;

use ipnet::IpNet;

use super::Problem;

/// Maps addresses to racks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetworkRacks {
    /// The longest prefix comes first.
    entries: Vec<NetworkRack>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct NetworkRack {
    network: IpNet,
    rack: String,
}

impl NetworkRacks {
    /// Parses `CIDR=rack,…`.
    ///
    /// # Errors
    /// An entry is malformed, or a network has two racks.
    pub fn parse(text: &str) -> Result<Self, Problem> {
        let parts = text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty());
        let entries = parts.map(|part| {
            NetworkRack::parse(part).ok_or_else(|| Problem::NotNetworkRack(part.to_owned()))
        });
        let mut entries = entries.collect::<Result<Vec<_>, _>>()?;
        entries.sort_by_key(|entry| (Reverse(entry.network.prefix_len()), entry.network));
        entries.dedup();
        match entries
            .windows(2)
            .find(|pair| pair[0].network == pair[1].network)
        {
            Some(pair) => Err(Problem::TwoRacks(pair[0].network.to_string())),
            None => Ok(Self { entries }),
        }
    }

    /// The rack of the smallest network that contains the address.
    pub fn rack_of(&self, address: IpAddr) -> Option<&str> {
        // A socket for both IP versions reports IPv4 clients in their IPv6 form.
        let address = address.to_canonical();
        let entry = self
            .entries
            .iter()
            .find(|entry| entry.network.contains(&address))?;
        Some(&entry.rack)
    }

    /// The rack of each network.
    pub fn racks(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|entry| entry.rack.as_str())
    }
}

impl NetworkRack {
    fn parse(text: &str) -> Option<Self> {
        let (network, rack) = text.split_once('=')?;
        let network = network.trim().parse::<IpNet>().ok()?.trunc();
        let rack = rack.trim().to_owned();
        // A second `=` means that a comma is missing.
        (!rack.is_empty() && !rack.contains('=')).then_some(Self { network, rack })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_prefix_wins() {
        let racks = NetworkRacks::parse("10.0.0.0/8=a, 10.0.16.0/20 = b,fd00::/16=c,10.0.0.0/8=a,")
            .unwrap();
        let check =
            |address: &str, expected| assert_eq!(racks.rack_of(address.parse().unwrap()), expected);
        check("10.0.15.255", Some("a"));
        check("10.0.16.0", Some("b"));
        check("::ffff:10.0.16.1", Some("b"));
        check("fd00::7", Some("c"));
        check("192.0.2.1", None);
    }

    #[test]
    fn a_wrong_entry_is_named() {
        for entry in [
            "10.0.0.0=a",
            "10.0.0.0/33=a",
            "10.0.0.0/8",
            "10.0.0.0/8=",
            "::/0=a ::1/128=b",
        ] {
            let parsed = NetworkRacks::parse(&format!("192.0.2.0/24=a,{entry}"));
            assert_eq!(parsed, Err(Problem::NotNetworkRack(entry.to_owned())));
        }
        let parsed = NetworkRacks::parse("10.0.0.0/8=a,10.1.0.0/8=b");
        assert_eq!(parsed, Err(Problem::TwoRacks("10.0.0.0/8".to_owned())));
    }
}
