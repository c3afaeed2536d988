//! The process that delivers records to web services and Lambda functions for a broker
//! (`docs/development/design/push.md`). It is an ordinary Kafka client, on librdkafka.
//!
//! Start with [`run`], then `subscription`. The broker writes each [`Order`] as a line to standard input,
//! and closes it to stop the process. The process writes the progress of all subscriptions as a line
//! to standard output. Its decisions are in the crate `klamm-delivery`.
#![forbid(unsafe_code)]

mod subscription;

mod consumer;
mod dead_letters;
mod endpoint;

mod clock;
mod record;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use klamm_admin_api::push::PushProgress;
use klamm_delivery::{Order, Subscription};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, oneshot};
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tokio::time::timeout;

use crate::endpoint::Clients;

/// How often progress is reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// How long running calls and the last commits may take when the process is told to stop.
const STOP_TIME: Duration = Duration::from_secs(5);

/// The latest progress of each subscription.
#[derive(Default)]
struct Reports {
    by_name: RefCell<BTreeMap<String, PushProgress>>,
    /// Something has changed that the broker should know at once.
    urgent: Notify,
}

/// The task of a subscription.
struct Worker {
    /// With the sender that stops the task when it is dropped; `None` once it is stopping.
    running: Option<(Subscription, oneshot::Sender<()>)>,
    task: JoinHandle<()>,
}

/// Carries out the orders on standard input until it ends.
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
    let result = tasks.block_on(&runtime, obey());
    // Threads that wait for brokers or for input must not keep the process.
    std::mem::forget(tasks);
    runtime.shutdown_background();
    result
}

async fn obey() -> io::Result<()> {
    let mut orders = BufReader::new(tokio::io::stdin()).lines();
    // Ctrl-C and systemd signal all processes of the broker.
    let (mut terminate, mut interrupt) = (
        signal(SignalKind::terminate())?,
        signal(SignalKind::interrupt())?,
    );
    let (clients, reports) = (Rc::new(Clients::default()), Rc::new(Reports::default()));
    spawn_local(report(reports.clone()));
    let mut workers = BTreeMap::new();
    loop {
        let line = tokio::select! {
            line = orders.next_line() => line?,
            _ = terminate.recv() => None,
            _ = interrupt.recv() => None,
        };
        let Some(line) = line else { break };
        let order: Order = serde_json::from_str(&line)?;
        clients.follow(&order);
        reconcile(&mut workers, order, &clients, &reports);
    }
    let tasks: Vec<_> = workers.into_values().map(|worker| worker.task).collect();
    timeout(STOP_TIME, futures_util::future::join_all(tasks))
        .await
        .ok();
    Ok(())
}

fn reconcile(
    workers: &mut BTreeMap<String, Worker>,
    order: Order,
    clients: &Rc<Clients>,
    reports: &Rc<Reports>,
) {
    workers.retain(|name, worker| {
        worker
            .running
            .take_if(|(running, _)| order.subscriptions.get(name) != Some(running));
        !worker.task.is_finished()
    });
    for (name, subscription) in order.subscriptions {
        if workers
            .get(&name)
            .is_some_and(|worker| worker.running.is_some())
        {
            continue;
        }
        let earlier = workers.remove(&name).map(|worker| worker.task);
        let (stop, stopped) = oneshot::channel();
        let context = subscription::Context {
            name: name.clone(),
            cluster: order.cluster.clone(),
            address: order.address.clone(),
            subscription: subscription.clone(),
            clients: clients.clone(),
            reports: reports.clone(),
        };
        let task = spawn_local(async move {
            if let Some(earlier) = earlier {
                earlier.await.ok();
            }
            // A bug would otherwise leave the subscription without deliveries, and nobody would know.
            if spawn_local(subscription::run(context, stopped))
                .await
                .is_err()
            {
                std::process::exit(1);
            }
        });
        workers.insert(
            name,
            Worker {
                running: Some((subscription, stop)),
                task,
            },
        );
    }
}

async fn report(reports: Rc<Reports>) -> io::Result<()> {
    let mut output = tokio::io::stdout();
    loop {
        timeout(REPORT_INTERVAL, reports.urgent.notified())
            .await
            .ok();
        let mut line = serde_json::to_vec(&*reports.by_name.borrow())?;
        line.push(b'\n');
        output.write_all(&line).await?;
        output.flush().await?;
    }
}
