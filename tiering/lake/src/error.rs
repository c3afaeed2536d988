//! Why a table cannot be read or changed. Each text says what an operator can do.

use klamm_tiering::{ObjectKey, StoreError};

/// Why an operation on a table failed. No failure loses anything, and every operation can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LakeError {
    /// The store reported an error.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The catalogue did not answer, or is busy. A commit may have taken effect.
    #[error(
        "the catalogue does not answer: check its address, and that it is running reason={0:?}"
    )]
    Unavailable(String),
    /// The catalogue refused a request.
    #[error("the catalogue refuses: {remedy} reason={reason:?}")]
    Refused {
        /// The action that an operator has to take.
        remedy: String,
        /// The catalogue's own words.
        reason: String,
    },
    /// The catalogue has another program's table under this name.
    #[error(
        "the catalogue has a table of this name that Klamm did not create: rename or drop it, or choose \
         another klamm.table.catalog table={0}"
    )]
    Foreign(String),
    /// The table was in this catalogue, and is not any more.
    #[error(
        "the table was dropped from its catalogue: `klamm table register` adds it again with all rows"
    )]
    Dropped,
    /// The setting names another catalogue than the one that has the table.
    #[error(
        "the table is in another catalogue: set klamm.table.catalog back, or move the table with `klamm \
         table register` catalog={0:?}"
    )]
    InOtherCatalog(String),
    /// The table refers to a file that the broker cannot reach.
    #[error(
        "the table refers to a file outside klamm.archive.url: if the archive was moved, run `klamm table \
         register`; otherwise all brokers need the same URL, and no engine may change the table's location file={0}"
    )]
    OutsideArchive(String),
    /// A column of new files does not fit the table's column with the same id.
    #[error(
        "a column does not fit the table: run `klamm table rebuild` for all days to get binary keys, or undo the change \
         of the table's schema column={column} table={table} files={files}"
    )]
    Incompatible {
        /// The name of the column.
        column: String,
        /// Its type in the table.
        table: String,
        /// Its type in the files.
        files: String,
    },
    /// Another engine has given the table a feature that Klamm does not have.
    #[error(
        "Klamm cannot change a table with {0}: undo that with the engine that added it, or see `klamm table rebuild`"
    )]
    Unsupported(String),
    /// A file of the table cannot be parsed.
    #[error(
        "a file of the table cannot be read: {reason}; restore it, or run `klamm table rebuild` key={key}"
    )]
    Damaged {
        /// The file.
        key: ObjectKey,
        /// A description of the damage.
        reason: String,
    },
    /// The list of the files that earlier erasures could not delete cannot be parsed.
    #[error(
        "the list of files that an earlier erasure had to keep cannot be read: restore it; or delete it, and delete \
         the files that the erasure has named once no tag or branch keeps them key={0}"
    )]
    DamagedErasureList(ObjectKey),
    /// The table continues, but some earlier records may be missing from it, or be in it twice.
    #[error("the table may lack rows: run `klamm table rebuild` reason={0:?}")]
    Incomplete(String),
    /// A rebuild would give up rows that cannot be read, or that a rollback has removed.
    #[error("the rebuild needs --accept-loss: {0}")]
    LossNotAccepted(String),
    /// A rebuild cannot tell which rows are those of its records.
    #[error(
        "an engine has dropped kafka_partition or kafka_offset: drop the table from its catalogue, and rebuild it"
    )]
    WithoutOffsets,
    /// The rules of a current table name a column that the history lacks.
    #[error(
        "the table has no such column, or it has parts: turn klamm.table.current.enable off, and correct \
         klamm.table.identity or klamm.table.delete.marker column={0:?}"
    )]
    UnknownColumn(String),
    /// The files of a rebuild may have rows that must not return, or the table has lost rows meanwhile.
    #[error(
        "an erasure, a rollback, a recovery or a new committer has interrupted the rebuild: run it again"
    )]
    RebuildInterrupted,
    /// One of the other errors, as the committer has described it.
    #[error("{0}")]
    AtCommitter(String),
    /// Other writers were faster in each of several attempts.
    #[error("other writers keep changing the table: pause the other engines, and try again")]
    Contended,
}

impl LakeError {
    /// For `map_err`, after a file was parsed.
    pub(crate) fn damaged<E: ToString>(key: &ObjectKey) -> impl FnOnce(E) -> Self + use<E> {
        let key = key.clone();
        move |reason| Self::Damaged {
            key,
            reason: reason.to_string(),
        }
    }
}

/// The reason why the bytes of a file cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct FormatError(pub(crate) &'static str);
