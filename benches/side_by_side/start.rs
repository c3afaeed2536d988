//! Cold start: the time from starting the process with an empty data folder to the first
//! acknowledged record.

use std::time::{Duration, Instant};

use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};

use crate::cluster::Cluster;
use crate::contestant::{Contestant, Setting};
use crate::latency;

/// Time limit for the start.
const LIMIT: Duration = Duration::from_secs(120);
/// The pause between two requests.
const POLL: Duration = Duration::from_millis(1);
/// Time limit for a response.
const PATIENCE: Duration = Duration::from_secs(1);
/// A topic that does not exist yet.
const TOPIC: &str = "first";

/// Starts a broker while a client is already trying to connect, and measures the time until this
/// client's record is acknowledged. The topic is created on first use.
pub(crate) fn to_first_produce(
    contestant: Contestant,
    setting: &Setting,
) -> Result<(Cluster, Duration), String> {
    let mut broker = Cluster::single(contestant, setting)?;
    let took = from_start_to_produce(&mut broker)?;
    Ok((broker, took))
}

/// Starts a broker, and gives it its [first load](latency::warm_up).
pub(crate) fn warm(contestant: Contestant, setting: &Setting) -> Result<Cluster, String> {
    let (broker, _) = to_first_produce(contestant, setting)?;
    latency::warm_up(contestant, &broker, "warm-up")?;
    Ok(broker)
}

/// Like [`to_first_produce`], for a broker that is not running and may already have data.
pub(crate) fn from_start_to_produce(broker: &mut Cluster) -> Result<Duration, String> {
    // The client retries immediately, because otherwise its own delays would be measured.
    let producer: BaseProducer = (broker.security.clone())
        .set("bootstrap.servers", broker.address())
        .set("reconnect.backoff.ms", "1")
        .set("reconnect.backoff.max.ms", "2")
        .set("retry.backoff.ms", "1")
        .set("allow.auto.create.topics", "true")
        .set("linger.ms", "0")
        .set("acks", "all")
        .set("log_level", "0")
        .create()
        .map_err(|error| error.to_string())?;

    let started = Instant::now();
    broker.run(0)?;
    let mut watch = || {
        if started.elapsed() > LIMIT {
            return Err(format!("nothing was acknowledged within {LIMIT:?}"));
        }
        broker.check()
    };
    // Request the metadata repeatedly: librdkafka itself asks only once per second while a topic is
    // being created.
    while !has_leader(&producer, TOPIC) {
        watch()?;
        std::thread::sleep(POLL);
    }
    let record = BaseRecord::<(), str>::to(TOPIC)
        .partition(0)
        .payload("hello");
    producer
        .send(record)
        .map_err(|(error, _)| error.to_string())?;
    while producer.in_flight_count() > 0 {
        watch()?;
        producer.poll(POLL);
    }
    Ok(started.elapsed())
}

/// Whether the broker responds and the first partition of the topic has a leader.
pub(crate) fn has_leader(producer: &BaseProducer, topic: &str) -> bool {
    let metadata = producer.client().fetch_metadata(Some(topic), PATIENCE);
    let Ok(metadata) = metadata else { return false };
    let mut partitions = metadata
        .topics()
        .iter()
        .flat_map(|topic| topic.partitions());
    partitions.any(|partition| partition.id() == 0 && partition.leader() >= 0)
}
