//! The log of the metadata: how much of it is committed, and the two repairs that replace its replica.
//!
//! Other partitions are closed and opened again for a repair. This one is always open, so its driver is
//! exchanged in place. That blocks the thread for a few fsyncs, which is rare enough.

use std::rc::Rc;
use std::time::Duration;

use klamm_model::{BrokerId, Offset};
use klamm_partition::{DriverParams, PartitionDriver, unclean};
use klamm_storage::{CopyError, Log, LogManifest};

use super::Shard;
use crate::log_dirs::LogDirs;
use crate::opening::{OpenPartitionError, driver_params, open_log};
use crate::partition::Partition;
use crate::partition::holders::metadata_replica;

/// How often to check whether other threads have finished their work on the log.
const QUIET_PAUSE: Duration = Duration::from_millis(5);

/// The high watermark of the metadata that the previous process has checkpointed.
pub(super) fn checkpointed(dirs: &LogDirs, metadata: &Partition) -> Offset {
    let checkpoint = dirs.shared_dir_of(metadata.id()).checkpoint(metadata.id());
    let known = checkpoint.map_or(Offset::ZERO, |known| known.high_watermark);
    known.min(metadata.driver().log_end_offset())
}

impl Shard {
    /// The end of the committed metadata. Until a controller says more, it is what this broker knew
    /// before its start.
    pub fn metadata_end(&self) -> Offset {
        let current = self.metadata.driver().high_watermark();
        current.max(self.metadata_known.get())
    }

    /// Replaces the metadata log by the empty log in `manifest`, unless it has caught up meanwhile.
    ///
    /// # Errors
    /// The disk is full, or has failed.
    pub async fn restart_metadata_at(
        self: &Rc<Self>,
        manifest: LogManifest,
    ) -> Result<(), OpenPartitionError> {
        let id = self.metadata.id().clone();
        let topic_id = self.metadata.topic_id();
        let dir = self.log_dirs.shared_dir_of(&id);
        let end = manifest.end().index;
        let target = dir.clone();
        let created = self.background.run(move || {
            let mut copy = target.begin_copy(&id, topic_id, &manifest)?;
            copy.finish()?;
            Ok::<_, CopyError>(copy)
        });
        let mut copy = created.await?;
        let _checkpointing = self.log_dirs.checkpointing().await;
        self.await_quiet_metadata().await;
        if !self.metadata.driver().wants_copy(end) {
            return Ok(());
        }
        self.metadata_known.set(self.metadata_end());
        self.metadata.driver_mut().retire();
        let installed = dir.install_copy(&mut copy);
        self.reopen_metadata(|_| Ok(()))?;
        self.remove_files(Duration::ZERO, vec![installed?]);
        Ok(())
    }

    /// Makes this broker the only voter on the metadata, and these brokers its learners.
    ///
    /// # Errors
    /// The disk is full, or has failed.
    pub async fn continue_metadata_alone(
        self: &Rc<Self>,
        followers: &[BrokerId],
    ) -> Result<(), OpenPartitionError> {
        self.await_quiet_metadata().await;
        self.metadata_known.set(self.metadata_end());
        if let Err(error) = self.metadata.driver_mut().close() {
            tracing::warn!(%error, "the metadata log was not closed cleanly");
        }
        let own = metadata_replica(self.node_id);
        let learners = followers.iter().copied().map(metadata_replica).collect();
        self.reopen_metadata(|log| Ok(unclean::force(log, own, learners)?))
    }

    async fn await_quiet_metadata(&self) {
        while !self.metadata.is_quiet() {
            tokio::time::sleep(QUIET_PAUSE).await;
        }
    }

    fn reopen_metadata(
        self: &Rc<Self>,
        prepare: impl FnOnce(&mut Log) -> Result<(), OpenPartitionError>,
    ) -> Result<(), OpenPartitionError> {
        let partition = &self.metadata;
        let config = partition.driver().log().config().clone();
        let opening = self
            .log_dirs
            .opening(partition.id(), partition.topic_id(), config);
        let mut log = open_log(opening, self.clock.wall())?;
        prepare(&mut log)?;
        let params = DriverParams {
            // A copy ends at the leader's commit, and this replica may have acknowledged more before its power loss.
            recovering: self.log_dirs.is_recovering(partition.id()),
            ..driver_params(partition.id(), metadata_replica(self.node_id))
        };
        *partition.driver_mut() = PartitionDriver::open(params, log)?;
        partition.drive(|driver, outcomes| driver.start(self.clock.now(), outcomes));
        self.handle_pending(partition);
        self.peers.flush();
        Ok(())
    }
}
