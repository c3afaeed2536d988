//! Changes the owner of an archive.
//!
//! A cluster that loses its archive stops archiving, and cannot serve the records that have left its disks. So the
//! archive is taken only from an owner that has fallen silent, unless the operator forces it. The owner's brokers
//! show that they run by writing their progress once in each `klamm.archive.interval.ms`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_archive::location::WrongLocation;
use klamm_archive::opening::{OpenError, open_store};
use klamm_metadata::SNAPSHOTS_LEVEL;
use klamm_model::Timestamp;
use klamm_tiering::{
    CONFIRMATION_TIME, ObjectStore, archive_mark, give_back_archive, layout, take_back_archive,
    take_over_archive,
};
use serde_json::Value;

use super::survey::listed_topics;
use super::{Recovery, RecoveryError, documents, restore};

/// Added to two intervals of the owner: for the time that a write takes, and for clocks that differ.
const MARGIN: Duration = Duration::from_secs(3);

/// How long an order waits for the owner's silence. A longer wait is left to the operator, who may know better.
const WAIT_MAX: Duration = Duration::from_secs(15);

/// The usual time from a takeover until the new owner first writes its progress.
const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// What to do if the archive's owner may still be running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfOwnerRuns {
    /// Leave the archive to it.
    Refuse,
    /// Take the archive anyway.
    Force,
}

/// An owner whose next sign of life is not overdue yet.
#[derive(Debug, thiserror::Error)]
#[error(
    "cluster {cluster_id} may still be running, and would lose its archive: it has written to it {} s ago. If that \
     cluster is gone, add --force, or repeat the command in {} s. To test a recovery, set klamm.archive.lost.cluster=drill",
    silent_for.as_secs(),
    overdue_in.as_secs() + 1
)]
pub(super) struct RunningOwner {
    cluster_id: String,
    silent_for: Duration,
    overdue_in: Duration,
}

/// The last write of a broker's progress, or the takeover itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SignOfLife {
    /// When a running broker would have written again.
    overdue_at: Timestamp,
    written: Timestamp,
}

impl SignOfLife {
    /// `default_interval` stands in for the owner's if an earlier release has written the object.
    fn of(progress: &Value, default_interval: Duration) -> Option<Self> {
        let written = Timestamp(progress["written"].as_i64()?);
        let interval = progress["interval_ms"].as_u64();
        let interval = interval.map_or(default_interval, Duration::from_millis);
        Some(Self::at(written, interval))
    }

    fn at(written: Timestamp, interval: Duration) -> Self {
        // A write that is due just after a check waits for the next one.
        let patience = interval.saturating_mul(2).saturating_add(MARGIN);
        let patience_ms = i64::try_from(patience.as_millis()).unwrap_or(i64::MAX);
        Self {
            overdue_at: Timestamp(written.millis().saturating_add(patience_ms)),
            written,
        }
    }
}

/// Returns the archive's owner if that is another cluster, and may still be running.
pub(super) async fn find_running(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
) -> Result<Option<RunningOwner>, RecoveryError> {
    let shard = &recovery.shard;
    let mark = recovery.archiver.read_mark(store).await?;
    let own_id = shard.cluster_id();
    let Some(mark) = mark.filter(|mark| mark.cluster_id != own_id) else {
        return Ok(None);
    };
    let store = store.clone();
    let reading = async move { documents::read_all(&*store, layout::PROGRESS_PREFIX).await };
    // A running broker replaces a damaged object within an interval, so damage is no sign of life.
    let progress = recovery.archiver.run(reading).await?.found;
    let of_others = progress
        .iter()
        .filter(|(_, object)| object["cluster_id"] != own_id);
    let interval = shard.config().archive.interval;
    let signs = of_others.filter_map(|(_, object)| SignOfLife::of(object, interval));
    let takeover = mark
        .takeovers
        .last()
        .filter(|takeover| takeover.generation > 0);
    let signs = signs
        .chain(takeover.map(|takeover| SignOfLife::at(takeover.at, interval.min(RECOVERY_TIME))));
    let now = shard.checked_wall();
    let last = signs.max().filter(|sign| sign.overdue_at > now);
    Ok(last.map(|sign| RunningOwner {
        cluster_id: mark.cluster_id,
        silent_for: between(sign.written, now),
        overdue_in: between(now, sign.overdue_at),
    }))
}

/// Zero if `later` is not later.
fn between(earlier: Timestamp, later: Timestamp) -> Duration {
    let millis = later.millis().saturating_sub(earlier.millis());
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}

/// Fails if the archive's owner may still be running. Waits if that will be clear in a few seconds.
pub(super) async fn await_silence(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
    if_owner_runs: IfOwnerRuns,
) -> Result<(), RecoveryError> {
    if if_owner_runs == IfOwnerRuns::Force {
        return Ok(());
    }
    let owner = match find_running(recovery, store).await? {
        Some(owner) if owner.overdue_in <= WAIT_MAX => {
            // A little longer, because timers and the wall clock round differently.
            tokio::time::sleep(owner.overdue_in + Duration::from_millis(50)).await;
            find_running(recovery, store).await?
        }
        owner => owner,
    };
    owner.map_or(Ok(()), |owner| Err(owner.into()))
}

/// Makes this new cluster the archive's owner. Returns the generation that finishes its recovery.
pub(super) async fn take_over(recovery: &Recovery) -> Result<u64, RecoveryError> {
    let shard = &recovery.shard;
    shard.image().require_level(SNAPSHOTS_LEVEL, "A recovery")?;
    let store = open_any_archive(recovery).await?;
    let cluster_id = shard.cluster_id();
    let now = shard.checked_wall();
    let taking = async move { take_over_archive(&*store, &cluster_id, now).await };
    let generation = recovery.archiver.run(taking).await?;
    await_end_of_writes().await;
    Ok(generation)
}

/// Makes this cluster the owner of an archive that was taken from it.
pub(super) async fn take_back(
    recovery: &Recovery,
    store: &Arc<dyn ObjectStore>,
) -> Result<(), RecoveryError> {
    let store = store.clone();
    let cluster_id = recovery.shard.cluster_id();
    let now = recovery.shard.checked_wall();
    let taking = async move { take_back_archive(&*store, &cluster_id, now).await };
    recovery.archiver.run(taking).await?;
    await_end_of_writes().await;
    tracing::warn!("this cluster has taken its archive back, as ordered");
    Ok(())
}

/// Brokers of the previous owner may still be running, and rely on a mark that they have just read.
async fn await_end_of_writes() {
    tokio::time::sleep(CONFIRMATION_TIME).await;
}

/// Undoes an interrupted recovery, if there was one:
///
/// - The archive goes back to its previous owner, which may still be running.
/// - The empty logs are removed, because they would be in the way of new topics with the same names.
pub(super) async fn undo_interrupted(recovery: &Rc<Recovery>) -> Result<(), RecoveryError> {
    let Some(store) = recovery.archiver.connect().await? else {
        return Ok(());
    };
    let cluster_id = recovery.shard.cluster_id();
    let now = recovery.shard.checked_wall();
    let undoing = recovery.archiver.run(async move {
        let mark = archive_mark(&*store).await?;
        if mark.is_none_or(|mark| mark.cluster_id != cluster_id) {
            return Ok(BTreeMap::new());
        }
        let topics = listed_topics(store.clone()).await?;
        give_back_archive(&*store, &cluster_id, now).await?;
        Ok::<_, RecoveryError>(topics)
    });
    let topics = undoing.await?;
    restore::remove_logs(recovery, &topics).await
}

/// Opens and checks the store for writing, whichever cluster owns the archive.
pub(super) async fn open_any_archive(
    recovery: &Recovery,
) -> Result<Arc<dyn ObjectStore>, RecoveryError> {
    if recovery.shard.config().archive.is_drill() {
        return Err(OpenError::from(WrongLocation::Drill).into());
    }
    let archiver = &recovery.archiver;
    let place = archiver.place.clone().ok_or(RecoveryError::NoArchive)?;
    let requests = recovery.shard.counters().archive_requests.clone();
    let opening = open_store(place, archiver.open_bucket, requests);
    Ok(archiver.run(opening).await?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_owner_is_overdue_after_two_of_its_own_intervals() {
        let check = |progress: Value, expected: Option<i64>| {
            let sign = SignOfLife::of(&progress, Duration::from_secs(1));
            assert_eq!(sign.map(|sign| sign.overdue_at.millis()), expected);
        };
        check(json!({"written": 7, "interval_ms": 300_000}), Some(603_007));
        check(json!({"written": 7}), Some(5_007));
        check(
            json!({"written": 7, "interval_ms": u64::MAX}),
            Some(i64::MAX),
        );
        check(json!({}), None);
    }
}
