//! The fields of the requests about groups whose coordinator assigns.

use kafka_protocol::messages::{
    alter_share_group_offsets_request as alter, consumer_group_heartbeat_request,
    delete_share_group_offsets_request as delete, describe_share_group_offsets_request as describe,
};
use kafka_protocol::protocol::StrBytes;

use super::super::Kind::{Fixed, Optional, Text};
use super::super::{Field, field, list, structs};
use crate::messages::{share, streams};

pub(super) const CONSUMER_HEARTBEAT: &[Field] = &[
    field(0, Text),
    field(0, Text),
    field(0, Fixed(4)),
    field(0, Text),
    field(0, Text),
    field(0, Fixed(4)),
    field(0, list::<StrBytes>(&Text)),
    field(1, Text),
    field(0, Text),
    field(
        0,
        structs::<consumer_group_heartbeat_request::TopicPartitions>(&[
            field(0, Fixed(16)),
            field(0, list::<i32>(&Fixed(4))),
        ]),
    ),
];

pub(super) const DESCRIBE: &[Field] = &[field(0, list::<StrBytes>(&Text)), field(0, Fixed(1))];

const TEXTS: Field = field(0, list::<StrBytes>(&Text));
const NUMBERS: Field = field(0, list::<i32>(&Fixed(4)));

pub(super) const SHARE_HEARTBEAT: &[Field] = &[
    field(0, Text),
    field(0, Text),
    field(0, Fixed(4)),
    field(0, Text),
    TEXTS,
];

pub(super) const SHARE_FETCH: &[Field] = &[
    field(0, Text),
    field(0, Text),
    field(0, Fixed(24)),
    field(2, Fixed(1)),
    field(2, Fixed(1)),
    ACKNOWLEDGEMENTS,
    field(
        0,
        structs::<share::ForgottenTopic>(&[field(0, Fixed(16)), NUMBERS]),
    ),
];

pub(super) const SHARE_ACKNOWLEDGE: &[Field] = &[
    field(0, Text),
    field(0, Text),
    field(0, Fixed(4)),
    field(2, Fixed(1)),
    ACKNOWLEDGEMENTS,
];

const ACKNOWLEDGEMENTS: Field = field(
    0,
    structs::<share::AcknowledgedTopic>(&[field(0, Fixed(16)), ACKNOWLEDGED_PARTITIONS]),
);
const ACKNOWLEDGED_PARTITIONS: Field = field(
    0,
    structs::<share::AcknowledgedPartition>(&[field(0, Fixed(4)), ACKNOWLEDGED_BATCHES]),
);
const ACKNOWLEDGED_BATCHES: Field = field(
    0,
    structs::<share::AcknowledgementBatch>(&[field(0, Fixed(16)), field(0, list::<i8>(&Fixed(1)))]),
);

pub(super) const DESCRIBE_SHARE_OFFSETS: &[Field] = &[field(
    0,
    structs::<describe::DescribeShareGroupOffsetsRequestGroup>(&[
        field(0, Text),
        field(
            0,
            structs::<describe::DescribeShareGroupOffsetsRequestTopic>(&[field(0, Text), NUMBERS]),
        ),
    ]),
)];

pub(super) const ALTER_SHARE_OFFSETS: &[Field] = &[
    field(0, Text),
    field(
        0,
        structs::<alter::AlterShareGroupOffsetsRequestTopic>(&[
            field(0, Text),
            field(
                0,
                structs::<alter::AlterShareGroupOffsetsRequestPartition>(&[field(0, Fixed(12))]),
            ),
        ]),
    ),
];

pub(super) const DELETE_SHARE_OFFSETS: &[Field] = &[
    field(0, Text),
    field(
        0,
        structs::<delete::DeleteShareGroupOffsetsRequestTopic>(&[field(0, Text)]),
    ),
];

pub(super) const STREAMS_HEARTBEAT: &[Field] = &[
    field(0, Text),
    field(0, Text),
    field(0, Fixed(8)),
    field(0, Text),
    field(0, Text),
    field(0, Fixed(4)),
    field(0, Optional(&[field(0, Fixed(4)), SUBTOPOLOGIES])),
    TASKS,
    TASKS,
    TASKS,
    field(0, Text),
    field(0, Optional(&[field(0, Text), field(0, Fixed(2))])),
    PAIRS,
    TASK_OFFSETS,
    TASK_OFFSETS,
    field(0, Fixed(1)),
];

const SUBTOPOLOGIES: Field = field(
    0,
    structs::<streams::Subtopology>(&[
        field(0, Text),
        TEXTS,
        TEXTS,
        INTERNAL_TOPICS,
        TEXTS,
        INTERNAL_TOPICS,
        field(
            0,
            structs::<streams::CopartitionGroup>(&[PLACES, PLACES, PLACES]),
        ),
    ]),
);
const INTERNAL_TOPICS: Field = field(
    0,
    structs::<streams::TopicInfo>(&[field(0, Text), field(0, Fixed(6)), PAIRS]),
);
const PLACES: Field = field(0, list::<i16>(&Fixed(2)));
const PAIRS: Field = field(
    0,
    structs::<streams::KeyValue>(&[field(0, Text), field(0, Text)]),
);
const TASKS: Field = field(0, structs::<streams::TaskIds>(&[field(0, Text), NUMBERS]));
const TASK_OFFSETS: Field = field(
    0,
    structs::<streams::TaskOffset>(&[field(0, Text), field(0, Fixed(12))]),
);

pub(super) const STREAMS_DESCRIBE: &[Field] = &[TEXTS, field(0, Fixed(1)), field(1, Fixed(1))];
