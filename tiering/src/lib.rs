//! Moves closed segments to object storage, and reads them back.
//!
//! [`ObjectStore`] is the interface to the storage. [`DirStore`] implements it with a directory;
//! the crate `klamm-s3` implements it with a bucket, so that this one does not need the SDK.
//! [`probe()`] checks whether a store is reliable enough.
//!
//! [`PartitionArchive`] is a broker's knowledge of the archive of one partition, and
//! [`ArchiveReader`] reads its records. [`layout`], [`manifest`] and [`SegmentIndex`] define the
//! contents of the store.
#![forbid(unsafe_code)]
#![deny(clippy::let_underscore_must_use, clippy::unused_result_ok)]

mod archive_mark;
mod archive_view;
mod archived_object;
mod body;
mod catalog_settings;
mod chain;
mod checksum;
mod chunk_cache;
mod deletion;
mod dir;
mod document;
pub mod layout;
mod listing;
mod lru;
pub mod manifest;
mod object_store;
mod owned_store;
mod partition_archive;
mod placeholder;
mod probe;
mod read_ahead;
mod reader;
mod s3_settings;
mod segment_index;
mod single_flight;
pub mod tasks;

pub use archive_mark::{
    ArchiveMark, ArchiveMarkError, Takeover, archive_mark, claim_archive, founder_of_archive,
    give_back_archive, raise_generation, take_back_archive, take_over_archive,
};
pub use archived_object::{ArchivedObject, ObjectDetails};
pub use body::{ObjectBody, PIECE_BYTES, pieces, read_piece};
pub use catalog_settings::{CatalogSettings, RestLogin, RestSettings};
pub use checksum::{Crc64Nvme, Crc64NvmeDigest, holds};
pub use chunk_cache::{ChunkCacheConfig, ChunkCacheStats};
pub use deletion::{DeletionReason, delete_object, delete_objects};
pub use dir::DirStore;
pub use document::{Document, json_object, read_document};
pub use layout::ObjectName;
pub use listing::{list_each, list_keys, list_pages};
pub use manifest::{ArchiveOwner, ManifestError, ManifestHead, SealedList, SealedRange};
pub use object_store::{
    Completion, InvalidObjectKey, ListedObject, ObjectHead, ObjectKey, ObjectStore, ObjectTag,
    StoreError,
};
pub use owned_store::{CONFIRMATION_TIME, OwnedStore};
pub use partition_archive::{
    ArchiveError, BatchFilter, ExpiredObjects, ForeignObjects, ObjectBatches, PartitionArchive,
    PublishError, RemovedObjects, RetentionLimits, Revision, RewriteError, SequenceError, Survivor,
};
pub use placeholder::{PLACEHOLDER_OFFSETS_MAX, placeholder};
pub use probe::{ProbeError, probe};
pub use read_ahead::ReadAheadLimits;
pub use reader::{ArchiveReadError, ArchiveReader, ArchiveReaderConfig, ArchivedRecords};
pub use s3_settings::{InvalidS3Settings, S3Checksum, S3Encryption, S3Keys, S3Settings};
pub use segment_index::{
    AbortedSearch, BatchOrderError, INTERVAL_BYTES, OpenTransaction, PositionEntry, SegmentFacts,
    SegmentIndex, SegmentIndexBuilder, SegmentIndexError, TimeEntry,
};
