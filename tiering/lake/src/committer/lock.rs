//! A lock of the committer that other brokers can borrow. It is granted in the order of the requests.
//!
//! The lock only prevents wasted work. A holder may lose it without knowing, when its lease ends or the committer
//! changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use klamm_tiering::tasks;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::sync::{OwnedMutexGuard, mpsc, oneshot};
use tokio::time::timeout;

use super::{Committer, Query};
use crate::files::Host;
use crate::folder::Side;

/// How long a broker that has died keeps a lock.
const LEASE: Duration = Duration::from_secs(10);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);

/// The locks of a topic. A holder of both takes `Rewrites` first.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum LockName {
    /// Held from reading files until they are replaced.
    Rewrites,
    /// Held during a commit.
    Commits(Side),
}

pub(crate) struct SharedLock {
    name: LockName,
    committer: Committer,
    local: Arc<tokio::sync::Mutex<()>>,
    /// The holder on another broker, if there is one. A message renews its lease, and dropping the sender ends it.
    leases: Arc<Mutex<BTreeMap<u64, mpsc::Sender<()>>>>,
}

/// Holds a lock until it is dropped.
pub struct LockGuard {
    _local: OwnedMutexGuard<()>,
    _release: oneshot::Sender<()>,
}

impl SharedLock {
    pub(crate) fn new(name: LockName, committer: Committer) -> Self {
        Self {
            name,
            committer,
            local: Arc::default(),
            leases: Arc::default(),
        }
    }

    /// Takes the lock on this broker, without asking the committer.
    pub(crate) async fn lock_locally(&self) -> OwnedMutexGuard<()> {
        self.local.clone().lock_owned().await
    }

    /// Takes the lock on this broker and at the committer. If the committer changes, the next renewal asks the new one.
    pub(crate) async fn lock(&self, host: &dyn Host) -> LockGuard {
        let local = self.lock_locally().await;
        let committer = self.committer.clone();
        let lock = self.name;
        let holder = host.random() as u64;
        let (grant, granted) = oneshot::channel();
        let (release, mut released) = oneshot::channel();
        // A task of its own gives the lock back even if the caller is cancelled while it waits.
        tasks::spawn(
            &Handle::current(),
            Box::pin(async move {
                let hold = Query::Hold { lock, holder };
                committer.ask(&hold).await;
                #[expect(
                    clippy::unused_result_ok,
                    reason = "the caller may have stopped waiting"
                )]
                grant.send(()).ok();
                while timeout(RENEWAL_INTERVAL, &mut released).await.is_err() {
                    committer.ask(&hold).await;
                }
                committer.ask(&Query::Release { lock, holder }).await;
            }),
        );
        #[expect(
            clippy::unused_result_ok,
            reason = "the task ends early only with its runtime"
        )]
        granted.await.ok();
        LockGuard {
            _local: local,
            _release: release,
        }
    }

    /// Takes the lock for a holder on another broker, or renews its lease.
    pub(super) async fn grant_lease(&self, holder: u64) {
        if let Some(renew) = self.leases.lock().get(&holder) {
            #[expect(clippy::unused_result_ok, reason = "one queued renewal is enough")]
            renew.try_send(()).ok();
            return;
        }
        let guard = self.lock_locally().await;
        let (renew, mut renewals) = mpsc::channel(1);
        self.leases.lock().insert(holder, renew);
        let leases = self.leases.clone();
        tasks::spawn(
            &Handle::current(),
            Box::pin(async move {
                while timeout(LEASE, renewals.recv()).await == Ok(Some(())) {}
                leases.lock().remove(&holder);
                drop(guard);
            }),
        );
    }

    pub(super) fn end_lease(&self, holder: u64) {
        self.leases.lock().remove(&holder);
    }
}

#[tokio::test(start_paused = true)]
async fn a_holder_keeps_the_lock_until_it_stops_renewing() {
    let lock = SharedLock::new(LockName::Rewrites, Committer(None));
    for _ in 0..3 {
        lock.grant_lease(7).await;
        assert!(timeout(LEASE * 2 / 3, lock.lock_locally()).await.is_err());
    }
    assert!(timeout(LEASE, lock.lock_locally()).await.is_ok());
}
