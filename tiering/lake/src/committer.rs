//! The committer: the one broker that puts the changes of a topic's tables in order.
//!
//! The committer is the leader of partition 0. Other brokers send it their appends, and borrow its locks for all
//! other changes. The locks are granted in order, so a slow store delays every change but starves none.
//!
//! Correctness does not depend on the committer. If none answers, or two brokers both act as the committer, their
//! commits compete for the catalogue's compare-and-swap, which is only slower.

mod lock;
mod round;
pub(crate) mod wire;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use klamm_model::PartitionIndex;
use serde::{Deserialize, Serialize};

pub use self::lock::LockGuard;
pub(crate) use self::lock::{LockName, SharedLock};
pub(crate) use self::round::Round;
use crate::error::LakeError;
use crate::folder::Side;
use crate::lake::Lake;
use crate::table::Append;

/// The answer of the committer; `None` if this broker is the committer, or if no committer answers.
pub type CommitterAnswer<'a> = Pin<Box<dyn Future<Output = Option<Bytes>> + Send + 'a>>;

/// The connection to a topic's committer.
pub trait CommitterLink: Send + Sync {
    /// Passes a query to [`Lake::answer`] on the committer.
    fn ask(&self, query: Bytes) -> CommitterAnswer<'_>;
}

/// A handle for sending queries to the committer.
#[derive(Clone)]
pub(crate) struct Committer(pub(crate) Option<Arc<dyn CommitterLink>>);

/// A request for the committer. It is sent as JSON, so the names are part of the protocol between brokers.
#[derive(Serialize, Deserialize)]
pub(crate) enum Query {
    /// An append for this partition will follow.
    Expect {
        side: Side,
        partition: i32,
        #[serde(rename = "patience")]
        wait_max: Duration,
    },
    Append {
        side: Side,
        append: Append,
    },
    /// Requests a lock, and is answered when it is granted. If the holder has the lock already, renews its lease.
    Hold {
        lock: LockName,
        holder: u64,
    },
    Release {
        lock: LockName,
        holder: u64,
    },
}

/// The answer to a query: the result of [`Query::Append`], and `Ok(true)` for all others. An error is only shown,
/// so it is sent as text.
type Outcome = Result<bool, String>;

impl Committer {
    /// `None` if this broker has to act by itself.
    pub(crate) async fn ask(&self, query: &Query) -> Option<Result<bool, LakeError>> {
        let answer = self.0.as_ref()?.ask(wire::encode(query)).await?;
        let outcome: Outcome = serde_json::from_slice(&answer).ok()?;
        Some(outcome.map_err(LakeError::AtCommitter))
    }
}

impl Lake {
    /// Carries out another broker's query, as the committer. `None` if this version of Klamm does not know it.
    pub async fn answer(&self, query: &[u8]) -> Option<Bytes> {
        let mut outcome: Outcome = Ok(true);
        match serde_json::from_slice(query).ok()? {
            Query::Expect {
                side,
                partition,
                wait_max,
            } => self
                .table(side)
                .round
                .expect(PartitionIndex(partition), wait_max),
            Query::Append { side, append } => {
                outcome = self
                    .table(side)
                    .append_locally(append)
                    .await
                    .map_err(|error| error.to_string())
            }
            Query::Hold { lock, holder } => self.lock(lock).grant_lease(holder).await,
            Query::Release { lock, holder } => self.lock(lock).end_lease(holder),
        }
        Some(wire::encode(&outcome))
    }

    /// Takes the lock that merges, redrives, rebuilds and erasures hold while they replace files. New rows can
    /// still be added.
    pub async fn lock_rewrites(&self) -> LockGuard {
        self.rewrites.lock(&*self.rows.files.host).await
    }

    fn lock(&self, name: LockName) -> &SharedLock {
        match name {
            LockName::Commits(side) => &self.table(side).commits,
            LockName::Rewrites => &self.rewrites,
        }
    }
}
