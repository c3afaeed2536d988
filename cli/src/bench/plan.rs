//! Options that describe the load.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser};

use super::payload::{Payload, Source};
use super::schedule::Schedule;
use crate::connection::duration;
use crate::error::CliError;
use crate::produce::{Acks, Compression};

/// A description of the load.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
#[command(next_help_heading = "The load")]
pub(super) struct Plan {
    /// Messages per second
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub(super) rate: u64,
    /// Size of each message's value in bytes
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    pub(super) size: u32,
    /// Number of partitions, if the topic is created
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(i32).range(1..=10_000))]
    pub(super) partitions: i32,
    /// Replicas of each partition; by default the cluster's default.replication.factor
    #[arg(long, value_parser = clap::value_parser!(i32).range(1..=100))]
    pub(super) replication: Option<i32>,
    /// Number of clients that send, in all processes together; by default one per process
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(super) producers: Option<u32>,
    /// Number of clients that receive, each a share of the partitions; by default one per process
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(super) consumers: Option<u32>,
    /// Duration of the measurement in seconds
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=86_400))]
    pub(super) seconds: u32,
    /// Seconds of load before the measurement starts
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(0..=86_400))]
    pub(super) warm_up: u32,
    /// Milliseconds that a producer waits to fill a batch
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=900_000))]
    pub(super) linger: u32,
    /// Replicas that must have a message before it counts as acknowledged: all in-sync replicas
    /// (all), the leader (1), or none (0)
    #[arg(long, value_enum, default_value = "all")]
    pub(super) acks: Acks,
    /// Compression of record batches
    #[arg(short = 'z', long, value_enum, default_value = "none")]
    pub(super) compression: Compression,
    /// Seed for generated messages; the same seed yields the same messages
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Send the messages of this file in turn, instead of generated ones: JSON lines, or rows of a
    /// .csv file
    #[arg(long, value_name = "FILE", conflicts_with = "size")]
    pub(super) payload: Option<PathBuf>,
    /// JSON field or column of the file that contains the key
    #[arg(long, value_name = "NAME", requires = "payload")]
    pub(super) payload_key: Option<String>,
    /// Use this topic and keep it; it is created if it does not exist. By default, a temporary
    /// topic is created and deleted at the end
    #[arg(long)]
    pub(super) topic: Option<String>,
    /// How long to wait for missing messages at the end
    #[arg(long, default_value = "15s", value_name = "TIME", value_parser = duration)]
    pub(super) drain: Duration,
    /// Set for an [embedded](super::embedded) load, where it replaces `linger`.
    #[arg(skip)]
    pub(super) embedded_linger: Option<Duration>,
}

/// A parser for a plan alone, as written by [`Plan::words`].
#[derive(Debug, Parser)]
#[command(no_binary_name = true)]
struct PlanParser {
    #[command(flatten)]
    plan: Plan,
}

impl Plan {
    pub(super) fn schedule(&self) -> Schedule {
        Schedule {
            rate: self.rate,
            warm_up: self.warm_up.into(),
            seconds: self.seconds.into(),
        }
    }

    /// How late a message may be sent in order to send several at once: a twentieth of the linger
    /// time, which it waits for its batch anyway. The delay is included in the latencies, since
    /// they are counted from when the message was due.
    ///
    /// An embedded load shares its cores with the brokers, and wakes at most every 100 µs.
    pub(super) fn wake_delay(&self) -> Duration {
        match self.embedded_linger {
            Some(_) => Duration::from_micros(100).saturating_sub(self.schedule().due(1)),
            None => Duration::from_millis(self.linger.into()) / 20,
        }
    }

    /// The value of the producers' `linger.ms`.
    pub(super) fn linger_ms(&self) -> f64 {
        let exact = |linger: Duration| linger.as_micros() as f64 / 1e3;
        self.embedded_linger.map_or(self.linger.into(), exact)
    }

    /// The file of messages, if there is one.
    ///
    /// # Errors
    /// The file cannot be read.
    pub(super) fn source(&self) -> Result<Option<Source>, CliError> {
        self.payload.as_deref().map(Source::read).transpose()
    }

    /// The contents of the messages: those of `source`, or generated ones.
    ///
    /// # Errors
    /// The file contains no messages, or a message has no key.
    pub(super) fn messages(&self, source: Option<&Source>) -> Result<Payload, CliError> {
        match source {
            Some(source) => Payload::of_file(source, self.payload_key.as_deref()),
            None => Ok(Payload::generated(self.seed, self.size as usize)),
        }
    }

    /// The plan as command line arguments for another process, which checks them like those of a
    /// user.
    pub(super) fn words(&self) -> Vec<String> {
        fn number(value: impl ToString) -> Option<String> {
            Some(value.to_string())
        }
        let given = [
            ("rate", number(self.rate)),
            // `--size` cannot be combined with a file of messages.
            ("size", number(self.size).filter(|_| self.payload.is_none())),
            ("partitions", number(self.partitions)),
            ("replication", self.replication.and_then(number)),
            ("producers", self.producers.and_then(number)),
            ("consumers", self.consumers.and_then(number)),
            ("seconds", number(self.seconds)),
            ("warm-up", number(self.warm_up)),
            ("linger", number(self.linger)),
            ("acks", number(self.acks.name())),
            ("compression", number(self.compression.name())),
            ("seed", number(self.seed)),
            (
                "payload",
                self.payload.as_ref().map(|path| path.display().to_string()),
            ),
            ("payload-key", self.payload_key.clone()),
            ("topic", self.topic.clone()),
            ("drain", number(humantime::format_duration(self.drain))),
        ];
        let given = given.into_iter();
        given
            .filter_map(|(name, value)| Some(format!("--{name}={}", value?)))
            .collect()
    }

    /// Parses the output of [`Self::words`].
    ///
    /// # Errors
    /// The arguments are invalid.
    pub(super) fn from_arguments(words: &[String]) -> Result<Self, CliError> {
        let alone = PlanParser::try_parse_from(words);
        alone
            .map(|alone| alone.plan)
            .map_err(|error| CliError::Usage(error.to_string()))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::bench) fn plan(words: &[&str]) -> Plan {
        let words: Vec<_> = words.iter().map(|word| (*word).to_owned()).collect();
        Plan::from_arguments(&words).expect("valid")
    }

    #[test]
    fn plans_are_read_back_as_written() {
        let check = |words: &[&str]| {
            let plan = plan(words);
            assert_eq!(Plan::from_arguments(&plan.words()).expect("valid"), plan);
        };
        check(&[]);
        check(&["--size=7", "--acks=0", "-z", "zstd", "--replication=3"]);
        check(&["--payload=a b.csv", "--payload-key=--x", "--producers=9"]);
        check(&[
            "--topic=$(reboot); 'a' \"b\"",
            "--drain=1m 5ms",
            "--warm-up=0",
        ]);
        assert!(Plan::from_arguments(&["--rate=0".to_owned()]).is_err());
    }
}
