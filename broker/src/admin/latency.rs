//! `GET /latency`: percentiles of this broker's latencies in the last hour.

use std::rc::Rc;

use klamm_data_plane::counters::history::{Durations, STEP, Series};
use serde_json::{Value, json};

use super::call::{Call, Outcome, json};
use crate::broker::Broker;

pub(super) async fn show(call: Call<'_>) -> Outcome {
    let copy = async |broker: Rc<Broker>| (broker.shard.node_id, broker.latencies.borrow().clone());
    let (broker, mut history) = call.ask(copy).await?;
    let now = call.subject.clock.wall();
    // The step in progress, so that the newest requests are included.
    history.sample(&call.subject.counters, now);
    Ok(json(&json!({
        "broker": broker.0,
        "now": now.millis(),
        "step_seconds": STEP.as_secs(),
        "series": history.series().map(of_series).collect::<Vec<_>>(),
    })))
}

fn of_series(series: Series) -> Value {
    let points = series.steps.iter().map(|(end, durations)| {
        let mut point = percentiles(durations);
        point["time"] = end.millis().into();
        point
    });
    json!({
        "name": series.name,
        "hour": percentiles(&series.all),
        "points": points.collect::<Vec<_>>(),
    })
}

fn percentiles(durations: &Durations) -> Value {
    let millis = |fraction| Some(durations.percentile(fraction)?.as_micros() as f64 / 1_000.0);
    json!({
        "count": durations.count(),
        "p50": millis(0.5),
        "p99": millis(0.99),
        "p99.9": millis(0.999),
    })
}
