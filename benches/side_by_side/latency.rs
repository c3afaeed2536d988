//! End-to-end latency at a fixed rate. Messages are due at fixed times, regardless of the broker's
//! speed, and contain the time at which they were due. Their latency is the time from then until
//! the consumer receives them.
//!
//! The producer and the consumer are threads of this process and use the same monotonic clock. Two
//! clients are measured alternately: the load generator of `klamm bench` ([`timeline`]), whose
//! librdkafka most applications use and which adds the wake-ups of its threads, and plain requests
//! over TCP ([`bare`]), which show only the broker.

mod bare;
mod timeline;

use std::time::{Duration, Instant};

use klamm_cli::embedded::{EmbeddedLoad, Schedule};
use rdkafka::producer::BaseProducer;

use self::timeline::Arrival;
pub(crate) use self::timeline::{Timeline, run_beside};
use crate::cluster::Brokers;
use crate::contestant::Contestant;
use crate::machine::{self, InstructionCount, StealWatch};
use crate::start;
use crate::statistics::Latencies;

/// How long to wait for messages after the last one was due. Later messages count as lost.
const STRAGGLERS: Duration = Duration::from_secs(5);
/// With a median above this, messages queue up: the rate is not sustained.
const SUSTAINED_MS: f64 = 20.0;
/// Time limit for creating a topic.
const PREPARATION: Duration = Duration::from_secs(30);

/// The names of figures that the chart and the README show.
pub(crate) const P50: &str = "p50, ms";
pub(crate) const CPU: &str = "broker CPU per message, µs";
pub(crate) const P99: &str = "p99, ms";

/// The client that sends and receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Client {
    Librdkafka,
    Bare,
}

impl Client {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Librdkafka => "librdkafka",
            Self::Bare => "bare client",
        }
    }
}

/// The messages to send.
pub(crate) struct Load {
    pub(crate) client: Client,
    /// Messages per second.
    pub(crate) rate: u64,
    /// How long librdkafka waits for further messages before it sends a batch (`linger.ms`).
    pub(crate) linger_ms: f64,
    /// Size of a message in bytes, at least 16.
    pub(crate) size_bytes: usize,
    pub(crate) topic: String,
}

impl Load {
    /// Messages like telemetry: 200 bytes each, sent without waiting for more.
    pub(crate) fn single(client: Client, rate: u64, topic: impl Into<String>) -> Self {
        Self {
            client,
            rate,
            linger_ms: 0.0,
            size_bytes: 200,
            topic: topic.into(),
        }
    }

    /// The load generator of `klamm bench`, for a topic that exists.
    pub(crate) fn generator(&self, brokers: &dyn Brokers, schedule: Schedule) -> EmbeddedLoad<'_> {
        EmbeddedLoad {
            client: brokers.client(),
            topic: &self.topic,
            schedule,
            size_bytes: self.size_bytes,
            linger: Duration::from_secs_f64(self.linger_ms / 1e3),
            has_consumer: true,
            drain: STRAGGLERS,
        }
    }

    /// The due times for measuring this long. librdkafka opens its connections with the first
    /// messages, so it gets one more second, whose latencies do not count.
    pub(crate) fn schedule(&self, duration: Duration) -> Schedule {
        Schedule {
            rate: self.rate,
            warm_up: (self.client == Client::Librdkafka).into(),
            seconds: duration.as_secs(),
        }
    }

    /// Creates the topic by using it, unless it exists.
    fn create_topic(&self, brokers: &dyn Brokers) -> Result<(), String> {
        let producer = brokers.client().set("log_level", "0").create();
        let producer: BaseProducer = producer.map_err(|error| error.to_string())?;
        let deadline = Instant::now() + PREPARATION;
        while !start::has_leader(&producer, &self.topic) {
            if Instant::now() > deadline {
                return Err(format!("{} has no leader", self.topic));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(())
    }
}

/// The results of a measurement.
pub(crate) struct Outcome {
    latencies: Latencies,
    /// Latencies since the actual sending of each message.
    from_sending: Latencies,
    /// The delay with which the load generator sent the messages that arrived, in quiet seconds.
    lateness: Latencies,
    cpu_per_message: Duration,
    /// Instructions of the broker per message, if the machine can count them.
    instructions_per_message: Option<f64>,
    /// The unused share of all cores.
    idle_share: f64,
    seconds: u64,
    quiet_seconds: u64,
    refused: u64,
}

impl Outcome {
    /// Returns a percentile of the latency in milliseconds; infinite if more messages never
    /// arrived.
    pub(crate) fn percentile_ms(&self, percent: f64) -> f64 {
        self.latencies.percentile_ms(percent)
    }

    /// Returns the name and value of several percentiles; the names begin with `what`.
    pub(crate) fn percentiles(&self, what: &str, percents: &[f64]) -> Vec<(String, f64)> {
        let figure = |percent: &f64| {
            let name = format!("{what}: p{percent}, ms");
            (name, self.percentile_ms(*percent))
        };
        percents.iter().map(figure).collect()
    }

    /// The share, from 0 to 1, of messages that arrived within `limit`.
    pub(crate) fn share_within(&self, limit: Duration) -> f64 {
        self.latencies.share_within(limit)
    }

    /// The share, from 0 to 1, of the machine's CPU time that brokers and clients leave unused. It
    /// is calculated from their CPU time, because the kernel's idle time ignores work that begins
    /// and ends between two ticks, which is most of the work at low rates.
    pub(crate) fn idle_share(&self) -> f64 {
        self.idle_share
    }

    /// CPU time of the brokers per message, in microseconds.
    pub(crate) fn cpu_per_message_us(&self) -> f64 {
        self.cpu_per_message.as_secs_f64() * 1e6
    }

    /// Whether every message arrived.
    pub(crate) fn is_complete(&self) -> bool {
        self.latencies.missing() == 0
    }

    /// Whether the brokers keep up. If not, the latencies only show how long the load has lasted.
    pub(crate) fn is_sustained(&self) -> bool {
        let is_late = self.percentile_ms(50.0) > SUSTAINED_MS;
        self.is_complete() && !is_late
    }

    /// Returns the name and value of each result; infinite if the rate is not sustained.
    pub(crate) fn figures(&self) -> Vec<(String, f64)> {
        let latencies = &self.latencies;
        let instructions = self
            .instructions_per_message
            .map(|count| ("broker instructions per message".into(), count));
        let figures = vec![
            (P50.into(), latencies.percentile_ms(50.0)),
            (
                "p50 from sending, ms".into(),
                self.from_sending.percentile_ms(50.0),
            ),
            (P99.into(), latencies.percentile_ms(99.0)),
            ("p99.9, ms".into(), latencies.percentile_ms(99.9)),
            (
                "share within 1 ms, %".into(),
                latencies.share_within(Duration::from_millis(1)) * 100.0,
            ),
            (CPU.into(), self.cpu_per_message_us()),
        ];
        let figures = figures.into_iter().chain(instructions);
        let kept = |value| {
            if self.is_sustained() {
                value
            } else {
                f64::INFINITY
            }
        };
        figures.map(|(name, value)| (name, kept(value))).collect()
    }

    /// Information that readers need to judge the results.
    pub(crate) fn remarks(&self) -> String {
        format!(
            "{} of {} s were quiet; the generator was late by p50 {:.3} ms, p99 {:.3} ms; {} never arrived, {} refused{}",
            self.quiet_seconds,
            self.seconds,
            self.lateness.percentile_ms(50.0),
            self.lateness.percentile_ms(99.0),
            self.latencies.missing(),
            self.refused,
            match self.instructions_per_message {
                Some(_) => "",
                None => "; this machine does not count instructions",
            },
        )
    }
}

/// Gives new brokers their [first load](Contestant::warm_up): single messages, at a rate that all sustain.
pub(crate) fn warm_up(
    contestant: Contestant,
    brokers: &dyn Brokers,
    topic: &str,
) -> Result<(), String> {
    let rate = 2_000 / brokers.pids().len() as u64;
    let load = Load::single(Client::Librdkafka, rate, topic);
    run(brokers, &load, contestant.warm_up()).map(drop)
}

/// Sends `load` to the brokers for `duration`. The bare client uses only one broker, which must
/// lead all partitions.
pub(crate) fn run(
    brokers: &dyn Brokers,
    load: &Load,
    duration: Duration,
) -> Result<Outcome, String> {
    load.create_topic(brokers)?;
    let schedule = load.schedule(duration);
    let pids = brokers.pids();
    let clients = [std::process::id()];
    let cpu_times = || {
        Ok::<_, String>([
            machine::cpu_time_of(&pids)?,
            machine::cpu_time_of(&clients)?,
        ])
    };
    let begin = |origin| {
        (
            InstructionCount::start(&pids),
            StealWatch::start(origin),
            cpu_times(),
        )
    };
    let ((counting, watch, before), timeline) = match load.client {
        Client::Librdkafka => timeline::record(brokers, load, schedule, |origin, _| begin(origin))?,
        Client::Bare => bare::run(&brokers.addresses(), load, schedule, begin)
            .map_err(|error| format!("{}: {error}", load.topic))?,
    };
    let before = before?;
    let after = cpu_times()?;
    let [cpu, clients_cpu] = [0, 1].map(|index| after[index] - before[index]);
    let instructions = counting.stop();
    let disturbed = watch.disturbed_seconds();
    let counts = |second: &u64| *second >= schedule.warm_up && !disturbed.contains(second);
    let all = timeline.arrivals.iter().zip(0_u64..);
    let counted = all.filter_map(|(arrival, nth)| counts(&(nth / load.rate)).then_some(*arrival));
    let quiet =
        |time: fn(Arrival) -> Duration| counted.clone().map(move |arrival| arrival.map(time));
    let messages = schedule.total() as f64;
    let seconds = schedule.warm_up + schedule.seconds;
    let available = Duration::from_secs(seconds * machine::cores() as u64);
    Ok(Outcome {
        latencies: Latencies::new(quiet(|arrival| arrival.took)),
        from_sending: Latencies::new(quiet(|arrival| arrival.took.saturating_sub(arrival.late))),
        lateness: Latencies::new(quiet(|arrival| arrival.late).filter(Option::is_some)),
        cpu_per_message: cpu.div_f64(messages),
        instructions_per_message: instructions.map(|count| count as f64 / messages),
        idle_share: 1.0 - (cpu + clients_cpu).div_duration_f64(available),
        seconds: schedule.seconds,
        quiet_seconds: (0..seconds).filter(counts).count() as u64,
        refused: timeline.refused,
    })
}
