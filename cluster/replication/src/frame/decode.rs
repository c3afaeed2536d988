//! Decodes messages. They come from other brokers, so every field is checked, and no memory is
//! reserved based on a length or a count.

use bytes::{Buf, Bytes, TryGetError};
use klamm_model::archive::ArchiveState;
use klamm_model::raft::{DataEntry, LogEntry, MetaEntry, MetaKind, Placement};
use klamm_model::{ByteReader, LogIndex, Offset, RecordBatch, Term};

use super::{Format, FrameError, entry, flag, kind};
use crate::envelope::{Configuration, EntryId, Envelope, PeerMessage};
use crate::{Members, ReplicaId};

/// Decodes a whole message. The entries share its bytes.
pub fn decode(frame: Bytes) -> Result<(Envelope, Vec<LogEntry>), FrameError> {
    let mut reader = Reader { bytes: frame };
    let format = match reader.bytes.try_get_u8()? {
        1 => Format::One,
        2 => Format::Two,
        3 => Format::Three,
        other => return Err(FrameError::Format(other)),
    };
    let kind = reader.bytes.try_get_u8()?;
    let flags = reader.bytes.try_get_u8()?;
    let from = reader.replica()?;
    let to = reader.replica()?;
    let term = reader.term()?;
    let visible = reader.index()?;
    let message = reader.message(kind, flags)?;
    let mut entries = Vec::new();
    if let PeerMessage::Append {
        previous, count, ..
    } = message
    {
        let mut index = previous.index;
        for _ in 0..count {
            index = index.next();
            entries.push(reader.entry(index, format)?);
        }
    }
    match reader.bytes.len() {
        0 => Ok((
            Envelope {
                from,
                to,
                term,
                visible,
                message,
            },
            entries,
        )),
        more => Err(FrameError::Trailing(more)),
    }
}

impl From<TryGetError> for FrameError {
    fn from(_: TryGetError) -> Self {
        Self::Truncated
    }
}

struct Reader {
    bytes: Bytes,
}

impl Reader {
    fn replica(&mut self) -> Result<ReplicaId, FrameError> {
        ReplicaId::new(self.bytes.try_get_u64()?).ok_or(FrameError::Number("replica"))
    }

    fn term(&mut self) -> Result<Term, FrameError> {
        let term = self.bytes.try_get_u32()?;
        let fits = i32::try_from(term).is_ok();
        fits.then(|| Term::new(term.into()))
            .ok_or(FrameError::Number("term"))
    }

    /// An index is at most as large as an offset can be, so that there is always a next one.
    fn index(&mut self) -> Result<LogIndex, FrameError> {
        let index = self.bytes.try_get_u64()?;
        let fits = i64::try_from(index).is_ok();
        fits.then_some(LogIndex(index))
            .ok_or(FrameError::Number("index"))
    }

    fn entry_id(&mut self) -> Result<EntryId, FrameError> {
        Ok(EntryId {
            index: self.index()?,
            term: self.term()?,
        })
    }

    fn configuration(&mut self) -> Result<Configuration, FrameError> {
        let since = self.index()?;
        let bytes = self.bytes.try_split_u32()?;
        let members = match bytes.is_empty() {
            true => Members::default(),
            false => Members::decode(&bytes)?,
        };
        Ok(Configuration { since, members })
    }

    fn message(&mut self, kind: u8, flags: u8) -> Result<PeerMessage, FrameError> {
        let is = |flag: u8| flags & flag != 0;
        Ok(match kind {
            kind::VOTE_REQUEST => PeerMessage::VoteRequest {
                pre: is(flag::PRE),
                last: self.entry_id()?,
                commit: self.entry_id()?,
                transfer: is(flag::TRANSFER),
            },
            kind::VOTE_RESPONSE => PeerMessage::VoteResponse {
                pre: is(flag::PRE),
                granted: is(flag::GRANTED),
                commit: self.entry_id()?,
            },
            kind::APPEND => PeerMessage::Append {
                previous: self.entry_id()?,
                commit: self.index()?,
                count: self.bytes.try_get_u32()?,
                flush: is(flag::FLUSH),
            },
            kind::ACCEPTED => PeerMessage::Accepted {
                through: self.index()?,
                commit: self.index()?,
            },
            kind::WRITTEN => PeerMessage::Written {
                through: self.index()?,
            },
            kind::REJECTED => PeerMessage::Rejected {
                previous: self.index()?,
                hint: self.entry_id()?,
                commit: self.index()?,
            },
            kind::TAKE_COPY => PeerMessage::TakeCopy {
                unless: self.entry_id()?,
            },
            kind::HEARTBEAT => PeerMessage::Heartbeat {
                commit: self.index()?,
                sleep: is(flag::SLEEP),
            },
            kind::HEARTBEAT_RESPONSE => PeerMessage::HeartbeatResponse {
                commit: self.index()?,
                asleep: is(flag::SLEEP),
            },
            kind::TIMEOUT_NOW => PeerMessage::TimeoutNow,
            kind::RECOVERING => PeerMessage::Recovering {
                life: self.bytes.try_get_u64()?,
            },
            kind::CATCH_UP_TO => PeerMessage::CatchUpTo {
                life: self.bytes.try_get_u64()?,
                through: self.index()?,
            },
            kind::HOLDS => PeerMessage::Holds {
                life: self.bytes.try_get_u64()?,
                last: self.entry_id()?,
                commit: self.entry_id()?,
                configuration: Box::new(self.configuration()?),
            },
            unknown => return Err(FrameError::Kind(unknown)),
        })
    }

    fn entry(&mut self, index: LogIndex, format: Format) -> Result<LogEntry, FrameError> {
        let kind = self.bytes.try_get_u8()?;
        if let Some(placement) = placement(kind, format) {
            let batch = RecordBatch::parse(&mut self.bytes)?;
            let term = batch.header().leader_epoch().term();
            let term = term.ok_or(FrameError::Number("leader epoch"))?;
            return Ok(LogEntry::Records(DataEntry {
                index,
                term,
                batch,
                placement,
            }));
        }
        let term = self.term()?;
        let at_offset = self.bytes.try_get_u64()?;
        let at_offset = i64::try_from(at_offset).map_err(|_| FrameError::Number("offset"))?;
        let kind = match kind {
            entry::NOOP => MetaKind::Noop,
            // Copied, because the log keeps it: a slice would keep the connection's buffer alive.
            entry::MEMBERSHIP => {
                MetaKind::Membership(Bytes::copy_from_slice(&self.bytes.try_split_u32()?))
            }
            entry::ARCHIVE => {
                MetaKind::Archive(ArchiveState::decode(&self.bytes.try_split_u32()?)?)
            }
            entry::LOG_START => {
                let offset = Offset::checked(self.bytes.try_get_i64()?);
                MetaKind::LogStart(offset.ok_or(FrameError::Number("log start offset"))?)
            }
            unknown => return Err(FrameError::Kind(unknown)),
        };
        Ok(LogEntry::Meta(MetaEntry {
            index,
            term,
            at_offset: Offset::new(at_offset),
            kind,
        }))
    }
}

/// The placement of an entry with records; `None` for any other entry.
fn placement(kind: u8, format: Format) -> Option<Placement> {
    match (kind, format) {
        (entry::RECORDS, _) => Some(Placement::Undecided),
        (entry::BEGINS, Format::Two | Format::Three) => Some(Placement::Begins),
        (entry::CONTINUES, Format::Two | Format::Three) => Some(Placement::Continues),
        _ => None,
    }
}
