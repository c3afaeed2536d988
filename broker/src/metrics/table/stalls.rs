//! Metrics of the times for which the data plane stays away from its sockets.

use std::time::Duration;

use super::{Metric, Unit, counter, histogram};

pub(super) const ROWS: &[Metric] = &[
    histogram("klamm_data_plane_pass_seconds", |from, to| {
        to.add_histogram(&[], &from.counters.pass_times);
    })
    .unit(Unit::Seconds)
    .says("Duration of a pass, which is the data plane's work between two polls of its sockets. A pass includes background tasks as well as requests. `klamm_turn_seconds` measures only the requests. New requests have to wait until the current pass ends."),
    counter("klamm_data_plane_stalls_total", |from, to| {
        to.add(&[], from.counters.stalls.count.get());
    })
    .says("Number of stalls. A stall means that the data plane did not poll its sockets for more than 20 ms."),
    counter("klamm_data_plane_stall_seconds_total", |from, to| {
        let stalls = &from.counters.stalls;
        for (state, nanos) in [
            ("running", &stalls.running_nanos),
            ("queued", &stalls.queued_nanos),
            ("asleep", &stalls.asleep_nanos),
        ] {
            to.add_real(&[state], Duration::from_nanos(nanos.get()).as_secs_f64());
        }
    })
    .unit(Unit::Seconds)
    .labels(&["state"])
    .says("Total duration of the data plane's stalls, by thread state. The states are `running` (using a CPU), `queued` (waiting for a CPU) and `asleep` (waiting for a disk, a lock or the hypervisor)."),
];
