//! Makes clients wait while a new cluster needs a decision about the archive of a lost one.
//!
//! The archive may hold the topics of a cluster that has lost its disks. Until an operator decides
//! whether to recover them, clients get errors that they retry. Otherwise, producers would create
//! the same topics again.
//!
//! A broker whose disks are older than its archive waits for a decision, too.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use klamm_metadata::MetadataImage;
use klamm_model::ProducerId;

use super::Shard;
use crate::health::Phase;
use crate::partition::Partition;

/// The error text for clients that try to create or change topics in the meantime.
pub const ADVICE: &str = "the cluster is new, and klamm.archive.url may hold the topics of a lost one: \
    `klamm recover` restores them, `klamm recover --start-fresh` starts without them";

/// What is known about a lost cluster.
#[derive(Default)]
pub struct LostCluster {
    obstacle: RefCell<Option<Obstacle>>,
    is_recovering: Cell<bool>,
    /// Replicas that are closed until an operator decides, because their archive is newer.
    pub withheld: RefCell<Vec<Rc<Partition>>>,
}

/// Why clients have to wait.
#[derive(Clone, Debug)]
pub enum Obstacle {
    /// The archive holds topics that can be recovered.
    Found(ForeignArchive),
    /// The archive cannot be read, for this reason.
    Unknown(String),
    /// The archive is this cluster's, but was written after the disks were copied. It has later records
    /// of this many partitions.
    NewerArchive(usize),
}

/// The archive of another cluster, or one whose recovery was interrupted.
#[derive(Clone, Debug)]
pub struct ForeignArchive {
    /// The ID of the cluster that wrote the archive.
    pub cluster_id: String,
    /// When the list of topics was written, in ms since 1970; 0 if unknown.
    pub written: i64,
    /// How many topics the cluster had according to that list.
    pub topics: usize,
    /// How many deleted topics the archive still holds.
    pub deleted_topics: usize,
}

impl Obstacle {
    /// What an operator can do.
    pub fn advice(&self) -> &'static str {
        match self {
            Self::Found(_) => {
                "`klamm recover` restores the topics, `klamm recover --start-fresh` starts without them"
            }
            Self::Unknown(_) => "`klamm recover --start-fresh` starts without the archive",
            Self::NewerArchive(_) => {
                "`klamm recover` continues from the archive, `klamm recover --keep-disks --accept-loss` gives up \
                 what only the archive has; a copy beside its original needs klamm.archive.url=none"
            }
        }
    }

    /// The phase that the broker reports while this obstacle exists.
    pub fn phase(&self) -> Phase {
        match self {
            Self::Found(_) => Phase::FoundLostCluster,
            Self::Unknown(_) => Phase::SeeksLostCluster,
            Self::NewerArchive(_) => Phase::BehindArchive,
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Found(found) => write!(
                f,
                "the archive holds {} topics of cluster {}",
                found.topics, found.cluster_id
            ),
            Self::Unknown(reason) => write!(
                f,
                "the archive may hold the topics of a lost cluster, but cannot be checked: {reason}"
            ),
            Self::NewerArchive(partitions) => write!(
                f,
                "the disks are a backup or a copy, and the archive was used since it was made \
                 (partitions with later records: {partitions})"
            ),
        }
    }
}

impl LostCluster {
    /// Sets why clients have to wait; `None` lets them continue.
    pub fn set_obstacle(&self, obstacle: Option<Obstacle>) {
        self.obstacle.replace(obstacle);
    }
}

/// Whether the cluster has ever had topics or producers.
pub fn has_begun(image: &MetadataImage) -> bool {
    image.next_producer_id() > ProducerId(0)
        || image.topics().any(|topic| !topic.name.is_internal())
}

/// Whether clients have to retry, because the topics that they ask for may be restored.
pub fn is_awaited(shard: &Shard) -> bool {
    shard.lost_cluster.is_recovering.get() || obstacle(shard).is_some()
}

/// Why clients have to wait; `None` if they do not.
pub fn obstacle(shard: &Shard) -> Option<Obstacle> {
    let obstacle = shard.lost_cluster.obstacle.borrow().clone();
    obstacle.filter(|obstacle| {
        matches!(obstacle, Obstacle::NewerArchive(_)) || !has_begun(&shard.image())
    })
}

/// Makes clients wait during a recovery, until this is dropped.
pub struct RecoveryGuard(Rc<Shard>);

impl RecoveryGuard {
    /// Makes clients wait from now on.
    pub fn begin(shard: &Rc<Shard>) -> Self {
        shard.lost_cluster.is_recovering.set(true);
        Self(shard.clone())
    }
}

impl Drop for RecoveryGuard {
    fn drop(&mut self) {
        self.0.lost_cluster.is_recovering.set(false);
    }
}
