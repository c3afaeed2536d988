//! Our own small clients: an idempotent producer, a consumer without a group, and a reader of whole
//! partitions. They send one request at a time and hide nothing: each unexpected response becomes
//! an error in the history.

mod consumer;
mod drain;
mod producer;
mod route;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(crate) use consumer::fetch;
pub(crate) use drain::drain;
pub(crate) use producer::{send_bytes, send_one};

use crate::cluster::bed::Bed;
use crate::cluster::history::event::{Entry, Event, Partition};

/// How long a client waits for a response before it looks for another broker. Only this timeout
/// detects a host that has vanished.
const ANSWER_LIMIT: Duration = Duration::from_millis(1500);
/// Longest time that a client waits for anything.
const PATIENCE: Duration = Duration::from_secs(60);

/// Parameters of a client.
#[derive(Clone)]
pub(crate) struct Task {
    pub(crate) bootstrap: Vec<SocketAddr>,
    pub(crate) partition: Partition,
    /// Set to stop the client.
    pub(crate) stop: Arc<AtomicBool>,
}

impl Task {
    /// Parameters of a client that ends by itself.
    pub(crate) fn of(bed: &Bed, partition: Partition) -> Self {
        Self {
            bootstrap: bed.bootstrap(),
            partition,
            stop: Arc::new(AtomicBool::new(false)),
        }
    }

    fn is_over(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

/// Running clients.
pub(crate) struct OwnClients {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<Vec<Entry>>>,
}

impl OwnClients {
    /// Starts a producer and a consumer for each partition. Producers are numbered from `first` on.
    pub(crate) fn start(bed: &Bed, topic: &str, partitions: i32, first: u32) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let mut threads = Vec::new();
        for (producer, index) in (first..).zip(0..partitions) {
            let task = Task {
                bootstrap: bed.bootstrap(),
                partition: Partition::new(topic, index),
                stop: stop.clone(),
            };
            let other = task.clone();
            threads.push(std::thread::spawn(move || producer::run(&task, producer)));
            threads.push(std::thread::spawn(move || consumer::run(&other)));
        }
        Self { stop, threads }
    }

    /// Stops the clients and returns the operations of each.
    pub(crate) fn stop(self) -> Vec<Vec<Entry>> {
        self.stop.store(true, Ordering::Relaxed);
        let threads = self.threads.into_iter();
        threads
            .map(|thread| thread.join().expect("the client does not panic"))
            .collect()
    }
}

/// The operation log of a client.
struct Log {
    entries: Vec<Entry>,
}

impl Log {
    fn new() -> Self {
        let entries = Vec::new();
        Self { entries }
    }

    fn add(&mut self, event: Event) {
        let at_us = now_us();
        self.entries.push(Entry { at_us, event });
    }
}

/// The time in microseconds since 1970, which is comparable between all clients of the machine.
pub(crate) fn now_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let micros = since.expect("it is after 1970").as_micros();
    u64::try_from(micros).expect("it is before the year 586,000")
}
