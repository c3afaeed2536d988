//! End-to-end latency at a fixed rate. Messages are due at fixed times, regardless of the broker's
//! speed, and contain the time at which they were due. Their latency is the time from then until
//! the consumer receives them.
//!
//! The producer and the consumer are threads of this process and use the same monotonic clock. Two
//! clients are measured alternately: librdkafka ([`librdkafka`]), which most applications use and
//! which adds the wake-ups of two threads, and plain requests over TCP ([`bare`]), which show only
//! the broker.

mod bare;
mod beside;
mod librdkafka;
mod schedule;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::Brokers;
use crate::machine::{self, InstructionCount, StealWatch};
use crate::statistics::Latencies;
pub(crate) use beside::{Timeline, run_beside};
pub(crate) use schedule::Schedule;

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
}

/// The times that the producer and the consumer recorded for each message; `None` if it was never
/// sent or received.
struct MessageTimes {
    /// The delay between the due time of each message and sending it.
    sent_late: Vec<Option<Duration>>,
    /// The latency of each message since its due time.
    arrived: Vec<Option<Duration>>,
    /// Number of messages that the broker refused.
    refused: u64,
}

/// The results of a measurement.
pub(crate) struct Outcome {
    latencies: Latencies,
    /// Latencies since the actual sending of each message.
    from_sending: Latencies,
    /// The delay with which the load generator sent messages, in seconds without disturbance.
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

    /// The ratio of this measurement's CPU time per message to that of another one.
    pub(crate) fn cpu_multiple_of(&self, other: &Self) -> f64 {
        self.cpu_per_message.div_duration_f64(other.cpu_per_message)
    }

    /// Whether every message arrived.
    pub(crate) fn is_complete(&self) -> bool {
        self.latencies.missing() == 0
    }

    /// Returns the name and value of each result.
    pub(crate) fn figures(&self) -> Vec<(String, f64)> {
        let latencies = &self.latencies;
        let instructions = self
            .instructions_per_message
            .map(|count| ("broker instructions per message".into(), count));
        let figures = vec![
            ("p50, ms".into(), latencies.percentile_ms(50.0)),
            (
                "p50 from sending, ms".into(),
                self.from_sending.percentile_ms(50.0),
            ),
            ("p99, ms".into(), latencies.percentile_ms(99.0)),
            ("p99.9, ms".into(), latencies.percentile_ms(99.9)),
            (
                "share within 1 ms, %".into(),
                latencies.share_within(Duration::from_millis(1)) * 100.0,
            ),
            (
                "broker CPU per message, µs".into(),
                self.cpu_per_message_us(),
            ),
        ];
        figures.into_iter().chain(instructions).collect()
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

/// Sends `load` to the brokers for `duration`. The bare client uses only one broker, which must
/// lead all partitions.
pub(crate) fn run(
    brokers: &dyn Brokers,
    load: &Load,
    duration: Duration,
) -> Result<Outcome, String> {
    let measured = match load.client {
        Client::Librdkafka => measure(
            brokers,
            librdkafka::Clients::new(brokers, load)?,
            load,
            duration,
        )?,
        Client::Bare => measure(brokers, bare::Clients::new(brokers, load)?, load, duration)?,
    };
    let RawMeasurement {
        seen, disturbed, ..
    } = &measured;
    let interval = Duration::from_secs(1) / u32::try_from(load.rate).expect("a lawful rate");
    let is_quiet = |sequence: usize| {
        let due = interval * u32::try_from(sequence).expect("a run of minutes");
        !disturbed.contains(&due.as_secs())
    };
    let quiet = |all: &mut dyn Iterator<Item = Option<Duration>>| {
        Latencies::new(
            all.enumerate()
                .filter(|(i, _)| is_quiet(*i))
                .map(|(_, l)| l),
        )
    };
    let pairs = seen.arrived.iter().zip(&seen.sent_late);
    let mut from_sending =
        pairs.map(|(arrived, late)| Some(arrived.as_ref()?.saturating_sub((*late)?)));
    let seconds = duration.as_secs();
    let messages = (load.rate * seconds) as f64;
    let available = duration * u32::try_from(machine::cores()).expect("a number of cores");
    let used = measured.cpu + measured.clients_cpu;
    Ok(Outcome {
        from_sending: quiet(&mut from_sending),
        latencies: quiet(&mut seen.arrived.iter().copied()),
        lateness: quiet(&mut seen.sent_late.iter().copied()),
        cpu_per_message: measured.cpu.div_f64(messages),
        instructions_per_message: measured.instructions.map(|count| count as f64 / messages),
        idle_share: 1.0 - used.div_duration_f64(available),
        seconds,
        quiet_seconds: (0..seconds)
            .filter(|second| !disturbed.contains(second))
            .count() as u64,
        refused: seen.refused,
    })
}

/// A connected producer and consumer.
trait Clients {
    /// Sends each message when it is due, and receives all of them.
    fn run(self, schedule: Schedule, size_bytes: usize) -> Result<MessageTimes, String>;
}

/// The times from the clients, and the kernel's counters for the same period.
struct RawMeasurement {
    seen: MessageTimes,
    cpu: Duration,
    /// CPU time of this process.
    clients_cpu: Duration,
    instructions: Option<u64>,
    /// Seconds in which other virtual machines took much CPU time.
    disturbed: BTreeSet<u64>,
}

fn measure(
    brokers: &dyn Brokers,
    generator: impl Clients,
    load: &Load,
    duration: Duration,
) -> Result<RawMeasurement, String> {
    let pids = brokers.pids();
    let counting = InstructionCount::start(&pids);
    let schedule = Schedule::of(load.rate, duration);
    let watch = StealWatch::start(schedule.origin);
    let clients = [std::process::id()];
    let before = (
        machine::cpu_time_of(&pids)?,
        machine::cpu_time_of(&clients)?,
    );
    let seen = generator.run(schedule, load.size_bytes)?;
    let cpu = machine::cpu_time_of(&pids)? - before.0;
    let clients_cpu = machine::cpu_time_of(&clients)? - before.1;
    Ok(RawMeasurement {
        seen,
        cpu,
        clients_cpu,
        instructions: counting.stop(),
        disturbed: watch.disturbed_seconds(),
    })
}
