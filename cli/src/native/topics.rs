//! Creates topics and adds partitions, and passes on the broker's reason for a refusal. Also looks up a topic's id.
#![expect(unsafe_code, reason = "see the parent module")]

use rdkafka::bindings as native;
use rdkafka::bindings::rd_kafka_admin_op_t as Operation;
use rdkafka::types::RDKafkaErrorCode;

use super::{broker_explanation, call, construct, copy_c_string, failure, refused, to_c_string};
use crate::cluster::Cluster;
use crate::error::CliError;

/// Lets the cluster choose the number of partitions or replicas.
const UNKNOWN: i32 = -1;

/// A topic to create.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewTopic<'a> {
    pub(crate) name: &'a str,
    /// `None` lets the cluster choose.
    pub(crate) partitions: Option<i32>,
    /// Replicas of each partition; `None` lets the cluster choose.
    pub(crate) replicas: Option<i32>,
    pub(crate) settings: &'a [(String, String)],
}

/// The name of the changed resource, or the reason for the refusal.
pub(crate) type Answer = Result<String, Refusal>;

/// A refused change of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) name: String,
    pub(crate) code: RDKafkaErrorCode,
    /// The broker's explanation; empty if it gave none.
    pub(crate) why: String,
}

impl Refusal {
    /// A refusal for which only the error code is known.
    pub(crate) fn of_code((name, code): (String, RDKafkaErrorCode)) -> Self {
        let why = String::new();
        Self { name, code, why }
    }

    /// The error for a resource of this kind: a topic or a group.
    pub(crate) fn of(self, noun: &str) -> CliError {
        CliError::Refused {
            what: format!("{noun} {}", self.name),
            why: self.explanation(),
        }
    }

    /// The meaning of the error code, followed by the broker's explanation if it adds anything.
    pub(crate) fn explanation(&self) -> String {
        super::explanation(self.code, &self.why)
    }
}

/// Creates topics, and returns an answer for each.
///
/// # Errors
/// The whole request was refused, or not answered in time.
pub(crate) fn create(cluster: &Cluster, topics: &[NewTopic<'_>]) -> Result<Vec<Answer>, CliError> {
    const WHAT: &str = "creating topics";
    let topics = topics.iter().map(NativeNewTopic::new);
    let topics: Vec<_> = topics.collect::<Result<_, _>>()?;
    let mut wanted: Vec<_> = topics.iter().map(|topic| topic.0).collect();
    let api = Operation::RD_KAFKA_ADMIN_OP_CREATETOPICS;
    let event = call(cluster, WHAT, api, None, |client, options, queue| {
        // SAFETY: all pointers are valid, and librdkafka copies the topics before it returns.
        unsafe {
            native::rd_kafka_CreateTopics(
                client,
                wanted.as_mut_ptr(),
                wanted.len(),
                options,
                queue,
            );
        }
    })?;
    let result = event.result(WHAT, native::rd_kafka_event_CreateTopics_result)?;
    // SAFETY: the result is valid, and its array has `count` results, which live as long.
    unsafe {
        let mut count = 0;
        let results = native::rd_kafka_CreateTopics_result_topics(result, &mut count);
        Ok(answers(results, count))
    }
}

/// Adds partitions to a topic, so that it has `total` partitions.
///
/// # Errors
/// As for [`create`].
pub(crate) fn grow(cluster: &Cluster, topic: &str, total: usize) -> Result<Vec<Answer>, CliError> {
    let what = format!("topic {topic}");
    let partitions = NativeNewPartitions::new(topic, total)?;
    let mut wanted = [partitions.0];
    let api = Operation::RD_KAFKA_ADMIN_OP_CREATEPARTITIONS;
    let event = call(cluster, &what, api, None, |client, options, queue| {
        // SAFETY: all pointers are valid, and librdkafka copies the request before it returns.
        unsafe {
            native::rd_kafka_CreatePartitions(
                client,
                wanted.as_mut_ptr(),
                wanted.len(),
                options,
                queue,
            );
        }
    })?;
    let result = event.result(&what, native::rd_kafka_event_CreatePartitions_result)?;
    // SAFETY: the result is valid, and its array has `count` results, which live as long.
    unsafe {
        let mut count = 0;
        let results = native::rd_kafka_CreatePartitions_result_topics(result, &mut count);
        Ok(answers(results, count))
    }
}

/// The id of a topic, in Base64; `None` if the cluster is too old to have ids.
///
/// # Errors
/// The request was refused, or not answered in time.
pub(crate) fn id(cluster: &Cluster, topic: &str) -> Result<Option<String>, CliError> {
    const NO_ID: &str = "AAAAAAAAAAAAAAAAAAAAAA";
    let what = format!("topic {topic}");
    let name = to_c_string(topic)?;
    let api = Operation::RD_KAFKA_ADMIN_OP_DESCRIBETOPICS;
    let event = call(cluster, &what, api, None, |client, options, queue| {
        let mut names = [name.as_ptr()];
        // SAFETY: all pointers are valid. librdkafka copies the name, and then the collection, which is ours to destroy.
        unsafe {
            let topics = native::rd_kafka_TopicCollection_of_topic_names(names.as_mut_ptr(), 1);
            native::rd_kafka_DescribeTopics(client, topics, options, queue);
            native::rd_kafka_TopicCollection_destroy(topics);
        }
    })?;
    let result = event.result(&what, native::rd_kafka_event_DescribeTopics_result)?;
    // SAFETY: the result is valid, and its array has `count` descriptions, which live as long. Texts are copied.
    unsafe {
        let mut count = 0;
        let descriptions = native::rd_kafka_DescribeTopics_result_topics(result, &mut count);
        if count == 0 {
            return Err(refused(&what, "the answer does not describe it"));
        }
        let error = native::rd_kafka_TopicDescription_error(*descriptions);
        if let Some(refusal) = failure(topic.to_owned(), error) {
            return Err(refusal.of("topic"));
        }
        let id = native::rd_kafka_TopicDescription_topic_id(*descriptions);
        let id = copy_c_string(native::rd_kafka_Uuid_base64str(id));
        Ok(Some(id).filter(|id| id != NO_ID))
    }
}

/// # Safety
/// `results` must point to `count` valid results.
unsafe fn answers(
    results: *mut *const native::rd_kafka_topic_result_t,
    count: usize,
) -> Vec<Answer> {
    // SAFETY: the caller guarantees it.
    let answer = |index| unsafe { answer(*results.add(index)) };
    (0..count).map(answer).collect()
}

/// # Safety
/// The result must be valid.
unsafe fn answer(result: *const native::rd_kafka_topic_result_t) -> Answer {
    // SAFETY: the caller guarantees that the result is valid, and the texts are copied.
    let (name, code, why) = unsafe {
        (
            copy_c_string(native::rd_kafka_topic_result_name(result)),
            native::rd_kafka_topic_result_error(result),
            copy_c_string(native::rd_kafka_topic_result_error_string(result)),
        )
    };
    match RDKafkaErrorCode::from(code) {
        RDKafkaErrorCode::NoError => Ok(name),
        code => {
            let why = broker_explanation(code, &why).to_owned();
            Err(Refusal { name, code, why })
        }
    }
}

struct NativeNewTopic(*mut native::rd_kafka_NewTopic_t);

impl NativeNewTopic {
    fn new(topic: &NewTopic<'_>) -> Result<Self, CliError> {
        let name = to_c_string(topic.name)?;
        let partitions = topic.partitions.unwrap_or(UNKNOWN);
        let replicas = topic.replicas.unwrap_or(UNKNOWN);
        let object = construct(&format!("topic {}", topic.name), |why, length| {
            // SAFETY: the name is a valid text, which librdkafka copies, and the buffer has the
            // given length.
            unsafe {
                native::rd_kafka_NewTopic_new(name.as_ptr(), partitions, replicas, why, length)
            }
        });
        let created = Self(object?);
        for (key, value) in topic.settings {
            let key_text = to_c_string(key)?;
            let value = to_c_string(value)?;
            // SAFETY: the topic is ours, and librdkafka copies the texts.
            let code = unsafe {
                native::rd_kafka_NewTopic_set_config(created.0, key_text.as_ptr(), value.as_ptr())
            };
            super::check_code(&format!("setting {key}"), code)?;
        }
        Ok(created)
    }
}

impl Drop for NativeNewTopic {
    fn drop(&mut self) {
        // SAFETY: created by us, and destroyed only here.
        unsafe { native::rd_kafka_NewTopic_destroy(self.0) }
    }
}

struct NativeNewPartitions(*mut native::rd_kafka_NewPartitions_t);

impl NativeNewPartitions {
    fn new(topic: &str, total: usize) -> Result<Self, CliError> {
        let name = to_c_string(topic)?;
        let object = construct(&format!("topic {topic}"), |why, length| {
            // SAFETY: the name is a valid text, which librdkafka copies, and the buffer has the
            // given length.
            unsafe { native::rd_kafka_NewPartitions_new(name.as_ptr(), total, why, length) }
        });
        object.map(Self)
    }
}

impl Drop for NativeNewPartitions {
    fn drop(&mut self) {
        // SAFETY: created by us, and destroyed only here.
        unsafe { native::rd_kafka_NewPartitions_destroy(self.0) }
    }
}
