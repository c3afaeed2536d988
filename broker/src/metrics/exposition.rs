//! Writes the table's metrics as text for Prometheus (format 0.0.4).

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use klamm_data_plane::counters::Counters;
use klamm_data_plane::counters::count::Histogram;
use klamm_data_plane::process::ProcessStats;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

use super::history::History;
use super::survey::Survey;
use super::table::{Kind, Metric, Unit, metrics};

/// The value of the header `Content-Type`.
pub(crate) use prometheus_text::CONTENT_TYPE;

/// All sources that the rows of the table read.
#[derive(Clone, Debug)]
pub(crate) struct Sources {
    pub(crate) counters: Arc<Counters>,
    /// The last survey of the data plane.
    pub(crate) survey: Survey,
    pub(crate) history: History,
    pub(crate) process: ProcessStats,
    pub(crate) is_ready: bool,
    pub(crate) heartbeat_age: Duration,
    /// Seconds since 1970.
    pub(crate) started_at_seconds: f64,
}

impl Sources {
    /// Returns all metrics as text.
    ///
    /// # Errors
    /// Only those that the encoder's interface allows: writing to a string cannot fail.
    pub(crate) fn expose(self) -> Result<String, fmt::Error> {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(self));
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry)?;
        Ok(text)
    }
}

impl Collector for Sources {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for metric in metrics() {
            let kind = match metric.kind {
                Kind::Counter => MetricType::Counter,
                Kind::Gauge => MetricType::Gauge,
                Kind::Histogram => MetricType::Histogram,
            };
            // The encoder appends `_total` itself.
            let name = metric.name.strip_suffix("_total").unwrap_or(metric.name);
            let mut samples = Samples {
                metric,
                encoder: encoder.encode_descriptor(name, metric.sentence, None, kind)?,
                result: Ok(()),
            };
            metric.read(self, &mut samples);
            samples.result?;
        }
        Ok(())
    }
}

/// Receives the values of one metric.
pub(crate) struct Samples<'a> {
    metric: &'static Metric,
    encoder: MetricEncoder<'a>,
    result: fmt::Result,
}

impl Samples<'_> {
    /// Adds an integer. `labels` are the values of the metric's labels, in their order.
    pub(crate) fn add(&mut self, labels: &[&str], value: u64) {
        self.encode(labels, |encoder, kind| match kind {
            Kind::Counter => encoder.encode_counter::<NoLabelSet, u64, f64>(&value, None),
            _ => encoder.encode_gauge(&value),
        });
    }

    /// Like [`add`](Self::add), for a real number.
    pub(crate) fn add_real(&mut self, labels: &[&str], value: f64) {
        self.encode(labels, |encoder, kind| match kind {
            Kind::Counter => encoder.encode_counter::<NoLabelSet, f64, f64>(&value, None),
            _ => encoder.encode_gauge(&value),
        });
    }

    /// Like [`add`](Self::add), for a histogram. Nanoseconds are converted to seconds.
    pub(crate) fn add_histogram(&mut self, labels: &[&str], histogram: &Histogram) {
        let scaled = |value: u64| match self.metric.unit {
            Unit::Seconds => Duration::from_nanos(value).as_secs_f64(),
            Unit::Bytes | Unit::None => value as f64,
        };
        let (buckets, all) = histogram.read();
        let buckets: Vec<_> = buckets
            .map(|(bound, count)| (scaled(bound), count))
            .collect();
        self.add_buckets(labels, &buckets, (scaled(histogram.sum()), all));
    }

    /// Adds a histogram: each bound with the count of its own bucket, and the sum and count of all values.
    pub(crate) fn add_buckets(
        &mut self,
        labels: &[&str],
        buckets: &[(f64, u64)],
        (sum, all): (f64, u64),
    ) {
        self.encode(labels, |encoder, _| {
            encoder.encode_histogram::<NoLabelSet>(sum, all, buckets, None)
        });
    }

    fn encode(
        &mut self,
        values: &[&str],
        write: impl FnOnce(&mut MetricEncoder<'_>, Kind) -> fmt::Result,
    ) {
        let metric = self.metric;
        assert_eq!(metric.labels.len(), values.len(), "{}", metric.name);
        let labels: Vec<(&str, &str)> = metric
            .labels
            .iter()
            .copied()
            .zip(values.iter().copied())
            .collect();
        self.result = self.result.and_then(|()| {
            let mut encoder = self.encoder.encode_family(&labels)?;
            write(&mut encoder, metric.kind)
        });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use klamm_model::TopicName;
    use klamm_storage::Space;

    use super::super::survey::LogDirSurvey;
    use super::*;
    use klamm_data_plane::counters::{RequestKind, Stage};

    fn sources() -> Sources {
        let mut survey = Survey::default();
        survey.log_dirs.push(LogDirSurvey {
            path: "a \"b\"\\".to_owned(),
            space: Some(Space {
                total_bytes: 10,
                used_bytes: 2,
                available_bytes: 7,
            }),
            ..LogDirSurvey::default()
        });
        Sources {
            history: History::default(),
            counters: Arc::default(),
            survey,
            process: ProcessStats::read(),
            is_ready: true,
            heartbeat_age: Duration::from_millis(250),
            started_at_seconds: 1.5,
        }
    }

    #[test]
    fn every_metric_is_exposed_with_its_name_and_description() {
        let sources = sources();
        let topic = TopicName::new("t").expect("the name is legal");
        let cells = sources.counters.traffic.of(&topic);
        sources.counters.appended.add(1, 10);
        let text = sources.expose().expect("it is written");
        drop(cells);
        let typed: BTreeSet<_> = text
            .lines()
            .filter_map(|line| line.strip_prefix("# TYPE "))
            .filter_map(|line| line.split(' ').next())
            .collect();
        assert_eq!(typed, metrics().map(|metric| metric.name).collect());
        for metric in metrics() {
            let help = format!("# HELP {} {}\n", metric.name, metric.sentence);
            assert!(text.contains(&help), "{help}");
        }
    }

    #[test]
    fn values_have_labels_base_units_and_escapes() {
        let sources = sources();
        let counters = sources.counters.clone();
        counters
            .turn_time(Stage::Written)
            .observe_time(Duration::from_micros(60));
        counters
            .request_time(RequestKind::Produce)
            .observe_time(Duration::from_millis(2));
        counters.turn_records.observe(3);
        let text = sources.expose().expect("it is written");
        for line in [
            "klamm_turn_seconds_bucket{stage=\"written\",le=\"5e-05\"} 0",
            "klamm_turn_seconds_bucket{stage=\"written\",le=\"7.5e-05\"} 1",
            "klamm_turn_seconds_count{stage=\"written\"} 1",
            "klamm_request_seconds_sum{request=\"produce\"} 0.002",
            "klamm_turn_records_bucket{le=\"4\"} 1",
            "klamm_turn_records_sum 3.0",
            "klamm_requests_total{api=\"Produce\"} 0",
            "klamm_log_dir_usable_bytes{dir=\"a \\\"b\\\"\\\\\"} 7",
            "klamm_log_dir_bytes{dir=\"a \\\"b\\\"\\\\\"} 0",
            "process_start_time_seconds 1.5",
        ] {
            assert!(text.lines().any(|other| other == line), "{line}\n{text}");
        }
    }
}
