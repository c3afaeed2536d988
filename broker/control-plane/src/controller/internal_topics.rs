//! Internal topics that the broker itself needs: `__consumer_offsets` and `__transaction_state`,
//! created on first use.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use klamm_coordinator::OFFSETS_TOPIC;
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_metadata::NewTopic;
use klamm_model::TopicName;
use klamm_settings::{OffsetsConfig, TransactionsConfig};

use super::Controller;
use super::requests;

/// Creates the topic if it does not exist. Errors are not returned: the topic is then still
/// missing.
pub fn ensure_offsets_topic(controller: &Rc<Controller>) -> LocalBoxFuture<'_, ()> {
    Box::pin(async move {
        ensure(controller, OFFSETS_TOPIC).await;
    })
}

/// Like [`ensure_offsets_topic`], for one of the internal topics.
pub fn ensure<'a>(controller: &'a Rc<Controller>, topic: &'a str) -> LocalBoxFuture<'a, ()> {
    Box::pin(async move {
        let name = TopicName::new(topic).expect("the name is legal");
        requests::auto_create(controller, vec![name]).await;
    })
}

/// The cluster for which a topic is created.
#[derive(Clone, Copy)]
pub struct Extent {
    /// The number of brokers that a new cluster will have soon, so that the topic does not get too
    /// few replicas.
    pub brokers: usize,
    /// The number of partitions for which the broker has enough files. An internal topic is created
    /// even if the limit of partitions is reached, and must not use up all files.
    pub partitions_affordable: usize,
}

/// `__consumer_offsets`, with Kafka's settings for it.
pub fn offsets_topic(config: &OffsetsConfig, extent: Extent) -> NewTopic {
    let settings = [("compression.type", "producer")];
    let size = (
        config.topic_num_partitions,
        config.topic_replication_factor,
        config.topic_segment_bytes,
    );
    internal_topic(OFFSETS_TOPIC, &settings, size, extent)
}

/// `__transaction_state`, with Kafka's settings for it.
pub(crate) fn transactions_topic(config: &TransactionsConfig, extent: Extent) -> NewTopic {
    let settings = [
        ("compression.type", "uncompressed"),
        ("unclean.leader.election.enable", "false"),
        // Coordinators read earlier results from the log, for partitions that have lost a marker.
        ("min.compaction.lag.ms", "600000"),
    ];
    let size = (
        config.topic_num_partitions,
        config.topic_replication_factor,
        config.topic_segment_bytes,
    );
    internal_topic(TRANSACTIONS_TOPIC, &settings, size, extent)
}

fn internal_topic(
    name: &str,
    settings: &[(&str, &str)],
    (partitions, replication_factor, segment_bytes): (i32, i16, u32),
    extent: Extent,
) -> NewTopic {
    let brokers = i16::try_from(extent.brokers).unwrap_or(i16::MAX);
    let partitions_max = i32::try_from(extent.partitions_affordable / 2).unwrap_or(i32::MAX);
    let segment_bytes = segment_bytes.to_string();
    let common = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", segment_bytes.as_str()),
    ];
    let settings = common.iter().chain(settings);
    NewTopic {
        name: name.to_owned(),
        num_partitions: partitions.min(partitions_max.max(1)),
        replication_factor: replication_factor.min(brokers),
        assignments: Vec::new(),
        configs: settings
            .map(|(key, value)| ((*key).to_owned(), Some((*value).to_owned())))
            .collect(),
        is_needed: true,
    }
}
