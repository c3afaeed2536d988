//! The minimal work for transporting messages: a program that receives the same bytes from the same
//! clients, appends them to a file and passes them to a reader. A broker's CPU time above this is
//! its own overhead.
//!
//! It supports the five requests that the clients of [`latency`](crate::latency) need, in one
//! version each, without any checks, and it supports one reader. Each connection has a thread that
//! reads the available bytes, appends them with one write, and sends them directly to the reader,
//! so that no other thread needs to wake up. One more thread syncs the file every second, as often as
//! Klamm does by default.

mod protocol;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IoSlice, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use klamm_test_support::ports::Ports;
use klamm_test_support::process::{Process, supervised};
use parking_lot::Mutex;
use rdkafka::ClientConfig;

use self::protocol::{Fetch, Request, Response};
use crate::cluster::Brokers;

/// The first argument of the server process. The second one is the port, the third one the file.
pub(crate) const ARGUMENT: &str = "serve-floor";
/// Size of the read buffer.
const READ_BYTES: usize = 256 << 10;
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// The running server process; killed when dropped.
pub(crate) struct Floor {
    process: Process,
    port: u16,
    _ports: Ports,
}

impl Floor {
    pub(crate) fn start(folder: &std::path::Path) -> Result<Self, String> {
        let mut ports = Ports::default();
        let port = ports.add();
        let this = std::env::current_exe().map_err(|error| error.to_string())?;
        let mut command = supervised(this);
        command.args([ARGUMENT, &port.to_string()]);
        command.arg(folder.join("floor.log"));
        let floor = Self {
            process: Process::logged(command, &folder.join("floor-output.log"))?,
            port,
            _ports: ports,
        };
        while TcpStream::connect(floor.addresses()).is_err() {
            std::thread::yield_now();
        }
        Ok(floor)
    }
}

impl Brokers for Floor {
    fn addresses(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    fn pids(&self) -> Vec<u32> {
        vec![self.process.id()]
    }

    fn client(&self) -> ClientConfig {
        let mut client = ClientConfig::new();
        client.set("bootstrap.servers", self.addresses());
        client
    }
}

/// Runs the server until the process is killed.
pub(crate) fn serve(mut arguments: impl Iterator<Item = String>) -> io::Result<()> {
    let port = arguments.next().and_then(|port| port.parse().ok());
    let port: u16 = port.ok_or(io::ErrorKind::InvalidInput)?;
    let file = File::create(arguments.next().ok_or(io::ErrorKind::InvalidInput)?)?;
    let synced = file.try_clone()?;
    std::thread::spawn(move || sync_forever(&synced));
    let log = Arc::new(Mutex::new(Log {
        file,
        topics: BTreeMap::new(),
        waiting: None,
    }));
    for stream in TcpListener::bind(("127.0.0.1", port))?.incoming() {
        let stream = stream?;
        stream.set_nodelay(true)?;
        let log = log.clone();
        // Errors end the connection, and the client reports that.
        std::thread::spawn(move || connection(stream, port, &log));
    }
    Ok(())
}

fn sync_forever(file: &File) {
    loop {
        std::thread::sleep(SYNC_INTERVAL);
        if let Err(error) = file.sync_data() {
            // Without syncs, the results would look better than they are.
            println!("the floor program cannot sync: {error}");
            std::process::exit(1);
        }
    }
}

/// The file and the batches that the reader has not received yet.
struct Log {
    file: File,
    topics: BTreeMap<String, BTreeMap<i32, Partition>>,
    waiting: Option<WaitingFetch>,
}

#[derive(Default)]
struct Partition {
    end: i64,
    /// Batches with their base offsets.
    unread: Vec<(i64, Vec<u8>)>,
}

/// A fetch request that waits for records.
struct WaitingFetch {
    stream: TcpStream,
    correlation_id: i32,
    fetch: Fetch,
}

fn connection(mut stream: TcpStream, port: u16, log: &Mutex<Log>) -> io::Result<()> {
    let mut buffer = vec![0; READ_BYTES];
    let mut filled = 0;
    loop {
        match stream.read(&mut buffer[filled..])? {
            0 => return Ok(()),
            count => filled += count,
        }
        let mut answers = Vec::new();
        let mut taken = 0;
        let mut log = log.lock();
        let mut appended: Vec<IoSlice<'_>> = Vec::new();
        while let Some(frame) = protocol::frame(&buffer[taken..filled]) {
            let (correlation_id, request) = protocol::decode(frame)?;
            let response = match request {
                Request::Produce(batches) => {
                    for batch in &batches {
                        appended.push(IoSlice::new(batch.records));
                    }
                    Response::Produced(log.append(batches))
                }
                Request::Fetch(fetch) => {
                    log.waiting = Some(WaitingFetch {
                        stream: stream.try_clone()?,
                        correlation_id,
                        fetch,
                    });
                    taken += 4 + frame.len();
                    continue;
                }
                Request::ListOffsets(partitions) => Response::Offsets(log.ends(partitions)),
                Request::Metadata(topics) => Response::Metadata { port, topics },
                Request::ApiVersions { is_known } => Response::ApiVersions { is_known },
            };
            response.encode(correlation_id, &mut answers);
            taken += 4 + frame.len();
        }
        if !appended.is_empty() {
            write_all(&mut log.file, &mut appended)?;
        }
        log.answer_reader()?;
        drop(log);
        stream.write_all(&answers)?;
        buffer.copy_within(taken..filled, 0);
        filled -= taken;
        if filled == buffer.len() {
            buffer.resize(2 * filled, 0);
        }
    }
}

fn write_all(file: &mut File, mut slices: &mut [IoSlice<'_>]) -> io::Result<()> {
    while !slices.is_empty() {
        let written = file.write_vectored(slices)?;
        IoSlice::advance_slices(&mut slices, written);
    }
    Ok(())
}

impl Log {
    /// Stores batches for the reader and returns their base offsets.
    fn append(&mut self, batches: Vec<protocol::Batch<'_>>) -> Vec<(String, i32, i64)> {
        let mut places = Vec::new();
        for batch in batches {
            let topic = self.topics.entry(batch.topic.clone()).or_default();
            let partition = topic.entry(batch.partition).or_default();
            let base = partition.end;
            partition.end += batch.record_count();
            partition.unread.push((base, batch.stamped(base)));
            places.push((batch.topic, batch.partition, base));
        }
        places
    }

    fn ends(&self, partitions: Vec<(String, i32)>) -> Vec<(String, i32, i64)> {
        let end = |(topic, index): (String, i32)| {
            let partition = self.topics.get(&topic).and_then(|topic| topic.get(&index));
            let end = partition.map_or(0, |partition| partition.end);
            (topic, index, end)
        };
        partitions.into_iter().map(end).collect()
    }

    /// Sends all new batches to the waiting fetch request, if there are both.
    fn answer_reader(&mut self) -> io::Result<()> {
        let Some(waiting) = &mut self.waiting else {
            return Ok(());
        };
        let mut found = Vec::new();
        for (topic, index, offset) in &waiting.fetch.partitions {
            let partition = self.topics.get_mut(topic);
            let partition = partition.and_then(|topic| topic.get_mut(index));
            let mut records = Vec::new();
            let mut end = 0;
            if let Some(partition) = partition {
                for (base, batch) in partition.unread.drain(..) {
                    if base >= *offset {
                        records.extend_from_slice(&batch);
                    }
                }
                end = partition.end;
            }
            found.push((topic.clone(), *index, end, records));
        }
        if found.iter().all(|(.., records)| records.is_empty()) {
            return Ok(());
        }
        let mut answer = Vec::new();
        Response::Fetched(found).encode(waiting.correlation_id, &mut answer);
        waiting.stream.write_all(&answer)?;
        self.waiting = None;
        Ok(())
    }
}
