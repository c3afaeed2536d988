//! Encodes messages.

use bytes::Bytes;
use klamm_model::Term;
use klamm_model::raft::{LogEntry, MetaKind, Placement};

use super::{Format, entry, flag, kind};
use crate::envelope::{EntryId, Envelope, PeerMessage};

/// Receives the bytes of a message, in order.
pub trait Sink {
    /// Appends a few bytes.
    fn put_slice(&mut self, bytes: &[u8]);

    /// Appends the records of a batch, which need not be copied.
    fn put_records(&mut self, records: &Bytes) {
        self.put_slice(records);
    }
}

impl Sink for Vec<u8> {
    fn put_slice(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

struct ByteCount(usize);

impl Sink for ByteCount {
    fn put_slice(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }
}

/// The number of bytes that [`encode`] writes.
pub fn size_bytes(envelope: &Envelope, entries: &[LogEntry], format: Format) -> usize {
    let mut count = ByteCount(0);
    encode(envelope, entries, format, &mut count);
    count.0
}

/// Writes a message. Leaves out what the format does not support.
pub fn encode(envelope: &Envelope, entries: &[LogEntry], format: Format, out: &mut impl Sink) {
    let (kind, flags) = kind_and_flags(&envelope.message);
    out.put_slice(&[format.number(), kind, flags]);
    out.put_slice(&envelope.from.get().to_be_bytes());
    out.put_slice(&envelope.to.get().to_be_bytes());
    put_term(out, envelope.term);
    out.put_slice(&envelope.visible.0.to_be_bytes());
    put_fields(out, &envelope.message);
    for entry in entries {
        put_entry(out, entry, format);
    }
}

fn kind_and_flags(message: &PeerMessage) -> (u8, u8) {
    let set = |flag: u8, is: bool| if is { flag } else { 0 };
    match message {
        PeerMessage::VoteRequest { pre, transfer, .. } => (
            kind::VOTE_REQUEST,
            set(flag::PRE, *pre) | set(flag::TRANSFER, *transfer),
        ),
        PeerMessage::VoteResponse { pre, granted, .. } => (
            kind::VOTE_RESPONSE,
            set(flag::PRE, *pre) | set(flag::GRANTED, *granted),
        ),
        PeerMessage::Append { flush, .. } => (kind::APPEND, set(flag::FLUSH, *flush)),
        PeerMessage::Accepted { .. } => (kind::ACCEPTED, 0),
        PeerMessage::Written { .. } => (kind::WRITTEN, 0),
        PeerMessage::Rejected { .. } => (kind::REJECTED, 0),
        PeerMessage::TakeCopy { .. } => (kind::TAKE_COPY, 0),
        PeerMessage::Heartbeat { sleep, .. } => (kind::HEARTBEAT, set(flag::SLEEP, *sleep)),
        PeerMessage::HeartbeatResponse { asleep, .. } => {
            (kind::HEARTBEAT_RESPONSE, set(flag::SLEEP, *asleep))
        }
        PeerMessage::TimeoutNow => (kind::TIMEOUT_NOW, 0),
        PeerMessage::Recovering { .. } => (kind::RECOVERING, 0),
        PeerMessage::CatchUpTo { .. } => (kind::CATCH_UP_TO, 0),
        PeerMessage::Holds { .. } => (kind::HOLDS, 0),
    }
}

fn put_fields(out: &mut impl Sink, message: &PeerMessage) {
    match message {
        PeerMessage::VoteRequest { last, commit, .. } => {
            put_entry_id(out, *last);
            put_entry_id(out, *commit);
        }
        PeerMessage::VoteResponse { commit, .. } => put_entry_id(out, *commit),
        PeerMessage::Append {
            previous,
            commit,
            count,
            ..
        } => {
            put_entry_id(out, *previous);
            out.put_slice(&commit.0.to_be_bytes());
            out.put_slice(&count.to_be_bytes());
        }
        PeerMessage::Accepted { through, commit } => {
            out.put_slice(&through.0.to_be_bytes());
            out.put_slice(&commit.0.to_be_bytes());
        }
        PeerMessage::Written { through } => out.put_slice(&through.0.to_be_bytes()),
        PeerMessage::Rejected {
            previous,
            hint,
            commit,
        } => {
            out.put_slice(&previous.0.to_be_bytes());
            put_entry_id(out, *hint);
            out.put_slice(&commit.0.to_be_bytes());
        }
        PeerMessage::TakeCopy { unless } => put_entry_id(out, *unless),
        PeerMessage::Heartbeat { commit, .. } | PeerMessage::HeartbeatResponse { commit, .. } => {
            out.put_slice(&commit.0.to_be_bytes());
        }
        PeerMessage::TimeoutNow => {}
        PeerMessage::Recovering { life } => out.put_slice(&life.to_be_bytes()),
        PeerMessage::CatchUpTo { life, through } => {
            out.put_slice(&life.to_be_bytes());
            out.put_slice(&through.0.to_be_bytes());
        }
        PeerMessage::Holds {
            life,
            last,
            commit,
            configuration,
        } => {
            out.put_slice(&life.to_be_bytes());
            put_entry_id(out, *last);
            put_entry_id(out, *commit);
            out.put_slice(&configuration.since.0.to_be_bytes());
            let members = match configuration.members.voters.is_empty() {
                true => Bytes::new(),
                false => configuration.members.encode(),
            };
            put_sized(out, &members);
        }
    }
}

fn put_entry(out: &mut impl Sink, entry: &LogEntry, format: Format) {
    match entry {
        LogEntry::Records(entry) => {
            let [header, _] = entry.batch.as_slices();
            let kind = match (entry.placement, format) {
                (Placement::Undecided, _) | (_, Format::One) => entry::RECORDS,
                (Placement::Begins, _) => entry::BEGINS,
                (Placement::Continues, _) => entry::CONTINUES,
            };
            out.put_slice(&[kind]);
            out.put_slice(header);
            out.put_records(entry.batch.record_bytes());
        }
        LogEntry::Meta(meta) => {
            let kind = match meta.kind {
                MetaKind::Noop => entry::NOOP,
                MetaKind::Membership(_) => entry::MEMBERSHIP,
                MetaKind::Archive(_) => entry::ARCHIVE,
                MetaKind::LogStart(_) => entry::LOG_START,
            };
            out.put_slice(&[kind]);
            put_term(out, meta.term);
            out.put_slice(&meta.at_offset.get().to_be_bytes());
            match &meta.kind {
                MetaKind::Noop => {}
                MetaKind::Membership(members) => put_sized(out, members),
                MetaKind::Archive(state) => put_sized(out, &state.encode()),
                MetaKind::LogStart(offset) => out.put_slice(&offset.get().to_be_bytes()),
            }
        }
    }
}

fn put_sized(out: &mut impl Sink, bytes: &Bytes) {
    let length = u32::try_from(bytes.len()).expect("the number of replicas is small");
    out.put_slice(&length.to_be_bytes());
    out.put_slice(bytes);
}

fn put_entry_id(out: &mut impl Sink, id: EntryId) {
    out.put_slice(&id.index.0.to_be_bytes());
    put_term(out, id.term);
}

fn put_term(out: &mut impl Sink, term: Term) {
    let term = u32::try_from(term.get()).expect("a term fits a leader epoch");
    out.put_slice(&term.to_be_bytes());
}
