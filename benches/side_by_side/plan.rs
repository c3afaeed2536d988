//! The list of measurements and their order. The brokers alternate (A B A B), so that a slow minute
//! of the machine affects both.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::chart::bars::{self, Bar, Figure};
use crate::chart::{self, Curve};
use crate::cluster::Cluster;
use crate::contestant::{Contestant, Setting};
use crate::floor::Floor;
use crate::latency::{self, Client, Load};
use crate::machine;
use crate::report::{Measurement, Report};
use crate::{
    bulk, compaction, console, devices, draining, failover, groups, growth, handshakes,
    highest_rate, history, idle, large_log, moving, permissions, readme, replicated, scale, start,
    throughput, transactions,
};

/// The options of a comparison.
pub(crate) struct Plan {
    pub(crate) contestants: Vec<Contestant>,
    /// How often each broker is measured.
    pub(crate) pairs: u32,
    /// Duration of the measurement at each rate.
    pub(crate) measured: Duration,
    /// Duration of the same load before each measurement.
    pub(crate) warm_up: Duration,
    pub(crate) parts: Vec<Part>,
    /// The rates to measure; `None` selects the defaults of each part.
    pub(crate) rates: Option<Vec<Rate>>,
    /// How often a leader is killed.
    pub(crate) kills: u32,
    /// Whether to repeat the measurement of three brokers with an fsync before each
    /// acknowledgement.
    pub(crate) strict: bool,
    /// Whether clients encrypt their connections.
    pub(crate) tls: bool,
    /// Limit for moving partitions, in MiB per second.
    pub(crate) throttle_mib: Option<u64>,
    /// Size of the replicas on the broker that is drained, in MiB.
    pub(crate) drained_mib: u64,
    /// Size of a message's value in bytes.
    pub(crate) size_bytes: usize,
    /// Path of Klamm's binary.
    pub(crate) klamm: PathBuf,
}

/// A measurement of the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// Cold start, and memory when idle.
    Start,
    /// End-to-end latency at each rate.
    Latency,
    /// The highest throughput.
    Throughput,
    /// The highest rate at which messages arrive in time.
    HighestRate,
    /// Memory with many partitions and connections.
    Scale,
    /// CPU time with many partitions and groups.
    Growth,
    /// A log of 10 GiB, and a start after `kill -9`.
    LargeLog,
    /// The disk, and a start, after a million changes of the metadata.
    History,
    /// Latency during a compaction.
    Compaction,
    /// Latency beside a reader that catches up.
    CatchUp,
    /// CPU time per MiB with three brokers, TLS and three readers.
    Bulk,
    /// How fast clients can connect with TLS, and what another client notices of that.
    Handshakes,
    /// What logins and ACLs cost Klamm.
    Permissions,
    /// What the web console costs the clients of Klamm.
    Console,
    /// Commits of transactions with one and three brokers, and reading committed records.
    Transactions,
    /// Consumer groups and share groups.
    Groups,
    /// HTTP and MQTT for devices, and push delivery.
    Devices,
    /// Latency with three brokers.
    Replicated,
    /// Outages after killing leaders.
    Failover,
    /// Three brokers with many unused partitions.
    Idle,
    /// Latency with three brokers while a log of 5 GiB is copied.
    Moving,
    /// Speed, latency and pauses while one of four brokers is drained.
    Draining,
}

impl Part {
    /// The parts with one broker, which are the default. Measurements with three brokers must be
    /// requested, and should have the machine for themselves, because they need all its cores.
    pub(crate) const OF_ONE: [Self; 8] = [
        Self::Start,
        Self::Latency,
        Self::Throughput,
        Self::HighestRate,
        Self::Scale,
        Self::Growth,
        Self::LargeLog,
        Self::Compaction,
    ];
    /// The parts that can be measured with TLS.
    const WITH_TLS: [Self; 6] = [
        Self::Start,
        Self::Latency,
        Self::Throughput,
        Self::Handshakes,
        Self::CatchUp,
        Self::Bulk,
    ];
    /// The parts with three brokers.
    const OF_THREE: [Self; 4] = [Self::Replicated, Self::Failover, Self::Idle, Self::Moving];

    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let of_one = Self::OF_ONE.into_iter();
        let of_one = of_one.chain([
            Self::History,
            Self::CatchUp,
            Self::Bulk,
            Self::Handshakes,
            Self::Permissions,
            Self::Console,
            Self::Transactions,
            Self::Groups,
            Self::Devices,
        ]);
        of_one.chain(Self::OF_THREE).chain([Self::Draining])
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Latency => "latency",
            Self::Throughput => "throughput",
            Self::HighestRate => "highest-rate",
            Self::Scale => "scale",
            Self::Growth => "growth",
            Self::LargeLog => "large-log",
            Self::History => "history",
            Self::Compaction => "compaction",
            Self::CatchUp => "catch-up",
            Self::Bulk => "bulk",
            Self::Handshakes => "handshakes",
            Self::Permissions => "permissions",
            Self::Console => "console",
            Self::Transactions => "transactions",
            Self::Groups => "groups",
            Self::Devices => "devices",
            Self::Replicated => "replicated",
            Self::Failover => "failover",
            Self::Idle => "idle",
            Self::Moving => "moving",
            Self::Draining => "draining",
        }
    }

    /// Whether the part uses Kafka's own tools.
    fn needs_tools(self) -> bool {
        matches!(
            self,
            Self::Throughput | Self::Growth | Self::LargeLog | Self::Moving | Self::Draining
        )
    }
}

/// The rate of a load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    /// Messages per second.
    pub(crate) per_second: u64,
    /// `linger.ms` of the producer.
    pub(crate) linger_ms: f64,
}

impl Rate {
    pub(crate) fn name(self) -> String {
        match self.linger_ms {
            0.0 => format!("{}/s", self.per_second),
            linger => format!("{}/s, linger.ms={linger}", self.per_second),
        }
    }

    /// The clients for this rate. The bare client sends one request per message, which shows the
    /// broker's share of the latency at low rates.
    fn clients(self) -> &'static [Client] {
        const REQUESTS_MAX: u64 = 1_000;
        match self.linger_ms == 0.0 && self.per_second <= REQUESTS_MAX {
            true => &[Client::Librdkafka, Client::Bare],
            false => &[Client::Librdkafka],
        }
    }
}

/// Default rates with one broker: messages per second, and `linger.ms`.
const RATES: [(u64, f64); 8] = [
    (1_000, 0.0),
    (2_500, 0.0),
    (5_000, 0.0),
    (12_300, 0.0),
    (30_000, 0.0),
    (73_800, 0.0),
    (73_800, 1.0),
    (73_800, 5.0),
];
/// Default rates with three brokers.
const REPLICATED_RATES: [(u64, f64); 10] = [
    (500, 0.0),
    (2_000, 0.0),
    (10_000, 0.0),
    (20_000, 0.0),
    (73_800, 0.0),
    (500, 5.0),
    (2_000, 5.0),
    (10_000, 5.0),
    (20_000, 5.0),
    (73_800, 5.0),
];

pub(crate) const MEMORY_AT_REST: &str = "resident memory at rest, MiB";
pub(crate) const MEMORY_AFTER_LOAD: &str = "resident memory after the load, MiB";
/// How long a broker is idle before its memory is measured.
const REST: Duration = Duration::from_secs(10);

impl Plan {
    /// Runs all measurements, prints their results and writes the report. The error is the text to
    /// print.
    pub(crate) fn run(&self) -> Result<(), String> {
        let setting = Setting::prepare(
            &self.klamm,
            &self.contestants,
            self.parts.iter().any(|part| part.needs_tools()),
            self.tls,
        )?;
        let mut report = Report::new(self.contestants.clone());
        println!("{}", machine::description());
        for pair in 1..=self.pairs {
            for &contestant in &self.contestants {
                println!("\npair {pair} of {}: {}", self.pairs, contestant.name());
                self.measure(contestant, &setting, &mut report)?;
            }
        }
        self.write_results(&report, setting.folder())
    }

    fn write_results(&self, report: &Report, folder: &Path) -> Result<(), String> {
        let origin = format!(
            "{}; measured in commit {}",
            machine::description(),
            machine::commit()
        );
        let text = report.to_markdown(&origin);
        println!("\n{text}");
        write(&folder.join("report.md"), &text)?;
        if let Some(table) = readme::table(report) {
            write(&folder.join("readme.md"), &format!("{origin}.\n\n{table}"))?;
        }
        for &part in &self.parts {
            let chart = match part {
                Part::Latency => Some(chart::draw(&self.curves(report))),
                _ => bars::draw(part.name(), &self.bars(report, part)),
            };
            if let Some(chart) = chart {
                write(&folder.join(format!("{}.svg", part.name())), &chart)?;
            }
        }
        Ok(())
    }

    /// The medians of each figure of a part.
    fn bars<'a>(&self, report: &'a Report, part: Part) -> Vec<Figure<'a>> {
        let figure = |name| {
            let bar = |contestant: &Contestant| Bar {
                name: contestant.name(),
                value: report.median(*contestant, name),
            };
            let bars = self.contestants.iter().map(bar).collect();
            Figure { name, bars }
        };
        let names = report.names(|other| other == part);
        names.into_iter().map(figure).collect()
    }

    /// The p99 of each broker and of the floor, with librdkafka and without linger.
    fn curves(&self, report: &Report) -> Vec<Curve> {
        let mut rates = self.rates_or(&RATES);
        rates.retain(|rate| rate.linger_ms == 0.0);
        rates.sort_by_key(|rate| rate.per_second);
        let curve = |name, contestant, figure: &str| {
            let points = rates.iter().map(|rate| {
                let figure = figure_name(*rate, Client::Librdkafka, figure);
                (rate.per_second as f64, report.median(contestant, &figure))
            });
            let points = points.take_while(|(_, p99)| p99.is_finite()).collect();
            Curve { name, points }
        };
        let of_brokers = self.contestants.iter();
        let of_brokers =
            of_brokers.map(|contestant| curve(contestant.name(), *contestant, latency::P99));
        let floor = curve(
            "floor program",
            self.contestants[0],
            &of_floor(latency::P99),
        );
        of_brokers.chain([floor]).collect()
    }

    /// Runs all parts for one broker.
    fn measure(
        &self,
        contestant: Contestant,
        setting: &Setting,
        report: &mut Report,
    ) -> Result<(), String> {
        let mut record = |part: Part, name: String, value: f64| {
            println!("  {name}: {value:.3}");
            report.add(Measurement {
                contestant,
                part,
                name,
                value,
            });
        };
        let measures = |part| self.parts.contains(&part);
        if measures(Part::Start) || measures(Part::Latency) {
            let (broker, cold_start) = start::to_first_produce(contestant, setting)?;
            if measures(Part::Start) {
                record(
                    Part::Start,
                    "cold start to first acknowledged record, ms".into(),
                    millis(cold_start),
                );
                std::thread::sleep(REST);
                record(
                    Part::Start,
                    MEMORY_AT_REST.into(),
                    machine::resident_mib(broker.pid())?,
                );
            }
            if measures(Part::Latency) {
                latency::warm_up(contestant, &broker, "warm-up")?;
                let mut record = |name, value| record(Part::Latency, name, value);
                self.measure_latency(&broker, setting, &mut record)?;
                record(
                    MEMORY_AFTER_LOAD.into(),
                    machine::resident_mib(broker.pid())?,
                );
            }
        }
        for &part in &self.parts {
            let figures = match part {
                Part::Start | Part::Latency => continue,
                Part::Throughput => throughput::run(contestant, setting)?,
                Part::HighestRate => highest_rate::run(contestant, setting)?,
                Part::Scale => scale::run(contestant, setting)?,
                Part::Growth => growth::run(contestant, setting)?,
                Part::LargeLog => large_log::run(contestant, setting)?,
                Part::History => history::run(contestant, setting)?,
                Part::Compaction => compaction::run(contestant, setting)?,
                Part::CatchUp => bulk::catch_up(contestant, setting)?,
                Part::Bulk => bulk::replicate(contestant, setting)?,
                Part::Handshakes => handshakes::run(contestant, setting)?,
                Part::Permissions => permissions::run(contestant, setting)?,
                Part::Console => console::run(contestant, setting)?,
                Part::Transactions => transactions::run(contestant, setting)?,
                Part::Groups => groups::run(contestant, setting)?,
                Part::Devices => devices::run(contestant, setting)?,
                Part::Replicated => self.measure_replicated(contestant, setting)?,
                Part::Failover => failover::run(contestant, setting, self.kills)?,
                Part::Idle => idle::run(contestant, setting)?,
                Part::Moving => moving::run(contestant, setting, self.throttle_mib)?,
                Part::Draining => {
                    draining::run(contestant, setting, self.drained_mib, self.throttle_mib)?
                }
            };
            for (name, value) in figures {
                record(part, name, value);
            }
        }
        Ok(())
    }

    /// Leaves out the default parts that cannot be measured with TLS. Fails if they were requested.
    pub(crate) fn restrict_to_tls(&mut self) -> Result<(), String> {
        if self.parts == Part::OF_ONE {
            self.parts = Part::WITH_TLS.to_vec();
        }
        let mut parts = self.parts.iter();
        match parts.find(|part| !Part::WITH_TLS.contains(part)) {
            Some(part) => Err(format!("{} cannot be measured with --tls", part.name())),
            None => Ok(()),
        }
    }

    fn measure_replicated(
        &self,
        contestant: Contestant,
        setting: &Setting,
    ) -> Result<Vec<(String, f64)>, String> {
        let wanted = replicated::ReplicatedOptions {
            rates: &self.rates_or(&REPLICATED_RATES),
            warm_up: self.warm_up,
            measured: self.measured,
            size_bytes: self.size_bytes,
            strict: self.strict,
            searches: self.rates.is_none(),
        };
        replicated::run(contestant, setting, &wanted)
    }

    /// The requested rates, or the default ones.
    fn rates_or(&self, usual: &[(u64, f64)]) -> Vec<Rate> {
        let usual = usual.iter().map(|(per_second, linger_ms)| Rate {
            per_second: *per_second,
            linger_ms: *linger_ms,
        });
        self.rates.clone().unwrap_or_else(|| usual.collect())
    }

    fn measure_latency(
        &self,
        broker: &Cluster,
        setting: &Setting,
        record: &mut dyn FnMut(String, f64),
    ) -> Result<(), String> {
        let floor = Floor::start(setting.folder())?;
        for rate in self.rates_or(&RATES) {
            let clients = rate.clients().iter();
            // The bare client cannot encrypt.
            for &client in clients.filter(|client| !self.tls || **client == Client::Librdkafka) {
                let load = Load {
                    client,
                    rate: rate.per_second,
                    linger_ms: rate.linger_ms,
                    size_bytes: self.size_bytes,
                    topic: format!("latency-{}-{}", rate.per_second, rate.linger_ms),
                };
                latency::run(broker, &load, self.warm_up)?;
                let result = latency::run(broker, &load, self.measured)?;
                let mut record = |name: &str, value| record(figure_name(rate, client, name), value);
                for (name, value) in result.figures() {
                    record(&name, value);
                }
                println!("  {}", result.remarks());
                let least = latency::run(&floor, &load, self.measured)?;
                for (name, value) in least.figures() {
                    record(&of_floor(&name), value);
                }
            }
        }
        Ok(())
    }
}

pub(crate) fn figure_name(rate: Rate, client: Client, figure: &str) -> String {
    format!("{}, {}: {figure}", rate.name(), client.name())
}

fn of_floor(figure: &str) -> String {
    format!("floor program, {figure}")
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    std::fs::write(path, text).map_err(|error| format!("{}: {error}", path.display()))?;
    println!("written to {}", path.display());
    Ok(())
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
