//! A pool of connections to the brokers. Each connection carries one request at a time, so a slow request delays no
//! other. Cancelling a request closes its connection.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use klamm_data_plane::channel::{Channel, DetachedChannel, Writer};
use klamm_data_plane::peer::socket::Frames;
use klamm_data_plane::peer::wire::{self, ForwardedClient};
use klamm_model::BrokerId;
use klamm_protocol::client::ClientRequest;
use tokio::time::Instant;

/// How long unused connections are kept. Their buffers have the size of the largest response.
const IDLE_TIME: Duration = Duration::from_secs(15);
/// The largest response: any that Kafka's protocol allows, because a batch is returned whole.
const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

/// Opens connections to the brokers of the cluster.
pub trait Connector {
    /// Opens a connection on which each Kafka request is prefixed with a [`ForwardedClient`]. The error says why
    /// the broker cannot be reached.
    fn connect(&self, broker: BrokerId) -> LocalBoxFuture<'_, Result<DetachedChannel, String>>;
}

/// Sends requests, and keeps their connections for later ones.
pub struct Pool {
    connector: Rc<dyn Connector>,
    /// The name of the requests in logs and quotas.
    client_id: &'static str,
    /// How many unused connections to one broker are kept.
    idle_max: usize,
    /// Oldest first.
    idle: RefCell<Vec<IdleConnection>>,
}

struct IdleConnection {
    connection: Connection,
    since: Instant,
}

struct Connection {
    broker: BrokerId,
    frames: Frames,
    writer: Writer,
}

impl Pool {
    /// A pool without connections.
    pub fn new(connector: Rc<dyn Connector>, client_id: &'static str, idle_max: usize) -> Self {
        Self {
            connector,
            client_id,
            idle_max,
            idle: RefCell::default(),
        }
    }

    /// Sends a request for `client`. The error says why there is no response. The caller limits the
    /// time.
    pub async fn call<R: ClientRequest>(
        &self,
        client: &ForwardedClient,
        broker: BrokerId,
        request: &R,
    ) -> Result<R::Response, String> {
        let mut frame = wire::frame();
        client.put(&mut frame);
        let encoded = request.put(self.client_id, &mut frame);
        encoded.expect("the lengths of texts were checked");
        let response = self.exchange(broker, &wire::finished(frame)).await?;
        R::response(response).map_err(|error| error.to_string())
    }

    /// Sends a frame, and returns the response without its length.
    async fn exchange(&self, broker: BrokerId, frame: &[u8]) -> Result<Bytes, String> {
        let mut connection = match self.take(broker) {
            Some(connection) => connection,
            None => Connection::open(&*self.connector, broker).await?,
        };
        let written = connection.writer.write_all(frame).await;
        written.map_err(|error| error.to_string())?;
        let response = connection.frames.next().await;
        let response = response.map_err(|error| error.to_string())?;
        let mut idle = self.idle.borrow_mut();
        let to_broker = idle
            .iter()
            .filter(|entry| entry.connection.broker == broker);
        if to_broker.count() < self.idle_max {
            idle.push(IdleConnection {
                connection,
                since: Instant::now(),
            });
        }
        Ok(response)
    }

    /// The newest connection to a broker that the broker has not closed.
    fn take(&self, broker: BrokerId) -> Option<Connection> {
        let mut idle = self.idle.borrow_mut();
        loop {
            let newest = idle
                .iter()
                .rposition(|entry| entry.connection.broker == broker)?;
            let mut connection = idle.remove(newest).connection;
            // An open idle connection has nothing to read.
            if connection.frames.next().now_or_never().is_none() {
                return Some(connection);
            }
        }
    }

    /// Closes connections that are no longer used. Never returns.
    pub async fn close_idle(&self) {
        loop {
            tokio::time::sleep(IDLE_TIME).await;
            let mut idle = self.idle.borrow_mut();
            idle.retain(|entry| entry.since.elapsed() < IDLE_TIME);
        }
    }
}

impl Connection {
    async fn open(connector: &dyn Connector, broker: BrokerId) -> Result<Self, String> {
        let channel = connector.connect(broker).await?.attach();
        let Channel { reader, writer } = channel.map_err(|error| error.to_string())?;
        Ok(Self {
            broker,
            frames: Frames::new(reader, RESPONSE_BYTES_MAX),
            writer,
        })
    }
}
