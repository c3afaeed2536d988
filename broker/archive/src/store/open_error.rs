//! Why the archive cannot be opened, or is not the one that belongs to this cluster.

use klamm_model::BrokerId;
use klamm_tiering::{ArchiveMarkError, InvalidS3Settings, ProbeError, StoreError};

/// Why the archive is not available at the moment.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The archive's directory does not exist and cannot be created, or is not accessible.
    #[error("the directory cannot be used: {0}")]
    Directory(std::io::Error),
    /// The settings of the bucket are invalid.
    #[error(transparent)]
    Settings(#[from] InvalidS3Settings),
    /// The store lacks a capability that the archive needs.
    #[error(transparent)]
    Unfit(#[from] ProbeError),
    /// The archive belongs to another cluster or a newer version, or its mark cannot be read.
    #[error(transparent)]
    Mark(#[from] ArchiveMarkError),
    /// The location is not the cluster's archive.
    #[error(transparent)]
    Location(#[from] WrongLocation),
    /// The store reported an error. A later attempt may succeed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Why a location is not the cluster's archive, or is not known to be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WrongLocation {
    /// The cluster has an archive, but not here.
    #[error(
        "the location has no klamm.json, although this cluster has an archive: mount it, or correct \
         klamm.archive.url; if the archive is lost for good, `klamm recover --keep-disks` starts a new one"
    )]
    Unmarked,
    /// The cluster has no archive yet.
    #[error(
        "the controller has not started an archive in this location: all brokers need the same \
         klamm.archive.url, and a directory has to be shared"
    )]
    NotStarted,
    /// Another process with this broker's data has used the archive.
    #[error(
        "the archive was used by a later or a second copy of this broker's disks: stop that copy and \
         run `klamm recover --keep-disks`, or restart this broker and run `klamm recover`"
    )]
    Newer,
    /// The cluster has taken the archive over, but has never created its topics.
    #[error(
        "this cluster began to recover from the archive, but did not finish, so it leaves the archive alone: set another \
         klamm.archive.url, or start with empty disks and run `klamm recover`"
    )]
    UnfinishedRecovery,
    /// A drill was asked to change the archive.
    #[error("this cluster only reads the archive, because klamm.archive.lost.cluster is drill")]
    Drill,
    /// A drill would keep the cluster from archiving, without anybody noticing.
    #[error(
        "klamm.archive.lost.cluster is drill, but the location is not another cluster's archive: correct klamm.archive.url, \
         or remove that setting"
    )]
    NothingToDrill,
    /// Both locations have the cluster's mark.
    #[error("broker {} has another copy of the archive: all brokers need the same location", .0.0)]
    NotShared(BrokerId),
    /// No other broker has confirmed a new archive.
    #[error(
        "no other broker finds the new archive in its location: all brokers need the same \
         klamm.archive.url, and a directory has to be shared"
    )]
    Unconfirmed,
}
