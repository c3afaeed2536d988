//! The broker's metrics, in the format of Prometheus.
//!
//! [`table`] is the only list of metrics: each row has a name, labels, a description and the
//! function that reads the values. `/metrics`, `docs/metrics.md` and the tests are generated from
//! it.
//!
//! Values have three sources. [`counters`](klamm_data_plane::counters) are cells that the data
//! plane adds to and any thread may read, so they are available even if the data plane hangs. A
//! [`survey`] is taken by the data plane at each scrape: the number of partitions, groups and
//! connections. [`process`](klamm_data_plane::process) reads the kernel's statistics. The
//! [`history`] compares these values with those of earlier scrapes.
//!
//! Invariants: on the hot path, metrics take no lock, do not allocate for each record and look up
//! no name. A turn of the data plane reads the clock only once more for all of them
//! ([`meter`](klamm_data_plane::counters::meter)).

pub(crate) mod exposition;
pub(crate) mod history;
mod page;
pub(crate) mod survey;
mod table;

pub use page::metrics_page;
pub use table::{Kind as MetricKind, Metric, Unit as MetricUnit, metrics};
