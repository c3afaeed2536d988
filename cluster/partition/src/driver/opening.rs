//! Opens a partition: restores its replica from the log and the journal.

use klamm_model::raft::MetaKind;
use klamm_model::{LeaderEpoch, LogIndex, Offset, Timestamp};
use klamm_replication::{
    LogStart, Members, Position, Replica, ReplicaId, ReplicaSettings, RestoredState, SyncedLog,
    VisibleWhen,
};
use klamm_storage::{AppendError, Log, LogConfig};

use super::guarded::GuardedReplica;
use super::peers::SendQueue;
use super::staging::StagingArea;
use super::steps::Steps;
use super::watermarks::Watermarks;
use super::writes::Writes;
use super::{Intake, OpenError, PartitionDriver};

/// Parameters for opening a partition.
#[derive(Clone, Debug)]
pub struct DriverParams {
    /// The id of this replica.
    pub replica: ReplicaId,
    /// The group's founders, used if the log does not name any members. Empty for a replica that
    /// joins an existing group.
    pub members: Members,
    /// Seed for random election timeouts.
    pub seed: u64,
    /// A number that differs each time the replica starts.
    pub life: u64,
    /// Whether acknowledged entries may be missing from the log because of a power loss. The log knows
    /// the other causes itself.
    pub recovering: bool,
    /// Whether this replica is the group's preferred leader.
    pub preferred: bool,
    /// Maximum size of the batches in one message to another replica, unless the first one alone is
    /// larger. The broker uses [`PartitionDriver::MESSAGE_BYTES`].
    pub message_bytes: usize,
    /// When an empty follower starts with a copy of the log.
    pub copy_from: CopyFrom,
}

/// The committed bytes from which an empty follower copies the log. Sending them entry by entry
/// would delay the messages of other partitions, and has no rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyFrom {
    /// For voters. The group may be waiting for them, and a copy takes several more steps.
    pub voter_bytes: u64,
    /// For learners, which reassignments add. No client waits for them.
    pub learner_bytes: u64,
}

impl CopyFrom {
    /// The sizes that the broker uses. A learner gets entries only if they fit into one message.
    pub const USUAL: Self = Self {
        voter_bytes: 16 << 20,
        learner_bytes: PartitionDriver::MESSAGE_BYTES as u64,
    };
    /// For a log that cannot be copied.
    pub const NEVER: Self = Self {
        voter_bytes: u64::MAX,
        learner_bytes: u64::MAX,
    };
}

impl PartitionDriver {
    /// Large enough for a follower to catch up at the speed of its disk, and small enough not to
    /// delay other partitions' messages for long.
    pub const MESSAGE_BYTES: usize = 256 << 10;

    /// Syncs an opened log and restores the replica from it. The replica does nothing before
    /// [`start`](Self::start).
    pub fn open(params: DriverParams, mut log: Log) -> Result<Self, OpenError> {
        if log.synced_index() < log.last_index() {
            log.sync()?;
        }
        let restored = restored(&mut log, params.members)?;
        let damages = log.damages();
        let is_damaged = !damages.is_empty();
        let settings = ReplicaSettings {
            id: params.replica,
            seed: params.seed,
            life: params.life,
            recovering: params.recovering || log.is_incomplete() || is_damaged,
            preferred: params.preferred,
            visible_when: visible_when(log.config()),
        };
        let mut replica = Replica::new(settings, &restored)?;
        // The journal may come from a backup, too.
        if log.is_incomplete() {
            replica.doubt_term();
        } else if visible_when(log.config()) == VisibleWhen::Synced {
            let committed = replica.commit().offset;
            // Other replicas can supply committed records, so damage among these does not hinder a leader.
            if damages.iter().any(|damage| damage.next_offset > committed) {
                replica.set_synced_log(SyncedLog::Damaged);
            } else if !is_damaged {
                replica.set_synced_log(SyncedLog::LooksIntact);
            }
        }
        let mut sending = SendQueue::new(params.message_bytes, params.copy_from);
        sending.members_changed(params.replica, replica.members());
        let watermarks = Watermarks::new(replica.visible(), replica.commit());
        log.committed(watermarks.commit.offset);
        // A damaged log may end before its entries say.
        log.raise_start(replica.agreed_log_start().min(log.log_end_offset()));
        Ok(Self {
            staging: StagingArea::new(replica.last()),
            intake: Intake::Own,
            sync_staged: false,
            steps: Steps::default(),
            writes: Writes::default(),
            id: params.replica,
            members: replica.members().clone(),
            archive: replica.archive(),
            sending,
            first_index: log.first_index(),
            flush_wanted: LogIndex::ZERO,
            watermarks,
            epoch: replica.term().leader_epoch(),
            epoch_start: Offset::ZERO,
            inherited_start: Offset::ZERO,
            inherited_archive_start: Offset::ZERO,
            led: LeaderEpoch::UNKNOWN,
            wall: Timestamp::NONE,
            offline: None,
            needs_copy: is_damaged,
            effects: Vec::new(),
            replica: GuardedReplica::new(replica),
            log,
        })
    }
}

/// With `flush.messages=1`, consumers can read a record only after its fsync.
pub(super) fn visible_when(config: &LogConfig) -> VisibleWhen {
    if config.flush_messages == 1 {
        VisibleWhen::Synced
    } else {
        VisibleWhen::Written
    }
}

/// Reads the replica's state from the log. If the log names no members yet, `first` are written to
/// it, so that the caller's opinion no longer matters afterwards.
pub(crate) fn restored(log: &mut Log, first: Members) -> Result<RestoredState, OpenError> {
    let known = log.anchored_members();
    let members = match known.is_empty() {
        true => first,
        false => Members::decode(&known)?,
    };
    if known.is_empty() && !members.voters.is_empty() {
        match log.set_first_members(members.encode()) {
            // A full disk must not prevent opening the partition. The members are written next
            // time.
            Ok(()) | Err(AppendError::NoSpace(_)) => {}
            Err(AppendError::Offline(error)) => return Err(error.into()),
        }
    }
    let mut terms = Vec::new();
    let mut memberships = Vec::new();
    let mut archives = Vec::new();
    let mut log_starts = Vec::new();
    for meta in log.metas() {
        match &meta.kind {
            MetaKind::Noop => terms.push((meta.term, meta.index)),
            MetaKind::Membership(bytes) => memberships.push((meta.index, Members::decode(bytes)?)),
            MetaKind::Archive(state) => archives.push((meta.index, *state)),
            MetaKind::LogStart(offset) => log_starts.push(LogStart {
                index: meta.index,
                offset: *offset,
            }),
        }
    }
    Ok(RestoredState {
        hard_state: log.hard_state(),
        first_index: log.first_index(),
        previous_term: log.prev_term(),
        terms,
        last: Position {
            index: log.last_index(),
            offset: log.log_end_offset(),
        },
        members,
        memberships,
        archives,
        log_starts,
    })
}
