//! A record that is being delivered.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use bytes::Bytes;
use rdkafka::message::{Headers, Message};

/// A record. A redriven one has its original topic, partition and offset, not those of its dead letter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) topic: Arc<str>,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// Milliseconds since 1970.
    pub(crate) timestamp: Option<i64>,
    pub(crate) is_append_time: bool,
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<(String, Option<Bytes>)>,
    /// Whether the record was read from the dead-letter topic.
    pub(crate) is_redriven: bool,
}

impl Record {
    pub(crate) fn from_message(message: &impl Message, topic: Arc<str>) -> Self {
        let headers = message.headers().into_iter().flat_map(|headers| {
            // rdkafka panics for a name that is not UTF-8, which must not stop the partition.
            let header = |index| catch_unwind(AssertUnwindSafe(|| headers.try_get(index))).ok()?;
            (0..headers.count()).filter_map(header)
        });
        let copy = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
        Self {
            topic,
            partition: message.partition(),
            offset: message.offset(),
            timestamp: message.timestamp().to_millis(),
            is_append_time: matches!(message.timestamp(), rdkafka::Timestamp::LogAppendTime(_)),
            key: copy(message.key()),
            value: copy(message.payload()),
            headers: headers
                .map(|header| (header.key.to_owned(), copy(header.value)))
                .collect(),
            is_redriven: false,
        }
    }

    /// The value of the last header with this name, if it is text.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().rfind(|(other, _)| other == name)?;
        std::str::from_utf8(value.as_ref()?).ok()
    }

    #[cfg(test)]
    pub(crate) fn sample(offset: i64, value: &[u8], headers: &[(&str, &[u8])]) -> Self {
        let headers = headers
            .iter()
            .map(|(name, value)| ((*name).to_owned(), Some(Bytes::copy_from_slice(value))));
        Self {
            topic: "orders.eu".into(),
            partition: 2,
            offset,
            timestamp: Some(1_000),
            is_append_time: false,
            key: Some(Bytes::from_static(b"k 1")),
            value: Some(Bytes::copy_from_slice(value)),
            headers: headers.collect(),
            is_redriven: false,
        }
    }
}
