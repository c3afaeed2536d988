//! The real process: its [`Host`] has librdkafka, an HTTP client and the system's clock.
//!
//! The broker writes each [`WorkerConfig`] as a line to standard input, and closes it to stop the process. The process
//! writes the progress of all subscriptions as a line to standard output.

mod consumer;
mod http;
mod producer;

mod clock;

use std::io;
use std::rc::Rc;
use std::sync::Arc;

use klamm_model::Timestamp;
use klamm_push::{Subscription, WorkerConfig};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{LocalSet, spawn_local};

use self::http::{Clients, HttpTransport};
use self::producer::KafkaProducer;
use crate::host::{Host, Producer, StartedConsumer, Transport};
use crate::member::Member;
use crate::worker::{Reports, Worker};

/// Runs the subscriptions that the broker lists on standard input, until the input ends.
pub fn run() -> io::Result<()> {
    // Each call has a connection.
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: maximum,
            maximum,
        },
    )
    .ok();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let tasks = LocalSet::new();
    let result = tasks.block_on(&runtime, follow_configs());
    // Threads that wait for brokers or for input must not keep the process.
    std::mem::forget(tasks);
    runtime.shutdown_background();
    result
}

async fn follow_configs() -> io::Result<()> {
    let mut input = BufReader::new(tokio::io::stdin()).lines();
    // Ctrl-C and systemd signal all processes of the broker.
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let reports = Rc::new(Reports::default());
    spawn_local(report(reports.clone()));
    let mut worker = Worker::new(Rc::new(SystemHost::default()), reports);
    loop {
        let line = tokio::select! {
            line = input.next_line() => line?,
            _ = terminate.recv() => None,
            _ = interrupt.recv() => None,
        };
        let Some(line) = line else { break };
        worker.configure(&serde_json::from_str(&line)?);
    }
    worker.stop().await;
    Ok(())
}

async fn report(reports: Rc<Reports>) -> io::Result<()> {
    let mut output = tokio::io::stdout();
    loop {
        let mut line = serde_json::to_vec(&reports.next().await)?;
        line.push(b'\n');
        output.write_all(&line).await?;
        output.flush().await?;
    }
}

#[derive(Default)]
struct SystemHost {
    clients: Clients,
}

impl Host for SystemHost {
    fn wall(&self) -> Timestamp {
        clock::wall()
    }

    fn configure(&self, config: &WorkerConfig) {
        self.clients.configure(config);
    }

    fn start_consumer(
        &self,
        member: Arc<Member>,
        subscription: &Subscription,
    ) -> Result<StartedConsumer, String> {
        consumer::start(member, subscription)
    }

    fn start_producer(&self, subscription: &Subscription) -> Result<Box<dyn Producer>, String> {
        Ok(Box::new(KafkaProducer::new(&subscription.properties)?))
    }

    fn transport(&self, subscription: &Subscription) -> Result<Box<dyn Transport>, String> {
        Ok(Box::new(HttpTransport::new(&self.clients, subscription)?))
    }

    fn abort(&self) {
        std::process::exit(1);
    }
}
