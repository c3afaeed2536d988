//! Why a step of an erasure fails.

use klamm_lake::LakeError;
use klamm_model::Offset;
use klamm_protocol::ErrorCode;
use klamm_storage::{AppendError, ExportError};
use klamm_tiering::StoreError;

use crate::objects::revising::RevisionError;
use crate::table::TableError;

/// Why a step ended early. It can be repeated.
#[derive(Debug, thiserror::Error)]
pub(super) enum ErasureError {
    #[error("the archive is unavailable at the moment")]
    NoArchive,
    #[error(
        "a disk of this broker hangs: see `klamm cluster health`, and run the command again once it works"
    )]
    DiskHangs,
    #[error(
        "records can only be erased from an archived topic: set remote.storage.enable=true and remote.log.copy.disable=false"
    )]
    NotArchived,
    #[error("erasing needs a finalized upgrade: run `klamm cluster version --finalize`")]
    UpgradeNotFinalized,
    #[error(
        "{0} does not get its newest records into the archive and the table: end open transactions, and see `klamm archive status`"
    )]
    Behind(String),
    #[error(
        "the Iceberg table does not list the earlier files of {0} yet: make sure that klamm.table.enable is true, see \
         `klamm archive status`, and run the command again"
    )]
    FilesNotListed(String),
    #[error(
        "the records of {0} before offset {1} are only on the disks, and would be lost before they expire: delete them with \
         `klamm topic delete-records`, or wait for the local retention"
    )]
    OnlyOnDisks(String, Offset),
    #[error("several deleted topics had this name: choose one with --deleted-id ids={0:?}")]
    Ambiguous(String),
    #[error(
        "the topic is deleted, and its table was dropped from its catalogue: delete its folder from the archive folder={0}"
    )]
    TableDropped(String),
    #[error("records cannot be deleted from the disks error={0}")]
    Disks(ErrorCode),
    #[error(transparent)]
    Log(#[from] AppendError),
    #[error(transparent)]
    Export(#[from] ExportError),
    #[error(transparent)]
    Revision(#[from] RevisionError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error(transparent)]
    Lake(#[from] LakeError),
}
