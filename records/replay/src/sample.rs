//! A cluster in memory for the tests. Its only topic has one partition.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use crate::client::{Client, Header, Position, Reader, ReaderEvent, Record, Refusal};
use crate::topic_settings::TopicSettings;

/// The state of the topic, which a test may change at any time.
#[derive(Default)]
pub(crate) struct SampleTopic {
    pub(crate) id: u32,
    pub(crate) start: i64,
    /// The offsets that have a record.
    pub(crate) offsets: Vec<i64>,
    pub(crate) end: i64,
    /// An offset at which the reader reports an end once, although there are more records.
    pub(crate) false_end: Option<i64>,
}

/// The client, and also its reader.
#[derive(Default)]
pub(crate) struct SampleClient {
    pub(crate) topic: Rc<RefCell<SampleTopic>>,
    position: i64,
}

impl Client for SampleClient {
    type Error = Refusal;
    type Reader = Self;

    async fn partitions(&self, _: &str) -> Result<Option<Vec<i32>>, Refusal> {
        Ok(Some(vec![0]))
    }

    async fn topic_id(&self, _: &str) -> Result<Option<String>, Refusal> {
        Ok(Some(self.topic.borrow().id.to_string()))
    }

    async fn settings(&self, _: &str) -> Result<TopicSettings, Refusal> {
        Ok(TopicSettings::default())
    }

    async fn create_topic(
        &mut self,
        _: &str,
        _: usize,
        _: &[(String, String)],
    ) -> Result<(), Refusal> {
        unreachable!("all names have a topic")
    }

    async fn offsets(
        &self,
        _: &str,
        partitions: &[i32],
        position: Position,
    ) -> Result<Vec<i64>, Refusal> {
        let topic = self.topic.borrow();
        let offset = match position {
            Position::Beginning => topic.start,
            Position::End => topic.end,
            Position::Time(time) => topic.first_from(time).unwrap_or(topic.end),
        };
        Ok(vec![offset; partitions.len()])
    }

    fn reader(&self, _: &str) -> Result<Self, Refusal> {
        Ok(Self {
            topic: self.topic.clone(),
            position: 0,
        })
    }

    fn now_ms(&self) -> u64 {
        1_000
    }

    async fn sleep(&self, _: Duration) {}

    fn note(&self, _: &str) {}
}

impl Reader for SampleClient {
    type Error = Refusal;
    type Record<'a> = SampleRecord;

    fn assign(&mut self, offsets: &BTreeMap<i32, i64>) -> Result<(), Refusal> {
        self.position = offsets.get(&0).copied().unwrap_or(i64::MAX);
        Ok(())
    }

    async fn poll(&mut self) -> Result<ReaderEvent<SampleRecord>, Refusal> {
        let mut topic = self.topic.borrow_mut();
        let is_false_end = topic
            .false_end
            .take_if(|end| *end == self.position)
            .is_some();
        let Some(offset) = topic.first_from(self.position).filter(|_| !is_false_end) else {
            return Ok(ReaderEvent::EndOf(0));
        };
        self.position = offset + 1;
        Ok(ReaderEvent::Record(SampleRecord {
            offset,
            headers: Vec::new(),
        }))
    }
}

impl SampleTopic {
    fn first_from(&self, least: i64) -> Option<i64> {
        self.offsets.iter().copied().find(|offset| *offset >= least)
    }
}

/// A record without key and value. Its timestamp is its offset.
#[derive(Default)]
pub(crate) struct SampleRecord {
    pub(crate) offset: i64,
    pub(crate) headers: Vec<(&'static str, String)>,
}

impl Record for SampleRecord {
    fn partition(&self) -> i32 {
        0
    }

    fn offset(&self) -> i64 {
        self.offset
    }

    fn timestamp(&self) -> Option<i64> {
        Some(self.offset)
    }

    fn key(&self) -> Option<&[u8]> {
        None
    }

    fn value(&self) -> Option<&[u8]> {
        None
    }

    fn headers(&self) -> impl Iterator<Item = Header<'_>> {
        self.headers.iter().map(|(name, value)| Header {
            name,
            value: Some(value.as_bytes()),
        })
    }
}
