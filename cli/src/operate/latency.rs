//! `klamm cluster latency`: the percentiles of the last hour. Each broker knows only its own.

use serde_json::{Value, json};

use super::items;
use crate::admin::{Admin, parse, verdict};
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
    let (mut all, mut silent) = (Vec::new(), Vec::new());
    let ports = admin.ports()?;
    for port in &ports {
        match admin.get_from(port, "/latency") {
            Err(error @ CliError::Unreachable { .. }) => silent.push(error),
            answer if printer.is_json() => all.push(parse(&answer?)?),
            answer => all.extend(rows(&parse(&answer?)?)),
        }
    }
    let total = ports.len();
    if silent.len() < total {
        printer.rows(COLUMNS, &all, "nothing was measured")?;
        admin.covers_cluster();
    }
    verdict(silent, total)
}

/// One row for each series of a broker.
fn rows(response: &Value) -> Vec<Value> {
    let row = |series: &Value| {
        let hour = &series["hour"];
        let millis = |name: &str| {
            hour[name]
                .as_f64()
                .map(|millis| (millis * 1e3).round() / 1e3)
        };
        json!({
            "broker": response["broker"],
            "series": series["name"],
            "count": hour["count"],
            "p50": millis("p50"),
            "p99": millis("p99"),
            "p99.9": millis("p99.9"),
        })
    };
    items(&response["series"]).iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_rounded_to_microseconds() {
        let hour = json!({"count": 3, "p50": 0.123_456, "p99": 2, "p99.9": null});
        let response = json!({"broker": 1, "series": [{"name": "fetch", "hour": hour}]});
        let expected = json!({"broker": 1, "series": "fetch", "count": 3, "p50": 0.123, "p99": 2.0, "p99.9": null});
        assert_eq!(rows(&response), [expected]);
    }
}
