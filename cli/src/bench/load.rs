//! The load itself: threads that send messages when they are due, clients that handle
//! acknowledgements, and threads that receive.

mod receiver;
mod run;
mod sender;

use std::sync::Arc;
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::producer::{Producer as _, ThreadedProducer};

use self::receiver::ConsumerResults;
pub(super) use self::run::Run;
use self::sender::{Acknowledgements, ProducerResults};
use super::latencies::Leg;
use super::observer::Observer;
use super::outcome::{Outcome, Parameters};
use super::payload::Payload;
use super::plan::Plan;
use super::progress::{POLL_INTERVAL, Progress};
use super::share::Share;
use super::topic::Topic;
use super::totals::EndDetector;
use crate::clock;
use crate::cluster::{self, Cluster, ErrorRecorder};
use crate::error::CliError;
use crate::interrupt::Interrupt;

type Producer = ThreadedProducer<Acknowledgements>;
type Consumer = BaseConsumer<ErrorRecorder>;

/// Limit for messages that wait in a producer while the cluster is slow. They remain due.
const QUEUED_MAX: &str = "1000000";
/// Time until the first message, so that all threads are ready by then.
pub(super) const START: Duration = Duration::from_millis(500);

/// The data for a load, and this process's clients, which are connected and waiting.
pub(super) struct Load<'a> {
    plan: &'a Plan,
    cluster: &'a Cluster,
    topic: &'a Topic,
    share: Share,
    run: Arc<Run>,
    consumers: Vec<Consumer>,
    producers: Vec<Producer>,
}

impl<'a> Load<'a> {
    /// Creates the clients of one share. `id` distinguishes the messages of this run from others.
    /// The observer receives the outcome of each message.
    ///
    /// # Errors
    /// A client cannot be created.
    pub(super) fn prepare(
        plan: &'a Plan,
        cluster: &'a Cluster,
        topic: &'a Topic,
        share: Share,
        id: u64,
        observer: Option<Arc<dyn Observer>>,
    ) -> Result<Self, CliError> {
        let count = share.producers.count();
        let run = Run::new(id, plan.schedule(), plan.drain, count, observer);
        Ok(Self {
            consumers: consumers(cluster, topic, &share)?,
            producers: producers(plan, cluster, topic, &share, &run)?,
            plan,
            cluster,
            topic,
            share,
            run,
        })
    }

    /// Sends and receives messages from `origin` on, while `follow` runs on this thread. The run
    /// ends when `follow` returns. Ctrl-C ends it early, with the result up to then.
    pub(super) fn run<T>(
        &self,
        payload: &Payload,
        origin: Instant,
        interrupt: &Interrupt,
        follow: impl FnOnce(&Run) -> T,
    ) -> (Outcome, T) {
        let run = &*self.run;
        run.begin(origin);
        let (sent, received, followed) = std::thread::scope(|scope| {
            let receiving: Vec<_> = (self.consumers.iter())
                .map(|consumer| scope.spawn(|| receiver::receive(run, consumer)))
                .collect();
            let numbers = self.share.producers;
            let sending: Vec<_> = (self.producers.iter().zip(numbers.iter()))
                .map(|(producer, first)| {
                    let every = numbers.of;
                    let wake_delay = self.plan.wake_delay();
                    let partitions = self
                        .plan
                        .embedded_linger
                        .map(|_| self.topic.ends.len() as u64);
                    let stride = sender::MessageStride {
                        first,
                        every,
                        wake_delay,
                        partitions,
                    };
                    let topic = self.topic.name.as_str();
                    scope.spawn(move || {
                        sender::send(run, producer, topic, payload, stride, interrupt)
                    })
                })
                .collect();
            let followed = follow(run);
            run.end();
            (join_all(sending), join_all(receiving), followed)
        });
        (self.outcome(payload, &sent, &received), followed)
    }

    /// Runs the load if this is the only process: shows progress, and decides when the load is
    /// over.
    pub(super) fn run_alone(&self, payload: &Payload, interrupt: &Interrupt) -> Outcome {
        let follow = |run: &Run| {
            let mut progress = Progress::new(run.schedule);
            let mut ending = EndDetector::new(self.plan.drain);
            loop {
                clock::sleep(POLL_INTERVAL);
                let totals = run.totals();
                progress.show(&totals);
                if ending.is_over(&totals) {
                    return;
                }
            }
        };
        self.run(payload, clock::now() + START, interrupt, follow).0
    }
}

fn join_all<T>(threads: Vec<std::thread::ScopedJoinHandle<'_, T>>) -> Vec<T> {
    let ended = threads.into_iter().map(|thread| thread.join());
    ended
        .map(|ended| ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        .collect()
}

fn producers(
    plan: &Plan,
    cluster: &Cluster,
    topic: &Topic,
    share: &Share,
    run: &Arc<Run>,
) -> Result<Vec<Producer>, CliError> {
    let mut config = cluster.config();
    set_default(&mut config, "queue.buffering.max.messages", QUEUED_MAX);
    config.set("linger.ms", plan.linger_ms().to_string());
    config.set("acks", plan.acks.name());
    config.set("compression.type", plan.compression.name());
    let made = share.producers.iter().map(|_| {
        let context = Acknowledgements::new(Arc::clone(run));
        let producer: Producer = cluster::client_with(&config, context)?;
        // Connect and find the leaders before the first message is due.
        producer
            .client()
            .fetch_metadata(Some(&topic.name), cluster.timeout())
            .map_err(|error| cluster.failed(format!("topic {}", topic.name), &error))?;
        Ok(producer)
    });
    made.collect()
}

fn consumers(cluster: &Cluster, topic: &Topic, share: &Share) -> Result<Vec<Consumer>, CliError> {
    let mut config = cluster.config();
    config.set("enable.auto.commit", "false");
    config.set("allow.auto.create.topics", "false");
    // librdkafka requires a group id, but the consumers are assigned partitions without a group.
    set_default(&mut config, "group.id", "klamm-bench");
    let numbers = share.consumers;
    let made = numbers.iter().map(|number| {
        let consumer: Consumer = cluster::client(&config)?;
        consumer
            .assign(&topic.share(number, numbers.of)?)
            .map_err(|error| cluster.failed(format!("topic {}", topic.name), &error))?;
        Ok(consumer)
    });
    made.collect()
}

/// Sets a property, unless the user has set it with `-X`.
fn set_default(config: &mut ClientConfig, key: &str, value: &str) {
    if config.get(key).is_none() {
        config.set(key, value);
    }
}

impl Load<'_> {
    /// The result of this process. The parameters are those of the whole load, not only of this
    /// process's share.
    fn outcome(
        &self,
        payload: &Payload,
        sent: &[ProducerResults],
        received: &[ConsumerResults],
    ) -> Outcome {
        let plan = self.plan;
        let run = &*self.run;
        let config = self.cluster.config();
        let mut outcome = Outcome::new(Parameters {
            rate: plan.rate,
            size: payload.mean_bytes(),
            seconds: plan.seconds.into(),
            warm_up: plan.warm_up.into(),
            partitions: self.topic.ends.len() as u64,
            producers: self.share.producers.of,
            consumers: self.share.consumers.of,
            linger_ms: plan.linger.into(),
            acks: plan.acks.name().to_owned(),
            compression: plan.compression.name().to_owned(),
            bootstrap: config
                .get("bootstrap.servers")
                .unwrap_or_default()
                .to_owned(),
        });
        outcome.errors = run.errors();
        let acknowledged = run.acknowledged();
        for sent in sent {
            outcome.counts.due += sent.due;
            outcome.counts.sent += sent.latencies.count();
            outcome.of_mut(Leg::DueToSent).add(&sent.latencies);
        }
        let counts = &mut outcome.counts;
        counts.acknowledged = acknowledged.from_due.count();
        counts.failed = counts.due.saturating_sub(counts.acknowledged);
        outcome
            .of_mut(Leg::DueToAcknowledged)
            .add(&acknowledged.from_due);
        outcome
            .of_mut(Leg::SentToAcknowledged)
            .add(&acknowledged.from_sent);
        let mut last = Duration::ZERO;
        for received in received {
            outcome.counts.consumed += received.measured.from_due.count();
            outcome.counts.duplicates += received.duplicates;
            outcome
                .of_mut(Leg::DueToConsumed)
                .add(&received.measured.from_due);
            outcome
                .of_mut(Leg::SentToConsumed)
                .add(&received.measured.from_sent);
            last = last.max(received.measured.last);
        }
        let rate = |count: u64, last| count as f64 / run.measured_until(last).as_secs_f64();
        outcome.rate.acknowledged = rate(outcome.counts.acknowledged, acknowledged.last);
        outcome.rate.consumed = rate(outcome.counts.consumed, last);
        outcome
    }
}
