//! Whether this broker no longer belongs to the cluster, according to the metadata or other
//! brokers.

use std::cell::RefCell;

use klamm_model::BrokerId;
use tokio::sync::Notify;

use super::wire::Address;

/// Why this broker does not belong to the cluster, once that is known.
#[derive(Debug, Default)]
pub(super) struct Exclusion {
    reason: RefCell<Option<String>>,
    /// Notified when the reason becomes known.
    noted: Notify,
}

/// The reason for a broker that was removed from the cluster.
pub(super) fn removed(broker: BrokerId) -> String {
    format!(
        "broker {} has been removed from the cluster: start it with an empty data directory to join again",
        broker.0
    )
}

/// The reason for a second process with the same data as a running broker.
pub fn already_running(broker: BrokerId, address: &Address) -> String {
    format!(
        "broker {} is already running at {address}, with the same data: to add another broker, start it with an empty data directory",
        broker.0
    )
}

impl Exclusion {
    /// Notes a reason. The first one is kept.
    pub(super) fn note(&self, reason: &str) {
        let mut known = self.reason.borrow_mut();
        known.get_or_insert_with(|| reason.to_owned());
        drop(known);
        self.noted.notify_waiters();
    }

    pub(super) fn is_noted(&self) -> bool {
        self.reason.borrow().is_some()
    }

    /// Waits until there is a reason, and returns it.
    pub(super) async fn noted(&self) -> String {
        loop {
            let noted = self.noted.notified();
            if let Some(reason) = self.reason.borrow().clone() {
                return reason;
            }
            noted.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn waiters_get_the_first_reason() {
        let unregistered = Exclusion::default();
        let (heard, ()) = tokio::join!(unregistered.noted(), async {
            unregistered.note("first");
            unregistered.note("second");
        });
        assert_eq!(heard, "first");
        assert_eq!(unregistered.noted().await, "first");
    }
}
