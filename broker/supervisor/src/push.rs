//! Push delivery on this broker: runs one process for all subscriptions, while there are any.
//!
//! The metadata lists the subscriptions. The processes of all brokers share the partitions of each as
//! a consumer group, so a process can end at any time.

pub mod changes;
mod dead_letter_topics;
mod process;
pub mod secrets;
pub mod sharing;
mod topic_ids;
mod worker_configs;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_admin_api::push::PushProgress;
use klamm_control_plane::controller::Controller;
use klamm_data_plane::log_limit::LogLimits;
use klamm_data_plane::peer::wire::ForwardedClient;
use klamm_data_plane::peer::{AdminRequest, Request};
use klamm_data_plane::tasks;
use klamm_metadata::PushPause;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::{sleep, timeout};

pub use self::process::{PushProgram, run_process};
use self::worker_configs::WorkerConfigs;

/// The pause before a process that has ended is started again.
const RESTART_PAUSE: Duration = Duration::from_secs(1);
/// How long changes of the metadata are collected for the next configuration.
const CONFIG_PAUSE: Duration = Duration::from_millis(20);
/// How long a stopping broker waits for running calls, and how long the controller may take.
const WAIT_TIME: Duration = Duration::from_secs(3);
/// How soon secrets are encrypted again after the cluster's secret or the controller has changed.
const SEALING_INTERVAL: Duration = Duration::from_secs(2);

/// The last progress of each subscription on one broker.
pub type Reports = BTreeMap<String, PushProgress>;

/// The supervisor of the process.
pub struct PushSupervisor {
    controller: Rc<Controller>,
    program: PushProgram,
    /// Starts the process, which inherits the low priority of its threads.
    runtime: Handle,
    /// Wakes `supervise`.
    changed: Notify,
    /// Wakes `keep_secrets_sealed`.
    may_have_subscriptions: Notify,
    /// Held while there is a process.
    running: Mutex<()>,
    is_stopping: Cell<bool>,
    reports: RefCell<Reports>,
    problems: LogLimits,
}

impl PushSupervisor {
    /// Starts no process. [`supervise`](Self::supervise) does that.
    pub fn new(controller: Rc<Controller>, program: PushProgram, runtime: Handle) -> Self {
        Self {
            controller,
            program,
            runtime,
            changed: Notify::new(),
            may_have_subscriptions: Notify::new(),
            running: Mutex::default(),
            is_stopping: Cell::new(false),
            reports: RefCell::default(),
            problems: LogLimits::once_per(Duration::from_secs(60)),
        }
    }

    /// Called after each change of the metadata.
    pub fn metadata_changed(&self) {
        self.may_have_subscriptions.notify_one();
        self.changed.notify_one();
    }

    /// The last progress that this broker's process has reported.
    pub fn reports(&self) -> Reports {
        self.reports.borrow().clone()
    }

    /// Lets the process finish its calls, commit, and leave its groups.
    pub fn stop(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            self.is_stopping.set(true);
            self.changed.notify_one();
            timeout(WAIT_TIME, self.running.lock()).await.ok();
        })
    }

    /// Runs the process whenever it is needed. `own_ports` are those of this broker that are not for
    /// Kafka clients.
    pub fn supervise(self: Rc<Self>, own_ports: Vec<u16>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            tasks::spawn(self.clone().keep_secrets_sealed());
            let mut worker_configs = WorkerConfigs::new(self.controller.shard.clone(), own_ports);
            loop {
                let Some(worker_config) = self.current_config(&mut worker_configs) else {
                    self.changed.notified().await;
                    continue;
                };
                let running = self.running.lock().await;
                let ended = self.run_process(worker_config, &mut worker_configs).await;
                drop(running);
                let reports = self.reports.take();
                if let Err(failure) = ended {
                    self.pause_after_failure(reports, &failure).await;
                }
            }
        })
    }

    /// Shows the subscriptions in the last `reports` as failing, until the process may be started again.
    async fn pause_after_failure(&self, mut reports: Reports, failure: &str) {
        let problem = format!("the delivering process has ended, and is started again: {failure}");
        self.warn(None, &problem);
        let failed = PushProgress {
            is_failing: true,
            problem: Some(problem),
            ..PushProgress::default()
        };
        reports
            .values_mut()
            .for_each(|report| *report = failed.clone());
        self.reports.replace(reports);
        sleep(RESTART_PAUSE).await;
        self.reports.take();
    }

    async fn keep_secrets_sealed(self: Rc<Self>) {
        loop {
            if self.controller.shard.image().pushes().next().is_none() {
                self.may_have_subscriptions.notified().await;
                continue;
            }
            changes::reseal_secrets(&self.controller).await;
            sleep(SEALING_INTERVAL).await;
        }
    }

    /// The configuration as JSON; `None` if no process is needed.
    fn current_config(&self, worker_configs: &mut WorkerConfigs) -> Option<String> {
        if self.is_stopping.get() {
            return None;
        }
        worker_configs.current().unwrap_or_else(|problem| {
            self.warn(None, &problem);
            None
        })
    }

    /// Runs one process until it ends. Fails if the process ends without being told to stop.
    async fn run_process(
        &self,
        first: String,
        worker_configs: &mut WorkerConfigs,
    ) -> Result<(), String> {
        let (sender, config_receiver) = watch::channel(first);
        let (report_sender, mut reports) = watch::channel(Reports::new());
        let mut process = pin!(tasks::run_on(
            &self.runtime,
            (self.program)(config_receiver, report_sender)
        ));
        let sending_configs = async {
            loop {
                // Certificates expire although nothing changes.
                timeout(worker_configs::CHECK_INTERVAL, self.changed.notified())
                    .await
                    .ok();
                let Some(worker_config) = self.current_config(worker_configs) else {
                    break;
                };
                sender.send_if_modified(|last| std::mem::replace(last, worker_config) != *last);
                sleep(CONFIG_PAUSE).await;
            }
        };
        let receiving_reports = async {
            while reports.changed().await.is_ok() {
                let latest = reports.borrow_and_update().clone();
                self.handle_reports(latest).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            failure = &mut process => return Err(failure),
            () = sending_configs => {}
            () = receiving_reports => {}
        }
        // This closes the input of the process, which then ends its calls, commits, and exits.
        drop(sender);
        process.await;
        Ok(())
    }

    async fn handle_reports(&self, reports: Reports) {
        self.reports.replace(reports.clone());
        for (name, report) in reports {
            if let Some(problem) = report.problem.filter(|_| report.is_failing) {
                self.warn(Some(&name), &problem);
            }
            let image = self.controller.shard.image();
            if report.is_gone && image.push(&name).is_some_and(|push| push.pause.is_none()) {
                // Logged first, because the pause can end the process, and with it this task.
                tracing::warn!(
                    subscription = name,
                    "push delivery is paused until `klamm push resume`: {}",
                    PushPause::EndpointGone
                );
                // If this fails, the next report causes another attempt.
                timeout(WAIT_TIME, self.pause_gone(&name)).await.ok();
            }
        }
    }

    /// Asks the controller to pause a subscription whose endpoint has answered with 410.
    async fn pause_gone(&self, name: &str) {
        let shard = &self.controller.shard;
        match self.controller.reachable() {
            Some(controller) if controller != shard.node_id => {
                let request = Request::Admin(Box::new(AdminRequest {
                    client: ForwardedClient::broker(),
                    method: "POST".to_owned(),
                    target: format!("/push/{name}/pause"),
                    body: Default::default(),
                }));
                shard.peers.ask(controller, &request, WAIT_TIME).await.ok();
            }
            _ => drop(
                changes::set_pause(&self.controller, name, Some(PushPause::EndpointGone)).await,
            ),
        }
    }

    fn warn(&self, subscription: Option<&str>, problem: &str) {
        if self
            .problems
            .count(
                subscription.unwrap_or_default(),
                self.controller.shard.clock.now(),
            )
            .is_some()
        {
            tracing::warn!(subscription, problem, "push delivery is failing");
        }
    }
}
