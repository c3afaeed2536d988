//! The fields of the requests about groups whose coordinator assigns.

use kafka_protocol::messages::consumer_group_heartbeat_request;
use kafka_protocol::protocol::StrBytes;

use super::super::Kind::{Fixed, Text};
use super::super::{Field, field, list, structs};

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
