//! `GET /latency`: percentiles of this broker's latencies in the last hour.

use std::rc::Rc;

use klamm_admin_api::latency::{Latencies, LatencySeries, Percentiles};
use klamm_admin_api::to_json;
use klamm_data_plane::counters::history::{Durations, STEP, Series};

use super::call::{Call, Outcome, json};
use crate::broker::Broker;

pub(super) async fn show(call: Call<'_>) -> Outcome {
    let copy = async |broker: Rc<Broker>| (broker.shard.node_id, broker.latencies.borrow().clone());
    let (broker, mut history) = call.ask(copy).await?;
    let now = call.subject.clock.wall();
    // The step in progress, so that the newest requests are included.
    history.sample(&call.subject.counters, now);
    Ok(json(&to_json(&Latencies {
        broker: broker.0,
        now: now.millis(),
        step_seconds: STEP.as_secs(),
        series: history.series().map(of_series).collect(),
    })))
}

fn of_series(series: Series) -> LatencySeries {
    let points = series.steps.iter();
    let points = points.map(|(end, durations)| percentiles(Some(end.millis()), durations));
    LatencySeries {
        name: series.name.to_owned(),
        hour: percentiles(None, &series.all),
        points: points.collect(),
    }
}

fn percentiles(time: Option<i64>, durations: &Durations) -> Percentiles {
    let millis = |fraction| Some(durations.percentile(fraction)?.as_micros() as f64 / 1_000.0);
    Percentiles {
        time,
        count: durations.count(),
        p50: millis(0.5),
        p99: millis(0.99),
        p99_9: millis(0.999),
    }
}
