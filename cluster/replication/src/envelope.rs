//! The messages between the replicas of a group.

use std::fmt;

use klamm_model::raft::LogEntry;
use klamm_model::{LogIndex, Term};

use crate::{Members, ReplicaId};

/// A message from one replica to another of its group. The entries of a [`PeerMessage::Append`] are
/// sent beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The sender.
    pub from: ReplicaId,
    /// The recipient.
    pub to: ReplicaId,
    /// The sender's term, or the one that it would stand for.
    pub term: Term,
    /// The sender's high watermark if it leads; otherwise [`LogIndex::ZERO`].
    pub visible: LogIndex,
    /// The content.
    pub message: PeerMessage,
}

/// Index and term of an entry. Together they identify it in all logs of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct EntryId {
    /// The entry's log index.
    pub index: LogIndex,
    /// The entry's term.
    pub term: Term,
}

/// The members of a group, and the entry that defined them.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Configuration {
    /// Index of the committed membership entry; [`LogIndex::ZERO`] for the first configuration.
    pub since: LogIndex,
    /// The members; empty if they are unknown.
    pub members: Members,
}

impl EntryId {
    /// Index and term of this entry.
    pub fn of(entry: &LogEntry) -> Self {
        Self {
            index: entry.index(),
            term: entry.term(),
        }
    }
}

/// Raft's messages (named as in the Raft paper and thesis) and five of Klamm's own:
/// [`PeerMessage::Written`], [`PeerMessage::TakeCopy`], [`PeerMessage::Recovering`],
/// [`PeerMessage::CatchUpTo`] and [`PeerMessage::Holds`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerMessage {
    /// Requests a vote.
    VoteRequest {
        /// Whether this is a pre-vote, which only asks whether the vote would be granted.
        pre: bool,
        /// The candidate's last entry.
        last: EntryId,
        /// The last entry that the candidate knows to be committed.
        commit: EntryId,
        /// Whether the leader has asked for this election (leadership transfer).
        transfer: bool,
    },
    /// Answers a [`PeerMessage::VoteRequest`].
    VoteResponse {
        /// Whether the request was a pre-vote.
        pre: bool,
        /// Whether the vote is granted, or would be.
        granted: bool,
        /// The last entry that the voter knows to be committed. Only set in refusals.
        commit: EntryId,
    },
    /// Entries to append. Without entries, it only asks whether the logs agree.
    Append {
        /// The entry before the first one.
        previous: EntryId,
        /// The last entry that the leader knows to be committed.
        commit: LogIndex,
        /// Number of entries. They follow `previous`.
        count: u32,
        /// Whether the follower should fsync immediately, because progress depends on it.
        flush: bool,
    },
    /// The follower's log agrees with the leader's and is durable up to `through`.
    Accepted {
        /// The last durable entry.
        through: LogIndex,
        /// The last entry that the follower knows to be committed.
        commit: LogIndex,
    },
    /// The follower's log agrees with the leader's and is written up to `through`. A power loss can
    /// still remove these entries.
    Written {
        /// The last written entry.
        through: LogIndex,
    },
    /// The follower does not have the entry `previous` of a [`PeerMessage::Append`].
    Rejected {
        /// Index of that entry.
        previous: LogIndex,
        /// The last entry up to which the logs may agree.
        hint: EntryId,
        /// The last entry that the follower knows to be committed.
        commit: LogIndex,
    },
    /// The follower should copy the log, because the leader no longer has the entries that it
    /// lacks, or because a copy is cheaper.
    TakeCopy {
        /// A follower that has this entry does not need a copy, because the leader can send the
        /// entries after it.
        unless: EntryId,
    },
    /// Tells the follower that the leader is alive.
    Heartbeat {
        /// The last committed entry that the follower is known to have.
        commit: LogIndex,
        /// Whether the follower may sleep, if it already knows everything else.
        sleep: bool,
    },
    /// Answers a [`PeerMessage::Heartbeat`].
    HeartbeatResponse {
        /// The last entry that the follower knows to be committed.
        commit: LogIndex,
        /// Whether the follower sleeps.
        asleep: bool,
    },
    /// Asks the recipient to stand for election immediately.
    TimeoutNow,
    /// The sender may have lost entries that it had acknowledged. It takes no part in elections
    /// until it has caught up.
    Recovering {
        /// Identifies the sender's current life.
        life: u64,
    },
    /// The leader's answer to [`PeerMessage::Recovering`]. A replica whose log agrees up to
    /// `through` lacks nothing. A leader that has stepped down sends it, too, until it restarts or
    /// learns of a later term.
    CatchUpTo {
        /// The `life` of the question.
        life: u64,
        /// The leader's last entry.
        through: LogIndex,
    },
    /// The answer of any other replica to [`PeerMessage::Recovering`]. A recovering replica also sends it to one
    /// that has answered with outdated members.
    Holds {
        /// The `life` of the question.
        life: u64,
        /// The sender's last entry.
        last: EntryId,
        /// The last entry that the sender knows to be committed.
        commit: EntryId,
        /// The members of the group, as far as the sender knows.
        configuration: Box<Configuration>,
    },
}

impl PeerMessage {
    /// Whether this is a follower's reply to an append or a heartbeat.
    pub fn is_reply_to_leader(&self) -> bool {
        matches!(
            self,
            Self::Accepted { .. }
                | Self::Written { .. }
                | Self::Rejected { .. }
                | Self::HeartbeatResponse { .. }
        )
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}/{}", self.index, self.term.get())
    }
}

impl fmt::Display for Envelope {
    /// One line per message, for the test scripts.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, term, .. } = self;
        write!(f, "{}->{} term={}", from.get(), to.get(), term.get())?;
        if self.visible > LogIndex::ZERO {
            write!(f, " visible=#{}", self.visible)?;
        }
        write!(f, " {}", self.message)
    }
}

impl fmt::Display for PeerMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::VoteRequest {
                pre,
                last,
                transfer,
                ..
            } => {
                f.write_str(if *pre { "pre-vote?" } else { "vote?" })?;
                write!(f, " last={last}")?;
                f.write_str(if *transfer { " transfer" } else { "" })
            }
            Self::VoteResponse { pre, granted, .. } => {
                f.write_str(if *pre { "pre-vote " } else { "vote " })?;
                f.write_str(if *granted { "granted" } else { "refused" })
            }
            Self::Append {
                previous,
                commit,
                count,
                flush,
            } => {
                write!(f, "append {count} after {previous} commit=#{commit}")?;
                f.write_str(if *flush { " flush" } else { "" })
            }
            Self::Accepted { through, .. } => write!(f, "accepted #{through}"),
            Self::Written { through } => write!(f, "written #{through}"),
            Self::Rejected { previous, hint, .. } => {
                write!(f, "rejected #{previous} hint={hint}")
            }
            Self::TakeCopy { unless } => write!(f, "take-copy unless={unless}"),
            Self::Heartbeat { commit, sleep } => {
                write!(f, "heartbeat commit=#{commit}")?;
                f.write_str(if *sleep { " sleep" } else { "" })
            }
            Self::HeartbeatResponse { asleep, .. } => {
                f.write_str("heartbeat-response")?;
                f.write_str(if *asleep { " asleep" } else { "" })
            }
            Self::TimeoutNow => f.write_str("timeout-now"),
            Self::Recovering { .. } => f.write_str("recovering"),
            Self::Holds {
                last,
                configuration,
                ..
            } => {
                let Configuration { since, members } = &**configuration;
                write!(f, "holds last={last} members=#{since}:{members}")
            }
            Self::CatchUpTo { through, .. } => write!(f, "catch-up-to #{through}"),
        }
    }
}
