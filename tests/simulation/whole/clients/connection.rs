//! A client's connection to a broker.

use std::future::poll_fn;
use std::io::IoSlice;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};
use klamm_data_plane::simulation::SimulatedSocket;
use tokio::io::ReadBuf;
use tokio::time::sleep;

use super::super::network::CLIENT_PORT;
use super::super::world::World;

/// One in this many requests that may be late arrives again.
const LATE_ONE_IN: u64 = 20;
/// How much later it arrives at most.
const LATE_MS: u64 = 3_000;

/// A socket, and the numbers of the last request and response.
pub(in super::super) struct Connection {
    /// `None` if the connection was refused.
    socket: Option<Rc<dyn SimulatedSocket>>,
    unread: BytesMut,
    sent: i32,
    received: i32,
}

impl Connection {
    pub(super) fn open(world: &Rc<World>, place: usize) -> Self {
        Self::over(
            world
                .open(None, place, CLIENT_PORT)
                .ok()
                .map(|socket| socket as Rc<_>),
        )
    }

    pub(in super::super) fn over(socket: Option<Rc<dyn SimulatedSocket>>) -> Self {
        Self {
            socket,
            unread: BytesMut::new(),
            sent: 0,
            received: 0,
        }
    }

    /// Sends a request. A failure shows when its response is missing.
    pub(super) fn send<R: Request>(&mut self, version: i16, request: &R) {
        self.sent += 1;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.sent);
        let mut body = BytesMut::new();
        let encoded = header.encode(&mut body, R::header_version(version));
        let encoded = encoded.and_then(|()| request.encode(&mut body, version));
        encoded.expect("the version has these fields");
        self.write_frame(&body);
    }

    pub(in super::super) fn write_frame(&self, body: &[u8]) {
        let length = (body.len() as u32).to_be_bytes();
        if let Some(socket) = &self.socket {
            socket
                .write(&[IoSlice::new(&length), IoSlice::new(body)])
                .ok();
        }
    }

    /// The next response; `None` if the connection has ended.
    pub(super) async fn receive<R: Request>(&mut self, version: i16) -> Option<R::Response> {
        let mut frame = self.read_frame().await?;
        let header = ResponseHeader::decode(&mut frame, R::Response::header_version(version));
        self.received += 1;
        let number = header.expect("a sound header").correlation_id;
        assert_eq!(number, self.received, "responses arrive in order");
        Some(R::Response::decode(&mut frame, version).expect("a sound response"))
    }

    pub(in super::super) async fn read_frame(&mut self) -> Option<Bytes> {
        self.fill(4).await?;
        let length = self.unread.get_u32() as usize;
        self.fill(length).await?;
        Some(self.unread.split_to(length).freeze())
    }

    async fn fill(&mut self, length: usize) -> Option<()> {
        let socket = self.socket.as_ref()?;
        while self.unread.len() < length {
            poll_fn(|context| socket.poll_readable(context)).await;
            let mut bytes = [0; 4_096];
            let mut read = ReadBuf::new(&mut bytes);
            socket
                .read(&mut read)
                .ok()
                .filter(|()| !read.filled().is_empty())?;
            self.unread.put_slice(read.filled());
        }
        Some(())
    }
}

/// Sometimes sends a request again, much later, as if the client had repeated it over a new connection
/// and the old one delivered it when its transaction has long ended.
pub(super) fn repeat_late<R: Request + Clone + 'static>(
    world: &Rc<World>,
    place: usize,
    version: i16,
    request: &R,
) {
    if world.is_healed.get() || !world.one_in(LATE_ONE_IN) {
        return;
    }
    world.count("late requests");
    let late = world.clone();
    let request = request.clone();
    world.spawn(async move {
        sleep(late.millis(0, LATE_MS)).await;
        late.note(format!("a request arrives again at {}", place + 1));
        let mut connection = Connection::open(&late, place);
        connection.send(version, &request);
        sleep(Duration::from_secs(1)).await;
    });
}
