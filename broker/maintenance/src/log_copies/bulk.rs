//! The bulk connection, over which a broker copies a log from another broker. It is separate from
//! their links, so that urgent messages do not wait.
//!
//! Each end ([`serving`], [`pulling`]) is a task of the data plane that only decides. It has a worker of its own
//! for the disk, checksums, encryption and large socket calls, with a lower priority for planned moves. The receiver
//! requests one part at a time. Each part has a checksum, and the whole copy is verified before it is used.

mod pulling;
mod serving;
mod wire;

use std::time::Duration;

use klamm_data_plane::background::Priority;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;

pub(crate) use self::pulling::{Pull, PullError, discard, pull};
pub use self::serving::serve;

/// The priority of the worker that copies this partition's log.
pub(crate) fn priority(shard: &Shard, partition: &Partition) -> Priority {
    match shard.is_planned_move(partition) {
        true => Priority::Low,
        false => Priority::Normal,
    }
}

/// Waits as long as a throttle demands.
async fn wait(time: Duration) {
    // Even a timer of no length would wait for the next millisecond.
    if !time.is_zero() {
        tokio::time::sleep(time).await;
    }
}
