//! Stops the broker cleanly. A broker that is killed loses nothing, but its next start takes
//! longer.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::opening;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::leadership;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::ServeError;
use crate::broker::Broker;
use crate::upkeep::checkpoints;

/// The signals that end the process.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    pub(super) fn install() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    pub(super) async fn wait(&mut self) {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

/// How long handing over all partitions to other brokers may take.
const HANDING_OVER_TIME: Duration = Duration::from_secs(4);
/// How often to check how many partitions are left. A broker that was asked to take over may have
/// been unable to.
const HANDING_OVER_PAUSE: Duration = Duration::from_millis(20);
/// The number of pauses after which the remaining partitions are handed over again: an election
/// takes a moment.
const HANDING_OVER_ROUND: u32 = 15;

/// How long clients are still served after all partitions were handed over. Requests that have
/// waited for this get the new leader in their response, instead of a closed connection.
const DRAIN_TIME: Duration = Duration::from_millis(30);

/// How long to wait for the audit log. Its disk may hang, which must not prevent a clean shutdown.
const AUDIT_TIME: Duration = Duration::from_secs(1);

/// Hands all partitions over to other brokers, closes every log, writes the checkpoints, and marks
/// the log directories as closed.
pub(super) async fn stop(broker: &Broker) -> Result<(), ServeError> {
    let shard = &broker.shard;
    tokio::join!(broker.pushes.stop(), hand_over(shard));
    shard.net.close_all().await;
    broker.cleaner.stop();
    shard.log_dirs.moves().stop().await;
    shard.log_dirs.finish_deletions().await;
    let audited = broker.audit_log.flush(shard);
    tokio::time::timeout(AUDIT_TIME, audited).await.ok();
    // Held until the end, so that no other task replaces the final checkpoints.
    let _turn = shard.log_dirs.checkpointing().await;
    let mut partitions = shard.topics.borrow_mut().take_all();
    partitions.push(shard.metadata().clone());
    shard.finish_writes(&partitions).await;
    close(shard, &partitions)
}

/// Nothing may be awaited from here until the runtime ends: other tasks, such as those that receive
/// from other brokers, would use the closed logs.
fn close(shard: &Shard, partitions: &[Rc<Partition>]) -> Result<(), ServeError> {
    if opening::close_all(partitions) {
        let checkpoints: Vec<_> = partitions
            .iter()
            .map(|partition| (partition.id().clone(), checkpoints::of(shard, partition)))
            .collect();
        shard.log_dirs.close(&checkpoints)?;
        tracing::info!("stopped cleanly");
    }
    Ok(())
}

/// Hands over all partitions. Clients are still served in the meantime, and are told the new
/// leaders.
async fn hand_over(shard: &Rc<Shard>) {
    if shard.peers.is_alone() {
        return;
    }
    let deadline = tokio::time::Instant::now() + HANDING_OVER_TIME;
    let mut left = leadership::hand_over_all(shard);
    let mut pauses = 0;
    while left > 0 && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(HANDING_OVER_PAUSE).await;
        pauses += 1;
        left = match pauses % HANDING_OVER_ROUND {
            0 => leadership::hand_over_all(shard),
            _ => leadership::count_transferable(shard),
        };
    }
    if left > 0 {
        tracing::warn!(
            partitions = left,
            "some partitions could not be handed over to other brokers"
        );
    }
    tokio::time::sleep(DRAIN_TIME).await;
}
