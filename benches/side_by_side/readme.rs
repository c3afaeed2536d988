//! The figures of the README: which measurements they need, and their table.

use std::time::Duration;

use crate::contestant::Contestant;
use crate::latency::{self, Client};
use crate::plan::{self, Part, Plan, Rate};
use crate::report::{Report, shown};
use crate::{failover, large_log, throughput};

const SINGLE: Rate = Rate {
    per_second: 1_000,
    linger_ms: 0.0,
};
const BATCHED: Rate = Rate {
    per_second: 73_800,
    linger_ms: 5.0,
};

/// Makes a plan measure these figures and no others. Later options can still change it.
pub(crate) fn select(plan: &mut Plan) {
    plan.parts = vec![Part::Start, Part::Latency, Part::LargeLog, Part::Failover];
    plan.rates = Some(vec![SINGLE, BATCHED]);
    plan.pairs = 3;
    plan.measured = Duration::from_secs(8);
    plan.warm_up = Duration::from_secs(4);
    plan.kills = 5;
}

struct Row {
    title: &'static str,
    /// The figure's name in the report.
    figure: String,
    unit: &'static str,
}

fn rows() -> [Row; 10] {
    let at = |rate, figure| plan::figure_name(rate, Client::Librdkafka, figure);
    let row = |title, figure, unit| Row {
        title,
        figure,
        unit,
    };
    [
        row(
            "end-to-end latency at 1,000 messages/s, median",
            at(SINGLE, latency::P50),
            "ms",
        ),
        row(
            "end-to-end latency at 1,000 messages/s, p99",
            at(SINGLE, latency::P99),
            "ms",
        ),
        row(
            "end-to-end latency at 73,800 messages/s with `linger.ms=5`, median",
            at(BATCHED, latency::P50),
            "ms",
        ),
        row(
            "end-to-end latency at 73,800 messages/s with `linger.ms=5`, p99",
            at(BATCHED, latency::P99),
            "ms",
        ),
        row(
            "broker CPU per message at 73,800 messages/s with `linger.ms=5`",
            at(BATCHED, latency::CPU),
            "µs",
        ),
        row(
            "old records read per second of broker CPU (higher is better)",
            throughput::per_cpu_second(large_log::CONSUME),
            "MiB",
        ),
        row(
            "median pause in writes when a leader is killed, with three brokers",
            failover::outage_name(failover::LED, "p50"),
            "ms",
        ),
        row(
            "start after `kill -9` with 10 GiB of data",
            large_log::RESTART.to_owned(),
            "ms",
        ),
        row("memory at rest", plan::MEMORY_AT_REST.to_owned(), "MiB"),
        row(
            "memory after the latency tests",
            plan::MEMORY_AFTER_LOAD.to_owned(),
            "MiB",
        ),
    ]
}

/// The table in Markdown; `None` unless the report has all its figures for both brokers.
pub(crate) fn table(report: &Report) -> Option<String> {
    let contestants = [Contestant::Klamm, Contestant::Kafka];
    let [klamm, kafka] = contestants.map(Contestant::name);
    let mut text = format!("| | {klamm} | {kafka} |\n|---|---:|---:|\n");
    for row in rows() {
        let [klamm, kafka] = contestants.map(|contestant| cell(report, contestant, &row));
        text += &format!("| {} | {} | {} |\n", row.title, klamm?, kafka?);
    }
    Some(text)
}

fn cell(report: &Report, contestant: Contestant, row: &Row) -> Option<String> {
    let median = report.median(contestant, &row.figure);
    (!median.is_nan()).then(|| format!("{} {}", shown(median), row.unit))
}

#[test]
fn the_table_needs_all_figures_and_has_the_rows_of_the_readme() {
    let contestants = [Contestant::Klamm, Contestant::Kafka];
    let mut report = Report::new(contestants.to_vec());
    for name in rows().map(|row| row.figure) {
        assert_eq!(table(&report), None);
        for (contestant, value) in contestants.into_iter().zip([0.5, 250.0]) {
            report.add(crate::report::Measurement {
                contestant,
                part: Part::Latency,
                name: name.clone(),
                value,
            });
        }
    }
    let table = table(&report).expect("it is complete");
    assert!(table.contains("p99 | 0.50 ms | 250 ms |"), "{table}");
    let readme = include_str!("../../README.md");
    for row in rows() {
        assert!(
            readme.contains(&format!("| {} |", row.title)),
            "{}",
            row.title
        );
    }
}
