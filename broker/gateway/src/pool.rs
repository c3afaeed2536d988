//! Connections to the brokers. Each carries one request at a time, so a slow request delays no
//! other, and one that is given up takes its connection with it.

use std::cell::RefCell;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use klamm_data_plane::channel::{Channel, Writer};
use klamm_data_plane::peer::socket::Frames;
use klamm_model::BrokerId;
use tokio::time::Instant;

use crate::host::Host;

/// Connections to one broker that are kept for later requests.
const IDLE_MAX: usize = 4;
/// How long they are kept. Their buffers have the size of the largest response.
const IDLE_TIME: Duration = Duration::from_secs(15);
/// The largest response: any that Kafka's protocol allows, because a batch is returned whole.
const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

/// Idle connections to brokers, kept for later requests.
#[derive(Default)]
pub(crate) struct Pool {
    /// With the time of their last use, oldest first.
    idle: RefCell<Vec<(Instant, Connection)>>,
}

struct Connection {
    broker: BrokerId,
    frames: Frames,
    writer: Writer,
}

impl Pool {
    /// Sends a frame, and returns the response without its length. The error says why there is
    /// none.
    pub(crate) async fn exchange(
        &self,
        host: &dyn Host,
        broker: BrokerId,
        frame: &[u8],
    ) -> Result<Bytes, String> {
        let mut connection = match self.take(broker) {
            Some(connection) => connection,
            None => Connection::open(host, broker).await?,
        };
        let written = connection.writer.write_all(frame).await;
        written.map_err(|error| error.to_string())?;
        let response = connection.frames.next().await;
        let response = response.map_err(|error| error.to_string())?;
        let mut idle = self.idle.borrow_mut();
        if idle.iter().filter(|(_, one)| one.broker == broker).count() < IDLE_MAX {
            idle.push((Instant::now(), connection));
        }
        Ok(response)
    }

    /// The newest connection to a broker that the broker has not closed.
    fn take(&self, broker: BrokerId) -> Option<Connection> {
        let mut idle = self.idle.borrow_mut();
        loop {
            let newest = idle.iter().rposition(|(_, one)| one.broker == broker)?;
            let (_, mut connection) = idle.remove(newest);
            if connection.frames.next().now_or_never().is_none() {
                return Some(connection);
            }
        }
    }

    /// Closes connections that are no longer used, for as long as the gateway runs.
    pub(crate) async fn close_idle(&self) {
        loop {
            tokio::time::sleep(IDLE_TIME).await;
            let mut idle = self.idle.borrow_mut();
            idle.retain(|(used, _)| used.elapsed() < IDLE_TIME);
        }
    }
}

impl Connection {
    async fn open(host: &dyn Host, broker: BrokerId) -> Result<Self, String> {
        let channel = host.connect(broker).await?.attach();
        let Channel { reader, writer } = channel.map_err(|error| error.to_string())?;
        Ok(Self {
            broker,
            frames: Frames::new(reader, RESPONSE_BYTES_MAX),
            writer,
        })
    }
}
