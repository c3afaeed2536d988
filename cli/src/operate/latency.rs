//! `klamm cluster latency`: the percentiles of the last hour. Each broker knows only its own.

use klamm_admin_api::latency::{Latencies, LatencySeries};
use serde_json::{Value, json};

use crate::admin::{Admin, BrokerResponse, parse, report_unreachable};
use crate::error::CliError;
use crate::output::{Column, Printer};

const COLUMNS: &[Column] = &[
    ("BROKER", "broker"),
    ("SERIES", "series"),
    ("COUNT", "count"),
    ("P50 MS", "p50"),
    ("P99 MS", "p99"),
    ("P99.9 MS", "p99.9"),
];

pub(super) fn run(admin: &Admin, printer: &mut Printer) -> Result<(), CliError> {
    let mut all = Vec::new();
    let mut silent = Vec::new();
    let ports = admin.ports()?;
    for port in &ports {
        match admin.get_from(port, "/latency") {
            Err(error @ CliError::Unreachable { .. }) => silent.push(error),
            answer if printer.is_json() => all.push(parse(&answer?)?),
            answer => all.extend(rows(&*BrokerResponse::parse(&answer?)?)),
        }
    }
    let total = ports.len();
    if silent.len() < total {
        printer.rows(COLUMNS, &all, "nothing was measured")?;
        admin.covers_cluster();
    }
    report_unreachable(silent, total)
}

/// One row for each series of a broker.
fn rows(response: &Latencies) -> Vec<Value> {
    let rounded = |millis: f64| (millis * 1e3).round() / 1e3;
    let row = |LatencySeries { name, hour, .. }: &LatencySeries| {
        json!({
            "broker": response.broker,
            "series": name,
            "count": hour.count,
            "p50": hour.p50.map(rounded),
            "p99": hour.p99.map(rounded),
            "p99.9": hour.p99_9.map(rounded),
        })
    };
    response.series.iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_rounded_to_microseconds() {
        let hour = json!({"count": 3, "p50": 0.123_456, "p99": 2, "p99.9": null});
        let response = json!({"broker": 1, "series": [{"name": "fetch", "hour": hour}]});
        let expected = json!({"broker": 1, "series": "fetch", "count": 3, "p50": 0.123, "p99": 2.0, "p99.9": null});
        assert_eq!(
            rows(&BrokerResponse::<Latencies>::from_json(response).unwrap()),
            [expected]
        );
    }
}
