//! The process that delivers records to web services and Lambda functions for a broker
//! (`docs/development/design/push.md`). It is an ordinary Kafka client, on librdkafka.
//!
//! Start with [`run`], then `subscription`. The broker writes each [`WorkerConfig`] as a line to standard input,
//! and closes it to stop the process. The process writes the progress of all subscriptions as a line
//! to standard output. Its decisions are in the crate `klamm-push`.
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
use klamm_push::{Subscription, WorkerConfig};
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
    /// Notified after a change that the broker should know at once.
    urgent: Notify,
}

/// The task of a subscription.
struct SubscriptionTask {
    /// `None` once the task is stopping.
    running: Option<RunningSubscription>,
    task: JoinHandle<()>,
}

struct RunningSubscription {
    subscription: Subscription,
    /// Stops the task when it is dropped.
    _stop: oneshot::Sender<()>,
}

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
    let clients = Rc::new(Clients::default());
    let reports = Rc::new(Reports::default());
    spawn_local(report(reports.clone()));
    let mut subscriptions = BTreeMap::new();
    loop {
        let line = tokio::select! {
            line = input.next_line() => line?,
            _ = terminate.recv() => None,
            _ = interrupt.recv() => None,
        };
        let Some(line) = line else { break };
        let config: WorkerConfig = serde_json::from_str(&line)?;
        clients.configure(&config);
        reconcile(&mut subscriptions, config, &clients, &reports);
    }
    // This drops each `RunningSubscription`, which stops its task.
    let tasks: Vec<_> = subscriptions
        .into_values()
        .map(|subscription| subscription.task)
        .collect();
    timeout(STOP_TIME, futures_util::future::join_all(tasks))
        .await
        .ok();
    Ok(())
}

/// Stops the subscriptions that were removed or changed, and starts those that are new or changed.
fn reconcile(
    subscriptions: &mut BTreeMap<String, SubscriptionTask>,
    config: WorkerConfig,
    clients: &Rc<Clients>,
    reports: &Rc<Reports>,
) {
    subscriptions.retain(|name, subscription| {
        subscription
            .running
            .take_if(|running| config.subscriptions.get(name) != Some(&running.subscription));
        !subscription.task.is_finished()
    });
    for (name, subscription) in config.subscriptions {
        if subscriptions
            .get(&name)
            .is_some_and(|subscription| subscription.running.is_some())
        {
            continue;
        }
        let predecessor = subscriptions
            .remove(&name)
            .map(|subscription| subscription.task);
        let (stop, stopped) = oneshot::channel();
        let context = subscription::Context {
            name: name.clone(),
            cluster: config.cluster.clone(),
            address: config.address.clone(),
            subscription: subscription.clone(),
            clients: clients.clone(),
            reports: reports.clone(),
        };
        let task = spawn_local(async move {
            // The old task first ends its calls, commits, and removes its report, which has the same name.
            if let Some(predecessor) = predecessor {
                predecessor.await.ok();
            }
            // A bug would otherwise leave the subscription without deliveries, and nobody would know.
            if spawn_local(subscription::run(context, stopped))
                .await
                .is_err()
            {
                std::process::exit(1);
            }
        });
        subscriptions.insert(
            name,
            SubscriptionTask {
                running: Some(RunningSubscription {
                    subscription,
                    _stop: stop,
                }),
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
