use klamm_model::archive::ArchiveState;
use klamm_model::{LeaderEpoch, LogIndex, Offset, Principal, Term, Timestamp};

use super::*;
use crate::acl::{Host, Operation, PatternType, Permission, ResourceType};
use crate::client_quota::EntityName;
use crate::image::{LogEnd, ReplayState, ResourceKind};
use crate::{Fence, FenceState, LinkedPartition, MirrorPhase};

fn listener() -> ListenerAddress {
    ListenerAddress {
        name: "PLAINTEXT".into(),
        host: "localhost".into(),
        port: 9092,
    }
}

/// A partition being moved from brokers 1 and 2 to brokers 3 and 1. Broker 3 had another replica of
/// it before.
fn moving(topic: TopicId) -> MetadataRecord {
    let replica = |broker, id| ReplicaImage {
        broker: BrokerId(broker),
        id,
    };
    MetadataRecord::Partition {
        topic,
        index: PartitionIndex(0),
        replicas: vec![replica(3, 4), replica(1, 1), replica(2, 2)],
        adding: vec![BrokerId(3)],
        removing: vec![BrokerId(2)],
        last_replica_id: 4,
        unclean_election: None,
    }
}

/// A partition on brokers 1 and 2, after an unclean election won by broker 2.
fn gone_on_alone(topic: TopicId) -> MetadataRecord {
    let before = PartitionImage::of_brokers([BrokerId(1), BrokerId(2)]);
    let log_end = LogEnd {
        term: Term::new(5),
        index: LogIndex(258),
        offset: Offset::new(257),
    };
    let after = before.after_unclean_election(2, log_end, LeaderEpoch(1_005));
    MetadataRecord::partition(topic, PartitionIndex(3), after)
}

/// The same partition, if the election has cut its log.
fn cut(topic: TopicId, archive: Option<ArchiveState>) -> MetadataRecord {
    let mut record = gone_on_alone(topic);
    let MetadataRecord::Partition {
        unclean_election: Some(election),
        ..
    } = &mut record
    else {
        unreachable!("it is a partition after an election");
    };
    election.cut = Some(crate::LogCut {
        end: Offset::new(200),
        archive,
        is_done: archive.is_some(),
    });
    record
}

fn acl(name: &str) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        pattern_type: PatternType::Prefixed,
        name: name.into(),
        principal: Principal::user("b"),
        host: Host::parse("*").unwrap(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

fn duty() -> MetadataRecord {
    let order = DutyOrder {
        duty: crate::Duty::Leaves,
        since: klamm_model::Timestamp(258),
        reason: "r".to_owned(),
    };
    let id = BrokerId(7);
    MetadataRecord::BrokerDuty { id, order }
}

fn replay(user: Principal) -> MetadataRecord {
    MetadataRecord::Replay {
        name: "x".into(),
        replay: Some(ReplayImage {
            request: "{}".into(),
            user,
            state: ReplayState::Failed,
            reason: "no".into(),
        }),
    }
}

fn link() -> MirrorLink {
    let partition = |end| LinkedPartition {
        start: klamm_model::Offset::new(3),
        term: klamm_model::Term::new(4),
        end,
    };
    MirrorLink {
        phase: MirrorPhase::Reverting,
        operation: u64::MAX,
        deadline: klamm_model::Timestamp(8),
        note: crate::LinkNote::from_stored("a note"),
        fence: Fence::Acl,
        fence_state: FenceState::Unknown,
        size_before: Some("5".into()),
        is_forced: true,
        accepts_gap: true,
        shared_ids_end: klamm_model::ProducerId(6),
        partitions: vec![
            partition(None),
            partition(Some(klamm_model::Offset::new(9))),
        ],
        ..MirrorLink::new(
            "old",
            TopicId::from_bytes([7; 16]),
            "a,b".into(),
            klamm_model::Timestamp(2),
        )
    }
}

fn push() -> MetadataRecord {
    let definition = "{}".into();
    let user = Principal::user("a");
    let pause = Some(crate::PushPause::from_stored("no"));
    MetadataRecord::Push {
        name: "x".into(),
        push: Some(PushImage {
            definition,
            user,
            pause,
        }),
    }
}

fn scram_credential(user: &str) -> MetadataRecord {
    MetadataRecord::ScramCredential {
        user: user.into(),
        mechanism: ScramMechanism::Sha512,
        credential: Some(ScramCredential {
            salt: vec![5, 6],
            stored_key: vec![7],
            server_key: vec![8],
            iterations: 4_097,
        }),
    }
}

fn delegation_token() -> MetadataRecord {
    MetadataRecord::DelegationToken {
        id: "i".into(),
        token: Some(DelegationToken {
            owner: Principal::user("o"),
            requester: Principal::user("q"),
            renewers: vec![Principal::user("r")],
            issued: Timestamp(1),
            expires: Timestamp(258),
            expires_max: Timestamp(i64::MAX),
        }),
    }
}

fn examples() -> Vec<MetadataRecord> {
    let topic = TopicId::from_bytes([7; 16]);
    vec![
        MetadataRecord::Cluster {
            id: "AAAAAAAAAAAAAAAAAAAAAQ".into(),
        },
        MetadataRecord::RegisterBroker {
            id: BrokerId(1),
            incarnation: Some(TopicId::from_bytes([8; 16])),
            disks: vec![TopicId::from_bytes([1; 16]), TopicId::from_bytes([2; 16])],
            peer: Some(PeerAddress {
                host: "b1".into(),
                port: 9093,
            }),
            rack: Some(String::new()),
            listeners: vec![listener()],
            version: 1,
        },
        MetadataRecord::RegisterBroker {
            id: BrokerId(0),
            incarnation: None,
            disks: vec![],
            peer: None,
            rack: None,
            listeners: vec![],
            version: 0,
        },
        MetadataRecord::UnregisterBroker { id: BrokerId(7) },
        MetadataRecord::BrokerNumber { id: BrokerId(8) },
        duty(),
        MetadataRecord::Balancing { is_active: true },
        MetadataRecord::ArchiveClaim {
            generation: 7,
            keeps_disks: true,
            accepts_loss: false,
        },
        MetadataRecord::Snapshot {
            part: 1,
            parts: 2,
            records: vec![duty()],
        },
        MetadataRecord::Feature {
            name: "klamm.version".into(),
            level: 1,
        },
        replay(Principal::anonymous()),
        replay(Principal::user("alice")),
        MetadataRecord::Mirror {
            name: "old".into(),
            definition: Some("{}".into()),
        },
        MetadataRecord::Mirror {
            name: "old".into(),
            definition: None,
        },
        MetadataRecord::MirrorGroup {
            mirror: "old".into(),
            group: "g".into(),
            home: Some(GroupHome::Here),
        },
        MetadataRecord::MirrorGroup {
            mirror: "old".into(),
            group: "g".into(),
            home: None,
        },
        MetadataRecord::TopicIdentity {
            topic,
            identity: TopicId::from_bytes([9; 16]),
        },
        MetadataRecord::link(topic, Some(&link().into())),
        MetadataRecord::link(topic, None),
        push(),
        MetadataRecord::Push {
            name: "x".into(),
            push: None,
        },
        MetadataRecord::Replay {
            name: "incident".into(),
            replay: None,
        },
        MetadataRecord::Topic {
            name: TopicName::new("orders").unwrap(),
            id: topic,
        },
        MetadataRecord::partition(
            topic,
            PartitionIndex(3),
            PartitionImage::of_brokers([BrokerId(1), BrokerId(2)]),
        ),
        moving(topic),
        gone_on_alone(topic),
        cut(topic, None),
        cut(topic, Some(ArchiveState::beginning_at(Offset::new(7)))),
        MetadataRecord::RemoveTopic { id: topic },
        MetadataRecord::Config {
            resource: ConfigResource::new(ResourceKind::Topic, "orders"),
            key: "retention.ms".into(),
            value: Some("x".repeat(300)),
        },
        MetadataRecord::Config {
            resource: ConfigResource::new(ResourceKind::Broker, ""),
            key: "log.retention.ms".into(),
            value: None,
        },
        MetadataRecord::ProducerIds {
            next: ProducerId(1000),
        },
        MetadataRecord::ClientQuota {
            entity: QuotaEntity {
                user: Some(EntityName::Named("alice".into())),
                client_id: Some(EntityName::Default),
            },
            key: QuotaKey::RequestPercentage,
            limit: QuotaLimit::new(12.5),
        },
        MetadataRecord::ClientQuota {
            entity: QuotaEntity {
                user: None,
                client_id: Some(EntityName::Named("app".into())),
            },
            key: QuotaKey::ProducerByteRate,
            limit: None,
        },
        MetadataRecord::AddressQuota {
            address: Some([10, 0, 0, 7].into()),
            limit: QuotaLimit::new(2.0),
        },
        MetadataRecord::AddressQuota {
            address: Some([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1].into()),
            limit: None,
        },
        MetadataRecord::AddressQuota {
            address: None,
            limit: QuotaLimit::new(1.0),
        },
        MetadataRecord::Acl { acl: acl("orders") },
        MetadataRecord::RemoveAcl {
            acl: Acl {
                host: Host::parse("2001:db8::/32").unwrap(),
                ..acl("orders")
            },
        },
        scram_credential("alice"),
        MetadataRecord::ScramCredential {
            user: "alice".into(),
            mechanism: ScramMechanism::Sha512,
            credential: None,
        },
        delegation_token(),
        MetadataRecord::DelegationToken {
            id: "AAAAAAAAAAAAAAAAAAAAAQ".into(),
            token: None,
        },
    ]
}

#[test]
fn records_are_read_back_as_written() {
    for record in examples() {
        assert_eq!(MetadataRecord::decode(&record.encode()), Ok(record));
    }
}

#[test]
fn truncated_and_extended_records_are_refused() {
    for record in examples() {
        let mut bytes = record.encode();
        for end in 0..bytes.len() {
            assert!(
                MetadataRecord::decode(&bytes[..end]).is_err(),
                "{record:?} {end}"
            );
        }
        bytes.push(0);
        assert_eq!(
            MetadataRecord::decode(&bytes),
            Err(CorruptRecord::Trailing(1))
        );
    }
}

#[test]
fn damaged_bytes_never_panic() {
    for record in examples() {
        let bytes = record.encode();
        for position in 0..bytes.len() {
            for bit in 0..8 {
                let mut damaged = bytes.clone();
                damaged[position] ^= 1 << bit;
                if let Ok(other) = MetadataRecord::decode(&damaged) {
                    assert_ne!(other, record, "two encodings of one record");
                }
            }
        }
    }
}

#[test]
fn records_of_a_newer_version_are_reported_as_such() {
    assert_eq!(
        MetadataRecord::decode(&[2, 1]),
        Err(CorruptRecord::UnknownVersion(2))
    );
    assert_eq!(
        MetadataRecord::decode(&[1, 99]),
        Err(CorruptRecord::UnknownKind(99))
    );
}

#[test]
fn the_encoding_of_records_does_not_change_between_versions() {
    let mut expected = vec![1, 10];
    expected.extend([7; 16]);
    expected.extend([0, 0, 0, 0, 3]);
    expected.extend([0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 4]);
    expected.extend([0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1]);
    expected.extend([0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 2]);
    expected.extend([1, 0, 0, 0, 3, 1, 0, 0, 0, 2]);
    expected.extend([0, 0, 0, 0, 0, 0, 0, 4]);
    assert_eq!(moving(TopicId::from_bytes([7; 16])).encode(), expected);

    let mut expected = vec![1, 14];
    expected.extend([7; 16]);
    expected.extend([0, 0, 0, 3, 2]);
    expected.extend([0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 3]);
    expected.extend([0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 2]);
    expected.extend([0, 0]);
    expected.extend([0, 0, 0, 0, 0, 0, 0, 3]);
    expected.extend([0, 0, 0, 0, 0, 0, 0, 1]);
    expected.extend([0, 0, 0, 0, 0, 0, 0, 2]);
    expected.extend([0, 0, 0, 0, 0, 0, 0, 5]);
    expected.extend([0, 0, 0, 0, 0, 0, 1, 2]);
    expected.extend([0, 0, 0, 0, 0, 0, 1, 1]);
    expected.extend([0, 0, 3, 237]);
    assert_eq!(
        gone_on_alone(TopicId::from_bytes([7; 16])).encode(),
        expected
    );

    let record = MetadataRecord::RegisterBroker {
        id: BrokerId(1),
        incarnation: Some(TopicId::from_bytes([8; 16])),
        disks: vec![TopicId::from_bytes([2; 16])],
        peer: Some(PeerAddress {
            host: "p".into(),
            port: 258,
        }),
        rack: Some("a".into()),
        listeners: vec![],
        version: 1,
    };
    let mut expected = vec![1, 9, 0, 0, 0, 1];
    expected.extend([8; 16]);
    expected.push(1);
    expected.extend([2; 16]);
    expected.extend([1, 1, b'p', 1, 2, 2, b'a', 0, 0, 1]);
    assert_eq!(record.encode(), expected);

    let record = MetadataRecord::UnregisterBroker { id: BrokerId(7) };
    assert_eq!(record.encode(), [1, 11, 0, 0, 0, 7]);
    let expected = [1, 22, 0, 0, 0, 7, 4, 0, 0, 0, 0, 0, 0, 1, 2, 1, b'r'];
    assert_eq!(duty().encode(), expected);
    let record = MetadataRecord::Balancing { is_active: true };
    assert_eq!(record.encode(), [1, 23, 1]);
    let name = "f".to_owned();
    let level = 258;
    let record = MetadataRecord::Feature { name, level };
    assert_eq!(record.encode(), [1, 12, 1, b'f', 1, 2]);

    let expected = [
        2, 4, 1, b'a', 6, b'U', b's', b'e', b'r', b':', b'b', 1, b'*', 3, 3,
    ];
    let created = MetadataRecord::Acl { acl: acl("a") };
    assert_eq!(created.encode(), [&[1, 16], &expected[..]].concat());
    let removed = MetadataRecord::RemoveAcl { acl: acl("a") };
    assert_eq!(removed.encode(), [&[1, 17], &expected[..]].concat());

    let expected = [1, 18, 1, b'a', 2, 0, 0, 16, 1, 2, 5, 6, 1, 7, 1, 8];
    assert_eq!(scram_credential("a").encode(), expected);

    let mut expected = vec![1, 19, 1, b'i', 7];
    expected.extend(b"User:o\x06User:q\x01\x06User:r");
    expected.extend([0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, 2]);
    expected.extend(i64::MAX.to_be_bytes());
    assert_eq!(delegation_token().encode(), expected);

    let record = MetadataRecord::AddressQuota {
        address: Some([10, 0, 0, 7].into()),
        limit: QuotaLimit::new(2.0),
    };
    let expected = [1, 20, 4, 10, 0, 0, 7, 1, 0x40, 0, 0, 0, 0, 0, 0, 0];
    assert_eq!(record.encode(), expected);

    let expected = b"\x01\x0f\x01x\x04\x02{}\x02no";
    assert_eq!(replay(Principal::anonymous()).encode(), expected);
    let expected = b"\x01\x15\x01x\x04\x02{}\x02no\x06User:a";
    assert_eq!(replay(Principal::user("a")).encode(), expected);
    assert_eq!(push().encode(), b"\x01\x1a\x01x\x03{}\x06User:a\x03no");
}

#[test]
fn records_of_the_first_versions_can_still_be_read() {
    let topic = TopicId::from_bytes([7; 16]);
    let mut bytes = vec![1, 4];
    bytes.extend([7; 16]);
    bytes.extend([0, 0, 0, 1, 2, 0, 0, 0, 1, 0, 0, 0, 9]);
    let image = PartitionImage::of_brokers([BrokerId(1), BrokerId(9)]);
    assert_eq!((image.replicas[1].id, image.last_replica_id), (2, 2));
    let record = MetadataRecord::partition(topic, PartitionIndex(1), image);
    assert_eq!(MetadataRecord::decode(&bytes), Ok(record));

    let mut bytes = vec![1, 2, 0, 0, 0, 5, 2, b'a', 1, 9];
    bytes.extend(b"PLAINTEXT\x09localhost\x23\x84");
    let record = MetadataRecord::RegisterBroker {
        id: BrokerId(5),
        incarnation: None,
        disks: vec![],
        peer: None,
        rack: Some("a".into()),
        listeners: vec![listener()],
        version: 0,
    };
    assert_eq!(MetadataRecord::decode(&bytes), Ok(record));
}

#[test]
fn invalid_partitions_are_refused() {
    let topic = TopicId::from_bytes([7; 16]);
    let check = |spoil: fn(&mut PartitionImage)| {
        let mut image = PartitionImage::of_brokers([BrokerId(1), BrokerId(2), BrokerId(3)]);
        image.adding = vec![BrokerId(1)];
        image.removing = vec![BrokerId(3)];
        let sound = MetadataRecord::partition(topic, PartitionIndex(0), image.clone());
        assert_eq!(MetadataRecord::decode(&sound.encode()), Ok(sound));
        spoil(&mut image);
        let spoilt = MetadataRecord::partition(topic, PartitionIndex(0), image);
        let read = MetadataRecord::decode(&spoilt.encode());
        let is_refused = matches!(read, Err(CorruptRecord::Invalid { .. }));
        assert!(is_refused, "{spoilt:?}");
    };
    check(|image| image.replicas.clear());
    check(|image| image.replicas[0].id = 0);
    check(|image| image.replicas[0].id = 2);
    check(|image| image.replicas[0].broker = BrokerId(2));
    check(|image| image.last_replica_id = 2);
    check(|image| image.adding = vec![BrokerId(4)]);
    check(|image| image.adding = vec![BrokerId(1), BrokerId(1)]);
    check(|image| image.removing = vec![BrokerId(3), BrokerId(3)]);
    check(|image| {
        image.removing.clear();
        image.adding = image.broker_ids().collect();
    });
    check(|image| {
        image.adding.clear();
        image.removing = image.broker_ids().collect();
    });
    check(|image| image.removing = vec![BrokerId(4)]);
    check(|image| {
        let log_end = LogEnd {
            term: Term::ZERO,
            index: LogIndex::ZERO,
            offset: Offset::ZERO,
        };
        *image = image.after_unclean_election(9, log_end, LeaderEpoch(1));
    });
}

#[test]
fn a_snapshot_rebuilds_the_image_and_holds_no_other_snapshot() {
    let mut image = crate::MetadataImage::default();
    let rebuilt = |image: &crate::MetadataImage| {
        let mut rebuilt = crate::MetadataImage::default();
        for part in image.snapshot(100) {
            let Ok(MetadataRecord::Snapshot { records, .. }) =
                MetadataRecord::decode(&part.encode())
            else {
                panic!("not a snapshot: {part:?}");
            };
            records
                .iter()
                .for_each(|record| rebuilt.apply(record).expect("it fits"));
        }
        rebuilt
    };
    // Some examples need others before them, and some undo others.
    for record in [examples(), examples()].concat() {
        image.apply(&record).ok();
        assert_eq!(rebuilt(&image), image, "after {record:?}");
    }
    let snapshot = |records| MetadataRecord::Snapshot {
        part: 0,
        parts: 1,
        records,
    };
    assert!(MetadataRecord::decode(&snapshot(vec![snapshot(Vec::new())]).encode()).is_err());
}
