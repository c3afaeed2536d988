//! A cluster in the test's own process: one of librdkafka's mock brokers, which fails on request.

use std::time::Duration;

use clap::{Args, Command};
use rdkafka::ClientConfig;
use rdkafka::bindings::rd_kafka_resp_err_t as Answer;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{BaseProducer, BaseRecord, DefaultProducerContext, Producer as _};

use crate::cluster::Cluster;
use crate::connection::Connection;

/// The only topic. It has two partitions.
pub(crate) const TOPIC: &str = "orders";

/// See the [module](self).
pub(crate) struct Mock(pub(crate) MockCluster<'static, DefaultProducerContext>);

impl Mock {
    pub(crate) fn start() -> Self {
        let brokers = MockCluster::new(1).expect("it starts");
        brokers.create_topic(TOPIC, 2, 1).expect("it is new");
        Self(brokers)
    }

    /// Parses the arguments of a command that connects to this cluster.
    pub(crate) fn arguments<T: Args>(&self, words: &[&str]) -> T {
        let command = T::augment_args(Command::new("klamm").no_binary_name(true));
        let bootstrap = format!("--bootstrap={}", self.0.bootstrap_servers());
        let words = words.iter().copied().chain([bootstrap.as_str()]);
        let matches = command.try_get_matches_from(words);
        T::from_arg_matches(&matches.expect("valid")).expect("valid")
    }

    pub(crate) fn connect(&self) -> Cluster {
        let connection: Connection = self.arguments(&[]);
        Cluster::connect(&connection).expect("it answers")
    }

    /// Writes this many batches of two records to partition 0.
    pub(crate) fn fill(&self, batches: usize) {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", self.0.bootstrap_servers());
        let producer: BaseProducer = config.create().expect("valid");
        for _ in 0..batches {
            for value in ["a", "b"] {
                let record = BaseRecord::<(), str>::to(TOPIC).partition(0).payload(value);
                producer
                    .send(record)
                    .map_err(|(error, _)| error)
                    .expect("there is room");
            }
            producer.flush(Duration::from_secs(60)).expect("it answers");
        }
    }
}

/// The leader of the partition has changed.
pub(crate) const NOT_LEADER: Answer = Answer::RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION;
/// Retention has deleted the requested record.
pub(crate) const OUT_OF_RANGE: Answer = Answer::RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE;
pub(crate) const NO_ERROR: Answer = Answer::RD_KAFKA_RESP_ERR_NO_ERROR;
/// The broker closes the connection instead of answering.
pub(crate) const DISCONNECTION: Answer = Answer::RD_KAFKA_RESP_ERR__TRANSPORT;
/// The client may not do this.
pub(crate) const NOT_ALLOWED: Answer = Answer::RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED;
