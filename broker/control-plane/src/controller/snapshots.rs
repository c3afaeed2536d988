//! Keeps the metadata log as small as the state that it describes.
//!
//! When enough changes have piled up, the controller appends the whole image to the log, at the start of
//! a new segment. Each broker then drops the segments before it. A broker that lacks those starts its log
//! again where its leader's begins, and [reads the snapshot](super::load).

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use klamm_data_plane::peer::{Answer, Request};
use klamm_data_plane::shard::Shard;
use klamm_data_plane::tasks;
use klamm_metadata::SNAPSHOTS_LEVEL;
use klamm_model::{BrokerId, Offset};
use klamm_protocol::ErrorCode;
use klamm_storage::LogManifest;

use super::load::Changes;
use super::{Controller, begin_change, commit};

/// The largest part of a snapshot, well below the smallest segment.
const PART_BYTES_MAX: u64 = 256 << 10;
/// The next snapshot is due when the log is this many times as large as the last one. So at most a third
/// of what is written are snapshots.
const GROWTH: u64 = 3;

/// This broker's state of the metadata snapshots.
#[derive(Debug, Default)]
pub(super) struct Snapshots {
    /// The offsets of the last complete snapshot, one for each part.
    last: RefCell<Option<Range<Offset>>>,
    is_busy: Cell<bool>,
}

impl Snapshots {
    pub(super) fn note_read(&self, changes: &Changes) {
        if changes.snapshot.is_some() {
            self.last.replace(changes.snapshot.clone());
        }
    }
}

/// Writes a snapshot if one is due, and drops the segments before the last one.
pub fn tend(controller: &Rc<Controller>) {
    let has_work = is_due(controller) || obsolete_before(controller).is_some();
    if !has_work || controller.snapshots.is_busy.replace(true) {
        return;
    }
    let controller = controller.clone();
    tasks::spawn(async move {
        if is_due(&controller)
            && let Err(error) = write(&controller).await
        {
            tracing::debug!(%error, "a snapshot of the metadata is written later");
        }
        drop_history(&controller).await;
        controller.snapshots.is_busy.set(false);
    });
}

fn part_bytes(controller: &Controller) -> u64 {
    (controller.shard.config().log.metadata_snapshot_bytes / 8).min(PART_BYTES_MAX)
}

fn is_due(controller: &Controller) -> bool {
    let shard = &controller.shard;
    let last = controller.snapshots.last.borrow().clone();
    let last = last.unwrap_or(Offset::ZERO..Offset::ZERO);
    let last_bytes = last.end.since(last.start).unsigned_abs() * part_bytes(controller);
    let limit = shard
        .config()
        .log
        .metadata_snapshot_bytes
        .max(GROWTH * last_bytes);
    shard.is_controller()
        && shard.image().level() >= SNAPSHOTS_LEVEL
        && controller
            .partition
            .driver()
            .log()
            .size_bytes_after(last.start)
            > limit
}

async fn write(controller: &Controller) -> Result<(), ErrorCode> {
    let shard = &controller.shard;
    let (_changing, epoch) = begin_change(controller).await?;
    let image = shard.image();
    let part_bytes = part_bytes(controller) as usize;
    let parts = shard
        .background
        .run(move || image.snapshot(part_bytes))
        .await;
    // Only the leader decides where segments begin.
    if !shard.is_controller() {
        return Err(ErrorCode::NotController);
    }
    let ended = controller
        .partition
        .driver_mut()
        .end_segment(shard.clock.wall());
    ended.map_err(|_| ErrorCode::KafkaStorageError)?;
    for part in parts {
        let last = commit(controller, &[part], epoch).await?;
        controller.applied(last.plus(1)).await;
    }
    Ok(())
}

/// The start of the last snapshot, if it is on the disk and whole segments lie before it.
fn obsolete_before(controller: &Controller) -> Option<Offset> {
    let last = controller.snapshots.last.borrow().clone()?;
    let driver = controller.partition.driver();
    let log = driver.log();
    log.closed_segment_end(log.log_start_offset(), last.start)?;
    (log.recovery_point().min(driver.committed_offset()) >= last.end).then_some(last.start)
}

async fn drop_history(controller: &Controller) {
    let shard = &controller.shard;
    let partition = &controller.partition;
    let Some(before) = obsolete_before(controller) else {
        return;
    };
    let dropped = partition.driver_mut().drop_closed_segments(before);
    let removed = match dropped {
        Ok(Some(ticket)) => {
            let _work = partition.begin_work();
            shard.background.run(move || ticket.run()).await
        }
        other => other.map(drop),
    };
    if let Err(error) = removed {
        tracing::warn!(%error, "old segments of the metadata cannot be deleted");
    }
}

/// The answer to [`Request::MetadataStart`].
pub fn start_of_log(shard: &Shard) -> Answer {
    let manifest = shard.metadata().driver().log().manifest_of_start();
    Answer::Document(Bytes::from(manifest.encode()))
}

/// Starts this broker's metadata log again where that of the controller begins.
pub fn skip_to_start_of(shard: &Rc<Shard>, controller: BrokerId) -> LocalBoxFuture<'_, ()> {
    const TIMEOUT: Duration = Duration::from_secs(10);
    Box::pin(async move {
        // The controller asks again if this fails.
        let Ok(Answer::Document(bytes)) = shard
            .peers
            .ask(controller, &Request::MetadataStart, TIMEOUT)
            .await
        else {
            return;
        };
        let Ok(manifest) = LogManifest::decode(&bytes) else {
            return;
        };
        match shard.restart_metadata_at(manifest).await {
            Ok(()) => tracing::info!(
                "the metadata is read from a snapshot, because its older changes are gone"
            ),
            Err(error) => tracing::error!(%error, "the metadata log cannot be replaced"),
        }
    })
}
