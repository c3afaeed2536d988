//! Looks for an intact copy of damaged records: on the other replicas, then in the archive.
//!
//! Each piece may come from another source, so replicas that are damaged in different places repair
//! each other.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::LocalBoxFuture;
use klamm_archive::Archiver;
use klamm_archive::reading::{self, ArchiveFetch};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_data_plane::shard::Shard;
use klamm_model::{BrokerId, Limit, Offset, RecordBatch};
use klamm_protocol::ErrorCode;
use klamm_storage::{Damage, ReadError};

/// The size of one request. It shares the link with the messages of all partitions.
const PIECE_BYTES: Limit<usize> = Limit::new(256 << 10, 500);
/// The maximum size of the batches that are collected in memory for a patch.
const BATCHES_BYTES_MAX: usize = 8 << 20;
/// The timeout for one request, since the other broker's disk may hang.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Where an intact copy is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Replica,
    Archive,
}

/// The result of a search.
pub(super) enum SearchResult {
    Intact {
        /// `Replica` if any piece came from one.
        source: Source,
        /// The batches for a patch. `None` if they are too large, if some are deleted, or if the source can only send its
        /// whole log.
        batches: Option<Bytes>,
    },
    /// Every source has answered, and some of the records are intact in none of them.
    NoIntactCopy,
    /// A source that may have the records does not answer.
    SourceUnreachable,
}

/// Why a source has not supplied a piece. If several sources fail, the greatest variant counts, so that the
/// result is `NoIntactCopy` only if all of them say so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SourceError {
    NoIntactCopy,
    NoAnswer,
    /// The source can only supply its whole log: it runs an older version, or has deleted the records. That is better than
    /// waiting for another source, which may leave the partition without a majority.
    OnlyWholeLog,
}

/// Valid batches from the beginning of a range.
struct Piece {
    batches: Bytes,
    next_offset: Offset,
}

/// Collects the batches for damaged offsets.
pub(super) async fn find(
    archiver: &Rc<Archiver>,
    partition: &Rc<Partition>,
    damage: &Damage,
) -> SearchResult {
    let mut batches = BytesMut::new();
    let mut source = Source::Archive;
    // The log may start in the middle of the damage. No source supplies the records before that.
    let first_wanted = damage
        .first_offset
        .max(partition.driver().earliest_offset());
    let has_deleted_records = first_wanted > damage.first_offset;
    if has_deleted_records {
        tracing::debug!(partition = %partition.id(), "damage begins below the start of the log");
    }
    let mut remaining = first_wanted..damage.next_offset;
    while !remaining.is_empty() {
        if batches.len() > BATCHES_BYTES_MAX {
            return SearchResult::Intact {
                source,
                batches: None,
            };
        }
        let piece = match from_replicas(&archiver.shard, partition, &remaining).await {
            Ok(piece) => {
                source = Source::Replica;
                piece
            }
            Err(replica_error) => match from_archive(archiver, partition, &remaining).await {
                Ok(piece) => piece,
                Err(SourceError::NoIntactCopy) if replica_error == SourceError::NoIntactCopy => {
                    return SearchResult::NoIntactCopy;
                }
                // Try a copy of that replica's whole log. It is verified, and discarded if it is damaged,
                // too.
                Err(_) if replica_error == SourceError::OnlyWholeLog => {
                    return SearchResult::Intact {
                        source: Source::Replica,
                        batches: None,
                    };
                }
                Err(_) => return SearchResult::SourceUnreachable,
            },
        };
        batches.extend_from_slice(&piece.batches);
        remaining.start = piece.next_offset;
    }
    SearchResult::Intact {
        source,
        batches: (!has_deleted_records).then(|| batches.freeze()),
    }
}

async fn from_replicas(
    shard: &Shard,
    partition: &Partition,
    offsets: &Range<Offset>,
) -> Result<Piece, SourceError> {
    let mut error = SourceError::NoIntactCopy;
    for broker in other_holders(shard, partition) {
        let request = Request::ReadBatches {
            group: partition.group(),
            offsets: offsets.clone(),
        };
        match shard.peers.ask(broker, &request, TIMEOUT).await.ok() {
            Some(Answer::Document(bytes)) => {
                if let Some(piece) = Piece::parse(bytes, offsets) {
                    return Ok(piece);
                }
            }
            Some(answer) if answer.is_unsupported() => {
                error = error.max(SourceError::OnlyWholeLog);
            }
            _ => error = error.max(SourceError::NoAnswer),
        }
    }
    Err(error)
}

/// The brokers of the other replicas.
fn other_holders(shard: &Shard, partition: &Partition) -> Vec<BrokerId> {
    let image = shard.image();
    let registered = image.brokers().map(|broker| broker.id);
    let holders =
        registered.filter(|id| *id != shard.node_id && partition.replica_on(*id).is_some());
    holders.collect()
}

async fn from_archive(
    archiver: &Rc<Archiver>,
    partition: &Rc<Partition>,
    offsets: &Range<Offset>,
) -> Result<Piece, SourceError> {
    let archive = partition.driver().archive();
    if !archive.is_some_and(|archive| archive.contains(offsets.start)) {
        return Err(SourceError::NoIntactCopy);
    }
    let wanted = ArchiveFetch {
        from: offsets.start,
        bytes_max: PIECE_BYTES.get(),
        read_committed: false,
        wants_records: false,
    };
    match reading::read(archiver, partition, wanted).await {
        Ok(Some(archived)) => {
            Piece::parse(archived.records.records, offsets).ok_or(SourceError::NoIntactCopy)
        }
        Err(ErrorCode::CorruptMessage) => Err(SourceError::NoIntactCopy),
        Ok(None) | Err(_) => Err(SourceError::NoAnswer),
    }
}

impl Piece {
    /// The valid batches at the beginning of `bytes`, up to the end of `offsets`; `None` if there are none.
    /// The batches are verified here, because they may have been damaged after the source verified them.
    fn parse(bytes: Bytes, offsets: &Range<Offset>) -> Option<Self> {
        let mut rest = bytes.clone();
        let mut size_bytes = 0;
        let mut next_offset = offsets.start;
        while next_offset < offsets.end
            && let Ok(batch) = RecordBatch::parse(&mut rest)
            && batch.next_offset() > next_offset
        {
            size_bytes += batch.size_bytes();
            next_offset = batch.next_offset();
        }
        let batches = bytes.slice(..size_bytes);
        (size_bytes > 0).then_some(Self {
            batches,
            next_offset,
        })
    }
}

/// The answer to [`Request::ReadBatches`]. It is empty if this replica does not have the records intact.
pub fn answer(shard: &Shard, group: Group, offsets: Range<Offset>) -> LocalBoxFuture<'_, Answer> {
    Box::pin(async move {
        let unavailable = || Answer::Refused {
            code: ErrorCode::KafkaStorageError.code(),
            reason: "the replica cannot be read at the moment".to_owned(),
        };
        let Some(partition) = shard.hosted(group) else {
            return unavailable();
        };
        // These records are deleted or archived, not lost. The asking replica may never learn of that, because it takes no
        // entries while it needs a copy. This code makes every version copy the whole log.
        if offsets.start < partition.driver().log_start_offset() {
            return Answer::Refused {
                code: ErrorCode::UnsupportedVersion.code(),
                reason: "the records have left this log".to_owned(),
            };
        }
        // In a compacted log, the next batch may begin beyond the range.
        let from_here = offsets.start..Offset::new(i64::MAX);
        match shard
            .read_log(&partition, from_here, PIECE_BYTES.get())
            .await
        {
            Ok(Some(read)) => Answer::Document(read.records),
            Err(
                ReadError::Corrupt(_)
                | ReadError::Unreadable(_)
                | ReadError::OffsetOutOfRange { .. },
            ) => Answer::Document(Bytes::new()),
            Ok(None) | Err(ReadError::Offline(_)) => unavailable(),
        }
    })
}
