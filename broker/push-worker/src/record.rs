//! The records that a worker reads and writes.

use std::sync::Arc;

use bytes::Bytes;

/// A record. A redriven one has its original topic, partition and offset, not those of its dead letter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// The number of the partition.
    pub partition: i32,
    /// The offset in that partition.
    pub offset: i64,
    /// Milliseconds since 1970.
    pub timestamp: Option<i64>,
    /// Whether a broker has set the timestamp.
    pub is_append_time: bool,
    /// `None` if the record has no key.
    pub key: Option<Bytes>,
    /// `None` for a tombstone.
    pub value: Option<Bytes>,
    /// Names and values, in their order.
    pub headers: Vec<(String, Option<Bytes>)>,
    /// Whether the record was read from the dead-letter topic.
    pub is_redriven: bool,
}

/// A record for a producer.
pub struct NewRecord {
    /// `None` if the record has no key.
    pub key: Option<Bytes>,
    /// `None` for a tombstone.
    pub value: Option<Bytes>,
    /// Names and values, in their order.
    pub headers: Vec<(String, Option<Bytes>)>,
}

impl Record {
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
