//! The requests of consumers, and a consumer that reads a partition to its end.

use klamm_protocol::ApiKey;
use serde_json::{Value, json};

use super::cluster::{CoordinatedId, PARTITIONS, Topic};
use super::records::{Batches, records_of, show_record};
use super::request::{Request, elements, is_ok, number};
use super::session::{Result, Session};

/// A byte limit above the size of every partition.
pub(super) const UNLIMITED: i64 = 1 << 20;
/// ListOffsets' timestamp for the start of a partition.
pub(super) const EARLIEST: i64 = -2;

/// The part of a fetch for one partition.
#[derive(Clone, Copy)]
pub(super) struct Position {
    pub(super) partition: i64,
    pub(super) offset: i64,
    pub(super) bytes_max: i64,
}

impl Position {
    pub(super) fn at(partition: i64, offset: i64) -> Self {
        Self {
            partition,
            offset,
            bytes_max: UNLIMITED,
        }
    }
}

impl Request {
    /// Sets the isolation level of a Fetch or ListOffsets request.
    pub(super) fn committed(self, is_committed: bool) -> Self {
        match is_committed {
            true => self.with("isolationLevel", 1).since(2),
            false => self,
        }
    }

    /// Lets a fetch wait for this number of bytes. The transcript says whether it has waited to the
    /// end.
    pub(super) fn waiting(self, bytes_min: i64, wait_ms: u64) -> Self {
        self.with("minBytes", bytes_min).with("maxWaitMs", wait_ms)
    }
}

impl Topic {
    /// A fetch that does not wait.
    pub(super) fn fetch(&self, positions: &[Position]) -> Request {
        let partitions = positions.iter().map(|position| {
            json!({
                "partition": position.partition, "fetchOffset": position.offset,
                "partitionMaxBytes": position.bytes_max,
            })
        });
        let body = json!({"topics": [{
            "topic": self.name, "topicId": self.id, "partitions": partitions.collect::<Value>(),
        }]});
        self.request(ApiKey::Fetch, body)
    }

    /// The field `topics` of a request that commits an offset.
    pub(super) fn offset_to_commit(&self, partition: i64, offset: i64, metadata: &str) -> Value {
        json!([{"name": self.name, "topicId": self.id, "partitions": [{
            "partitionIndex": partition, "committedOffset": offset, "committedMetadata": metadata,
        }]}])
    }
}

impl CoordinatedId {
    /// A request for the group's coordinator.
    pub(super) fn request(&self, api: ApiKey, body: Value) -> Request {
        Request::new(api, self.port, body).with("groupId", &*self.id)
    }

    /// Commits an offset without being a member.
    pub(super) fn commit(&self, topic: &Topic, partition: i64, offset: i64) -> Request {
        let topics = topic.offset_to_commit(partition, offset, "");
        self.request(ApiKey::OffsetCommit, json!({"topics": topics}))
    }

    /// Asks for the committed offsets of all partitions of a topic.
    pub(super) fn fetch_offsets(&self, topic: &Topic) -> Request {
        let by_name = [json!({"name": topic.name, "partitionIndexes": PARTITIONS})];
        let mut by_id = by_name.clone();
        by_id[0]["topicId"] = topic.id.as_str().into();
        let body = json!({"topics": by_name, "groups": [{"groupId": self.id, "topics": by_id}]});
        self.request(ApiKey::OffsetFetch, body)
    }

    /// Asks for all committed offsets of the group.
    pub(super) fn fetch_all_offsets(&self) -> Request {
        let body = json!({"topics": null, "groups": [{"groupId": self.id, "topics": null}]});
        self.request(ApiKey::OffsetFetch, body).since(2)
    }

    /// A request for the coordinator that has no field for the group id.
    pub(super) fn without_id(&self, api: ApiKey, body: Value) -> Request {
        Request::new(api, self.port, body)
    }

    pub(super) fn describe_group(&self) -> Request {
        Request::new(
            ApiKey::DescribeGroups,
            self.port,
            json!({"groups": [self.id]}),
        )
    }
}

impl Session<'_> {
    /// Reads all partitions from their start, with both isolation levels.
    pub(super) fn consume_all(&mut self, topic: &Topic) -> Result {
        for partition in PARTITIONS {
            let start = self.call(topic.list_offsets(partition, EARLIEST))?;
            for is_committed in [false, true] {
                let position = Position {
                    bytes_max: self.pick(&[300, 1000, UNLIMITED]),
                    ..Position::at(partition, number(&start, "offset"))
                };
                self.consume(topic, position, is_committed)?;
            }
        }
        Ok(())
    }

    /// Reads a partition to its end. The transcript gets what the application would see, however the
    /// broker has divided the records into responses.
    pub(super) fn consume(&mut self, topic: &Topic, from: Position, is_committed: bool) -> Result {
        let mut position = from;
        let mut records = Vec::new();
        let mut ends_with_empty_batch = false;
        let last = loop {
            let response = self.ask(&topic.fetch(&[position]).committed(is_committed))?;
            let partition = elements(&response, "partitions").first();
            let batches = Batches::of(partition.unwrap_or(&Value::Null));
            let Some(last) = batches.whole.last() else {
                break response;
            };
            let wanted = batches.whole.iter();
            let wanted =
                wanted.filter(|batch| !batch.header().is_control() && !batches.is_aborted(batch));
            for record in wanted.flat_map(records_of) {
                if record.offset.get() >= position.offset {
                    let shown = show_record(&self.aliases, &record);
                    records.push(format!("{}:{shown}", record.offset));
                }
            }
            if last.next_offset().get() <= position.offset || !is_ok(&response) {
                break response;
            }
            position.offset = last.next_offset().get();
            // Some clients only advance with records, and would ask for the same batch for ever.
            ends_with_empty_batch |= last.header().record_count() == 0;
        };
        let question = json!({
            "topic": topic.name, "partition": from.partition, "offset": from.offset,
            "partitionMaxBytes": from.bytes_max, "committed": is_committed,
        });
        let result = json!({
            "consumed": records.join(" "), "position": position.offset,
            "errorCode": elements(&last, "partitions").first()
                .map(|partition| &partition["errorCode"]),
            "responseEndsWithEmptyBatch": ends_with_empty_batch,
        });
        let fetch = topic.fetch(&[]);
        let [question, result] = [question, result].map(|value| self.aliases.show(&fetch, &value));
        self.note("Consume", question, result);
        Ok(())
    }
}
