//! Repairs damaged replicas, without an operator.
//!
//! Readers and [`checking`] find damage. Its replica [withdraws](klamm_data_plane::shard::withdrawal), and
//! the repair looks for an intact copy of the records ([`sources`]):
//!
//! | intact copy | repair |
//! |---|---|
//! | fills the damaged bytes exactly | they are overwritten |
//! | on another replica, but does not fit | the leader's whole log is copied |
//! | only in the archive, but does not fit | local segments up to the damage are deleted; readers use the archive |
//! | none, or it does not fit and its log is damaged, too | readers fail or skip the damage; the status names it |
//!
//! Damage is *open* while an intact copy may exist, and readers retry instead of skipping it. It becomes
//! *final* only after every source has answered, so a repair waits for a source that is unreachable.

pub mod checking;
pub mod sources;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use klamm_archive::Archiver;
use klamm_data_plane::log_limit::LogLimit;
use klamm_data_plane::partition::Partition;
use klamm_data_plane::partition::holders::METADATA_GROUP;
use klamm_data_plane::peer::Group;
use klamm_data_plane::shard::Shard;
use klamm_data_plane::shard::confirmation::confirm_metadata;
use klamm_data_plane::tasks;
use klamm_model::{Instant, Offset};
use klamm_storage::{AppendError, Damage, PatchError};

use self::sources::{SearchResult, Source};
use crate::log_copies::bulk::PullError;
use crate::log_copies::{self, Copies, CopyOutcome, CopyingError};

/// How often to look for new damage, and to repeat a repair that has to wait.
pub const INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a repair has failed.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);
/// How often to look again for damaged records that no source had. An operator may have restored one.
const FINAL_DAMAGE_RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// How long a repair may be [blocked](RepairOutcome::Blocked) before the damage counts as final. A limit is
/// needed because coordinators cannot load a log with open damage.
const BLOCKED_MAX: Duration = Duration::from_secs(30);

/// The repairs and checks of this broker's logs.
pub struct Repairs {
    shard: Rc<Shard>,
    archiver: Rc<Archiver>,
    copies: Rc<Copies>,
    /// The partitions that are being repaired, or checked after a failed read.
    busy: RefCell<BTreeSet<Group>>,
    /// The number of logs that [`Self::check_all`] has not finished; `None` if it is not running.
    unchecked: Cell<Option<usize>>,
}

/// The result of one attempt.
enum RepairOutcome {
    Repaired,
    /// Something else has to happen first: an election, a commit, or the return of a broker.
    Postponed,
    /// Only a copy of the leader's log would help, but that log is damaged, too.
    Blocked,
    NoIntactCopy,
}

/// Why an attempt has failed.
#[derive(Debug, thiserror::Error)]
enum RepairError {
    #[error(transparent)]
    Log(#[from] AppendError),
    #[error(transparent)]
    Copying(#[from] CopyingError),
    #[error("the archive has the records, but they cannot replace the damaged ones yet")]
    OnlyInArchive,
    #[error("the metadata log can only be repaired by deleting it while the broker is stopped")]
    Metadata,
}

impl Repairs {
    /// Starts no repair. [`start_pending`](Self::start_pending) does that.
    pub fn new(archiver: Rc<Archiver>, copies: Rc<Copies>) -> Self {
        Self {
            shard: archiver.shard.clone(),
            archiver,
            copies,
            busy: RefCell::default(),
            unchecked: Cell::default(),
        }
    }

    /// Starts a task for each partition that has damage, or may have.
    pub fn start_pending(self: &Rc<Self>) {
        for partition in self.shard.all_partitions() {
            if self.busy.borrow().contains(&partition.group())
                || partition.driver().offline().is_some()
            {
                continue;
            }
            // If its damaged records were deleted meanwhile, a replica still waits for the end of their repair.
            let is_damaged =
                !partition.driver().log().damages().is_empty() || partition.driver().needs_copy();
            let suspected = checking::take_suspected_offsets(&partition);
            if !is_damaged && suspected.is_none() {
                continue;
            }
            self.busy.borrow_mut().insert(partition.group());
            let repairs = self.clone();
            tasks::spawn(async move {
                if let Some(offsets) = suspected {
                    checking::check(&repairs.shard, &partition, offsets, checking::Pace::Full)
                        .await;
                }
                repairs.repair(&partition).await;
                repairs.busy.borrow_mut().remove(&partition.group());
            });
        }
    }

    /// Repairs a partition until its log has no damage, or is no longer in use.
    async fn repair(&self, partition: &Rc<Partition>) {
        let log_limit = LogLimit::once_per(Duration::from_secs(60));
        let mut next_full_search = self.shard.clock.now();
        let mut blocked_since = BTreeMap::new();
        while !partition.is_deleted() && partition.driver().offline().is_none() {
            let mut damages = partition.driver().log().damages();
            if damages.is_empty() {
                break;
            }
            let now = self.shard.clock.now();
            // Open damage is retried in every round, and final damage only once in a while.
            if now < next_full_search {
                damages.retain(|damage| partition.is_open_damage(damage));
            } else {
                next_full_search = now + FINAL_DAMAGE_RETRY_INTERVAL;
            }
            let mut pause = INTERVAL;
            for damage in damages {
                if let Err(error) = self
                    .repair_damage(partition, &damage, &mut blocked_since)
                    .await
                {
                    pause = FAILURE_PAUSE;
                    if log_limit.count(now).is_some() && !partition.is_deleted() {
                        tracing::warn!(partition = %partition.id(), %error, "damaged records could not be repaired");
                    }
                    break;
                }
            }
            partition.linger(pause).await;
        }
        // The damage may have gone without a repair, through retention. The replica must not keep waiting
        // for a copy then.
        partition.driver_mut().continue_without_copy();
    }

    /// Makes one attempt to repair one damaged range. `blocked_since` has the time at which each blocked
    /// repair was first blocked, by its first offset.
    async fn repair_damage(
        &self,
        partition: &Rc<Partition>,
        damage: &Damage,
        blocked_since: &mut BTreeMap<Offset, Instant>,
    ) -> Result<(), RepairError> {
        // An earlier repair may have replaced the whole log, which takes this `Partition` out of service.
        if partition.is_deleted() {
            return Ok(());
        }
        let was_open = partition.is_open_damage(damage);
        let found = sources::find(&self.archiver, partition, damage).await;
        let mut outcome = match found {
            SearchResult::SourceUnreachable => RepairOutcome::Postponed,
            SearchResult::NoIntactCopy => RepairOutcome::NoIntactCopy,
            SearchResult::Intact { source, batches } => {
                partition.set_without_copy(damage, false);
                self.repair_from(partition, damage, source, batches).await?
            }
        };
        let Damage {
            first_offset,
            next_offset,
            ..
        } = damage;
        if matches!(outcome, RepairOutcome::Blocked) {
            let now = self.shard.clock.now();
            let since = *blocked_since.entry(*first_offset).or_insert(now);
            if now.since(since) >= BLOCKED_MAX {
                outcome = RepairOutcome::NoIntactCopy;
            }
        }
        if !matches!(outcome, RepairOutcome::Blocked) {
            blocked_since.remove(first_offset);
        }
        match outcome {
            RepairOutcome::Postponed => {}
            // Pause for longer, because each attempt copies the leader's log up to its damage.
            RepairOutcome::Blocked => partition.linger(FAILURE_PAUSE).await,
            RepairOutcome::Repaired => {
                self.shard.counters().repairs.add(1);
                tracing::info!(partition = %partition.id(), %first_offset, %next_offset, "damaged records were repaired");
            }
            RepairOutcome::NoIntactCopy => {
                partition.set_without_copy(damage, true);
                if !partition.has_open_damage(partition.driver().log()) {
                    partition.driver_mut().continue_without_copy();
                }
                if was_open {
                    tracing::error!(partition = %partition.id(), %first_offset, %next_offset,
                        "damaged records cannot be repaired: neither another replica nor the archive can supply them intact");
                }
            }
        }
        Ok(())
    }

    /// Uses the cheapest repair that `source` allows: a patch if possible, and otherwise a replacement of
    /// the whole log or of whole segments.
    async fn repair_from(
        &self,
        partition: &Rc<Partition>,
        damage: &Damage,
        source: Source,
        batches: Option<Bytes>,
    ) -> Result<RepairOutcome, RepairError> {
        let is_metadata = partition.group() == METADATA_GROUP;
        let can_copy = source == Source::Replica && !is_metadata;
        if !can_copy {
            partition.driver_mut().continue_without_copy();
        }
        if !partition.driver().needs_copy() {
            // Only committed records are patched. Others may be truncated, and the patch would then
            // overwrite the batches that have taken their place.
            let is_committed = damage.next_offset <= partition.driver().committed_offset();
            if !is_committed {
                return Ok(RepairOutcome::Postponed);
            }
            if let Some(batches) = batches
                && self.patch(partition, damage, batches).await?
            {
                return Ok(RepairOutcome::Repaired);
            }
        }
        match source {
            _ if is_metadata => Err(RepairError::Metadata),
            Source::Replica => self.copy_from_leader(partition).await,
            Source::Archive => self.leave_to_archive(partition, damage).await,
        }
    }

    /// Overwrites the damage. Returns `false` if the batches do not fit.
    ///
    /// A patch needs no journal: a crash in the middle leaves damage, which is found again.
    async fn patch(
        &self,
        partition: &Rc<Partition>,
        damage: &Damage,
        batches: Bytes,
    ) -> Result<bool, AppendError> {
        if partition.is_deleted() {
            return Ok(false);
        }
        let ticket = match partition.driver().log().begin_patch(damage, batches) {
            Ok(ticket) => ticket,
            Err(PatchError::Disk(error)) if error.is_refusal() => {
                return Err(AppendError::NoSpace(error));
            }
            Err(PatchError::DoesNotFit | PatchError::Disk(_)) => return Ok(false),
        };
        let _work = partition.begin_work();
        let done = partition
            .writer()
            .background()
            .run(move || ticket.run())
            .await;
        let Ok(done) = done else {
            return Ok(false);
        };
        let patched = partition.driver_mut().log_mut().patched(done);
        // The log may have gone offline.
        self.shard.handle_pending(partition);
        patched.map(|()| true)
    }

    async fn copy_from_leader(
        &self,
        partition: &Rc<Partition>,
    ) -> Result<RepairOutcome, RepairError> {
        // This replica hands over as soon as another one is fit to lead.
        if partition.driver().is_leader() {
            return Ok(RepairOutcome::Blocked);
        }
        let Some(leader) = log_copies::leader_of(&self.shard, partition) else {
            return Ok(RepairOutcome::Postponed);
        };
        match self.copies.repair(partition, leader).await {
            Ok(CopyOutcome::Installed) => Ok(RepairOutcome::Repaired),
            Ok(CopyOutcome::Discarded) | Err(CopyingError::InProgress) => {
                Ok(RepairOutcome::Postponed)
            }
            Err(CopyingError::Pull(PullError::Refused(_))) => {
                // The leader's log is damaged, too. The partition must not stop because of that.
                partition.driver_mut().continue_without_copy();
                Ok(RepairOutcome::Blocked)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Deletes the local segments up to and including the damaged one, if all their records are archived.
    async fn leave_to_archive(
        &self,
        partition: &Rc<Partition>,
        damage: &Damage,
    ) -> Result<RepairOutcome, RepairError> {
        let may_delete = confirm_metadata(&self.shard).await
            && self.archiver.may_delete_locally(partition)
            && !partition.keeps_records();
        if !may_delete || partition.is_deleted() {
            return Err(RepairError::OnlyInArchive);
        }
        let wall = self.shard.clock.wall();
        let dropped = partition
            .driver_mut()
            .leave_to_archive_through(damage.first_offset, wall)?;
        let ticket = dropped.ok_or(RepairError::OnlyInArchive)?;
        self.shard.drop_segments(partition, ticket).await?;
        Ok(RepairOutcome::Repaired)
    }
}
