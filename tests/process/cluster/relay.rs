//! The relay in storms and upgrades, with a shared directory as its store. `tests/relay` has the tests with a bucket.

use std::time::{Duration, Instant};

use crate::client::{Client, socket_to};
use crate::cluster::bed::Bed;
use crate::cluster::run::{PARTITIONS, TOPIC, await_records};
use crate::http::ask_over;
use crate::support::{LIMIT, TempDir, eventually};

pub(crate) const SETTING: &str = "klamm.relay";
/// The error of a setting that needs a higher `klamm.version`.
const UNSUPPORTED_VERSION: i16 = 35;

const READS: &str = r#"klamm_relay_requests_total{verb="get"}"#;
const WRITES: &str = r#"klamm_relay_requests_total{verb="put"}"#;
const FALLBACKS: &str = "klamm_relay_fallbacks_total";
const SUSPENDED: &str = "klamm_relay_suspended";

/// The settings of a broker that relays all topics by default, however small the load is.
pub(crate) fn settings(store: &TempDir) -> Vec<(&'static str, String)> {
    vec![
        (SETTING, "all".to_owned()),
        ("klamm.relay.url", format!("dir:{}", store.path().display())),
        ("klamm.relay.min.bytes", "0".to_owned()),
        // Our own producers have one batch in flight.
        ("klamm.relay.window.ms", "20".to_owned()),
    ]
}

/// Sets the mode of the clients' topic.
pub(crate) fn set_mode(bed: &Bed, mode: &str) {
    eventually(&format!("{SETTING} is set to {mode}"), || {
        (try_mode(bed, mode)? == 0).then_some(())
    });
}

/// Checks that the cluster's level is too low for a topic's own mode.
pub(crate) fn assert_mode_is_refused(bed: &Bed) {
    eventually("the mode is refused because of the level", || {
        let code = try_mode(bed, "spare")?;
        assert_ne!(code, 0, "accepted before the upgrade is finalized");
        (code == UNSUPPORTED_VERSION).then_some(())
    });
}

/// Returns the error code; `None` without a response.
fn try_mode(bed: &Bed, mode: &str) -> Option<i16> {
    const TOPIC_RESOURCE: i8 = 2;
    let mut client = Client::try_connect_to(bed.bootstrap()[bed.members()[0]], LIMIT).ok()?;
    client
        .try_alter(TOPIC_RESOURCE, TOPIC, SETTING, Some(mode))
        .ok()
}

/// Waits until these brokers have read sections from the store that were not also sent directly.
pub(crate) fn await_use(bed: &Bed, hosts: &[usize]) {
    /// Far more than the probes of all lanes.
    const SECTIONS: i64 = 50;
    let relayed = || sum(bed, hosts, READS) - sum(bed, hosts, FALLBACKS);
    let mut lowest = relayed();
    eventually("records take the relay", || {
        let now = relayed();
        lowest = lowest.min(now);
        (now >= lowest + SECTIONS).then_some(())
    });
}

/// Waits until records flow without any write to the store.
pub(crate) fn await_disuse(bed: &Bed) {
    eventually("no record takes the relay", || {
        let before = sum(bed, &bed.members(), WRITES);
        await_records(bed);
        (sum(bed, &bed.members(), WRITES) == before).then_some(())
    });
}

/// Checks that a broker leads a busy partition, but has never tried the relay.
pub(crate) fn assert_sends_directly(bed: &Bed, at: usize) {
    /// The first second of a term is direct in any case.
    const LEADS_FOR: Duration = Duration::from_secs(3);
    let mut since = Instant::now();
    eventually(&format!("host {at} keeps leading"), || {
        await_records(bed);
        if (0..PARTITIONS).all(|partition| bed.leader(TOPIC, partition) != at) {
            since = Instant::now();
        }
        (since.elapsed() > LEADS_FOR).then_some(())
    });
    for series in [WRITES, FALLBACKS, SUSPENDED] {
        assert_eq!(sum(bed, &[at], series), 0, "{series}");
    }
}

/// The sum of all series that begin with `prefix`, over some brokers.
fn sum(bed: &Bed, hosts: &[usize], prefix: &str) -> i64 {
    let mut values = Vec::new();
    for at in hosts {
        let page = eventually("the broker serves its metrics", || {
            let socket = socket_to(bed.admin(*at), LIMIT).ok()?;
            ask_over(socket, ("GET", "/metrics", ""), "").filter(|answer| answer.status == 200)
        });
        let lines = page.body.lines().filter(|line| line.starts_with(prefix));
        values.extend(lines.filter_map(|line| line.rsplit(' ').next()?.parse::<i64>().ok()));
    }
    assert!(!values.is_empty(), "there is no series {prefix}");
    values.iter().sum()
}
