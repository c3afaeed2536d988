//! Asks the brokers, over Kafka's protocol, where their admin, HTTP and registry ports are.
//!
//! A broker describes its ports as the settings of a pseudo-topic. The broker's own settings would not do: they may
//! name port 0, or a default port that another broker has taken.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use rdkafka::admin::{ConfigEntry, ResourceSpecifier};
use rdkafka::metadata::MetadataBroker;

use super::ports::{BrokerSelection, PortKind};
use crate::clock::{self, Deadline};
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::CliError;
use crate::output::note;

const PORTS_TOPIC: &str = "klamm:ports";
/// The pause between two checks for answers.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The URLs of the ports that this machine can reach. Ports on this machine come first.
pub(super) fn discover(
    connection: &Connection,
    kind: PortKind,
    selection: BrokerSelection,
) -> Result<Vec<String>, CliError> {
    let cluster = Cluster::connect(connection)?;
    let mut brokers: Vec<_> = cluster.metadata.brokers().iter().collect();
    if selection == BrokerSelection::Own {
        brokers = vec![bootstrap_broker(&cluster, &brokers)?];
    }
    let mut found = Vec::new();
    let mut problems = Vec::new();
    for (broker, entries) in brokers
        .iter()
        .zip(describe_ports(&cluster, &brokers, selection)?)
    {
        let entries = entries.ok_or_else(|| "does not answer".to_owned());
        match entries.and_then(|entries| reachable_port(&entries, kind, broker.host())) {
            Ok(port) => found.push(port),
            Err(why) => problems.push(format!("broker {} {why}", broker.id())),
        }
    }
    if found.is_empty() {
        return Err(CliError::Unreachable {
            bootstrap: format!("{} {}", kind.article(), kind.name()),
            why: format!(
                "{}; {} names one directly",
                problems.join("; "),
                kind.option()
            ),
        });
    }
    if selection == BrokerSelection::All {
        problems.iter().for_each(|problem| note(problem));
    }
    found.sort_by(|a, b| (!a.is_local, &a.url).cmp(&(!b.is_local, &b.url)));
    found.dedup();
    Ok(found.into_iter().map(|port| port.url).collect())
}

/// The broker at the only bootstrap address.
fn bootstrap_broker<'a>(
    cluster: &Cluster,
    brokers: &[&'a MetadataBroker],
) -> Result<&'a MetadataBroker, CliError> {
    let config = cluster.config();
    let named = config.get("bootstrap.servers").unwrap_or_default();
    let named: Vec<_> = named.to_socket_addrs().into_iter().flatten().collect();
    let is_named = |broker: &&&MetadataBroker| {
        let is_at = |ip| {
            named
                .iter()
                .any(|address| (address.ip(), address.port().into()) == (ip, broker.port()))
        };
        resolve(broker.host()).into_iter().any(is_at)
    };
    match brokers.iter().filter(is_named).collect::<Vec<_>>()[..] {
        [broker] => Ok(broker),
        _ => Err(CliError::Usage(
            "`self` needs the advertised address of one broker in --bootstrap, or its port in --admin"
                .to_owned(),
        )),
    }
}

/// Asks all brokers at once, so that a broker that hangs does not delay the others. Returns the entries of each
/// broker in order, or `None` if it did not answer.
fn describe_ports(
    cluster: &Cluster,
    brokers: &[&MetadataBroker],
    selection: BrokerSelection,
) -> Result<Vec<Option<Vec<ConfigEntry>>>, CliError> {
    let admin = cluster.admin()?;
    let resource = ResourceSpecifier::Topic(PORTS_TOPIC);
    let options = brokers
        .iter()
        .map(|broker| cluster.admin_options().broker_id(broker.id()));
    let options: Vec<_> = options.collect();
    let ask = |options| (Box::pin(admin.describe_configs([&resource], options)), None);
    let mut requests: Vec<_> = options.iter().map(ask).collect();
    let mut deadline = Deadline::after(cluster.timeout());
    while !deadline.has_passed() && requests.iter().any(|(_, answer)| answer.is_none()) {
        clock::sleep(POLL_INTERVAL);
        for (request, answer) in requests.iter_mut().filter(|(_, answer)| answer.is_none()) {
            if let Poll::Ready(ready) = request
                .as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
            {
                if ready.is_ok() {
                    deadline = Deadline::after(deadline.left().min(selection.grace_period()));
                }
                *answer = Some(ready);
            }
        }
    }
    let answers = requests.into_iter().map(|(_, answer)| match answer {
        Some(Ok(resources)) => {
            let resources = resources.into_iter().flatten();
            Some(resources.flat_map(|resource| resource.entries).collect())
        }
        Some(Err(_)) | None => None,
    });
    Ok(answers.collect())
}

#[derive(Debug, PartialEq, Eq)]
struct Port {
    url: String,
    is_local: bool,
}

/// The first port of a kind that this machine can reach, on the broker that clients know as `host`.
fn reachable_port(entries: &[ConfigEntry], kind: PortKind, host: &str) -> Result<Port, String> {
    if entries.is_empty() {
        return Err("does not tell its ports: it is an earlier version, or not Klamm".to_owned());
    }
    let addresses = resolve(host);
    // Only an address of this machine can be bound.
    let is_local = addresses.iter().any(|ip| UdpSocket::bind((*ip, 0)).is_ok());
    let urls = entries.iter().filter(|entry| entry.name == kind.entry());
    let urls: Vec<_> = urls.filter_map(|entry| entry.value.as_deref()).collect();
    let url = urls
        .iter()
        .find_map(|url| reachable_url(url, host, &addresses, is_local));
    let name = kind.name();
    let setting = kind.setting();
    match (url, urls.first()) {
        (Some(url), _) => Ok(Port { url, is_local }),
        (None, Some(url)) => Err(format!(
            "has its {name} at {url}, which only its own machine reaches: run the command there, or set {setting}"
        )),
        // A broker that uses another registry does not offer its own, whose ids would mean other schemas.
        (None, None) if kind == PortKind::Registry => Err(format!(
            "has no {name}, or uses another registry: set {setting}, or name that registry"
        )),
        (None, None) => Err(format!("has no {name}: set {setting}")),
    }
}

/// The URL for a port that is bound to `bound`, on a machine with this name and these addresses.
fn reachable_url(bound: &str, host: &str, addresses: &[IpAddr], is_local: bool) -> Option<String> {
    let (scheme, address) = bound.split_once("://")?;
    let mut address: SocketAddr = address.parse().ok()?;
    if address.ip().is_loopback() && !is_local {
        return None;
    }
    let is_wildcard = address.ip().is_unspecified();
    // With TLS, use the host name, because the certificate is issued for it. Without TLS, use an IP address:
    // brokers accept every address in the `Host` header, but not every name.
    if scheme == "https"
        && !host.contains(':')
        && (is_wildcard || addresses.contains(&address.ip()))
    {
        return Some(format!("https://{host}:{}", address.port()));
    }
    if is_wildcard {
        let same_family = addresses
            .iter()
            .find(|ip| ip.is_ipv4() == address.is_ipv4());
        address.set_ip(match is_local && scheme == "http" {
            // Without TLS, the client sends passwords only to a loopback address.
            true => Ipv4Addr::LOCALHOST.into(),
            false => *same_family.or(addresses.first())?,
        });
    }
    Some(format!("{scheme}://{address}"))
}

fn resolve(host: &str) -> Vec<IpAddr> {
    let addresses = (host, 0).to_socket_addrs().into_iter().flatten();
    addresses.map(|address| address.ip()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_reached_by_the_address_of_its_broker() {
        let check = |bound: &str, is_local, expected: Option<&str>| {
            let addresses = [IpAddr::from([192, 0, 2, 7])];
            let url = reachable_url(bound, "b1", &addresses, is_local);
            assert_eq!(url.as_deref(), expected, "{bound}");
        };
        check("http://0.0.0.0:1", false, Some("http://192.0.2.7:1"));
        check("http://[::]:1", false, Some("http://192.0.2.7:1"));
        check("http://0.0.0.0:1", true, Some("http://127.0.0.1:1"));
        check("https://0.0.0.0:1", true, Some("https://b1:1"));
        check("https://192.0.2.7:1", false, Some("https://b1:1"));
        check("https://192.0.2.8:1", false, Some("https://192.0.2.8:1"));
        check("http://127.0.0.1:1", true, Some("http://127.0.0.1:1"));
        // The same port of this machine may belong to another cluster.
        check("http://127.0.0.1:1", false, None);
    }
}
