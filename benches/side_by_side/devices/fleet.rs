//! Devices that each have a connection, and wait for an acknowledgement before they send again.

use std::io::{self, Read, Write};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::stream::{FuturesUnordered, TryStreamExt};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep_until};

use crate::statistics::Latencies;

const VALUE_BYTES: usize = 200;

#[derive(Clone, Copy)]
pub(super) enum Protocol {
    /// The records have 10,000 keys. Each value is the time at which it is sent, in [`micros`].
    Http { records: usize },
    /// Version 3.1.1, with QoS 1.
    Mqtt,
}

pub(super) struct Fleet {
    protocol: Protocol,
    connections: Vec<BufReader<TcpStream>>,
    runtime: Runtime,
}

impl Fleet {
    pub(super) fn connect(port: u16, count: usize, protocol: Protocol) -> Result<Self, String> {
        let maximum = getrlimit(Resource::Nofile).maximum;
        let connect = || {
            setrlimit(
                Resource::Nofile,
                Rlimit {
                    current: maximum,
                    maximum,
                },
            )?;
            let runtime = Builder::new_current_thread().enable_all().build()?;
            let mut connections = Vec::new();
            for number in 0..count {
                let mut socket = std::net::TcpStream::connect(("127.0.0.1", port))?;
                socket.set_nodelay(true)?;
                if let Protocol::Mqtt = protocol {
                    log_in(&mut socket, number)?;
                }
                socket.set_nonblocking(true)?;
                let _context = runtime.enter();
                connections.push(BufReader::with_capacity(
                    1_024,
                    TcpStream::from_std(socket)?,
                ));
            }
            Ok(Self {
                protocol,
                connections,
                runtime,
            })
        };
        connect().map_err(|error: io::Error| format!("devices cannot connect: {error}"))
    }

    /// Sends `rate` requests per second, or as many as possible. Returns their number, and their
    /// latencies from the moments at which they were due.
    pub(super) fn send(
        &mut self,
        rate: Option<u64>,
        time: Duration,
    ) -> Result<(usize, Latencies), String> {
        let start = Instant::now();
        let protocol = self.protocol;
        let count = self.connections.len();
        let device = async |(device, connection): (usize, &mut BufReader<TcpStream>)| {
            let mut latencies = Vec::new();
            for number in (device..).step_by(count) {
                let due = rate.map_or_else(Instant::now, |rate| {
                    start + Duration::from_secs_f64(number as f64 / rate as f64)
                });
                if due >= start + time {
                    break;
                }
                if rate.is_some() {
                    sleep_until(due).await;
                }
                protocol.exchange(connection, number).await?;
                latencies.push(Some(due.elapsed()));
            }
            Ok::<_, io::Error>(latencies)
        };
        let devices: FuturesUnordered<_> = self
            .connections
            .iter_mut()
            .enumerate()
            .map(device)
            .collect();
        let all = self
            .runtime
            .block_on(tokio::task::unconstrained(devices.try_concat()));
        let all = all.map_err(|error| format!("a device has failed: {error}"))?;
        Ok((all.len(), Latencies::new(all.into_iter())))
    }
}

impl Protocol {
    async fn exchange(
        self,
        connection: &mut BufReader<TcpStream>,
        number: usize,
    ) -> io::Result<()> {
        let is_acknowledged = match self {
            Self::Http { records } => {
                let value = format!("{:<VALUE_BYTES$}", micros());
                let keys = (number * records..).take(records).map(|key| key % 10_000);
                let lines =
                    keys.map(|key| format!("{{\"key\":\"{key}\",\"value\":\"{value}\"}}\n"));
                let body = lines.collect::<Vec<_>>().concat();
                let request = format!(
                    "POST /v1/topics/t/records HTTP/1.1\r\nHost: klamm\r\n\
                     Content-Type: application/x-ndjson\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                );
                connection.write_all(request.as_bytes()).await?;
                read_http(connection).await?.0.starts_with("HTTP/1.1 200")
            }
            Self::Mqtt => {
                // 205 bytes follow the length: the topic, the identifier 1, and the value.
                let mut packet = [b'x'; 8 + VALUE_BYTES];
                packet[..8].copy_from_slice(b"\x32\xcd\x01\0\x01t\0\x01");
                connection.write_all(&packet).await?;
                connection.read_u32().await? == 0x4002_0001
            }
        };
        is_acknowledged
            .then_some(())
            .ok_or_else(|| io::Error::other("a record was refused"))
    }
}

/// Sends CONNECT, and waits for CONNACK.
pub(super) fn log_in(stream: &mut (impl Read + Write), device: usize) -> io::Result<()> {
    stream.write_all(format!("\x10\x14\0\x04MQTT\x04\x02\0\0\0\x08{device:08}").as_bytes())?;
    let mut reply = [0; 4];
    stream.read_exact(&mut reply)?;
    (reply == *b"\x20\x02\0\0")
        .then_some(())
        .ok_or_else(|| io::Error::other("CONNECT was refused"))
}

/// Reads the head and the body of a request or response.
pub(super) async fn read_http(
    connection: &mut BufReader<TcpStream>,
) -> io::Result<(String, Vec<u8>)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if connection.read_line(&mut head).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    connection.read_exact(&mut body).await?;
    Ok((head, body))
}

/// The time since 1970.
pub(super) fn micros() -> u64 {
    let time = SystemTime::now().duration_since(UNIX_EPOCH);
    time.expect("it is after 1970").as_micros() as u64
}
