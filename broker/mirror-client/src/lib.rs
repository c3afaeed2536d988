//! A client for the source of a mirror: Kafka from 2.1 on, or anything compatible.
//!
//! Start with [`Source`]. It belongs to one thread; sockets, TLS and checksums run on another. Nothing that a
//! source sends is trusted, and no request creates a topic there.
//!
//! Not here: retries, and what a mirror does with the answers.
#![forbid(unsafe_code)]

mod admin;
mod blocking;
mod connection;
mod error;
mod fences;
mod fetch;
mod groups;
mod login;
mod metadata;
mod records;
mod socket;
mod survey;
mod unfencing;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_admin_api::mirror::{SourceAccess, SourceSecrets};
use klamm_protocol::foreign::ForeignRequest;
use tokio::time::Instant;

pub use self::blocking::connect_blocking;
use self::connection::Dialer;
pub use self::connection::{CLIENT_ID, Connection};
pub use self::error::SourceError;
pub use self::fences::SizeLimits;
pub use self::fetch::{FetchPosition, FetchReply, FetchSession, FetchSpec, FetchedPartition};
pub use self::groups::{GroupList, ListedGroup};
pub use self::login::{TokenIssuer, TokenRequest};
pub use self::metadata::{PartitionKey, Route, SourceMetadata, SourceTopic};
pub use self::records::{AppendedBatch, SLOW_READ_MS};
pub use self::socket::Address;
pub use self::survey::check;
pub use self::unfencing::unfence;

/// How long unused connections are kept.
const IDLE_TIME: Duration = Duration::from_secs(60);
/// The most unused connections that are kept for one broker.
const IDLE_CONNECTIONS_MAX: usize = 16;

/// The services and permissions that a [`Source`] gets from its process.
#[derive(Clone, Copy, Debug)]
pub struct Environment {
    /// Gets bearer tokens.
    pub issuer: TokenIssuer,
    /// Whether the process's own credentials for AWS may be used.
    pub allows_aws_role: bool,
}

/// A client for another cluster, with a pool of connections and a cache of leaders.
pub struct Source {
    dialer: Dialer,
    bootstrap: Vec<Address>,
    /// The brokers to ask for metadata, in order.
    brokers: RefCell<Vec<Address>>,
    /// The connections that can be reused, oldest first.
    idle: RefCell<Vec<IdleConnection>>,
    /// The cached leaders of each topic. A failed request removes its topic.
    topics: RefCell<BTreeMap<String, Rc<SourceTopic>>>,
}

struct IdleConnection {
    connection: Connection,
    last_used: Instant,
}

impl Source {
    /// A client without connections. It refuses brokers that do not belong to `cluster_id`, if that is given.
    /// The error says what is wrong with the settings.
    pub fn new(
        access: &SourceAccess,
        secrets: &SourceSecrets,
        cluster_id: Option<String>,
        environment: Environment,
    ) -> Result<Self, String> {
        let bootstrap: Vec<Address> = access
            .bootstrap
            .iter()
            .map(|text| text.parse())
            .collect::<Result<_, _>>()?;
        if bootstrap.is_empty() {
            return Err("the source needs the address of a broker".to_owned());
        }
        Ok(Self {
            dialer: Dialer::new(access, secrets, cluster_id, environment)?,
            bootstrap,
            brokers: RefCell::default(),
            idle: RefCell::default(),
            topics: RefCell::default(),
        })
    }

    /// Opens a connection that the caller keeps.
    pub fn connect<'a>(
        &'a self,
        address: &'a Address,
    ) -> LocalBoxFuture<'a, Result<Connection, SourceError>> {
        Box::pin(async move { self.dialer.connect(address).await })
    }

    /// Uses a connection, which is kept for later unless the work fails or is cancelled.
    async fn with_connection<T>(
        &self,
        address: &Address,
        work: impl AsyncFnOnce(&mut Connection) -> Result<T, SourceError>,
    ) -> Result<T, SourceError> {
        let mut connection = match self.take_idle(address) {
            Some(connection) => connection,
            None => self.connect(address).await?,
        };
        let result = work(&mut connection).await?;
        let mut idle = self.idle.borrow_mut();
        if idle
            .iter()
            .filter(|entry| entry.connection.address() == address)
            .count()
            < IDLE_CONNECTIONS_MAX
        {
            idle.push(IdleConnection {
                connection,
                last_used: Instant::now(),
            });
        }
        Ok(result)
    }

    fn take_idle(&self, address: &Address) -> Option<Connection> {
        let mut idle = self.idle.borrow_mut();
        idle.retain(|entry| entry.last_used.elapsed() < IDLE_TIME);
        loop {
            let newest = idle
                .iter()
                .rposition(|entry| entry.connection.address() == address)?;
            let mut connection = idle.remove(newest).connection;
            if connection.is_usable() {
                return Some(connection);
            }
        }
    }

    /// Sends the request that `build` makes for the negotiated version.
    async fn call<R: ForeignRequest<Response: Send>>(
        &self,
        address: &Address,
        build: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, SourceError> {
        self.with_connection(address, async |connection| connection.call(build).await)
            .await
    }

    /// Like [`call`](Self::call), for a request that any broker answers and that can be repeated.
    async fn call_any<R: ForeignRequest<Response: Send>>(
        &self,
        build: impl Fn(i16) -> R,
    ) -> Result<R::Response, SourceError> {
        let mut addresses = self.brokers.borrow().clone();
        let unknown: Vec<_> = self
            .bootstrap
            .iter()
            .filter(|address| !addresses.contains(address))
            .cloned()
            .collect();
        addresses.extend(unknown);
        let mut first_error = None;
        for address in &addresses {
            let mut attempt = Attempt {
                source: self,
                address,
                has_answered: false,
            };
            match self.call(address, &build).await {
                // A broker that does not support the request is still reachable, and must not move behind one that
                // is not.
                answer @ (Ok(_) | Err(SourceError::Unsupported(_))) => {
                    attempt.has_answered = true;
                    return answer;
                }
                Err(error) => {
                    first_error.get_or_insert(error);
                }
            }
        }
        Err(first_error.expect("there is a bootstrap address"))
    }
}

/// Reorders the known brokers when a request ends or is cancelled: a broker that has answered is tried first next
/// time, and any other last. Reordering before the end would send concurrent requests to a broker that is known to
/// be unresponsive.
struct Attempt<'a> {
    source: &'a Source,
    address: &'a Address,
    has_answered: bool,
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let mut brokers = self.source.brokers.borrow_mut();
        if let Some(index) = brokers.iter().position(|broker| broker == self.address) {
            match self.has_answered {
                true => brokers[..=index].rotate_right(1),
                false => brokers[index..].rotate_left(1),
            }
        }
    }
}
