//! Starts and stops the tasks of the subscriptions, and collects their progress.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use klamm_admin_api::push::PushProgress;
use klamm_push::{Subscription, WorkerConfig};
use tokio::sync::{Notify, oneshot};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::timeout;

use crate::host::Host;
use crate::subscription;

/// How often progress is reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// How long running calls and the last commits may take when the process is told to stop.
const STOP_TIME: Duration = Duration::from_secs(5);

/// Runs the subscriptions of one broker, as tasks of the current `LocalSet`.
pub struct Worker {
    host: Rc<dyn Host>,
    reports: Rc<Reports>,
    subscriptions: BTreeMap<String, SubscriptionTask>,
}

/// The latest progress of each subscription.
#[derive(Default)]
pub struct Reports {
    pub(crate) by_name: RefCell<BTreeMap<String, PushProgress>>,
    /// Notified after a change that the broker should know at once.
    pub(crate) urgent: Notify,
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

impl Worker {
    /// A worker without subscriptions, which keeps their progress in `reports`.
    pub fn new(host: Rc<dyn Host>, reports: Rc<Reports>) -> Self {
        Self {
            host,
            reports,
            subscriptions: BTreeMap::new(),
        }
    }

    /// Stops the subscriptions that were removed or changed, and starts those that are new or changed.
    pub fn configure(&mut self, config: &WorkerConfig) {
        self.host.configure(config);
        self.subscriptions.retain(|name, subscription| {
            subscription
                .running
                .take_if(|running| config.subscriptions.get(name) != Some(&running.subscription));
            !subscription.task.is_finished()
        });
        for (name, subscription) in &config.subscriptions {
            let existing = self.subscriptions.get(name);
            if existing.is_none_or(|existing| existing.running.is_none()) {
                self.start(subscription::Context {
                    name: name.clone(),
                    cluster: config.cluster.clone(),
                    address: config.address.clone(),
                    subscription: subscription.clone(),
                    host: self.host.clone(),
                    reports: self.reports.clone(),
                });
            }
        }
    }

    fn start(&mut self, context: subscription::Context) {
        let name = context.name.clone();
        let predecessor = self.subscriptions.remove(&name);
        let (stop, stopped) = oneshot::channel();
        let running = Some(RunningSubscription {
            subscription: context.subscription.clone(),
            _stop: stop,
        });
        let host = self.host.clone();
        let task = spawn_local(async move {
            // The old task first ends its calls, commits, and removes its report, which has the same name.
            if let Some(predecessor) = predecessor {
                predecessor.task.await.ok();
            }
            // A bug would otherwise leave the subscription without deliveries, and nobody would know.
            if spawn_local(subscription::run(context, stopped))
                .await
                .is_err()
            {
                host.abort();
            }
        });
        self.subscriptions
            .insert(name, SubscriptionTask { running, task });
    }

    /// Lets the subscriptions end their calls, commit, and leave their groups.
    pub async fn stop(self) {
        // This drops each `RunningSubscription`, which stops its task.
        let tasks: Vec<_> = self
            .subscriptions
            .into_values()
            .map(|subscription| subscription.task)
            .collect();
        timeout(STOP_TIME, join_all(tasks)).await.ok();
    }
}

impl Reports {
    /// Waits until the next report is due, and returns the progress of each subscription.
    pub async fn next(&self) -> BTreeMap<String, PushProgress> {
        timeout(REPORT_INTERVAL, self.urgent.notified()).await.ok();
        self.by_name.borrow().clone()
    }
}
