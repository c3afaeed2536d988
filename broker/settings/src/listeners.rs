//! Resolves `listeners`, `advertised.listeners` and related settings.
//!
//! Names are compared without regard to case, as in Kafka. One name may stand for an IPv4 and an
//! IPv6 address (KIP-797). Clients then receive the advertised address of the IP version with which
//! they connected.

use std::net::IpAddr;

use super::{Listener, SecurityConfig, SettingsConflict};

/// The settings that define the listeners.
#[derive(Clone, Copy, Debug)]
pub(super) struct ListenerSettings<'a> {
    pub(super) listeners: &'a [String],
    pub(super) advertised: Option<&'a [String]>,
    pub(super) protocols: &'a str,
    pub(super) of_controllers: &'a [String],
}

/// The security protocol of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl Protocol {
    fn from_name(name: &str) -> Option<Self> {
        match name.trim().to_ascii_uppercase().as_str() {
            "PLAINTEXT" => Some(Self::Plaintext),
            "SSL" => Some(Self::Ssl),
            "SASL_PLAINTEXT" => Some(Self::SaslPlaintext),
            "SASL_SSL" => Some(Self::SaslSsl),
            _ => None,
        }
    }

    /// Whether connections are encrypted.
    pub(super) fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether clients have to log in.
    pub(super) fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

/// The parts of `NAME://host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) name: String,
    pub(super) host: String,
    pub(super) port: u16,
}

impl Endpoint {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (name, address) = text.trim().split_once("://")?;
        let (host, port) = host_and_port(address)?;
        let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
        if name.is_empty() || !name.chars().all(is_name) {
            return None;
        }
        Some(Self {
            name: name.to_ascii_uppercase(),
            host: host.to_owned(),
            port,
        })
    }

    /// As `host:port`.
    pub(super) fn address(&self) -> String {
        match self.host.contains(':') {
            true => format!("[{}]:{}", self.host, self.port),
            false => format!("{}:{}", self.host, self.port),
        }
    }
}

impl ListenerSettings<'_> {
    /// Returns the listeners in the given order. `security` returns the settings of a listener with a
    /// protocol.
    pub(super) fn resolve(
        self,
        security: impl Fn(&str, Protocol) -> Result<SecurityConfig, SettingsConflict>,
    ) -> Result<Vec<Listener>, SettingsConflict> {
        let endpoints = self.endpoints("listeners", self.listeners)?;
        let advertised = match self.advertised {
            Some(given) => self.endpoints("advertised.listeners", given)?,
            None => endpoints.clone(),
        };
        if let Some(stray) = advertised
            .iter()
            .find(|a| endpoints.iter().all(|e| e.name != a.name))
        {
            return Err(SettingsConflict::AdvertisedWithoutListener(
                stray.name.clone(),
            ));
        }
        if endpoints.is_empty() {
            return Err(SettingsConflict::NoListener);
        }
        let listeners = endpoints.into_iter().map(|endpoint| {
            let named = || advertised.iter().filter(|told| told.name == endpoint.name);
            let alike = named().find(|told| is_ipv6(&told.host) == is_ipv6(&endpoint.host));
            let told = alike.or_else(|| named().next()).unwrap_or(&endpoint);
            // Clients cannot connect to a wildcard address.
            let unspecified = matches!(told.host.as_str(), "0.0.0.0" | "::");
            if unspecified && self.advertised.is_some() {
                return Err(SettingsConflict::AdvertisedEveryAddress(told.name.clone()));
            }
            let advertised_host = told.host.clone();
            let advertised_port = told.port;
            let advertised_host = if unspecified {
                String::new()
            } else {
                advertised_host
            };
            let Endpoint { name, host, port } = endpoint;
            Ok(Listener {
                security: security(&name, self.protocol(&name)?)?,
                name,
                host,
                port,
                advertised_host,
                advertised_port,
            })
        });
        listeners.collect()
    }

    fn endpoints(
        self,
        setting: &'static str,
        given: &[String],
    ) -> Result<Vec<Endpoint>, SettingsConflict> {
        let mut endpoints: Vec<Endpoint> = Vec::new();
        for text in given {
            let malformed = || SettingsConflict::Listener {
                setting,
                text: text.clone(),
            };
            let endpoint = Endpoint::parse(text).ok_or_else(malformed)?;
            let is_name = |name: &String| name.eq_ignore_ascii_case(&endpoint.name);
            if self.of_controllers.iter().any(is_name) {
                continue;
            }
            self.protocol(&endpoint.name)?;
            let has_same_name = |other: &Endpoint| {
                other.name == endpoint.name && !are_ipv4_and_ipv6(&other.host, &endpoint.host)
            };
            if endpoints.iter().any(has_same_name) {
                return Err(SettingsConflict::ListenerTwice {
                    setting,
                    name: endpoint.name,
                });
            }
            let has_same_address =
                |other: &Endpoint| other.host == endpoint.host && other.port == endpoint.port;
            if setting == "listeners"
                && endpoint.port != 0
                && endpoints.iter().any(has_same_address)
            {
                return Err(SettingsConflict::PortTwice(endpoint.port));
            }
            endpoints.push(endpoint);
        }
        Ok(endpoints)
    }

    fn protocol(self, name: &str) -> Result<Protocol, SettingsConflict> {
        let pairs = self
            .protocols
            .split(',')
            .filter_map(|pair| pair.trim().split_once(':'));
        let mut protocols = pairs
            .filter(|(listener_name, _)| listener_name.eq_ignore_ascii_case(name))
            .map(|(_, p)| p);
        let protocol = protocols.next_back();
        let protocol = protocol.ok_or_else(|| SettingsConflict::NoProtocol(name.to_owned()))?;
        Protocol::from_name(protocol).ok_or_else(|| SettingsConflict::Protocol {
            name: name.to_owned(),
            protocol: protocol.to_owned(),
        })
    }
}

/// Whether the host is an IPv6 address; `None` for a host name.
fn is_ipv6(host: &str) -> Option<bool> {
    host.parse().ok().map(|address: IpAddr| address.is_ipv6())
}

fn are_ipv4_and_ipv6(host: &str, other: &str) -> bool {
    match (is_ipv6(host), is_ipv6(other)) {
        (Some(host_is_ipv6), Some(other_is_ipv6)) => host_is_ipv6 != other_is_ipv6,
        _ => false,
    }
}

/// Splits `host:port`. An IPv6 address must be in brackets.
pub(super) fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?,
        None if host.contains(':') => return None,
        None => host,
    };
    Some((host, port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAP: &str = "PLAINTEXT:PLAINTEXT,ODD:TLS,INSIDE:plaintext,CONTROLLER:PLAINTEXT";

    fn resolve(listeners: &str, advertised: Option<&str>) -> Result<Vec<String>, String> {
        let list = |text: &str| text.split(',').map(str::to_owned).collect::<Vec<_>>();
        let listeners = list(listeners);
        let advertised = advertised.map(list);
        let settings = ListenerSettings {
            listeners: &listeners,
            advertised: advertised.as_deref(),
            protocols: MAP,
            of_controllers: &["Controller".to_owned()],
        };
        let show = |l: &Listener| {
            format!(
                "{}={}:{}>{}:{}",
                l.name, l.host, l.port, l.advertised_host, l.advertised_port
            )
        };
        let listeners = settings
            .resolve(|_, _| Ok(SecurityConfig::default()))
            .map_err(|error| error.to_string())?;
        Ok(listeners.iter().map(show).collect())
    }

    #[test]
    fn listeners_are_parsed() {
        let check = |listeners, advertised, expected: &[&str]| {
            let expected: Vec<_> = expected.iter().map(|s| (*s).to_owned()).collect();
            assert_eq!(resolve(listeners, advertised), Ok(expected));
        };
        check(
            "PLAINTEXT://127.0.0.1:9092",
            None,
            &["PLAINTEXT=127.0.0.1:9092>127.0.0.1:9092"],
        );
        check("plaintext://:0", None, &["PLAINTEXT=:0>:0"]);
        check(
            "PLAINTEXT://0.0.0.0:9092",
            None,
            &["PLAINTEXT=0.0.0.0:9092>:9092"],
        );
        check(
            "PLAINTEXT://[::1]:9092",
            None,
            &["PLAINTEXT=::1:9092>::1:9092"],
        );
        check(
            "PLAINTEXT://:9092,INSIDE://:9094,CONTROLLER://:9093",
            Some("PLAINTEXT://example.org:19092"),
            &["PLAINTEXT=:9092>example.org:19092", "INSIDE=:9094>:9094"],
        );
    }

    #[test]
    fn an_ipv4_and_an_ipv6_listener_may_share_a_name() {
        let check = |listeners, advertised, expected: &[&str]| {
            let expected: Vec<_> = expected.iter().map(|s| (*s).to_owned()).collect();
            assert_eq!(resolve(listeners, advertised), Ok(expected));
        };
        check(
            "PLAINTEXT://127.0.0.1:9092,plaintext://[::1]:9092",
            None,
            &[
                "PLAINTEXT=127.0.0.1:9092>127.0.0.1:9092",
                "PLAINTEXT=::1:9092>::1:9092",
            ],
        );
        check(
            "PLAINTEXT://0.0.0.0:9092,PLAINTEXT://[::]:9092",
            Some("PLAINTEXT://[2001:db8::1]:1,PLAINTEXT://192.0.2.1:2"),
            &[
                "PLAINTEXT=0.0.0.0:9092>192.0.2.1:2",
                "PLAINTEXT=:::9092>2001:db8::1:1",
            ],
        );
        check(
            "PLAINTEXT://0.0.0.0:9092,PLAINTEXT://[::]:9092",
            Some("PLAINTEXT://a:1"),
            &["PLAINTEXT=0.0.0.0:9092>a:1", "PLAINTEXT=:::9092>a:1"],
        );
        let twice = "PLAINTEXT://127.0.0.1:1,PLAINTEXT://[::1]:1,PLAINTEXT://[::2]:1";
        assert!(resolve(twice, None).is_err());
    }

    #[test]
    fn invalid_listeners_are_refused_with_advice() {
        let check = |listeners, advertised, expected: &str| {
            assert_eq!(resolve(listeners, advertised), Err(expected.to_owned()));
        };
        check(
            "9092",
            None,
            "a listener must look like PLAINTEXT://host:9092 setting=listeners value=9092",
        );
        check(
            "CONTROLLER://:9093",
            None,
            "there is no listener for clients, give one such as listeners=PLAINTEXT://:9092",
        );
        check(
            "ODD://:9092",
            None,
            "the security protocol of a listener must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, change it in listener.security.protocol.map listener=ODD protocol=TLS",
        );
        check(
            "OTHER://:9092",
            None,
            "no security protocol is known for the listener, add OTHER:PLAINTEXT to listener.security.protocol.map",
        );
        check(
            "PLAINTEXT://:1,PLAINTEXT://:2",
            None,
            "two listeners have the same name, which only one IPv4 and one IPv6 address may share, rename one setting=listeners listener=PLAINTEXT",
        );
        check(
            "PLAINTEXT://:1,INSIDE://:1",
            None,
            "two listeners have the same port, change one port=1",
        );
        check(
            "PLAINTEXT://:1",
            Some("INSIDE://a:1"),
            "advertised.listeners names a listener that is missing in listeners listener=INSIDE",
        );
        check(
            "PLAINTEXT://:1",
            Some("PLAINTEXT://0.0.0.0:1"),
            "clients cannot connect to a wildcard address, advertise one they can reach listener=PLAINTEXT",
        );
    }
}
