//! A proxy that loses responses after the server has executed the requests, or replaces them by a
//! denial.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

/// The responses to lose: those to requests whose first line contains all `texts`. One in `every`
/// matching response is lost, up to `left` responses.
#[derive(Debug, Default)]
struct Loss {
    texts: Vec<String>,
    /// Matching responses that pass before the first is lost.
    spared: usize,
    left: usize,
    every: usize,
    met: usize,
    lost: usize,
    /// The client receives this instead of the response.
    instead: Option<&'static str>,
}

/// S3's response for objects in a storage class without immediate access.
const DENIAL: &str = "HTTP/1.1 403 Forbidden\r\ncontent-length: 46\r\nconnection: close\r\n\r\n\
    <Error><Code>InvalidObjectState</Code></Error>";

/// A running proxy. It ends with the runtime.
#[derive(Debug)]
pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    loss: Arc<Mutex<Loss>>,
}

impl Proxy {
    pub(crate) async fn start(server: SocketAddr) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let loss = Arc::new(Mutex::new(Loss::default()));
        let ours = loss.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let loss = ours.clone();
                tokio::spawn(async move { carry(client, server, &loss).await });
            }
        });
        Self { address, loss }
    }

    /// From now on, loses `count` responses to matching requests.
    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn lose(&self, count: usize, texts: &[&str]) {
        self.set(count, 1, texts);
    }

    /// From now on, loses one in `every` response to matching requests.
    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn lose_one_in(&self, every: usize, texts: &[&str]) {
        self.set(usize::MAX, every, texts);
    }

    /// From now on, denies matching requests.
    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn deny(&self, texts: &[&str]) {
        self.deny_next(usize::MAX, texts);
    }

    /// Denies the next `count` matching requests.
    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn deny_next(&self, count: usize, texts: &[&str]) {
        self.set(count, 1, texts);
        self.loss.lock().instead = Some(DENIAL);
    }

    /// Lets `spared` matching requests pass, and denies all later ones.
    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn deny_after(&self, spared: usize, texts: &[&str]) {
        self.deny(texts);
        self.loss.lock().spared = spared;
    }

    fn set(&self, left: usize, every: usize, texts: &[&str]) {
        *self.loss.lock() = Loss {
            texts: texts.iter().map(|&text| text.to_owned()).collect(),
            left,
            every,
            ..Loss::default()
        };
    }

    /// Number of lost responses since the last change.
    pub(crate) fn lost(&self) -> usize {
        self.loss.lock().lost
    }
}

/// Forwards a connection. Requests arrive one after the other, and each starts at the beginning of
/// a read.
async fn carry(client: TcpStream, server: SocketAddr, loss: &Mutex<Loss>) {
    let Ok(server) = TcpStream::connect(server).await else {
        return;
    };
    let (from_client, mut to_client) = client.into_split();
    let (mut from_server, to_server) = server.into_split();
    let is_doomed = Mutex::new(false);
    let requests = forward(from_client, to_server, loss, &is_doomed);
    let answers = async {
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(length @ 1..) = from_server.read(&mut buffer).await {
            let piece = &buffer[..length];
            let is_answer = !piece.starts_with(b"HTTP/1.1 100");
            if is_answer && std::mem::take(&mut *is_doomed.lock()) {
                let instead = {
                    let mut loss = loss.lock();
                    loss.lost += 1;
                    loss.instead.unwrap_or_default()
                };
                // The client may be gone.
                let _ = to_client.write_all(instead.as_bytes()).await;
                return;
            }
            if to_client.write_all(piece).await.is_err() {
                return;
            }
        }
    };
    // When one direction ends, both connections are closed.
    tokio::select! {
        () = requests => {}
        () = answers => {}
    }
}

async fn forward(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    loss: &Mutex<Loss>,
    is_doomed: &Mutex<bool>,
) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        let piece = &buffer[..length];
        let line = piece
            .split(|byte| *byte == b'\n')
            .next()
            .unwrap_or_default();
        let line = String::from_utf8_lossy(line);
        if line.contains(" HTTP/1.1") && loss.lock().takes(&line) {
            *is_doomed.lock() = true;
        }
        if to.write_all(piece).await.is_err() {
            return;
        }
    }
}

impl Loss {
    fn takes(&mut self, line: &str) -> bool {
        let is_met = self.left > 0 && self.texts.iter().all(|text| line.contains(text));
        self.met += usize::from(is_met);
        let is_meant = is_met && self.met > self.spared && self.met.is_multiple_of(self.every);
        self.left -= usize::from(is_meant);
        is_meant
    }
}
