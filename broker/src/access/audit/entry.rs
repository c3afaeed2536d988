//! One line of the audit log, as a JSON object.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use klamm_admin_api::access::{AuditEntry, AuditOmission};
use klamm_metadata::acl::Operation;
use klamm_model::{Principal, Timestamp};

/// What the audit log says, apart from the time and how often it happened.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub(crate) client: Client,
    pub(crate) event: Event,
}

/// The client that has caused an entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Client {
    /// `None` before the login.
    pub(crate) principal: Option<Principal>,
    pub(crate) address: IpAddr,
    /// The name of the listener.
    pub(crate) listener: String,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    /// The client has asked for an operation that it may not perform.
    Denied {
        access: Access,
        /// Whether the operation was refused, and not only reported (`klamm.authorizer.mode`).
        is_enforced: bool,
    },
    /// The client has changed settings, users or ACLs.
    Changed { access: Access, change: String },
    /// The client could not log in.
    LoginRefused { reason: String },
}

/// An operation on a resource, and the authorizer's reason to allow or deny it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Access {
    /// The name of the API, or the request to the admin port.
    pub(crate) api: &'static str,
    pub(crate) operation: Operation,
    pub(crate) resource: String,
    pub(crate) rule: String,
}

impl Entry {
    /// The line for `count` equal entries, of which the first one happened at `time`.
    pub(super) fn line(&self, time: Timestamp, count: u64) -> String {
        let client = &self.client;
        let mut line = AuditEntry {
            time: Some(readable(time)),
            principal: client.principal.as_ref().map(Principal::to_string),
            address: client.address.to_canonical().to_string(),
            listener: client.listener.clone(),
            allowed: Some(matches!(self.event, Event::Changed { .. })),
            count: Some(count),
            ..AuditEntry::default()
        };
        match &self.event {
            Event::Denied {
                access,
                is_enforced,
            } => {
                access.describe(&mut line);
                line.mode = Some(if *is_enforced { "enforce" } else { "report" }.to_owned());
            }
            Event::Changed { access, change } => {
                access.describe(&mut line);
                line.change = Some(change.clone());
            }
            Event::LoginRefused { reason } => {
                line.operation = Some("Login".to_owned());
                line.rule = reason.clone();
            }
        }
        serde_json::to_string(&line).expect("it has no maps")
    }
}

impl Access {
    fn describe(&self, line: &mut AuditEntry) {
        line.api = Some(self.api.to_owned());
        line.operation = Some(format!("{:?}", self.operation));
        line.resource = Some(self.resource.clone());
        line.rule = self.rule.clone();
    }
}

/// The line that stands for entries without one.
pub(super) fn omission(time: Timestamp, omitted: u64) -> String {
    let time = readable(time);
    serde_json::to_string(&AuditOmission { time, omitted }).expect("it has no maps")
}

fn readable(time: Timestamp) -> String {
    let since_1970 = Duration::from_millis(u64::try_from(time.millis()).unwrap_or(0));
    humantime::format_rfc3339_millis(SystemTime::UNIX_EPOCH + since_1970).to_string()
}
