//! The addresses that the broker listens on, and those that it tells its clients.

use std::io;
use std::net::{self, Ipv4Addr, SocketAddr, ToSocketAddrs};

use klamm_data_plane::channel;
use klamm_data_plane::net::listener::{SocketConfig, bind};
use klamm_data_plane::peer::Address;
use klamm_metadata::record::ListenerAddress;
use klamm_settings::{BrokerConfig, Listener, NetworkConfig};
use tokio::net::TcpListener;

use super::ServeError;

/// A listening socket, and the address that clients are told for it.
pub(super) struct Bound {
    pub(super) listener: channel::Listener,
    pub(super) address: SocketAddr,
    pub(super) advertised: ListenerAddress,
}

/// The listener for other brokers, and the address that they are told.
pub(super) struct PeerPort {
    pub(super) listener: channel::Listener,
    pub(super) advertised: Address,
}

/// Binds the listener for other brokers; `None` if the cluster has no others.
pub(super) fn bind_peer_port(
    config: &BrokerConfig,
    bound: &[Bound],
) -> Result<Option<PeerPort>, ServeError> {
    let Some(cluster) = &config.cluster else {
        return Ok(None);
    };
    let (host, port) = &cluster.listener;
    let listener = bind_internal(host, *port)
        .and_then(TcpListener::from_std)
        .map_err(|error| ServeError::PeerPort {
            address: format!("{host}:{port}"),
            error,
            own: match config.listeners.iter().any(|other| other.port == *port) {
                true => Some("listeners"),
                false => admin_setting(config, *port),
            },
        })?;
    let bound_port = listener.local_addr().map_err(ServeError::Process)?.port();
    let advertised = match &cluster.advertised {
        Some((host, port)) => Address {
            host: host.clone(),
            port: if *port == 0 { bound_port } else { *port },
        },
        None => {
            let every_address = matches!(host.as_str(), "" | "0.0.0.0" | "::");
            let of_clients = bound.first().map(|bound| bound.advertised.host.clone());
            Address {
                host: match of_clients {
                    Some(of_clients) if every_address => of_clients,
                    _ => host.clone(),
                },
                port: bound_port,
            }
        }
    };
    Ok(Some(PeerPort {
        listener: channel::Listener::Tcp(listener),
        advertised,
    }))
}

/// Binds a port for the processes of a broker that is a cluster of its own.
pub(super) fn bind_private_port() -> Result<PeerPort, ServeError> {
    let host = Ipv4Addr::LOCALHOST.to_string();
    let bound = bind_internal(&host, 0).and_then(TcpListener::from_std);
    let listener = bound.map_err(ServeError::Process)?;
    let port = listener.local_addr().map_err(ServeError::Process)?.port();
    Ok(PeerPort {
        listener: channel::Listener::Tcp(listener),
        advertised: Address { host, port },
    })
}

/// Binds all listeners for clients. This happens before anything on disk is touched.
pub(super) fn bind_all(config: &BrokerConfig) -> Result<Vec<Bound>, ServeError> {
    let listeners = &config.listeners;
    let is_shared =
        |port| port != 0 && listeners.iter().filter(|other| other.port == port).count() > 1;
    listeners
        .iter()
        .map(|listener| {
            let bound = bind_one(listener, is_shared(listener.port), &config.network);
            bound.map_err(|error| ServeError::Listen {
                address: named(listener),
                error,
                own: admin_setting(config, listener.port),
            })
        })
        .collect()
}

/// The setting of the admin port, if it names this port.
fn admin_setting(config: &BrokerConfig, port: u16) -> Option<&'static str> {
    let admin = config.admin.as_ref()?;
    (admin.port == port).then_some("klamm.admin.listener")
}

fn bind_one(listener: &Listener, shares_port: bool, network: &NetworkConfig) -> io::Result<Bound> {
    let options = SocketConfig {
        backlog: network.listen_backlog,
        send_buffer_bytes: network.send_buffer_bytes,
        receive_buffer_bytes: network.receive_buffer_bytes,
    };
    let socket = resolve(&listener.host, listener.port)
        .and_then(|address| bind(address, shares_port, options))
        .and_then(TcpListener::from_std)?;
    let address = socket.local_addr()?;
    let host = match listener.advertised_host.as_str() {
        "" => own_name(),
        host => host.to_owned(),
    };
    let advertised = ListenerAddress {
        name: listener.name.clone(),
        host,
        port: if listener.advertised_port == 0 {
            address.port()
        } else {
            listener.advertised_port
        },
    };
    Ok(Bound {
        listener: channel::Listener::Tcp(socket),
        address,
        advertised,
    })
}

/// Binds a port that is not for clients, so their socket options do not apply to it.
pub(super) fn bind_internal(host: &str, port: u16) -> io::Result<net::TcpListener> {
    bind_with_backlog(host, port, 128)
}

/// Like [`bind_internal`], with room for `backlog` connections that wait to be accepted.
pub(super) fn bind_with_backlog(
    host: &str,
    port: u16,
    backlog: i32,
) -> io::Result<net::TcpListener> {
    let options = SocketConfig {
        backlog,
        send_buffer_bytes: None,
        receive_buffer_bytes: None,
    };
    bind(resolve(host, port)?, false, options)
}

fn resolve(host: &str, port: u16) -> io::Result<SocketAddr> {
    if host.is_empty() {
        return Ok(SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)));
    }
    let mut found = (host, port)
        .to_socket_addrs()
        .map_err(|error| io::Error::new(io::ErrorKind::NotFound, error))?;
    found.next().ok_or_else(|| {
        io::Error::new(
            io::ErrorKind::NotFound,
            "the name does not resolve to an address",
        )
    })
}

fn named(listener: &Listener) -> String {
    format!("{}://{}:{}", listener.name, listener.host, listener.port)
}

/// The machine's own name, which Kafka advertises for a listener on every address.
fn own_name() -> String {
    rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned()
}

/// Advice for the usual reasons why a listener cannot be bound. `own` is the setting that gives the
/// same port to another listener of this broker, and `example` sets another port.
pub(super) fn advice(error: &io::Error, own: Option<&str>, example: &str) -> String {
    let advice = match (error.kind(), own) {
        (io::ErrorKind::AddrInUse, Some(own)) => {
            return format!("; {own} of this broker uses the port: change one of the two settings");
        }
        (io::ErrorKind::AddrInUse, None) => {
            return format!(
                "; another process uses the port: stop it, or choose another, such as --set {example}"
            );
        }
        (io::ErrorKind::PermissionDenied, _) => {
            "; ports below 1024 need privileges: choose another"
        }
        (io::ErrorKind::NotFound, _) => "; this machine cannot resolve the name",
        (io::ErrorKind::AddrNotAvailable, _) => "; the machine has no such address",
        _ => "",
    };
    advice.to_owned()
}

/// Like [`advice`], for an HTTP port, which can also be closed. `setting` has its address.
pub(super) fn http_advice(error: &io::Error, setting: &str, other_port: u16) -> String {
    match error.kind() {
        io::ErrorKind::AddrInUse => format!(
            "; another process uses the port: choose another, such as \
             --set {setting}=127.0.0.1:{other_port}, or none with --set {setting}="
        ),
        _ => advice(error, None, setting),
    }
}
