//! Metrics of the times for which the data plane stays away from its sockets.

use std::time::Duration;

use super::{Metric, Unit, counter, histogram};

pub(super) const ROWS: &[Metric] = &[
    histogram("klamm_data_plane_pass_seconds", |from, to| {
        to.add_histogram(&[], &from.counters.pass_times);
    })
    .unit(Unit::Seconds)
    .says("Time that the data plane works between two polls of its sockets. A request that arrives meanwhile waits for it."),
    counter("klamm_data_plane_stalls_total", |from, to| {
        to.add(&[], from.counters.stalls.count.get());
    })
    .says("Passes of the data plane that took more than 20 ms."),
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
    .says("Time of those passes: `running` on a processor, `queued` for one, or `asleep`, which means waiting for a disk, a lock or the hypervisor."),
];
