//! Decodes records. Lengths are not trusted: texts and lists are taken from the bytes that exist,
//! and grow element by element.

mod mirrors;
mod security;

use std::net::IpAddr;

use klamm_model::archive::ArchiveState;
use klamm_model::{
    BrokerId, ByteReader, LeaderEpoch, LogIndex, Offset, PartitionIndex, Principal, ProducerId,
    Term, TopicId, TopicName, VarintError,
};

use super::{ListenerAddress, MetadataRecord, PeerAddress, format};
use crate::client_quota::{EntityName, QuotaEntity, QuotaKey, QuotaLimit};
use crate::image::{
    ConfigResource, Duty, DutyOrder, GroupHome, LogCut, LogEnd, PartitionImage, PushImage,
    PushPause, ReplayImage, ReplayState, ReplicaImage, ResourceKind, UncleanElection,
};

/// The reason why bytes are not a valid record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CorruptRecord {
    /// The record was written by a newer version of Klamm.
    #[error("unknown version of a metadata record version={0}")]
    UnknownVersion(u8),
    /// The record was written by a newer version of Klamm, or is damaged.
    #[error("unknown kind of metadata record kind={0}")]
    UnknownKind(u8),
    /// The bytes end too early.
    #[error("a metadata record ends too early position={0}")]
    TooShort(usize),
    /// Bytes follow the end of the record.
    #[error("bytes follow a metadata record count={0}")]
    Trailing(usize),
    /// A field has an invalid value.
    #[error("a field of a metadata record is invalid field={field} position={position}")]
    Invalid {
        /// The name of the field.
        field: &'static str,
        /// The position after the field, in bytes.
        position: usize,
    },
}

impl MetadataRecord {
    /// Decodes exactly one record.
    ///
    /// # Errors
    /// The bytes are not the output of [`MetadataRecord::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, CorruptRecord> {
        let mut input = Input {
            rest: bytes,
            length: bytes.len(),
        };
        match input.byte()? {
            format::VERSION => {}
            version => return Err(CorruptRecord::UnknownVersion(version)),
        }
        let record = match input.byte()? {
            format::CLUSTER => Self::Cluster { id: input.text()? },
            format::REGISTER_BROKER_ALONE => Self::RegisterBroker {
                id: input.broker()?,
                incarnation: None,
                disks: Vec::new(),
                peer: None,
                rack: input.optional()?,
                listeners: input.list(Input::listener)?,
                version: 0,
            },
            format::REGISTER_BROKER => Self::RegisterBroker {
                id: input.broker()?,
                incarnation: Some(input.uuid()?).filter(|id| !id.is_zero()),
                disks: input.list(Input::uuid)?,
                peer: input.peer()?,
                rack: input.optional()?,
                listeners: input.list(Input::listener)?,
                version: input.short()?,
            },
            format::UNREGISTER_BROKER => Self::UnregisterBroker {
                id: input.broker()?,
            },
            format::BROKER_DUTY => Self::BrokerDuty {
                id: input.broker()?,
                order: DutyOrder {
                    duty: input.one_of("duty", Duty::ALL)?,
                    since: input.timestamp()?,
                    reason: input.text()?,
                },
            },
            format::BALANCING => Self::Balancing {
                is_active: input.one_of("balancing", [false, true])?,
            },
            format::ARCHIVE_CLAIM => Self::ArchiveClaim {
                generation: input.long()?,
                keeps_disks: input.one_of("keeps disks", [false, true])?,
                accepts_loss: input.one_of("accepts loss", [false, true])?,
            },
            format::SNAPSHOT => Self::Snapshot {
                part: u32::from_be_bytes(input.array()?),
                parts: u32::from_be_bytes(input.array()?),
                records: input.list(Input::inner_record)?,
            },
            format::BROKER_NUMBER => Self::BrokerNumber {
                id: input.broker()?,
            },
            format::TOPIC => Self::Topic {
                name: input.topic_name()?,
                id: input.topic_id()?,
            },
            format::PARTITION_OF_BROKERS => input.partition_of_brokers()?,
            kind @ (format::PARTITION
            | format::PARTITION_AFTER_UNCLEAN_ELECTION
            | format::PARTITION_AFTER_CUT) => input.partition(kind)?,
            format::REMOVE_TOPIC => Self::RemoveTopic {
                id: input.topic_id()?,
            },
            format::CONFIG => Self::Config {
                resource: ConfigResource {
                    kind: input.resource_kind()?,
                    name: input.text()?,
                },
                key: input.text()?,
                value: input.optional()?,
            },
            format::PRODUCER_IDS => Self::ProducerIds {
                next: input.producer_id()?,
            },
            format::CLIENT_QUOTA => input.client_quota()?,
            format::ADDRESS_QUOTA => Self::AddressQuota {
                address: input.address()?,
                limit: input.limit()?,
            },
            format::FEATURE => Self::Feature {
                name: input.text()?,
                level: input.short()?,
            },
            format::REPLAY => input.replay(false)?,
            format::REPLAY_OF_USER => input.replay(true)?,
            format::PUSH => input.push()?,
            format::MIRROR => Self::Mirror {
                name: input.text()?,
                definition: input.optional()?,
            },
            format::MIRROR_LINK => Self::MirrorLink {
                topic: input.topic_id()?,
                link: input.link()?.map(Into::into),
            },
            format::TOPIC_IDENTITY => Self::TopicIdentity {
                topic: input.topic_id()?,
                identity: input.topic_id()?,
            },
            format::MIRROR_GROUP => Self::MirrorGroup {
                mirror: input.text()?,
                group: input.text()?,
                home: input.one_of(
                    "home",
                    [None, Some(GroupHome::Source), Some(GroupHome::Here)],
                )?,
            },
            format::ACL => Self::Acl { acl: input.acl()? },
            format::REMOVE_ACL => Self::RemoveAcl { acl: input.acl()? },
            format::SCRAM_CREDENTIAL => input.scram_credential()?,
            format::DELEGATION_TOKEN => Self::DelegationToken {
                id: input.text()?,
                token: input.delegation_token()?,
            },
            kind => return Err(CorruptRecord::UnknownKind(kind)),
        };
        match input.rest.len() {
            0 => Ok(record),
            left => Err(CorruptRecord::Trailing(left)),
        }
    }
}

struct Input<'a> {
    rest: &'a [u8],
    /// The length of the whole record.
    length: usize,
}

impl Input<'_> {
    fn take(&mut self, count: usize) -> Result<&[u8], CorruptRecord> {
        let taken = self.rest.try_split(count);
        taken.map_err(|_| CorruptRecord::TooShort(self.length))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], CorruptRecord> {
        let array = self.rest.try_get_array();
        array.map_err(|_| CorruptRecord::TooShort(self.length))
    }

    fn invalid(&self, field: &'static str) -> CorruptRecord {
        let position = self.length - self.rest.len();
        CorruptRecord::Invalid { field, position }
    }

    fn byte(&mut self) -> Result<u8, CorruptRecord> {
        Ok(self.array::<1>()?[0])
    }

    fn count(&mut self) -> Result<usize, CorruptRecord> {
        let before = self.rest;
        let number = self.rest.try_get_varint();
        // Each number has only one valid encoding, without superfluous bytes.
        let is_padded = matches!(before[..before.len() - self.rest.len()], [_, .., 0]);
        match number {
            Ok(number) if !is_padded => Ok(number as usize),
            Ok(_) | Err(VarintError::TooLong) => Err(self.invalid("count")),
            Err(VarintError::Truncated) => Err(CorruptRecord::TooShort(self.length)),
        }
    }

    fn utf8(&mut self, length: usize) -> Result<String, CorruptRecord> {
        let text = std::str::from_utf8(self.take(length)?).map(str::to_owned);
        text.map_err(|_| self.invalid("text"))
    }

    fn blob(&mut self) -> Result<Vec<u8>, CorruptRecord> {
        let length = self.count()?;
        Ok(self.take(length)?.to_vec())
    }

    /// A record in a snapshot. It is no snapshot itself, so the recursion ends.
    fn inner_record(&mut self) -> Result<MetadataRecord, CorruptRecord> {
        match self.blob()? {
            bytes if bytes.get(1) == Some(&format::SNAPSHOT) => Err(self.invalid("snapshot")),
            bytes => MetadataRecord::decode(&bytes),
        }
    }

    fn text(&mut self) -> Result<String, CorruptRecord> {
        let length = self.count()?;
        self.utf8(length)
    }

    fn optional(&mut self) -> Result<Option<String>, CorruptRecord> {
        match self.count()? {
            0 => Ok(None),
            more => self.utf8(more - 1).map(Some),
        }
    }

    fn list<T>(
        &mut self,
        element: impl Fn(&mut Self) -> Result<T, CorruptRecord>,
    ) -> Result<Vec<T>, CorruptRecord> {
        let count = self.count()?;
        // The loop ends at the end of the input at the latest, since each element takes at least one byte.
        (0..count).map(|_| element(self)).collect()
    }

    fn listener(&mut self) -> Result<ListenerAddress, CorruptRecord> {
        let name = self.text()?;
        let host = self.text()?;
        let port = self.short()?;
        Ok(ListenerAddress { name, host, port })
    }

    fn peer(&mut self) -> Result<Option<PeerAddress>, CorruptRecord> {
        match self.byte()? {
            0 => Ok(None),
            1 => {
                let host = self.text()?;
                let port = self.short()?;
                Ok(Some(PeerAddress { host, port }))
            }
            _ => Err(self.invalid("peer")),
        }
    }

    /// A value that is written as its position among all values.
    fn one_of<T: Copy, const N: usize>(
        &mut self,
        field: &'static str,
        values: [T; N],
    ) -> Result<T, CorruptRecord> {
        let value = values.get(usize::from(self.byte()?)).copied();
        value.ok_or_else(|| self.invalid(field))
    }

    fn short(&mut self) -> Result<u16, CorruptRecord> {
        Ok(u16::from_be_bytes(self.array()?))
    }

    fn long(&mut self) -> Result<u64, CorruptRecord> {
        Ok(u64::from_be_bytes(self.array()?))
    }

    fn uuid(&mut self) -> Result<TopicId, CorruptRecord> {
        Ok(TopicId::from_bytes(self.array()?))
    }

    fn broker(&mut self) -> Result<BrokerId, CorruptRecord> {
        self.number_from_zero("broker").map(BrokerId)
    }

    fn number_from_zero(&mut self, field: &'static str) -> Result<i32, CorruptRecord> {
        let number = i32::from_be_bytes(self.array()?);
        if number < 0 {
            Err(self.invalid(field))
        } else {
            Ok(number)
        }
    }

    fn topic_name(&mut self) -> Result<TopicName, CorruptRecord> {
        TopicName::new(&self.text()?).map_err(|_| self.invalid("topic"))
    }

    fn topic_id(&mut self) -> Result<TopicId, CorruptRecord> {
        let id = self.uuid()?;
        if id.is_zero() {
            Err(self.invalid("topic id"))
        } else {
            Ok(id)
        }
    }

    fn partition_of_brokers(&mut self) -> Result<MetadataRecord, CorruptRecord> {
        let topic = self.topic_id()?;
        let index = PartitionIndex(self.number_from_zero("partition")?);
        let image = PartitionImage::of_brokers(self.list(Self::broker)?);
        self.sound(topic, index, image)
    }

    fn partition(&mut self, kind: u8) -> Result<MetadataRecord, CorruptRecord> {
        let topic = self.topic_id()?;
        let index = PartitionIndex(self.number_from_zero("partition")?);
        let replica = |input: &mut Self| {
            let broker = input.broker()?;
            let id = input.long()?;
            Ok(ReplicaImage { broker, id })
        };
        let image = PartitionImage {
            replicas: self.list(replica)?,
            adding: self.list(Self::broker)?,
            removing: self.list(Self::broker)?,
            last_replica_id: self.long()?,
            unclean_election: match kind {
                format::PARTITION => None,
                _ => Some(self.unclean_election(kind)?),
            },
        };
        self.sound(topic, index, image)
    }

    fn unclean_election(&mut self, kind: u8) -> Result<UncleanElection, CorruptRecord> {
        let number = self.long()?;
        let survivor = self.long()?;
        let term = self.long()?;
        let term = i32::try_from(term).map(|term| Term::new(term as u64));
        let term = term.map_err(|_| self.invalid("term"))?;
        let index = LogIndex(self.long()?);
        let offset = Offset::checked(i64::from_be_bytes(self.array()?));
        let offset = offset.ok_or_else(|| self.invalid("offset"))?;
        let leader_epoch = LeaderEpoch(self.number_from_zero("leader epoch")?);
        Ok(UncleanElection {
            number,
            survivor,
            log_end: LogEnd {
                term,
                index,
                offset,
            },
            leader_epoch,
            cut: match kind {
                format::PARTITION_AFTER_CUT => Some(self.log_cut()?),
                _ => None,
            },
        })
    }

    fn log_cut(&mut self) -> Result<LogCut, CorruptRecord> {
        let end = Offset::checked(i64::from_be_bytes(self.array()?));
        let end = end.ok_or_else(|| self.invalid("end of the cut"))?;
        let is_done = self.one_of("is done", [false, true])?;
        let archive = self.blob()?;
        let archive = (!archive.is_empty()).then(|| ArchiveState::decode(&archive));
        let archive = archive.transpose();
        let archive = archive.map_err(|_| self.invalid("archive state"))?;
        Ok(LogCut {
            end,
            archive,
            is_done,
        })
    }

    fn sound(
        &self,
        topic: TopicId,
        index: PartitionIndex,
        image: PartitionImage,
    ) -> Result<MetadataRecord, CorruptRecord> {
        if image.is_sound() {
            Ok(MetadataRecord::partition(topic, index, image))
        } else {
            Err(self.invalid("replicas"))
        }
    }

    fn resource_kind(&mut self) -> Result<ResourceKind, CorruptRecord> {
        let code = i8::from_be_bytes(self.array()?);
        ResourceKind::from_wire(code).ok_or_else(|| self.invalid("resource kind"))
    }

    fn client_quota(&mut self) -> Result<MetadataRecord, CorruptRecord> {
        let user = self.entity_name()?;
        let client_id = self.entity_name()?;
        if user.is_none() && client_id.is_none() {
            return Err(self.invalid("entity"));
        }
        let code = self.byte()?;
        let key = QuotaKey::ALL.into_iter().find(|key| *key as u8 == code);
        Ok(MetadataRecord::ClientQuota {
            entity: QuotaEntity { user, client_id },
            key: key.ok_or_else(|| self.invalid("quota"))?,
            limit: self.limit()?,
        })
    }

    fn entity_name(&mut self) -> Result<Option<EntityName>, CorruptRecord> {
        match self.byte()? {
            format::NO_NAME => Ok(None),
            format::DEFAULT_NAME => Ok(Some(EntityName::Default)),
            format::NAMED => match self.text()? {
                name if name.is_empty() => Err(self.invalid("entity name")),
                name => Ok(Some(EntityName::Named(name))),
            },
            _ => Err(self.invalid("entity name")),
        }
    }

    fn push(&mut self) -> Result<MetadataRecord, CorruptRecord> {
        let name = self.text()?;
        let Some(definition) = self.optional()? else {
            return Ok(MetadataRecord::Push { name, push: None });
        };
        let user = self.principal()?;
        let pause = self.optional()?.as_deref().map(PushPause::from_stored);
        let push = Some(PushImage {
            definition,
            user,
            pause,
        });
        Ok(MetadataRecord::Push { name, push })
    }

    fn replay(&mut self, is_of_user: bool) -> Result<MetadataRecord, CorruptRecord> {
        let name = self.text()?;
        let state = match self.byte()? {
            0 if !is_of_user => return Ok(MetadataRecord::Replay { name, replay: None }),
            1 => ReplayState::Running,
            2 => ReplayState::Paused,
            3 => ReplayState::Done,
            4 => ReplayState::Failed,
            _ => return Err(self.invalid("state of a replay")),
        };
        let request = self.text()?;
        let reason = self.text()?;
        let user = match is_of_user {
            true => self.principal()?,
            false => Principal::anonymous(),
        };
        let replay = Some(ReplayImage {
            request,
            user,
            state,
            reason,
        });
        Ok(MetadataRecord::Replay { name, replay })
    }

    fn address(&mut self) -> Result<Option<IpAddr>, CorruptRecord> {
        let address = match self.count()? {
            0 => return Ok(None),
            4 => IpAddr::from(self.array::<4>()?),
            16 => IpAddr::from(self.array::<16>()?),
            _ => return Err(self.invalid("address")),
        };
        // An IPv4 address has only one form.
        match address.to_canonical() == address {
            true => Ok(Some(address)),
            false => Err(self.invalid("address")),
        }
    }

    fn limit(&mut self) -> Result<Option<QuotaLimit>, CorruptRecord> {
        match self.byte()? {
            0 => Ok(None),
            1 => {
                let limit = QuotaLimit::new(f64::from_be_bytes(self.array()?));
                limit.map(Some).ok_or_else(|| self.invalid("limit"))
            }
            _ => Err(self.invalid("limit")),
        }
    }

    fn producer_id(&mut self) -> Result<ProducerId, CorruptRecord> {
        let id = i64::from_be_bytes(self.array()?);
        if id < 0 {
            Err(self.invalid("producer id"))
        } else {
            Ok(ProducerId(id))
        }
    }
}
