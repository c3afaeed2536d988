//! The audit log (`klamm.audit.log`): operations and logins that were refused, and changes of
//! settings, users and ACLs.
//!
//! Entries are collected for a second, in which equal ones are counted, and then written by a
//! background thread. While a slow disk delays that, the next entries are collected, as many as in
//! one second.

mod entry;
mod pending;

use std::cell::RefCell;
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::clock::Clock;
use klamm_data_plane::counters::Counters;
use klamm_data_plane::counters::ingest::Protocol;
use klamm_data_plane::log_limit::LogLimit;
use klamm_data_plane::shard::Shard;
use klamm_metadata::acl::{Operation, Resource, Rule};
use klamm_protocol::ApiKey;
use klamm_settings::OWN_PORTS;
use tokio::sync::{Mutex, Notify};

use self::entry::{Access, Client, Entry, Event};
use self::pending::PendingEntries;
use super::Rights;

/// How long entries are collected.
const INTERVAL: Duration = Duration::from_secs(1);
/// The logger of the lines if they have no file.
const LOGGER: &str = "klamm_audit";
/// Longer names of resources are cut: a client may ask for a name as long as a request.
const NAME_CHARS_MAX: usize = 255;
/// Longer descriptions of changes are cut.
const CHANGE_CHARS_MAX: usize = 4_096;

/// The writer of the audit log.
pub(crate) struct AuditLog {
    clock: Clock,
    counters: Arc<Counters>,
    /// The names of the listeners, and last that of the admin port.
    listeners: Vec<String>,
    pending: RefCell<PendingEntries>,
    added: Notify,
    /// Held while lines are written, so that they keep their order.
    writing: Mutex<()>,
    /// Limits the log lines about a file that cannot be written.
    failures: LogLimit,
}

/// Adds entries about one request.
#[derive(Clone)]
pub(crate) struct Auditor {
    pub(crate) log: Rc<AuditLog>,
    pub(crate) request: AuditedRequest,
    /// Index of the listener.
    pub(crate) listener: usize,
}

/// The request of a client.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AuditedRequest {
    Api(ApiKey),
    /// A request to the admin port, such as `POST /recovery`.
    Admin(&'static str),
    /// Records of a device.
    Ingest(Protocol),
    /// A request to the schema registry, such as `DELETE /subjects/{subject}`.
    Registry(&'static str),
}

impl AuditedRequest {
    fn name(self) -> &'static str {
        match self {
            Self::Api(api) => api.name(),
            Self::Admin(request) | Self::Registry(request) => request,
            Self::Ingest(protocol) => protocol.label(),
        }
    }
}

impl AuditLog {
    pub(crate) fn new(shard: &Shard) -> Self {
        let indexes = 0..=shard.internal_listener();
        let names = indexes.map(|index| shard.advertised(index).name.clone());
        let names = names.chain(OWN_PORTS.map(str::to_owned));
        Self::of_listeners(names.collect(), shard.clock, shard.counters().clone())
    }

    fn of_listeners(listeners: Vec<String>, clock: Clock, counters: Arc<Counters>) -> Self {
        Self {
            clock,
            counters,
            listeners,
            pending: RefCell::default(),
            added: Notify::new(),
            writing: Mutex::default(),
            failures: LogLimit::once_per(Duration::from_secs(60)),
        }
    }

    /// The index that stands for one of [`OWN_PORTS`].
    pub(crate) fn own_port(&self, name: &str) -> usize {
        let index = self.listeners.iter().rposition(|other| other == name);
        index.expect("the list ends with these ports")
    }

    /// Adds that a client could not log in on the listener with this index.
    pub(crate) fn add_refused_login(&self, address: IpAddr, listener: usize, reason: &str) {
        let client = Client {
            principal: None,
            address,
            listener: self.listeners[listener].clone(),
        };
        let reason = reason.to_owned();
        self.add(client, Event::LoginRefused { reason });
    }

    fn add(&self, client: Client, event: Event) {
        let entry = Entry { client, event };
        if !self.pending.borrow_mut().add(self.clock.wall(), entry) {
            self.counters.audit_omissions.add(1);
        }
        self.added.notify_one();
    }

    /// Writes the entries, until the broker stops.
    pub(crate) async fn run(self: Rc<Self>, shard: Rc<Shard>) {
        loop {
            self.added.notified().await;
            tokio::time::sleep(INTERVAL).await;
            self.flush(&shard).await;
        }
    }

    /// Writes the entries that were added so far. If the file cannot be written, they go to the log
    /// of the process.
    pub(crate) async fn flush(&self, shard: &Shard) {
        let _turn = self.writing.lock().await;
        let mut lines = self.pending.borrow_mut().take(self.clock.wall());
        if lines.is_empty() {
            return;
        }
        if let Some(path) = shard.config().diagnostics.audit_log.clone() {
            let write = move || append(&path, &lines).map_err(|error| (error, lines));
            match shard.background.run(write).await {
                Ok(()) => return,
                Err((error, unwritten)) => {
                    if let Some(times) = self.failures.count(self.clock.now()) {
                        tracing::error!(%error, times, "the file in klamm.audit.log cannot be written; its lines are in this log");
                    }
                    lines = unwritten;
                }
            }
        }
        let log = move || {
            for line in lines {
                tracing::info!(target: LOGGER, "{line}");
            }
        };
        shard.background.run(log).await;
    }
}

/// Appends lines to the file. It is opened each time, because other programs may have moved it away.
#[expect(
    clippy::disallowed_methods,
    reason = "the audit log may be on any disk, and is not data"
)]
fn append(path: &Path, lines: &[String]) -> io::Result<()> {
    let mut file = std::fs::OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o640)
        .open(path)?;
    file.write_all((lines.join("\n") + "\n").as_bytes())
}

impl Rights {
    /// Reports an operation that is not allowed.
    pub(super) fn report(&self, operation: Operation, resource: Resource<'_>, rule: Rule<'_>) {
        let counters = &self.auditor.log.counters;
        match self.auditor.request {
            AuditedRequest::Api(api) => counters.denied(api),
            AuditedRequest::Admin(_) => counters.denied_by_admin_port.add(1),
            AuditedRequest::Ingest(_) => counters.denied_to_devices.add(1),
            AuditedRequest::Registry(_) => counters.registry.denied.add(1),
        }
        let access = self.access(operation, resource, rule.to_string());
        let restrictions = self.restrictions.as_ref();
        let is_enforced = restrictions.is_some_and(|restrictions| restrictions.config.enforces);
        self.audit(Event::Denied {
            access,
            is_enforced,
        });
    }

    /// Reports a change of settings, users or ACLs. The operation is the one that the client needs
    /// permission for.
    pub(crate) fn report_change(
        &self,
        operation: Operation,
        resource: Resource<'_>,
        change: String,
    ) {
        let rule = match &self.restrictions {
            Some(restrictions) => {
                let authorizer = restrictions.authorizer();
                let principal = self.principal();
                let address = self.address();
                let verdict = authorizer.decide(principal, address, operation, resource);
                verdict.rule.to_string()
            }
            None => "no authorizer".to_owned(),
        };
        let access = self.access(operation, resource, rule);
        let change = change.chars().take(CHANGE_CHARS_MAX).collect();
        self.audit(Event::Changed { access, change });
    }

    fn access(&self, operation: Operation, resource: Resource<'_>, rule: String) -> Access {
        let name: String = resource.name.chars().take(NAME_CHARS_MAX).collect();
        let shown = Resource {
            name: &name,
            ..resource
        };
        Access {
            api: self.auditor.request.name(),
            operation,
            resource: shown.to_string(),
            rule,
        }
    }

    fn audit(&self, event: Event) {
        let Auditor { log, listener, .. } = &self.auditor;
        let client = Client {
            principal: Some(self.principal().clone()),
            address: self.address(),
            listener: log.listeners[*listener].clone(),
        };
        log.add(client, event);
    }
}

#[cfg(test)]
impl Auditor {
    /// An auditor whose entries nobody writes.
    pub(super) fn sample() -> Self {
        let listeners = vec!["PLAINTEXT".to_owned()];
        let log = AuditLog::of_listeners(listeners, Clock::start(), Arc::default());
        Self {
            log: Rc::new(log),
            request: AuditedRequest::Api(ApiKey::Metadata),
            listener: 0,
        }
    }
}
