//! The answers to requests between brokers.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use klamm_model::{BrokerId, ByteReader, LogIndex, Term};
use klamm_partition::HoldingReport;
use klamm_protocol::ErrorCode;
use klamm_replication::{Configuration, EntryId, Members, ReplicaId};

use super::super::wire::{
    Address, WireError, end, put_address, put_broker, put_text, take_address, take_broker,
    take_text,
};
use super::{AdminResponse, put_document, take_offset, take_texts};

/// The answer to a [`Request`](super::Request).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The request was carried out, or the promise was given.
    Done,
    /// Only the controller can answer the request.
    NotController {
        /// The controller, if the responder knows it.
        controller: Option<(BrokerId, Address)>,
    },
    /// The request was not carried out.
    Refused {
        /// The error code, as in Kafka.
        code: i16,
        /// The explanation, for the log.
        reason: String,
    },
    /// The broker now belongs to the cluster.
    Admitted {
        /// The ID of the cluster.
        cluster_id: String,
        /// The ID of the broker.
        broker: BrokerId,
    },
    /// The requested topics that exist now.
    Created(Vec<String>),
    /// A block of producer IDs.
    ProducerIds {
        /// The first ID.
        start: i64,
        /// The ID after the last one.
        end: i64,
    },
    /// The report on a replica, in answer to [`Request::ReportLog`](super::Request::ReportLog).
    LogReport(Box<HoldingReport>),
    /// An answer whose encoding depends on the request, such as a report.
    Document(Bytes),
    /// The answer to [`Request::Admin`](super::Request::Admin).
    Admin(AdminResponse),
}

mod kind {
    pub(super) const DONE: u8 = 1;
    pub(super) const NOT_CONTROLLER: u8 = 2;
    pub(super) const REFUSED: u8 = 3;
    pub(super) const ADMITTED: u8 = 4;
    pub(super) const PRODUCER_ID_BLOCK: u8 = 5;
    pub(super) const CREATED: u8 = 6;
    pub(super) const LOG_REPORT: u8 = 7;
    pub(super) const DOCUMENT: u8 = 8;
    pub(super) const ADMIN_RESPONSE: u8 = 9;
}

impl Answer {
    /// Whether the other broker runs a version that does not know the request.
    pub fn is_unsupported(&self) -> bool {
        matches!(self, Self::Refused { code, .. } if *code == ErrorCode::UnsupportedVersion.code())
    }

    /// Encodes the body of a reply frame.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Self::Done => out.put_u8(kind::DONE),
            Self::NotController { controller } => {
                out.put_u8(kind::NOT_CONTROLLER);
                put_broker(&mut out, controller.as_ref().map(|(broker, _)| *broker));
                if let Some((_, address)) = controller {
                    put_address(&mut out, address);
                }
            }
            Self::Refused { code, reason } => {
                out.put_u8(kind::REFUSED);
                out.put_i16(*code);
                put_text(&mut out, reason);
            }
            Self::Admitted { cluster_id, broker } => {
                out.put_u8(kind::ADMITTED);
                put_text(&mut out, cluster_id);
                put_broker(&mut out, Some(*broker));
            }
            Self::Created(names) => {
                out.put_u8(kind::CREATED);
                names.iter().for_each(|name| put_text(&mut out, name));
            }
            Self::ProducerIds { start, end } => {
                out.put_u8(kind::PRODUCER_ID_BLOCK);
                out.put_i64(*start);
                out.put_i64(*end);
            }
            Self::LogReport(held) => {
                out.put_u8(kind::LOG_REPORT);
                put_holding(&mut out, held);
            }
            Self::Document(document) => {
                out.put_u8(kind::DOCUMENT);
                put_document(&mut out, document);
            }
            Self::Admin(response) => {
                out.put_u8(kind::ADMIN_RESPONSE);
                response.put(&mut out);
            }
        }
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let bytes = &mut bytes;
        let number = |bytes: &mut Bytes| bytes.try_get_i64();
        let answer = match bytes.try_get_u8()? {
            kind::DONE => Self::Done,
            kind::NOT_CONTROLLER => Self::NotController {
                controller: match take_broker(bytes)? {
                    Some(broker) => Some((broker, take_address(bytes)?)),
                    None => None,
                },
            },
            kind::REFUSED => Self::Refused {
                code: bytes.try_get_i16()?,
                reason: take_text(bytes)?,
            },
            kind::ADMITTED => Self::Admitted {
                cluster_id: take_text(bytes)?,
                broker: take_broker(bytes)?.ok_or(WireError::Truncated)?,
            },
            kind::CREATED => Self::Created(take_texts(bytes)?),
            kind::PRODUCER_ID_BLOCK => Self::ProducerIds {
                start: number(bytes)?,
                end: number(bytes)?,
            },
            kind::LOG_REPORT => Self::LogReport(Box::new(take_holding(bytes)?)),
            kind::DOCUMENT => Self::Document(bytes.try_split_u32()?),
            kind::ADMIN_RESPONSE => Self::Admin(AdminResponse::take(bytes)?),
            other => return Err(WireError::Kind(other)),
        };
        end(bytes).map(|()| answer)
    }
}

fn put_holding(out: &mut BytesMut, held: &HoldingReport) {
    out.put_u64(held.replica.get());
    out.put_u64(held.last.index.0);
    out.put_u64(held.last.term.get());
    out.put_i64(held.end_offset.get());
    out.put_u64(held.term.get());
    out.put_u8(u8::from(held.leads));
    out.put_u8(u8::from(held.may_vote));
    out.put_u64(held.configuration.since.0);
    let members = &held.configuration.members;
    if !members.voters.is_empty() {
        out.put_slice(&members.encode());
    }
}

fn take_holding(bytes: &mut Bytes) -> Result<HoldingReport, WireError> {
    let number = |bytes: &mut Bytes| bytes.try_get_u64();
    let term = |bytes: &mut Bytes| {
        let term = number(bytes)?;
        let fits = i32::try_from(term).is_ok();
        fits.then(|| Term::new(term))
            .ok_or(WireError::Number("term"))
    };
    let flag = |bytes: &mut Bytes| match bytes.try_get_u8()? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(WireError::Number("flag")),
    };
    let replica = ReplicaId::new(number(bytes)?).ok_or(WireError::Number("replica"))?;
    let last = EntryId {
        index: LogIndex(number(bytes)?),
        term: term(bytes)?,
    };
    Ok(HoldingReport {
        replica,
        last,
        end_offset: take_offset(bytes)?,
        term: term(bytes)?,
        leads: flag(bytes)?,
        may_vote: flag(bytes)?,
        configuration: Configuration {
            since: LogIndex(number(bytes)?),
            members: match bytes.split_to(bytes.len()) {
                none if none.is_empty() => Members::default(),
                some => Members::decode(&some).map_err(|_| WireError::Number("members"))?,
            },
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holding() -> HoldingReport {
        let replica = ReplicaId::new(4).expect("not 0");
        HoldingReport {
            replica,
            last: EntryId {
                index: LogIndex(9),
                term: Term::new(2),
            },
            end_offset: klamm_model::Offset::new(7),
            term: Term::new(3),
            leads: false,
            may_vote: true,
            configuration: Configuration {
                since: LogIndex(5),
                members: Members::of_voters([replica]).after_unclean_elections(1),
            },
        }
    }

    #[test]
    fn a_report_without_members_can_be_decoded() {
        let held = HoldingReport {
            configuration: Configuration::default(),
            ..holding()
        };
        let answer = Answer::LogReport(Box::new(held));
        assert_eq!(Answer::decode(answer.encode()), Ok(answer));
    }

    #[test]
    fn answers_are_decoded_only_if_complete() {
        let address = Address {
            host: "h".to_owned(),
            port: 1,
        };
        let answers = [
            Answer::Done,
            Answer::NotController { controller: None },
            Answer::NotController {
                controller: Some((BrokerId(4), address)),
            },
            Answer::Refused {
                code: 7,
                reason: "because".to_owned(),
            },
            Answer::Admitted {
                cluster_id: "c".to_owned(),
                broker: BrokerId(1),
            },
            Answer::ProducerIds { start: 0, end: 9 },
            Answer::Created(vec!["a".to_owned(), "b".to_owned()]),
            Answer::LogReport(Box::new(holding())),
            Answer::Admin(AdminResponse {
                status: 200,
                body: Bytes::from_static(b"{}"),
            }),
            Answer::Document(Bytes::from_static(b"[]")),
        ];
        for answer in answers {
            let bytes = answer.encode();
            assert_eq!(Answer::decode(bytes.clone()), Ok(answer));
            assert!(Answer::decode(bytes.slice(..bytes.len() - 1)).is_err());
        }
    }
}
