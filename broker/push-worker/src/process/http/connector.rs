//! Opens the connections of calls.
//!
//! Invariant: a connection goes only to an address that was checked. Its name is resolved once, so DNS
//! cannot give the check one answer and the connection another.

use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper::Uri;
use hyper_util::rt::TokioIo;
use klamm_push::{AllowList, RequestTarget};
use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpStream, lookup_host};

/// How long one address may take, before the next is tried.
const CONNECT_TIME: Duration = Duration::from_secs(5);
/// AWS's NAT gateways drop a connection after 350 s of silence, and a function may run for 15 minutes.
const KEEPALIVE_TIME: Duration = Duration::from_secs(60);

/// Which addresses may be called.
#[derive(Default)]
pub(super) struct Policy {
    pub(super) allow: AllowList,
    pub(super) broker_hosts: Vec<String>,
    pub(super) broker_ports: Vec<u16>,
}

/// DNS and sockets. Tests replace them.
pub(super) trait Network: Clone + Send + Sync + 'static {
    type Stream: Send;

    fn resolve(
        &self,
        host: &str,
        port: u16,
    ) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send;

    /// Whether an address belongs to this machine.
    fn is_own(&self, address: IpAddr) -> bool;

    fn connect(&self, address: SocketAddr)
    -> impl Future<Output = io::Result<Self::Stream>> + Send;
}

#[derive(Clone)]
pub(super) struct SystemNetwork;

#[derive(Clone)]
pub(super) struct Connector<N> {
    pub(super) network: N,
    /// `None` if the host is not a user's choice.
    pub(super) policy: Option<Arc<Mutex<Arc<Policy>>>>,
}

impl<N: Network> tower_service::Service<Uri> for Connector<N> {
    type Response = N::Stream;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<N::Stream>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

impl<N: Network> Connector<N> {
    async fn connect(self, uri: Uri) -> io::Result<N::Stream> {
        let has_tls = uri.scheme_str() == Some("https");
        let host = uri
            .host()
            .unwrap_or_default()
            .trim_matches(['[', ']'])
            .to_ascii_lowercase();
        let port = uri.port_u16().unwrap_or(if has_tls { 443 } else { 80 });
        let policy = self.policy.as_ref().map(|policy| policy.lock().clone());
        let mut denial = None;
        let mut failure = None;
        for address in self.network.resolve(&host, port).await? {
            if let Some(policy) = &policy {
                let is_broker = self.is_broker(policy, address).await;
                let target = RequestTarget {
                    has_tls,
                    host: &host,
                    address,
                    is_broker,
                };
                if let Err(error) = policy.allow.check_address(target) {
                    denial.get_or_insert(io::Error::other(error));
                    continue;
                }
            }
            match self.network.connect(address).await {
                Ok(stream) => return Ok(stream),
                Err(error) => {
                    failure = Some(io::Error::other(format!(
                        "cannot connect to {address}: {error}"
                    )))
                }
            }
        }
        Err(failure
            .or(denial)
            .unwrap_or_else(|| io::Error::other("the host has no address")))
    }

    async fn is_broker(&self, policy: &Policy, address: SocketAddr) -> bool {
        let ip = address.ip().to_canonical();
        if !policy.broker_ports.contains(&address.port()) {
            return false;
        }
        for host in &policy.broker_hosts {
            let addresses = self.network.resolve(host, 0).await.unwrap_or_default();
            if addresses
                .iter()
                .any(|broker| broker.ip().to_canonical() == ip)
            {
                return true;
            }
        }
        self.network.is_own(ip)
    }
}

impl Network for SystemNetwork {
    type Stream = TokioIo<TcpStream>;

    async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        Ok(lookup_host((host, port)).await?.collect())
    }

    fn is_own(&self, address: IpAddr) -> bool {
        UdpSocket::bind((address, 0)).is_ok()
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<Self::Stream> {
        let stream = tokio::time::timeout(CONNECT_TIME, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE_TIME))?;
        Ok(TokioIo::new(stream))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use futures_util::FutureExt;
    use tower_service::Service;

    use super::*;

    /// Gives its answers one after another, and only records where it should connect.
    #[derive(Clone, Default)]
    struct Recorder {
        answers: Arc<Mutex<VecDeque<&'static str>>>,
        connections: Arc<Mutex<Vec<String>>>,
    }

    impl Network for Recorder {
        type Stream = ();

        async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
            let answer = match host {
                "broker-2" => "10.0.0.2",
                _ => self
                    .answers
                    .lock()
                    .pop_front()
                    .expect("one lookup for each connection"),
            };
            Ok(answer
                .split(' ')
                .map(|ip| SocketAddr::new(ip.parse().unwrap(), port))
                .collect())
        }

        fn is_own(&self, address: IpAddr) -> bool {
            address.to_string() == "10.0.0.1"
        }

        async fn connect(&self, address: SocketAddr) -> io::Result<()> {
            self.connections.lock().push(address.to_string());
            Ok(())
        }
    }

    /// Connects once for each answer of DNS, and returns the addresses of the connections.
    fn connections(allow: &str, url: &str, answers: &[&'static str]) -> Vec<String> {
        let policy = Policy {
            allow: AllowList::parse(&[allow.to_owned()]).unwrap(),
            broker_hosts: vec!["broker-2".to_owned()],
            broker_ports: vec![9644],
        };
        let network = Recorder::default();
        network.answers.lock().extend(answers);
        let mut connector = Connector {
            network: network.clone(),
            policy: Some(Arc::new(Mutex::new(policy.into()))),
        };
        for _ in answers {
            if let Err(error) = connector.call(url.parse().unwrap()).now_or_never().unwrap() {
                assert!(error.to_string().contains("klamm.push.allow"), "{error}");
            }
        }
        network.connections.lock().clone()
    }

    #[test]
    fn a_name_that_later_resolves_to_an_inner_address_is_not_followed_there() {
        let answers = [
            "203.0.113.1",
            "127.0.0.1",
            "169.254.169.254",
            "10.0.0.7 ::ffff:127.0.0.1 203.0.113.2",
        ];
        assert_eq!(
            connections("public", "https://a.example/", &answers),
            ["203.0.113.1:443", "203.0.113.2:443"]
        );
        assert_eq!(
            connections("a.example", "http://A.example/", &answers),
            ["203.0.113.1:80", "10.0.0.7:80"]
        );
        assert_eq!(
            connections("public", "http://a.example/", &answers),
            [""; 0]
        );
    }

    #[test]
    fn an_allowed_name_does_not_lead_to_the_port_of_a_broker() {
        let answers = ["10.0.0.1", "10.0.0.2", "::ffff:10.0.0.2", "10.0.0.3"];
        assert_eq!(
            connections("a.example", "http://a.example:9644/", &answers),
            ["10.0.0.3:9644"]
        );
        assert_eq!(
            connections("a.example", "http://a.example:81/", &answers[..1]),
            ["10.0.0.1:81"]
        );
    }
}
