//! The fields of the responses of other clusters, in the versions that are asked for, without tagged fields.
//!
//! Source: the schemas of Kafka 4.4 (`clients/src/main/resources/common/message/*Response.json`).

use kafka_protocol::messages::{
    alter_client_quotas_response, alter_share_group_offsets_response, api_versions_response,
    consumer_group_describe_response, create_acls_response, delete_acls_response,
    describe_acls_response, describe_client_quotas_response, describe_configs_response,
    describe_groups_response, describe_log_dirs_response, describe_producers_response,
    describe_share_group_offsets_response, describe_transactions_response,
    describe_user_scram_credentials_response, elect_leaders_response, fetch_response,
    incremental_alter_configs_response, list_config_resources_response, list_groups_response,
    list_offsets_response, list_transactions_response, metadata_response, offset_commit_response,
    offset_fetch_response, produce_response, write_txn_markers_response,
};
use kafka_protocol::protocol::StrBytes;

use crate::ApiKey;
use crate::request::shape::Kind::{Blob, Fixed, Nested, Text};
use crate::request::shape::{Field, between, field, list, structs};

/// The fields of an API's response; none if it is never asked for.
pub(super) fn fields(api: ApiKey) -> &'static [Field] {
    match api {
        ApiKey::AlterClientQuotas => ALTER_QUOTAS,
        ApiKey::AlterShareGroupOffsets => ALTER_SHARE_OFFSETS,
        ApiKey::ApiVersions => API_VERSIONS,
        ApiKey::ConsumerGroupDescribe => DESCRIBE_CONSUMER_GROUPS,
        ApiKey::CreateAcls => CREATE_ACLS,
        ApiKey::DeleteAcls => DELETE_ACLS,
        ApiKey::DescribeAcls => DESCRIBE_ACLS,
        ApiKey::DescribeClientQuotas => DESCRIBE_QUOTAS,
        ApiKey::DescribeConfigs => DESCRIBE_CONFIGS,
        ApiKey::DescribeGroups => DESCRIBE_GROUPS,
        ApiKey::DescribeLogDirs => DESCRIBE_LOG_DIRS,
        ApiKey::DescribeProducers => DESCRIBE_PRODUCERS,
        ApiKey::DescribeShareGroupOffsets => DESCRIBE_SHARE_OFFSETS,
        ApiKey::DescribeTransactions => DESCRIBE_TRANSACTIONS,
        ApiKey::DescribeUserScramCredentials => DESCRIBE_USERS,
        ApiKey::ElectLeaders => ELECT_LEADERS,
        ApiKey::Fetch => FETCH,
        ApiKey::FindCoordinator => FIND_COORDINATOR,
        ApiKey::IncrementalAlterConfigs => ALTER_CONFIGS,
        ApiKey::InitProducerId => INIT_PRODUCER_ID,
        ApiKey::ListConfigResources => LIST_CONFIG_RESOURCES,
        ApiKey::ListGroups => LIST_GROUPS,
        ApiKey::ListOffsets => LIST_OFFSETS,
        ApiKey::ListTransactions => LIST_TRANSACTIONS,
        ApiKey::Metadata => METADATA,
        ApiKey::OffsetCommit => OFFSET_COMMIT,
        ApiKey::OffsetFetch => OFFSET_FETCH,
        ApiKey::Produce => PRODUCE,
        ApiKey::SaslAuthenticate => SASL_AUTHENTICATE,
        ApiKey::SaslHandshake => SASL_HANDSHAKE,
        ApiKey::WriteTxnMarkers => WRITE_MARKERS,
        _ => &[],
    }
}

const THROTTLE: Field = field(0, Fixed(4));
const ERROR: Field = field(0, Fixed(2));
const PRODUCER_EPOCH: Field = field(0, Fixed(2));
const TEXT: Field = field(0, Text);
const INDEX: Field = field(0, Fixed(4));
const BYTE: Field = field(0, Fixed(1));
const LONG: Field = field(0, Fixed(8));
const TOPIC_ID: Field = field(0, Fixed(16));
const TEXTS: Field = field(0, list::<StrBytes>(&Text));

const API_VERSIONS: &[Field] = &[
    ERROR,
    field(
        0,
        structs::<api_versions_response::ApiVersion>(&[field(0, Fixed(6))]),
    ),
];

const SASL_HANDSHAKE: &[Field] = &[ERROR, TEXTS];

const SASL_AUTHENTICATE: &[Field] = &[ERROR, TEXT, field(0, Blob), field(1, Fixed(8))];

const METADATA: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<metadata_response::MetadataResponseBroker>(&[INDEX, TEXT, INDEX, TEXT]),
    ),
    TEXT,
    INDEX,
    field(
        0,
        structs::<metadata_response::MetadataResponseTopic>(METADATA_TOPIC),
    ),
    between(8, 10, Fixed(4)),
];
const METADATA_TOPIC: &[Field] = &[
    ERROR,
    TEXT,
    field(10, Fixed(16)),
    BYTE,
    field(
        0,
        structs::<metadata_response::MetadataResponsePartition>(METADATA_PARTITION),
    ),
    field(8, Fixed(4)),
];
const METADATA_PARTITION: &[Field] = &[
    ERROR,
    INDEX,
    INDEX,
    field(7, Fixed(4)),
    field(0, list::<i32>(&Fixed(4))),
    field(0, list::<i32>(&Fixed(4))),
    field(5, list::<i32>(&Fixed(4))),
];

const FETCH: &[Field] = &[
    THROTTLE,
    field(7, Fixed(6)),
    field(
        0,
        structs::<fetch_response::FetchableTopicResponse>(FETCH_TOPIC),
    ),
];
const FETCH_TOPIC: &[Field] = &[
    TEXT,
    field(0, structs::<fetch_response::PartitionData>(FETCH_PARTITION)),
];
const FETCH_PARTITION: &[Field] = &[
    INDEX,
    ERROR,
    LONG,
    LONG,
    field(5, Fixed(8)),
    field(
        0,
        structs::<fetch_response::AbortedTransaction>(&[LONG, LONG]),
    ),
    field(11, Fixed(4)),
    field(0, Blob),
];

const PRODUCE: &[Field] = &[
    field(
        0,
        structs::<produce_response::TopicProduceResponse>(PRODUCE_TOPIC),
    ),
    THROTTLE,
];
const PRODUCE_TOPIC: &[Field] = &[
    TEXT,
    field(
        0,
        structs::<produce_response::PartitionProduceResponse>(PRODUCE_PARTITION),
    ),
];
const PRODUCE_PARTITION: &[Field] = &[
    INDEX,
    ERROR,
    LONG,
    LONG,
    field(5, Fixed(8)),
    field(
        8,
        structs::<produce_response::BatchIndexAndErrorMessage>(&[INDEX, TEXT]),
    ),
    field(8, Text),
];

const LIST_OFFSETS: &[Field] = &[
    field(2, Fixed(4)),
    field(
        0,
        structs::<list_offsets_response::ListOffsetsTopicResponse>(LIST_OFFSETS_TOPIC),
    ),
];
const LIST_OFFSETS_TOPIC: &[Field] = &[
    TEXT,
    field(
        0,
        structs::<list_offsets_response::ListOffsetsPartitionResponse>(LIST_OFFSETS_PARTITION),
    ),
];
const LIST_OFFSETS_PARTITION: &[Field] = &[INDEX, ERROR, LONG, LONG, field(4, Fixed(4))];

const FIND_COORDINATOR: &[Field] = &[THROTTLE, ERROR, TEXT, INDEX, TEXT, INDEX];

const LIST_GROUPS: &[Field] = &[
    field(1, Fixed(4)),
    ERROR,
    field(
        0,
        structs::<list_groups_response::ListedGroup>(LISTED_GROUP),
    ),
];
const LISTED_GROUP: &[Field] = &[TEXT, TEXT, field(4, Text), field(5, Text)];

const DESCRIBE_GROUPS: &[Field] = &[
    field(1, Fixed(4)),
    field(
        0,
        structs::<describe_groups_response::DescribedGroup>(DESCRIBED_GROUP),
    ),
];
const DESCRIBED_GROUP: &[Field] = &[
    ERROR,
    TEXT,
    TEXT,
    TEXT,
    TEXT,
    field(
        0,
        structs::<describe_groups_response::DescribedGroupMember>(DESCRIBED_MEMBER),
    ),
];
const DESCRIBED_MEMBER: &[Field] = &[TEXT, TEXT, TEXT, field(0, Blob), field(0, Blob)];

const DESCRIBE_CONSUMER_GROUPS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<consumer_group_describe_response::DescribedGroup>(CONSUMER_GROUP),
    ),
];
const CONSUMER_GROUP: &[Field] = &[
    ERROR,
    TEXT,
    TEXT,
    TEXT,
    INDEX,
    INDEX,
    TEXT,
    field(
        0,
        structs::<consumer_group_describe_response::Member>(CONSUMER),
    ),
    INDEX,
];
const CONSUMER: &[Field] = &[
    TEXT,
    TEXT,
    TEXT,
    INDEX,
    TEXT,
    TEXT,
    TEXTS,
    TEXT,
    field(0, Nested(ASSIGNMENT)),
    field(0, Nested(ASSIGNMENT)),
];
const ASSIGNMENT: &[Field] = &[field(
    0,
    structs::<consumer_group_describe_response::TopicPartitions>(&[
        TOPIC_ID,
        TEXT,
        field(0, list::<i32>(&Fixed(4))),
    ]),
)];

const OFFSET_FETCH: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<offset_fetch_response::OffsetFetchResponseTopic>(OFFSET_FETCH_TOPIC),
    ),
    ERROR,
];
const OFFSET_FETCH_TOPIC: &[Field] = &[
    TEXT,
    field(
        0,
        structs::<offset_fetch_response::OffsetFetchResponsePartition>(OFFSET_FETCH_PARTITION),
    ),
];
const OFFSET_FETCH_PARTITION: &[Field] = &[INDEX, LONG, field(5, Fixed(4)), TEXT, ERROR];

const OFFSET_COMMIT: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<offset_commit_response::OffsetCommitResponseTopic>(OFFSET_COMMIT_TOPIC),
    ),
];
const OFFSET_COMMIT_TOPIC: &[Field] = &[
    TEXT,
    field(
        0,
        structs::<offset_commit_response::OffsetCommitResponsePartition>(&[INDEX, ERROR]),
    ),
];

const DESCRIBE_SHARE_OFFSETS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup>(
            SHARE_GROUP,
        ),
    ),
];
const SHARE_GROUP: &[Field] = &[
    TEXT,
    field(
        0,
        structs::<describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseTopic>(
            SHARE_TOPIC,
        ),
    ),
    ERROR,
    TEXT,
];
const SHARE_TOPIC: &[Field] = &[
    TEXT,
    TOPIC_ID,
    field(
        0,
        structs::<describe_share_group_offsets_response::DescribeShareGroupOffsetsResponsePartition>(
            &[INDEX, LONG, INDEX, ERROR, TEXT],
        ),
    ),
];

const ALTER_SHARE_OFFSETS: &[Field] = &[
    THROTTLE,
    ERROR,
    TEXT,
    field(
        0,
        structs::<alter_share_group_offsets_response::AlterShareGroupOffsetsResponseTopic>(
            ALTERED_SHARE_TOPIC,
        ),
    ),
];
const ALTERED_SHARE_TOPIC: &[Field] = &[
    TEXT,
    TOPIC_ID,
    field(
        0,
        structs::<alter_share_group_offsets_response::AlterShareGroupOffsetsResponsePartition>(&[
            INDEX, ERROR, TEXT,
        ]),
    ),
];

const LIST_CONFIG_RESOURCES: &[Field] = &[
    THROTTLE,
    ERROR,
    field(
        0,
        structs::<list_config_resources_response::ConfigResource>(&[TEXT, BYTE]),
    ),
];

const DESCRIBE_CONFIGS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<describe_configs_response::DescribeConfigsResult>(DESCRIBED_RESOURCE),
    ),
];
const DESCRIBED_RESOURCE: &[Field] = &[
    ERROR,
    TEXT,
    BYTE,
    TEXT,
    field(
        0,
        structs::<describe_configs_response::DescribeConfigsResourceResult>(DESCRIBED_CONFIG),
    ),
];
const DESCRIBED_CONFIG: &[Field] = &[
    TEXT,
    TEXT,
    field(0, Fixed(3)),
    field(
        0,
        structs::<describe_configs_response::DescribeConfigsSynonym>(&[TEXT, TEXT, BYTE]),
    ),
];

const ALTER_CONFIGS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<incremental_alter_configs_response::AlterConfigsResourceResponse>(&[
            ERROR, TEXT, BYTE, TEXT,
        ]),
    ),
];

const DESCRIBE_ACLS: &[Field] = &[
    THROTTLE,
    ERROR,
    TEXT,
    field(
        0,
        structs::<describe_acls_response::DescribeAclsResource>(ACL_RESOURCE),
    ),
];
const ACL_RESOURCE: &[Field] = &[
    BYTE,
    TEXT,
    BYTE,
    field(
        0,
        structs::<describe_acls_response::AclDescription>(&[TEXT, TEXT, BYTE, BYTE]),
    ),
];

const CREATE_ACLS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<create_acls_response::AclCreationResult>(&[ERROR, TEXT]),
    ),
];

const DELETE_ACLS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<delete_acls_response::DeleteAclsFilterResult>(ACL_FILTER),
    ),
];
const ACL_FILTER: &[Field] = &[
    ERROR,
    TEXT,
    field(
        0,
        structs::<delete_acls_response::DeleteAclsMatchingAcl>(DELETED_ACL),
    ),
];
const DELETED_ACL: &[Field] = &[ERROR, TEXT, BYTE, TEXT, BYTE, TEXT, TEXT, BYTE, BYTE];

const DESCRIBE_LOG_DIRS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<describe_log_dirs_response::DescribeLogDirsResult>(LOG_DIR),
    ),
];
const LOG_DIR: &[Field] = &[
    ERROR,
    TEXT,
    field(
        0,
        structs::<describe_log_dirs_response::DescribeLogDirsTopic>(LOG_DIR_TOPIC),
    ),
];
const LOG_DIR_TOPIC: &[Field] = &[
    TEXT,
    field(
        0,
        structs::<describe_log_dirs_response::DescribeLogDirsPartition>(&[INDEX, LONG, LONG, BYTE]),
    ),
];

const DESCRIBE_QUOTAS: &[Field] = &[
    THROTTLE,
    ERROR,
    TEXT,
    field(
        0,
        structs::<describe_client_quotas_response::EntryData>(QUOTA_ENTRY),
    ),
];
const QUOTA_ENTRY: &[Field] = &[
    field(
        0,
        structs::<describe_client_quotas_response::EntityData>(&[TEXT, TEXT]),
    ),
    field(
        0,
        structs::<describe_client_quotas_response::ValueData>(&[TEXT, LONG]),
    ),
];

const ALTER_QUOTAS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<alter_client_quotas_response::EntryData>(ALTERED_QUOTA),
    ),
];
const ALTERED_QUOTA: &[Field] = &[
    ERROR,
    TEXT,
    field(
        0,
        structs::<alter_client_quotas_response::EntityData>(&[TEXT, TEXT]),
    ),
];

const ELECT_LEADERS: &[Field] = &[
    THROTTLE,
    ERROR,
    field(
        0,
        structs::<elect_leaders_response::ReplicaElectionResult>(ELECTION_TOPIC),
    ),
];
const ELECTION_TOPIC: &[Field] = &[
    TEXT,
    field(
        0,
        structs::<elect_leaders_response::PartitionResult>(&[INDEX, ERROR, TEXT]),
    ),
];

const INIT_PRODUCER_ID: &[Field] = &[THROTTLE, ERROR, LONG, PRODUCER_EPOCH];

const WRITE_MARKERS: &[Field] = &[field(
    0,
    structs::<write_txn_markers_response::WritableTxnMarkerResult>(MARKER),
)];
const MARKER: &[Field] = &[
    LONG,
    field(
        0,
        structs::<write_txn_markers_response::WritableTxnMarkerTopicResult>(MARKER_TOPIC),
    ),
];
const MARKER_TOPIC: &[Field] = &[
    TEXT,
    field(
        0,
        structs::<write_txn_markers_response::WritableTxnMarkerPartitionResult>(&[INDEX, ERROR]),
    ),
];

const DESCRIBE_TRANSACTIONS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<describe_transactions_response::TransactionState>(TRANSACTION),
    ),
];
const TRANSACTION: &[Field] = &[
    ERROR,
    TEXT,
    TEXT,
    INDEX,
    LONG,
    LONG,
    PRODUCER_EPOCH,
    field(
        0,
        structs::<describe_transactions_response::TopicData>(TRANSACTION_TOPIC),
    ),
];
const TRANSACTION_TOPIC: &[Field] = &[TEXT, field(0, list::<i32>(&Fixed(4)))];

const LIST_TRANSACTIONS: &[Field] = &[
    THROTTLE,
    ERROR,
    TEXTS,
    field(
        0,
        structs::<list_transactions_response::TransactionState>(&[TEXT, LONG, TEXT]),
    ),
];

const DESCRIBE_PRODUCERS: &[Field] = &[
    THROTTLE,
    field(
        0,
        structs::<describe_producers_response::TopicResponse>(PRODUCERS_TOPIC),
    ),
];
const PRODUCERS_TOPIC: &[Field] = &[
    TEXT,
    field(
        0,
        structs::<describe_producers_response::PartitionResponse>(PRODUCERS_PARTITION),
    ),
];
const PRODUCERS_PARTITION: &[Field] = &[
    INDEX,
    ERROR,
    TEXT,
    field(
        0,
        structs::<describe_producers_response::ProducerState>(&[field(0, Fixed(36))]),
    ),
];

const DESCRIBE_USERS: &[Field] = &[
    THROTTLE,
    ERROR,
    TEXT,
    field(
        0,
        structs::<describe_user_scram_credentials_response::DescribeUserScramCredentialsResult>(
            DESCRIBED_USER,
        ),
    ),
];
const DESCRIBED_USER: &[Field] = &[
    TEXT,
    ERROR,
    TEXT,
    field(
        0,
        structs::<describe_user_scram_credentials_response::CredentialInfo>(&[field(0, Fixed(5))]),
    ),
];
