//! Why an operation on a table fails.

use klamm_lake::LakeError;
use klamm_model::Offset;
use klamm_protocol::ErrorCode;
use klamm_storage::{ExportError, ReadError};
use klamm_table::{
    InvalidCurrentRules, InvalidJsonSchema, InvalidPartitioning, InvalidPrefix, InvalidTableSchema,
    NoDefinition,
};
use klamm_tiering::{ObjectKey, StoreError};

use crate::clients::registry::RegistryError;
use crate::store::open_error::OpenError;

/// Why a table's files were not written. Every failure is retried.
#[derive(Debug, thiserror::Error)]
pub enum TableError {
    /// A new table would have the name of this topic's.
    #[error(
        "the topic {0} has a table of the same name, for its rows, its errors or its current rows: switch this table on with \
         `klamm config set` and klamm.table.format=iceberg, and both names end with a part of their topic's id"
    )]
    NameTaken(klamm_model::TopicName),
    /// The log could not be read to plan the next files.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The log could not export the records of a plan.
    #[error(transparent)]
    Export(#[from] ExportError),
    /// The archive could not return records. The code is the one that a consumer would receive.
    #[error("archived records cannot be read error={0}")]
    Archived(ErrorCode),
    /// The archive is not open, or its store does not answer. A later attempt may succeed.
    #[error("the archive cannot be read at the moment")]
    ArchiveUnavailable,
    /// A batch at or after this offset cannot be parsed.
    #[error("a batch is damaged from={0}")]
    Damaged(Offset),
    /// The location is not the cluster's archive any more.
    #[error(transparent)]
    Location(#[from] OpenError),
    /// The table has later files than its group knows, and the archive differs from the disks, too.
    #[error("the table is newer than the disks: {0}")]
    Ahead(String),
    /// The store reported an error.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The partition's archived objects or their indexes cannot be read.
    #[error(transparent)]
    Objects(#[from] klamm_tiering::ArchiveError),
    /// An Iceberg table or a catalogue cannot be read or changed.
    #[error(transparent)]
    Lake(#[from] LakeError),
    /// `klamm.table.catalog` names a catalogue that this broker does not have.
    #[error("klamm.table.catalog needs klamm.catalog.rest.uri on all brokers")]
    NoCatalog,
    /// A command needs a table, which this topic lacks.
    #[error("the topic {0} has no table: see its setting klamm.table.enable")]
    NoTable(String),
    /// A command has begun on a table in folders, which is an Iceberg table now.
    #[error("the table has switched to Iceberg meanwhile: run the command again")]
    Switched,
    /// A command that changes files was stopped, because another broker may lead their partition.
    #[error("a partition has got another leader meanwhile: run the command again")]
    NotLeader,
    /// The table cannot be defined in Glue.
    #[error(transparent)]
    Definition(#[from] NoDefinition),
    /// The schema registry did not return a schema that values refer to.
    #[error(transparent)]
    Registry(#[from] RegistryError),
    /// `klamm.table.prefix` or `klamm.table.error.prefix` is invalid.
    #[error(transparent)]
    Prefix(#[from] InvalidPrefix),
    /// `klamm.table.partition.time` or `klamm.table.partition.by` is invalid.
    #[error(transparent)]
    PartitionScheme(#[from] InvalidPartitioning),
    /// `klamm.table.identity` or `klamm.table.delete.marker` is invalid.
    #[error(transparent)]
    CurrentRules(#[from] InvalidCurrentRules),
    /// A schema cannot be extended for a sample.
    #[error("{0}")]
    NoEvolution(&'static str),
    /// A file with the rows of an earlier retry is damaged, so it is unknown which errors are left.
    #[error("an error file cannot be read key={0}")]
    Errors(ObjectKey),
    /// `klamm.table.value.schema` is not a valid JSON schema.
    #[error("klamm.table.value.schema: {0}")]
    ValueSchema(#[from] InvalidJsonSchema),
    /// The object that lists the table's columns cannot be parsed.
    #[error("columns of the table cannot be read key={0} {1}")]
    Columns(ObjectKey, InvalidTableSchema),
    /// The object that names a prefix of the table is damaged, so not all of its files can be found.
    #[error(
        "the note of a prefix is damaged, so some files of the table cannot be found: restore the note, or delete it if \
         that prefix has no files key={0}"
    )]
    DamagedPrefixNote(ObjectKey),
    /// The table's prefix contains files of another topic, whose rows would appear in this table.
    #[error(
        "klamm.table.prefix or klamm.table.error.prefix leads to rows of a deleted topic: set another prefix, or remove the rows key={0}"
    )]
    OfAnotherTopic(ObjectKey),
    /// The store has a different object under this key. An operator must investigate: only Klamm
    /// writes there, and always the same bytes for a key.
    #[error("the table has an unexpected file key={0}")]
    UnexpectedObject(ObjectKey),
    /// A file that has to leave its table would get a key that the store does not accept.
    #[error(
        "a file cannot be moved to lost/, because its key would be too long: move it by hand key={0}"
    )]
    Immovable(ObjectKey),
}
