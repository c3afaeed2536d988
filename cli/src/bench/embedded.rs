//! The load generator as a library, for the comparison with Apache Kafka in `benches/`.
//!
//! An embedded load differs from that of `klamm bench` in three ways: its linger time can be a
//! fraction of a millisecond, its messages have no keys and go to the partitions in turn, and it may
//! have no consumer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::message::BorrowedMessage;

use super::load::{Load, Run, START};
pub use super::observer::{AcknowledgedMessage, Observer};
use super::plan::Plan;
pub use super::schedule::Schedule;
use super::share::Share;
use super::stamp::{self, Stamp};
use super::topic::{self, Topic};
pub use super::totals::Totals;
use crate::clock;
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::CliError;
use crate::interrupt::Interrupt;

/// Longest wait for one answer while the clients connect.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval for checking whether the last message has arrived.
const POLL: Duration = Duration::from_millis(10);

/// A load with one producer and `acks=all`, on a topic that exists.
#[derive(Debug)]
pub struct EmbeddedLoad<'a> {
    /// The properties of the clients, including the addresses of the brokers.
    pub client: ClientConfig,
    /// The topic's name.
    pub topic: &'a str,
    /// When messages are due.
    pub schedule: Schedule,
    /// Size of each message's value in bytes.
    pub size_bytes: usize,
    /// How long the producer waits to fill a batch.
    pub linger: Duration,
    /// Whether a consumer receives the messages.
    pub has_consumer: bool,
    /// How long after the last message was due missing messages are given up.
    pub drain: Duration,
}

impl EmbeddedLoad<'_> {
    /// Runs the load to its end, and `meanwhile` on this thread. Its arguments are the time at which
    /// the first message is due, and a function that ends the load early.
    ///
    /// # Errors
    /// The clients cannot connect, or the topic has no leaders.
    pub fn run<T>(
        &self,
        observer: Option<Arc<dyn Observer>>,
        meanwhile: impl FnOnce(Instant, &dyn Fn()) -> T,
    ) -> Result<(T, Totals), String> {
        let failed = |error: CliError| format!("load on {}: {error}", self.topic);
        let plan = self.plan().map_err(failed)?;
        let payload = plan.messages(None).map_err(failed)?;
        let cluster = Cluster::connect(&self.connection()).map_err(failed)?;
        let ends = topic::await_leaders(&cluster, self.topic).map_err(failed)?;
        let topic = Topic::known(self.topic.to_owned(), ends);
        let share = Share::new(0, 1, 1, self.has_consumer.into());
        let load = Load::prepare(&plan, &cluster, &topic, share, stamp::new_run(), observer);
        let load = load.map_err(failed)?;
        let origin = clock::now() + START;
        let interrupt = Interrupt::default();
        let follow = |run: &Run| {
            let result = meanwhile(origin, &|| interrupt.request());
            let planned = self.schedule.due(self.schedule.total());
            let end = if interrupt.is_requested() {
                run.elapsed()
            } else {
                planned
            };
            clock::sleep(end.saturating_sub(run.elapsed()));
            loop {
                let totals = run.totals();
                let is_read = !self.has_consumer || totals.consumed >= totals.acknowledged;
                if totals.sending == 0 && is_read || totals.at > end + self.drain {
                    return (result, totals);
                }
                clock::sleep(POLL);
            }
        };
        Ok(load.run(&payload, origin, &interrupt, follow).1)
    }

    fn plan(&self) -> Result<Plan, CliError> {
        let mut plan = Plan::from_arguments(&[
            format!("--rate={}", self.schedule.rate),
            format!("--warm-up={}", self.schedule.warm_up),
            format!("--seconds={}", self.schedule.seconds),
            format!("--size={}", self.size_bytes),
        ])?;
        plan.drain = self.drain;
        plan.embedded_linger = Some(self.linger);
        Ok(plan)
    }

    fn connection(&self) -> Connection {
        // The map itself has placeholders instead of passwords.
        let names = self.client.config_map().into_keys();
        let pair = |name: &str| Some((name.to_owned(), self.client.get(name)?.to_owned()));
        Connection::from_properties(names.filter_map(pair).collect(), REQUEST_TIMEOUT)
    }
}

/// The sequence number of a message that a load has sent.
pub fn sequence_of(message: &BorrowedMessage<'_>) -> Option<u64> {
    Stamp::of(message).map(|stamp| stamp.sequence)
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;
    use crate::mock::{Mock, TOPIC};

    /// The partition of each acknowledged message, and the messages that were received.
    #[derive(Default)]
    struct Notes(Mutex<Vec<(u64, i32)>>, Mutex<Vec<u64>>);

    impl Observer for Notes {
        fn acknowledged(&self, message: AcknowledgedMessage) {
            self.0.lock().push((message.sequence, message.partition));
        }

        fn measured(&self, sequence: u64, _: Duration, _: Duration) {
            self.1.lock().push(sequence);
        }
    }

    fn load(mock: &Mock, seconds: u64) -> EmbeddedLoad<'static> {
        let mut client = ClientConfig::new();
        client.set("bootstrap.servers", mock.0.bootstrap_servers());
        EmbeddedLoad {
            client,
            topic: TOPIC,
            schedule: Schedule {
                rate: 4,
                warm_up: 0,
                seconds,
            },
            size_bytes: 200,
            linger: Duration::from_micros(500),
            has_consumer: true,
            drain: Duration::from_secs(60),
        }
    }

    #[test]
    fn messages_go_to_the_partitions_in_turn_and_each_is_measured() {
        let mock = Mock::start();
        let notes = Arc::new(Notes::default());
        let load = load(&mock, 1);
        assert_eq!(load.plan().expect("valid").linger_ms().to_string(), "0.5");
        load.run(Some(notes.clone()), |_, _| ()).expect("it runs");
        notes.0.lock().sort_unstable();
        notes.1.lock().sort_unstable();
        assert_eq!(*notes.0.lock(), [(0, 0), (1, 1), (2, 0), (3, 1)]);
        assert_eq!(*notes.1.lock(), [0, 1, 2, 3]);
    }

    #[test]
    fn a_load_can_be_ended_early() {
        let ended = load(&Mock::start(), 86_400).run(None, |_, stop| stop());
        let ((), totals) = ended.expect("it runs");
        assert_eq!((totals.sending, totals.consumed), (0, totals.sent));
    }
}
