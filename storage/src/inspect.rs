//! Decodes the files of a log directory for people who inspect them.
//!
//! Pure: bytes in, rows out. [`Log`](crate::Log) reads the same formats with its own code, which
//! decodes only what it needs.

use klamm_model::raft::MetaKind;
use klamm_model::{Offset, PartitionIndex, ProducerId, Timestamp, TopicId};

use crate::journal::{self, GroupId};
use crate::producer_state::{self, AbortedTransaction, ProducerEntry};
use crate::segment::{self, transaction_index};

/// A row of `.index` or `.raftindex`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexRow {
    /// The offset minus the segment's base offset, or the log index minus the segment's base index.
    pub relative: u32,
    /// Position of the batch in the `.log` file, in bytes.
    pub position: u32,
}

/// A row of `.timeindex`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeRow {
    /// The largest timestamp up to this row.
    pub timestamp: Timestamp,
    /// The last offset of the batch with that timestamp, minus the segment's base offset.
    pub relative: u32,
}

/// A record of the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalRow {
    /// The topic of the partition's Raft group.
    pub topic_id: TopicId,
    /// The partition's number within the topic.
    pub partition: PartitionIndex,
    /// The kind of record.
    pub kind: &'static str,
    /// Names and values of the record's fields.
    pub fields: Vec<(&'static str, i64)>,
}

/// The rows of `.index` or `.raftindex`, and the number of bytes after the last complete row.
pub fn offset_index(bytes: &[u8]) -> (Vec<IndexRow>, usize) {
    let (rows, rest) = bytes.as_chunks();
    let row = |row: &[u8; 8]| {
        let (relative, position) = segment::parse_pair(row);
        IndexRow { relative, position }
    };
    (rows.iter().map(row).collect(), rest.len())
}

/// The rows of `.timeindex`, and the number of bytes after the last complete row.
pub fn time_index(bytes: &[u8]) -> (Vec<TimeRow>, usize) {
    let (rows, rest) = bytes.as_chunks();
    let row = |row: &[u8; 12]| {
        let (timestamp, relative) = segment::parse_time(row);
        TimeRow {
            timestamp,
            relative,
        }
    };
    (rows.iter().map(row).collect(), rest.len())
}

/// The rows of `.txnindex`; `None` if one of them is malformed.
pub fn transaction_index(bytes: &[u8]) -> Option<Vec<AbortedTransaction>> {
    transaction_index::decode_all(bytes)
}

/// The producers in a `.snapshot` file; `None` if it is damaged.
pub fn snapshot(bytes: &[u8]) -> Option<Vec<(ProducerId, ProducerEntry)>> {
    let state = producer_state::decode(bytes)?;
    let entries = state.iter().map(|(id, entry)| (id, entry.clone()));
    Some(entries.collect())
}

/// The records of a journal up to the first damaged one, and the position of the damage in bytes,
/// if any. Fails with a reason if the bytes are not a journal.
pub fn journal(bytes: &[u8]) -> Result<(Vec<JournalRow>, Option<u64>), &'static str> {
    let mut rows = Vec::new();
    let scan = journal::scan_records(bytes, |record| rows.push(row(record)))?;
    Ok((rows, scan))
}

fn row(record: &journal::Record) -> JournalRow {
    use journal::Record;
    let GroupId {
        topic_id,
        partition,
    } = record.group();
    let (kind, fields) = match record {
        Record::HardState { hard_state, .. } => (
            "HardState",
            vec![
                ("term", hard_state.term.get() as i64),
                ("vote", hard_state.vote as i64),
                ("commit", hard_state.commit.0 as i64),
            ],
        ),
        Record::Meta { entry, .. } => (
            match entry.kind {
                MetaKind::Noop => "Noop",
                MetaKind::Membership(_) => "Membership",
                MetaKind::Archive(_) => "Archive",
                MetaKind::LogStart(_) => "LogStart",
            },
            vec![
                ("index", entry.index.0 as i64),
                ("term", entry.term.get() as i64),
                ("atOffset", entry.at_offset.get()),
            ],
        ),
        Record::TruncateFrom {
            index, end_offset, ..
        } => (
            "TruncateFrom",
            vec![("index", index.0 as i64), ("endOffset", end_offset.get())],
        ),
        Record::Checkpointed { .. } => ("Checkpointed", Vec::new()),
        Record::Segment {
            base_offset,
            base_index,
            ..
        } => (
            "Segment",
            vec![
                ("baseOffset", base_offset.get()),
                ("baseIndex", base_index.0 as i64),
            ],
        ),
        Record::Anchor { anchor, .. } => ("Anchor", anchor_fields(anchor)),
        Record::ClosedAt {
            end_offset,
            next_index,
            ..
        } => (
            "ClosedAt",
            vec![
                ("endOffset", end_offset.get()),
                ("nextIndex", next_index.0 as i64),
            ],
        ),
        Record::DropGroup { .. } => ("DropGroup", Vec::new()),
        Record::Copied { copied, .. } => {
            let mut fields = vec![
                ("endOffset", copied.end_offset.get()),
                ("lastIndex", copied.last_index.0 as i64),
                ("lastTerm", copied.last_term.get() as i64),
            ];
            fields.extend(anchor_fields(&copied.anchor));
            ("Copied", fields)
        }
        Record::CopyPlaced { .. } => ("CopyPlaced", Vec::new()),
    };
    JournalRow {
        topic_id,
        partition,
        kind,
        fields,
    }
}

fn anchor_fields(anchor: &journal::Anchor) -> Vec<(&'static str, i64)> {
    let mut fields = vec![
        ("firstIndex", anchor.first_index.0 as i64),
        ("prevTerm", anchor.prev_term.get() as i64),
        ("firstOffset", anchor.first_offset.get()),
        ("logStartOffset", anchor.log_start_offset.get()),
    ];
    let compacted = anchor.compacted.as_ref();
    fields.extend(compacted.map(|part| ("compactedTo", part.end_offset.get())));
    fields
}

/// The base offset and the kind in a file name: `("00…042", "index")` for `00…042.index`. `None`
/// for other file names.
pub fn segment_file(name: &str) -> Option<(Offset, &str)> {
    crate::log::parse_name(name)
}
