//! Asks the brokers, over Kafka's protocol, where their admin and HTTP ports are.
//!
//! A broker describes them as the settings of a topic that cannot exist. These are the ports that are
//! really open: its settings may name port 0, or a default port that another broker has taken.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use rdkafka::admin::{ConfigEntry, ResourceSpecifier};
use rdkafka::metadata::MetadataBroker;

use super::ports::{BrokerSelection, Kind};
use crate::clock::{self, Deadline};
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::CliError;
use crate::output::note;

const RESOURCE: &str = "klamm:ports";
/// The pause between two checks for answers.
const PAUSE: Duration = Duration::from_millis(5);

/// The URLs of the ports that this machine can reach, beginning with its own.
pub(super) fn discover(
    connection: &Connection,
    kind: Kind,
    wanted: BrokerSelection,
) -> Result<Vec<String>, CliError> {
    let cluster = Cluster::connect(connection)?;
    let mut brokers: Vec<_> = cluster.metadata.brokers().iter().collect();
    if wanted == BrokerSelection::Own {
        brokers = vec![addressed(&cluster, &brokers)?];
    }
    let (mut found, mut obstacles) = (Vec::new(), Vec::new());
    for (broker, entries) in brokers.iter().zip(describe(&cluster, &brokers, wanted)?) {
        match entries.and_then(|entries| port(&entries, kind, broker.host())) {
            Ok(port) => found.push(port),
            Err(why) => obstacles.push(format!("broker {} {why}", broker.id())),
        }
    }
    if found.is_empty() {
        return Err(CliError::Unreachable {
            bootstrap: format!("an {}", kind.name()),
            why: format!(
                "{}; {} names one directly",
                obstacles.join("; "),
                kind.option()
            ),
        });
    }
    if wanted == BrokerSelection::All {
        obstacles.iter().for_each(|obstacle| note(obstacle));
    }
    found.sort_by(|a, b| (!a.is_local, &a.url).cmp(&(!b.is_local, &b.url)));
    found.dedup();
    Ok(found.into_iter().map(|port| port.url).collect())
}

/// The broker at the only bootstrap address.
fn addressed<'a>(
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

/// Asks all brokers at once, so that one that hangs does not delay the others.
fn describe(
    cluster: &Cluster,
    brokers: &[&MetadataBroker],
    wanted: BrokerSelection,
) -> Result<Vec<Result<Vec<ConfigEntry>, String>>, CliError> {
    let (admin, resource) = (cluster.admin()?, ResourceSpecifier::Topic(RESOURCE));
    let options = brokers
        .iter()
        .map(|broker| cluster.admin_options().broker_id(broker.id()));
    let options: Vec<_> = options.collect();
    let ask = |options| (Box::pin(admin.describe_configs([&resource], options)), None);
    let mut asked: Vec<_> = options.iter().map(ask).collect();
    let mut deadline = Deadline::after(cluster.timeout());
    while !deadline.has_passed() && asked.iter().any(|(_, answer)| answer.is_none()) {
        clock::sleep(PAUSE);
        for (request, answer) in asked.iter_mut().filter(|(_, answer)| answer.is_none()) {
            if let Poll::Ready(ready) = request
                .as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
            {
                if ready.is_ok() {
                    deadline = Deadline::after(deadline.left().min(wanted.patience()));
                }
                *answer = Some(ready);
            }
        }
    }
    let answers = asked.into_iter().map(|(_, answer)| match answer {
        Some(Ok(resources)) => {
            let resources = resources.into_iter().flatten();
            Ok(resources.flat_map(|resource| resource.entries).collect())
        }
        Some(Err(_)) | None => Err("does not answer".to_owned()),
    });
    Ok(answers.collect())
}

#[derive(Debug, PartialEq, Eq)]
struct Port {
    url: String,
    is_local: bool,
}

/// The first port of a kind that this machine can reach, on the broker that clients know as `host`.
fn port(entries: &[ConfigEntry], kind: Kind, host: &str) -> Result<Port, String> {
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
        .find_map(|url| reach(url, host, &addresses, is_local));
    let (name, setting) = (kind.name(), kind.setting());
    match (url, urls.first()) {
        (Some(url), _) => Ok(Port { url, is_local }),
        (None, Some(url)) => Err(format!(
            "has its {name} at {url}, which only its own machine reaches: run the command there, or set {setting}"
        )),
        (None, None) => Err(format!("has no {name}: set {setting}")),
    }
}

/// The URL for a port that is bound to `bound`, on a machine with this name and these addresses.
fn reach(bound: &str, host: &str, addresses: &[IpAddr], is_local: bool) -> Option<String> {
    let (scheme, address) = bound.split_once("://")?;
    let mut address: SocketAddr = address.parse().ok()?;
    if address.ip().is_loopback() && !is_local {
        return None;
    }
    let is_everywhere = address.ip().is_unspecified();
    // A certificate is for the name. Without TLS, brokers accept any address but not any name.
    if scheme == "https"
        && !host.contains(':')
        && (is_everywhere || addresses.contains(&address.ip()))
    {
        return Some(format!("https://{host}:{}", address.port()));
    }
    if is_everywhere {
        let fitting = addresses
            .iter()
            .find(|ip| ip.is_ipv4() == address.is_ipv4());
        address.set_ip(match is_local && scheme == "http" {
            // Passwords are sent only there.
            true => Ipv4Addr::LOCALHOST.into(),
            false => *fitting.or(addresses.first())?,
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
            let url = reach(bound, "b1", &addresses, is_local);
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
