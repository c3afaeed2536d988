//! Looks for an intact copy of damaged records: on the other replicas, then in the archive.
//!
//! Each piece may come from another source, so replicas that are damaged in different places repair
//! each other.

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use klamm_archive::Archiver;
use klamm_archive::reading::{self, ArchiveFetch};
use klamm_data_plane::partition::Partition;
use klamm_data_plane::peer::{Answer, Group, Request};
use klamm_data_plane::shard::Shard;
use klamm_model::{BrokerId, Offset, RecordBatch};
use klamm_protocol::ErrorCode;
use klamm_storage::{Damage, ReadError};

/// The size of one request. It shares the link with the messages of all partitions.
const PIECE_BYTES: usize = 256 << 10;
/// More damage than this is not collected in memory.
const BATCHES_BYTES_MAX: usize = 8 << 20;
/// The other broker's disk may hang.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Where an intact copy is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Replica,
    Archive,
}

/// The result of a search.
pub(super) enum Finding {
    Intact {
        /// `Replica` if any piece came from one.
        source: Source,
        /// `None` if they are too large, or only a copy of a log can supply them.
        batches: Option<Bytes>,
    },
    /// Some records are intact nowhere.
    Nothing,
    /// A source that may have them does not answer.
    Unknown,
}

/// Why a source has not supplied a piece. Among several sources, the last variant counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Miss {
    Lacks,
    /// It runs an older version, which can only supply its whole log.
    CannotBeAsked,
    NoAnswer,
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
) -> Finding {
    let mut batches = BytesMut::new();
    let mut source = Source::Archive;
    let mut left = damage.first_offset..damage.next_offset;
    while !left.is_empty() {
        if batches.len() > BATCHES_BYTES_MAX {
            return Finding::Intact {
                source,
                batches: None,
            };
        }
        let piece = match from_replicas(&archiver.shard, partition, &left).await {
            Ok(piece) => {
                source = Source::Replica;
                piece
            }
            Err(of_replicas) => match from_archive(archiver, partition, &left).await {
                Ok(piece) => piece,
                Err(Miss::Lacks) if of_replicas == Miss::Lacks => return Finding::Nothing,
                // The copy is verified, and given up if that log is damaged, too.
                Err(_) if of_replicas == Miss::CannotBeAsked => {
                    return Finding::Intact {
                        source: Source::Replica,
                        batches: None,
                    };
                }
                Err(_) => return Finding::Unknown,
            },
        };
        batches.extend_from_slice(&piece.batches);
        left.start = piece.next_offset;
    }
    Finding::Intact {
        source,
        batches: Some(batches.freeze()),
    }
}

async fn from_replicas(
    shard: &Shard,
    partition: &Partition,
    offsets: &Range<Offset>,
) -> Result<Piece, Miss> {
    let mut miss = Miss::Lacks;
    for broker in other_holders(shard, partition) {
        let request = Request::ReadBatches {
            group: partition.group(),
            offsets: offsets.clone(),
        };
        let asked = tokio::time::timeout(TIMEOUT, shard.peers.ask(broker, &request));
        match asked.await.ok().flatten() {
            Some(Answer::Document(bytes)) => {
                if let Some(piece) = Piece::of(bytes, offsets) {
                    return Ok(piece);
                }
            }
            Some(Answer::Refused { code, .. }) if code == ErrorCode::UnsupportedVersion.code() => {
                miss = miss.max(Miss::CannotBeAsked);
            }
            _ => miss = Miss::NoAnswer,
        }
    }
    Err(miss)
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
) -> Result<Piece, Miss> {
    let archive = partition.driver().archive();
    if !archive.is_some_and(|archive| archive.contains(offsets.start)) {
        return Err(Miss::Lacks);
    }
    let wanted = ArchiveFetch {
        from: offsets.start,
        bytes_max: PIECE_BYTES,
        read_committed: false,
        wants_records: false,
    };
    match reading::read(archiver, partition, wanted).await {
        Ok(Some(archived)) => Piece::of(archived.records.records, offsets).ok_or(Miss::Lacks),
        Err(ErrorCode::CorruptMessage) => Err(Miss::Lacks),
        Ok(None) | Err(_) => Err(Miss::NoAnswer),
    }
}

impl Piece {
    /// The valid batches at the beginning of `bytes`, up to the end of `offsets`; `None` if there are none.
    /// The source may have verified them before they were damaged.
    fn of(bytes: Bytes, offsets: &Range<Offset>) -> Option<Self> {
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
pub(crate) async fn answer(shard: &Shard, group: Group, offsets: Range<Offset>) -> Answer {
    let not_now = || Answer::Refused {
        code: ErrorCode::KafkaStorageError.code(),
        reason: "the replica cannot be read at the moment".to_owned(),
    };
    let Some(partition) = shard.hosted(group) else {
        return not_now();
    };
    // In a compacted log, the next batch may begin beyond the range.
    let from_here = offsets.start..Offset::new(i64::MAX);
    match shard.read_log(&partition, from_here, PIECE_BYTES).await {
        Ok(Some(read)) => Answer::Document(read.records),
        Err(
            ReadError::Corrupt(_) | ReadError::Unreadable(_) | ReadError::OffsetOutOfRange { .. },
        ) => Answer::Document(Bytes::new()),
        Ok(None) | Err(ReadError::Offline(_)) => not_now(),
    }
}
