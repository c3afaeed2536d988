//! The answers to one request, which become known at different times.

use std::collections::BTreeMap;

use klamm_protocol::ErrorCode;
use klamm_protocol::messages::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use klamm_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use klamm_storage::TimestampOffset;

/// The first version whose responses contain leader epochs.
const LEADER_EPOCH_FROM: i16 = 4;
/// The first version whose clients know OFFSET_NOT_AVAILABLE (`ListOffsetsRequest`).
const OFFSET_NOT_AVAILABLE_FROM: i16 = 5;

/// The offset for one partition; -1 stands for "nothing" (without being an error).
#[derive(Clone, Copy)]
pub(super) struct FoundOffset {
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    pub(super) leader_epoch: i32,
}

impl FoundOffset {
    pub(super) const NOTHING: Self = Self {
        offset: -1,
        timestamp: -1,
        leader_epoch: -1,
    };
}

impl From<TimestampOffset> for FoundOffset {
    fn from(found: TimestampOffset) -> Self {
        Self {
            offset: found.offset.get(),
            timestamp: found.timestamp.millis(),
            leader_epoch: found.leader_epoch.0,
        }
    }
}

/// Index of a topic in the request, and of a partition in that topic.
pub(super) type RequestPosition = (usize, usize);

/// The answers so far. A partition that has one is not looked up again while others load data.
#[derive(Default)]
pub(super) struct Answers(BTreeMap<RequestPosition, Result<FoundOffset, ErrorCode>>);

impl Answers {
    pub(super) fn add(&mut self, place: RequestPosition, answer: Result<FoundOffset, ErrorCode>) {
        self.0.insert(place, answer);
    }

    /// The partitions that have no answer yet.
    pub(super) fn missing<'a>(
        &self,
        request: &'a ListOffsetsRequest,
    ) -> impl Iterator<
        Item = (
            RequestPosition,
            &'a ListOffsetsTopic,
            &'a ListOffsetsPartition,
        ),
    > {
        let topics = request.topics.iter().enumerate();
        let all = topics.flat_map(|(nth, topic)| {
            let partitions = topic.partitions.iter().enumerate();
            partitions.map(move |(number, partition)| ((nth, number), topic, partition))
        });
        all.filter(|(place, ..)| !self.0.contains_key(place))
    }

    /// The response, once no answer is missing.
    pub(super) fn response(
        &self,
        request: &ListOffsetsRequest,
        version: i16,
    ) -> ListOffsetsResponse {
        let topics = request.topics.iter().enumerate().map(|(nth, topic)| {
            let partitions = topic.partitions.iter().enumerate();
            let partitions = partitions.map(|(number, partition)| {
                let answer = self.0[&(nth, number)];
                of_partition(version, partition.partition_index, answer)
            });
            ListOffsetsTopicResponse::default()
                .with_name(topic.name.clone())
                .with_partitions(partitions.collect())
        });
        ListOffsetsResponse::default().with_topics(topics.collect())
    }
}

fn of_partition(
    version: i16,
    index: i32,
    answer: Result<FoundOffset, ErrorCode>,
) -> ListOffsetsPartitionResponse {
    let response = ListOffsetsPartitionResponse::default().with_partition_index(index);
    match answer {
        Ok(found) => {
            let response = response
                .with_offset(found.offset)
                .with_timestamp(found.timestamp);
            if version < LEADER_EPOCH_FROM {
                return response;
            }
            response.with_leader_epoch(found.leader_epoch)
        }
        Err(error) => response
            .with_error_code(as_told(version, error).code())
            .with_offset(-1)
            .with_timestamp(-1),
    }
}

/// Replaces an error code that older clients do not know: they cannot be told that an offset will
/// be known later (KIP-207).
fn as_told(version: i16, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::OffsetNotAvailable if version < OFFSET_NOT_AVAILABLE_FROM => {
            ErrorCode::LeaderNotAvailable
        }
        error => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_looked_up_until_it_has_an_answer() {
        let partition = |index| ListOffsetsPartition::default().with_partition_index(index);
        let topic = ListOffsetsTopic::default().with_partitions(vec![partition(5), partition(6)]);
        let request = ListOffsetsRequest::default().with_topics(vec![topic.clone(), topic]);
        let mut answers = Answers::default();
        let missing = |answers: &Answers| -> Vec<RequestPosition> {
            answers.missing(&request).map(|(place, ..)| place).collect()
        };
        assert_eq!(missing(&answers), [(0, 0), (0, 1), (1, 0), (1, 1)]);
        answers.add((0, 1), Ok(FoundOffset::NOTHING));
        answers.add((1, 0), Err(ErrorCode::KafkaStorageError));
        assert_eq!(missing(&answers), [(0, 0), (1, 1)]);
        let found = |offset| FoundOffset {
            offset,
            ..FoundOffset::NOTHING
        };
        answers.add((0, 0), Ok(found(7)));
        answers.add((1, 1), Ok(found(8)));
        assert!(missing(&answers).is_empty());
        let response = answers.response(&request, LEADER_EPOCH_FROM);
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let rows = partitions.map(|row| (row.partition_index, row.offset, row.error_code));
        let storage_error = ErrorCode::KafkaStorageError.code();
        let expected = [(5, 7, 0), (6, -1, 0), (5, -1, storage_error), (6, 8, 0)];
        assert_eq!(rows.collect::<Vec<_>>(), expected);
    }
}
