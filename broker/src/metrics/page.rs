//! Generates the metrics page of the documentation, `docs/metrics.md`, from the table.

use std::fmt::Write;

use super::table::{Kind, Metric, Unit, metrics};

const HEAD: &str = "\
# Metrics

<!-- Made from the table in the code: KLAMM_WRITE_DOCS=1 cargo test -p klamm-broker metrics_page -->

To read a broker's metrics, send a request to its admin port (`klamm.admin.listener`):

```sh
curl http://127.0.0.1:9644/metrics
```

The response is in the Prometheus text format 0.0.4. [Alerts](monitoring.md#alerts) lists the most important metrics,
and [How Klamm works](concepts.md#terms) defines the terms.

Each histogram has series with the suffixes `_bucket`, `_sum` and `_count`. The buckets for durations range from 50 µs
to 10 s, unless the description gives another range.

Counters are always up to date. The gauges for partitions, groups, connections and in-flight requests come from the
*data plane*, the thread that handles Kafka requests. If this thread is stuck, these gauges keep their previous values,
and `klamm_heartbeat_age_seconds` grows.

| Name | Type | Labels | Description |
|---|---|---|---|
";

/// Returns the whole page.
pub fn metrics_page() -> String {
    let mut page = HEAD.to_owned();
    for metric in metrics() {
        let labels: Vec<_> = metric
            .labels
            .iter()
            .map(|label| format!("`{label}`"))
            .collect();
        let _ = writeln!(
            page,
            "| `{}` | {} | {} | {} |",
            metric.name,
            kind(metric),
            labels.join(", "),
            metric.sentence
        );
    }
    page
}

fn kind(metric: &Metric) -> String {
    let kind = match metric.kind {
        Kind::Counter => "counter",
        Kind::Gauge => "gauge",
        Kind::Histogram => "histogram",
    };
    match metric.unit {
        Unit::None => kind.to_owned(),
        Unit::Bytes => format!("{kind}, bytes"),
        Unit::Seconds => format!("{kind}, seconds"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/metrics.md");

    #[test]
    #[expect(
        clippy::disallowed_methods,
        reason = "the page is in the repository, not on a broker's disk"
    )]
    fn metrics_page_is_current() {
        if std::env::var("KLAMM_WRITE_DOCS").is_ok() {
            std::fs::write(PATH, metrics_page()).expect("the repository can be written");
        }
        let written = std::fs::read_to_string(PATH).expect("docs/metrics.md exists");
        assert!(
            written == metrics_page(),
            "docs/metrics.md is outdated, regenerate it: KLAMM_WRITE_DOCS=1 cargo test -p klamm-broker metrics_page"
        );
    }
}
