//! The requests between brokers, other than Raft's messages.

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use klamm_metadata::{MetadataRecord, NewTopic};
use klamm_model::{BrokerId, ByteReader, Offset, TopicId};

mod admin;
mod answer;
mod groups;
mod schemas;
mod transactions;

pub use self::admin::{AdminRequest, AdminResponse};
pub use self::answer::Answer;
pub use self::groups::ShareState;
pub use self::schemas::{SchemasChunk, SchemasRequest};
pub use self::transactions::{Enlist, Mark, SettleRequest};
use super::wire::{
    Group, Levels, WireError, end, put_broker, put_group, put_text, take_broker, take_group,
    take_id, take_text,
};

/// A request to another broker. Most requests are answered only by the controller.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// A broker without data wants to found a cluster, and asks another broker without data to
    /// promise that it will not found one.
    AllowFounding {
        /// The incarnation of the broker that asks.
        incarnation: TopicId,
    },
    /// A broker without data wants to join the cluster.
    Admit {
        /// The ID from its settings; `None` lets the controller choose one.
        node_id: Option<BrokerId>,
    },
    /// The registration of a broker that has started, or of a password that an operator has reset there.
    Register(MetadataRecord),
    /// Allocates a block of producer IDs.
    ProducerIds,
    /// Creates topics with the default settings, because clients have used their names.
    CreateOnFirstUse(Vec<String>),
    /// Asks the leader of a partition to hand its leadership over to another broker.
    HandOver {
        /// The partition.
        group: Group,
        /// The new leader.
        to: BrokerId,
    },
    /// Asks for an answer as soon as the other broker knows the metadata up to an offset, and the
    /// leaders of these topics. The wait is short: the answer comes even if they are still unknown.
    AwaitKnown {
        /// The offset after the last metadata record that has to be known.
        offset: i64,
        /// The names of the topics.
        topics: Vec<String>,
    },
    /// The leader's log now starts at this offset. The other broker's replica has to delete the
    /// records before it.
    SetLogStart {
        /// The partition.
        group: Group,
        /// The leader's log start offset.
        offset: Offset,
    },
    /// The leader has proposed this log start offset, and it is not committed yet. Only a replica on a full disk
    /// applies it.
    MakeRoom {
        /// The partition.
        group: Group,
        /// The proposed offset.
        offset: Offset,
    },
    /// The reassignment of a partition is complete.
    Reassigned {
        /// The partition.
        group: Group,
        /// The IDs of the replicas that are members of its group now.
        members: Vec<u64>,
    },
    /// Removes a broker from the cluster for good.
    Unregister(BrokerId),
    /// Elects a leader for a partition that has none, even if records are lost.
    ElectUncleanly(Group),
    /// Asks for a report on the other broker's replica of a partition: the end of its log, its term
    /// and its members.
    ReportLog(Group),
    /// Asks the coordinator of a transactional id to add a partition to its transaction.
    Enlist(Enlist),
    /// Asks the leader of a partition to end a transaction there.
    Mark(Mark),
    /// Asks coordinators to end a transaction in a partition that has lost its marker.
    Settle(SettleRequest),
    /// Asks for the other broker's report: its disks, and the size and traffic of its replicas.
    Report,
    /// An operator's command for the controller, in JSON.
    Operate(Bytes),
    /// A request for the other broker's admin port.
    Admin(Box<AdminRequest>),
    /// Asks for the reading of the other broker's wall clock.
    ReadClock,
    /// Asks whether the other broker finds this token in its archive, where the sender has put it.
    FindToken(TopicId),
    /// Asks for the manifest of the start of the other broker's metadata log.
    MetadataStart,
    /// Orders the other broker to continue alone with its metadata log. These brokers follow it, and
    /// all others are removed.
    ContinueAlone(Vec<BrokerId>),
    /// Orders the other broker to continue these replicas at the end of their archive, if that is later
    /// than their own. No group has a majority on other brokers.
    SkipToArchiveEnd(Vec<Group>),
    /// Asks the coordinator of a share group to load or store the state of a partition.
    ShareState(ShareState),
    /// Asks the leader of a partition to append a batch of dead letters, or of saved records.
    Append(Group, Bytes),
    /// Creates a topic that a group needs, unless it exists.
    CreateTopic(NewTopic),
    /// A `klamm_mirror::Query`, in JSON.
    Mirror(Bytes),
    /// Asks which brokers the other one is connected to.
    ListLinks,
    /// Asks for the first batches of these offsets from the other broker's replica, to repair damage.
    ReadBatches {
        /// The partition.
        group: Group,
        /// The damaged offsets.
        offsets: Range<Offset>,
    },
    /// Orders the other broker to check its logs for damage now.
    CheckLogs,
    /// Tells the other broker that a copy of its replica's log had damage.
    SuspectLog(Group),
    /// Asks for the incarnations with which a broker is registered in the committed metadata.
    ListStarts {
        /// The broker that asks.
        broker: BrokerId,
        /// The offset from which to search.
        from: Offset,
    },
    /// A query for the committer of an Iceberg table, which leads this partition. `klamm-lake` has its format.
    CommitTable(Group, Bytes),
    /// A step of a table's rebuild for the leader of this partition, in JSON.
    RebuildTable(Group, Bytes),
    /// Asks about MQTT clients, or takes over their sessions. `klamm-ingest` has the format.
    MqttSessions(Bytes),
    /// A request of the schema registry.
    Schemas(SchemasRequest),
    /// Asks for an answer as soon as each of the other broker's disks has synced a small file.
    ProbeDisks,
    /// Asks for the end of the other broker's metadata, and for its topics if that is beyond this offset.
    CompareTopics(Offset),
    /// Asks the leader of partitions for their start offsets, and for the times of the records at which groups stand.
    DatePositions(Bytes),
}

mod kind {
    pub(super) const ALLOW_FOUNDING: u8 = 1;
    pub(super) const ADMIT: u8 = 2;
    pub(super) const REGISTER: u8 = 3;
    pub(super) const PRODUCER_IDS: u8 = 4;
    pub(super) const CREATE_ON_FIRST_USE: u8 = 5;
    pub(super) const HAND_OVER: u8 = 6;
    pub(super) const REASSIGNED: u8 = 7;
    pub(super) const AWAIT_KNOWN: u8 = 8;
    pub(super) const UNREGISTER: u8 = 9;
    pub(super) const SET_LOG_START: u8 = 10;
    pub(super) const ELECT_UNCLEANLY: u8 = 11;
    pub(super) const REPORT_LOG: u8 = 12;
    pub(super) const ENLIST: u8 = 13;
    pub(super) const MARK: u8 = 14;
    pub(super) const SETTLE: u8 = 15;
    pub(super) const REPORT: u8 = 16;
    pub(super) const OPERATE: u8 = 17;
    pub(super) const ADMIN_REQUEST: u8 = 18;
    pub(super) const READ_CLOCK: u8 = 19;
    pub(super) const FIND_TOKEN: u8 = 20;
    pub(super) const METADATA_START: u8 = 21;
    pub(super) const CONTINUE_ALONE: u8 = 22;
    pub(super) const SKIP_TO_ARCHIVE_END: u8 = 23;
    pub(super) const SHARE_STATE: u8 = 24;
    pub(super) const APPEND: u8 = 25;
    pub(super) const CREATE_TOPIC: u8 = 26;
    pub(super) const MIRROR: u8 = 27;
    pub(super) const LIST_LINKS: u8 = 28;
    pub(super) const READ_BATCHES: u8 = 29;
    pub(super) const CHECK_LOGS: u8 = 30;
    pub(super) const SUSPECT_LOG: u8 = 31;
    pub(super) const LIST_STARTS: u8 = 32;
    pub(super) const COMMIT_TABLE: u8 = 33;
    pub(super) const REBUILD_TABLE: u8 = 34;
    pub(super) const MQTT_SESSIONS: u8 = 35;
    pub(super) const SCHEMAS: u8 = 36;
    pub(super) const PROBE_DISKS: u8 = 37;
    pub(super) const COMPARE_TOPICS: u8 = 38;
    pub(super) const MAKE_ROOM: u8 = 39;
    pub(super) const DATE_POSITIONS: u8 = 40;
}

impl Request {
    /// The first protocol level with this request.
    pub(super) fn level(&self) -> u8 {
        match self {
            Self::ElectUncleanly(_) | Self::ReportLog(_) => Levels::UNCLEAN_ELECTIONS,
            Self::Enlist(_) | Self::Mark(_) | Self::Settle(_) => Levels::TRANSACTIONS,
            Self::Report | Self::Operate(_) => Levels::OPERATIONS,
            Self::Admin(_) => Levels::ADMIN_REQUESTS,
            Self::ReadClock
            | Self::FindToken(_)
            | Self::MetadataStart
            | Self::ContinueAlone(_)
            | Self::SkipToArchiveEnd(_) => Levels::CROSS_CHECKS,
            Self::ShareState(_) | Self::Append(..) | Self::CreateTopic(_) => Levels::MODERN_GROUPS,
            Self::Mirror(_) => Levels::MIRRORS,
            Self::ListLinks
            | Self::ReadBatches { .. }
            | Self::CheckLogs
            | Self::SuspectLog(_)
            | Self::ListStarts { .. } => Levels::HALF_FAILURES,
            Self::CommitTable(..) | Self::RebuildTable(..) => Levels::TABLE_COMMITS,
            Self::MqttSessions(_) => Levels::MQTT_SESSIONS,
            Self::Schemas(_) => Levels::SCHEMAS,
            Self::ProbeDisks | Self::CompareTopics(_) | Self::MakeRoom { .. } => Levels::SLOWNESS,
            Self::DatePositions(_) => Levels::RECORD_TIMES,
            _ => Levels::FIRST,
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Self::AllowFounding { incarnation } => {
                out.put_u8(kind::ALLOW_FOUNDING);
                out.put_slice(incarnation.as_bytes());
            }
            Self::Admit { node_id } => {
                out.put_u8(kind::ADMIT);
                put_broker(&mut out, *node_id);
            }
            Self::Register(record) => {
                out.put_u8(kind::REGISTER);
                out.put_slice(&record.encode());
            }
            Self::ProducerIds => out.put_u8(kind::PRODUCER_IDS),
            Self::CreateOnFirstUse(names) => {
                out.put_u8(kind::CREATE_ON_FIRST_USE);
                names.iter().for_each(|name| put_text(&mut out, name));
            }
            Self::HandOver { group, to } => {
                out.put_u8(kind::HAND_OVER);
                put_group(&mut out, *group);
                put_broker(&mut out, Some(*to));
            }
            Self::AwaitKnown { offset, topics } => {
                out.put_u8(kind::AWAIT_KNOWN);
                out.put_i64(*offset);
                topics.iter().for_each(|topic| put_text(&mut out, topic));
            }
            Self::SetLogStart { group, offset } => {
                out.put_u8(kind::SET_LOG_START);
                put_group(&mut out, *group);
                out.put_i64(offset.get());
            }
            Self::Reassigned { group, members } => {
                out.put_u8(kind::REASSIGNED);
                put_group(&mut out, *group);
                members.iter().for_each(|member| out.put_u64(*member));
            }
            Self::Unregister(broker) => {
                out.put_u8(kind::UNREGISTER);
                put_broker(&mut out, Some(*broker));
            }
            Self::ElectUncleanly(group) => {
                out.put_u8(kind::ELECT_UNCLEANLY);
                put_group(&mut out, *group);
            }
            Self::ReportLog(group) => {
                out.put_u8(kind::REPORT_LOG);
                put_group(&mut out, *group);
            }
            Self::Enlist(enlist) => {
                out.put_u8(kind::ENLIST);
                enlist.put(&mut out);
            }
            Self::Mark(mark) => {
                out.put_u8(kind::MARK);
                mark.put(&mut out);
            }
            Self::Settle(settle) => {
                out.put_u8(kind::SETTLE);
                settle.put(&mut out);
            }
            Self::ShareState(request) => {
                out.put_u8(kind::SHARE_STATE);
                request.put(&mut out);
            }
            Self::Append(group, batch) => {
                out.put_u8(kind::APPEND);
                put_group(&mut out, *group);
                put_document(&mut out, batch);
            }
            Self::CreateTopic(topic) => {
                out.put_u8(kind::CREATE_TOPIC);
                groups::put_topic(&mut out, topic);
            }
            Self::DatePositions(positions) => {
                out.put_u8(kind::DATE_POSITIONS);
                put_document(&mut out, positions);
            }
            Self::Mirror(query) => {
                out.put_u8(kind::MIRROR);
                put_document(&mut out, query);
            }
            Self::CommitTable(group, query) => {
                out.put_u8(kind::COMMIT_TABLE);
                put_group(&mut out, *group);
                put_document(&mut out, query);
            }
            Self::RebuildTable(group, query) => {
                out.put_u8(kind::REBUILD_TABLE);
                put_group(&mut out, *group);
                put_document(&mut out, query);
            }
            Self::MqttSessions(queries) => {
                out.put_u8(kind::MQTT_SESSIONS);
                put_document(&mut out, queries);
            }
            Self::Schemas(request) => {
                out.put_u8(kind::SCHEMAS);
                request.put(&mut out);
            }
            Self::Report => out.put_u8(kind::REPORT),
            Self::Operate(command) => {
                out.put_u8(kind::OPERATE);
                put_document(&mut out, command);
            }
            Self::Admin(request) => {
                out.put_u8(kind::ADMIN_REQUEST);
                request.put(&mut out);
            }
            Self::ListLinks => out.put_u8(kind::LIST_LINKS),
            Self::ReadBatches { group, offsets } => {
                out.put_u8(kind::READ_BATCHES);
                put_group(&mut out, *group);
                out.put_i64(offsets.start.get());
                out.put_i64(offsets.end.get());
            }
            Self::CheckLogs => out.put_u8(kind::CHECK_LOGS),
            Self::MakeRoom { group, offset } => {
                out.put_u8(kind::MAKE_ROOM);
                put_group(&mut out, *group);
                out.put_i64(offset.get());
            }
            Self::ProbeDisks => out.put_u8(kind::PROBE_DISKS),
            Self::CompareTopics(end) => {
                out.put_u8(kind::COMPARE_TOPICS);
                out.put_i64(end.get());
            }
            Self::SuspectLog(group) => {
                out.put_u8(kind::SUSPECT_LOG);
                put_group(&mut out, *group);
            }
            Self::ListStarts { broker, from } => {
                out.put_u8(kind::LIST_STARTS);
                out.put_i32(broker.0);
                out.put_i64(from.get());
            }
            Self::ReadClock => out.put_u8(kind::READ_CLOCK),
            Self::FindToken(token) => {
                out.put_u8(kind::FIND_TOKEN);
                out.put_slice(token.as_bytes());
            }
            Self::MetadataStart => out.put_u8(kind::METADATA_START),
            Self::ContinueAlone(followers) => {
                out.put_u8(kind::CONTINUE_ALONE);
                followers
                    .iter()
                    .for_each(|id| put_broker(&mut out, Some(*id)));
            }
            Self::SkipToArchiveEnd(groups) => {
                out.put_u8(kind::SKIP_TO_ARCHIVE_END);
                groups.iter().for_each(|group| put_group(&mut out, *group));
            }
        }
        out.freeze()
    }

    /// Decodes the body of a request frame.
    pub fn decode(mut bytes: Bytes) -> Result<Self, WireError> {
        let bytes = &mut bytes;
        let request = match bytes.try_get_u8()? {
            kind::ALLOW_FOUNDING => Self::AllowFounding {
                incarnation: take_id(bytes)?,
            },
            kind::ADMIT => Self::Admit {
                node_id: take_broker(bytes)?,
            },
            kind::REGISTER => {
                let record = MetadataRecord::decode(&bytes.split_to(bytes.len()));
                Self::Register(record.map_err(|_| WireError::Truncated)?)
            }
            kind::PRODUCER_IDS => Self::ProducerIds,
            kind::CREATE_ON_FIRST_USE => Self::CreateOnFirstUse(take_texts(bytes)?),
            kind::HAND_OVER => Self::HandOver {
                group: take_group(bytes)?,
                to: take_broker(bytes)?.ok_or(WireError::Truncated)?,
            },
            kind::AWAIT_KNOWN => Self::AwaitKnown {
                offset: bytes.try_get_i64()?,
                topics: take_texts(bytes)?,
            },
            kind::SET_LOG_START => Self::SetLogStart {
                group: take_group(bytes)?,
                offset: take_offset(bytes)?,
            },
            kind::REASSIGNED => {
                let group = take_group(bytes)?;
                let mut members = Vec::new();
                while !bytes.is_empty() {
                    members.push(bytes.try_get_u64()?);
                }
                Self::Reassigned { group, members }
            }
            kind::UNREGISTER => {
                let broker = take_broker(bytes)?;
                Self::Unregister(broker.ok_or(WireError::Truncated)?)
            }
            kind::ELECT_UNCLEANLY => Self::ElectUncleanly(take_group(bytes)?),
            kind::REPORT_LOG => Self::ReportLog(take_group(bytes)?),
            kind::ENLIST => Self::Enlist(Enlist::take(bytes)?),
            kind::MARK => Self::Mark(Mark::take(bytes)?),
            kind::SETTLE => Self::Settle(SettleRequest::take(bytes)?),
            kind::SHARE_STATE => Self::ShareState(ShareState::take(bytes)?),
            kind::APPEND => Self::Append(take_group(bytes)?, bytes.try_split_u32()?),
            kind::CREATE_TOPIC => Self::CreateTopic(groups::take_topic(bytes)?),
            kind::DATE_POSITIONS => Self::DatePositions(bytes.try_split_u32()?),
            kind::MIRROR => Self::Mirror(bytes.try_split_u32()?),
            kind::COMMIT_TABLE => Self::CommitTable(take_group(bytes)?, bytes.try_split_u32()?),
            kind::REBUILD_TABLE => Self::RebuildTable(take_group(bytes)?, bytes.try_split_u32()?),
            kind::MQTT_SESSIONS => Self::MqttSessions(bytes.try_split_u32()?),
            kind::SCHEMAS => Self::Schemas(SchemasRequest::take(bytes)?),
            kind::REPORT => Self::Report,
            kind::OPERATE => Self::Operate(bytes.try_split_u32()?),
            kind::ADMIN_REQUEST => Self::Admin(Box::new(AdminRequest::take(bytes)?)),
            kind::LIST_LINKS => Self::ListLinks,
            kind::READ_BATCHES => Self::ReadBatches {
                group: take_group(bytes)?,
                offsets: take_offset(bytes)?..take_offset(bytes)?,
            },
            kind::CHECK_LOGS => Self::CheckLogs,
            kind::MAKE_ROOM => Self::MakeRoom {
                group: take_group(bytes)?,
                offset: take_offset(bytes)?,
            },
            kind::PROBE_DISKS => Self::ProbeDisks,
            kind::COMPARE_TOPICS => Self::CompareTopics(take_offset(bytes)?),
            kind::SUSPECT_LOG => Self::SuspectLog(take_group(bytes)?),
            kind::LIST_STARTS => Self::ListStarts {
                broker: BrokerId(bytes.try_get_i32()?),
                from: take_offset(bytes)?,
            },
            kind::READ_CLOCK => Self::ReadClock,
            kind::FIND_TOKEN => Self::FindToken(take_id(bytes)?),
            kind::METADATA_START => Self::MetadataStart,
            kind::CONTINUE_ALONE => {
                let mut followers = Vec::new();
                while !bytes.is_empty() {
                    followers.push(take_broker(bytes)?.ok_or(WireError::Truncated)?);
                }
                Self::ContinueAlone(followers)
            }
            kind::SKIP_TO_ARCHIVE_END => {
                let mut groups = Vec::new();
                while !bytes.is_empty() {
                    groups.push(take_group(bytes)?);
                }
                Self::SkipToArchiveEnd(groups)
            }
            other => return Err(WireError::Kind(other)),
        };
        end(bytes).map(|()| request)
    }
}

fn take_offset(bytes: &mut Bytes) -> Result<Offset, WireError> {
    Offset::checked(bytes.try_get_i64()?).ok_or(WireError::Number("offset"))
}

fn put_document(out: &mut BytesMut, document: &[u8]) {
    out.put_u32(u32::try_from(document.len()).expect("a document has a few megabytes at most"));
    out.put_slice(document);
}

fn take_texts(bytes: &mut Bytes) -> Result<Vec<String>, WireError> {
    let mut texts = Vec::new();
    while !bytes.is_empty() {
        texts.push(take_text(bytes)?);
    }
    Ok(texts)
}

#[cfg(test)]
mod tests {
    use klamm_model::record_batch::Marker;
    use klamm_model::{PartitionIndex, Principal, ProducerEpoch, ProducerId};
    use klamm_storage::MarkerEpoch;

    use super::*;
    use crate::peer::wire::ForwardedClient;

    #[test]
    fn requests_are_decoded_only_if_complete() {
        let group = Group {
            topic_id: TopicId::from_bytes([3; 16]),
            partition: PartitionIndex(7),
        };
        let requests = [
            Request::AllowFounding {
                incarnation: TopicId::from_bytes([9; 16]),
            },
            Request::Admit {
                node_id: Some(BrokerId(0)),
            },
            Request::Admit { node_id: None },
            Request::Register(MetadataRecord::Cluster { id: "c".to_owned() }),
            Request::ProducerIds,
            Request::CreateOnFirstUse(vec!["a".to_owned(), "b".to_owned()]),
            Request::HandOver {
                group,
                to: BrokerId(2),
            },
            Request::SetLogStart {
                group,
                offset: Offset::new(12),
            },
            Request::Reassigned {
                group,
                members: vec![1, 4],
            },
            Request::AwaitKnown {
                offset: 7,
                topics: vec!["a".to_owned()],
            },
            Request::Unregister(BrokerId(3)),
            Request::ElectUncleanly(group),
            Request::ReportLog(group),
            Request::Report,
            Request::ReadClock,
            Request::ListLinks,
            Request::ReadBatches {
                group,
                offsets: Offset::new(3)..Offset::new(9),
            },
            Request::CheckLogs,
            Request::MakeRoom {
                group,
                offset: Offset::new(13),
            },
            Request::ProbeDisks,
            Request::CompareTopics(Offset::new(7)),
            Request::SuspectLog(group),
            Request::ListStarts {
                broker: BrokerId(2),
                from: Offset::new(3),
            },
            Request::FindToken(TopicId::from_bytes([5; 16])),
            Request::MetadataStart,
            Request::ShareState(ShareState {
                group_id: "g".to_owned(),
                partition: group,
                leader_epoch: klamm_model::LeaderEpoch(2),
                state: Bytes::from_static(b"state"),
            }),
            Request::Append(group, Bytes::from_static(b"batch")),
            Request::CommitTable(group, Bytes::from_static(b"{}")),
            Request::RebuildTable(group, Bytes::from_static(b"{}")),
            Request::MqttSessions(Bytes::from_static(b"[]")),
            Request::Schemas(SchemasRequest::Read {
                from: Offset::new(7),
                confirms: true,
            }),
            Request::Schemas(SchemasRequest::FindOtherRegistry),
            Request::Schemas(SchemasRequest::PrepareTopic),
            Request::Mirror(Bytes::from_static(b"{}")),
            Request::DatePositions(Bytes::from_static(b"x")),
            Request::CreateTopic(NewTopic {
                num_partitions: 3,
                configs: vec![("k".to_owned(), Some("v".to_owned()))],
                ..NewTopic::with_defaults("t")
            }),
            Request::ContinueAlone(vec![BrokerId(4), BrokerId(5)]),
            Request::SkipToArchiveEnd(vec![group, group]),
            Request::Operate(Bytes::from_static(b"{}")),
            Request::Admin(Box::new(AdminRequest {
                client: ForwardedClient {
                    principal: Principal::user("alice"),
                    by_token: false,
                    address: ([10, 0, 0, 7], 50_000).into(),
                },
                method: "POST".to_owned(),
                target: "/replays?a=b".to_owned(),
                body: Bytes::from_static(b"{}"),
            })),
            Request::Enlist(Enlist {
                transactional_id: "t".to_owned(),
                producer: (ProducerId(5), ProducerEpoch(6)),
                topic: "orders".to_owned(),
                partition: PartitionIndex(3),
                verify_only: true,
            }),
            Request::Mark(Mark {
                group,
                producer: (ProducerId(5), ProducerEpoch(6)),
                marker: Marker {
                    aborts: true,
                    coordinator_epoch: 7,
                },
                epoch: MarkerEpoch::Increased,
            }),
            Request::Settle(SettleRequest {
                coordinators: vec![PartitionIndex(0), PartitionIndex(49)],
                producer: (ProducerId(5), ProducerEpoch(6)),
                topic: "orders".to_owned(),
                partition: PartitionIndex(3),
            }),
        ];
        for request in requests {
            let bytes = request.encode();
            assert_eq!(Request::decode(bytes.clone()), Ok(request.clone()));
            let cut = Request::decode(bytes.slice(..bytes.len() - 1));
            assert_ne!(cut, Ok(request));
        }
    }
}
