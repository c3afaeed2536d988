//! Test runs with random faults from a seed.

use std::time::{Duration, Instant};

use crate::cluster::bed::{Bed, Disks, Setup};
use crate::cluster::clients::real::Programs;
use crate::cluster::faults::{DISK_KINDS, Disruption, Fault, KINDS, Kind, below};
use crate::cluster::relay;
use crate::cluster::run::{Clients, PARTITIONS, TOPIC, run};
use crate::process::binary;
use crate::support::{Draw, TempDir};

pub(crate) const DISRUPTIONS_NAME: &str = "KLAMM_FAULTS";
/// The pause between two disruptions.
const CALM: Duration = Duration::from_secs(1);
/// Number of disruptions in a normal run.
const DISRUPTIONS: u64 = 4;

/// After this, no broker remembers the high watermark that consumers have seen.
#[test]
fn brokers_that_are_all_killed_at_once_lose_nothing() {
    let mut bed = Bed::start(Disks::Shared, &[]);
    run(&mut bed, Clients::Own, |bed| {
        for _ in 0..2 {
            std::thread::sleep(CALM);
            Fault::KillAll.inject(bed);
            bed.heal();
            bed.all_led(TOPIC, PARTITIONS);
        }
    });
}

/// `KLAMM_FAULTS` is the number of disruptions, `KLAMM_SEED` the seed. Without `KLAMM_FAULTS`, the
/// first three disruptions are always the same, because every run must contain them.
#[test]
fn a_storm_of_faults_loses_nothing() {
    let bed = Bed::start(Disks::Shared, &[]);
    let first: &[Kind] = match number(DISRUPTIONS_NAME) {
        None => &[Fault::Kill, Fault::Pause, Fault::Isolate],
        Some(_) => &[],
    };
    storm(bed, Clients::Own, first, KINDS);
}

/// Two of five brokers may be down at any time.
#[test]
fn a_storm_over_five_brokers_loses_nothing() {
    let bed = Bed::of(5, Disks::Shared, &[]);
    storm(bed, Clients::Own, &[Fault::Kill, Fault::Isolate], KINDS);
}

#[test]
fn a_storm_of_faults_loses_nothing_of_real_clients() {
    // First, because the clients' network namespace reaches no package registry.
    let programs = Programs::install();
    let bed = Bed::start(Disks::Shared, &[]);
    storm(bed, Clients::AndReal(&programs), &[], KINDS);
}

#[test]
fn a_storm_with_a_changing_relay_loses_nothing_of_real_clients() {
    let programs = Programs::install();
    let store = TempDir::new();
    let setup = Setup {
        brokers: 3,
        hosts: 3,
        replication_factor: 3,
        disks: Disks::Shared,
        binary: binary(),
        settings: &[],
    };
    let bed = Bed::with_relay(&setup, &store);
    let clients = Clients::AndReal(&programs);
    storm_with_calm(bed, clients, &[Fault::Kill], KINDS, |bed, draw| {
        relay::set_mode(bed, "all");
        relay::await_use(bed, &bed.members());
        // The fault follows at once, so it meets sections in transit, or their flush.
        relay::set_mode(bed, ["none", "spare", "all"][below(draw, 3)]);
    });
}

/// Brokers sync each record before they acknowledge it: several may lose their power at the same
/// time, and then only synced records of a majority remain.
#[test]
fn a_storm_of_disk_faults_loses_nothing() {
    let strict = [("log.flush.interval.messages", "1")];
    let bed = Bed::start(Disks::Own, &strict);
    storm(bed, Clients::Own, &[|_| Fault::CutAllPower], DISK_KINDS);
}

/// Injects one disruption of each kind in `first`, then random ones of `kinds`.
fn storm(bed: Bed, clients: Clients<'_>, first: &[Kind], kinds: &[Kind]) {
    storm_with_calm(bed, clients, first, kinds, |_, _| std::thread::sleep(CALM));
}

/// Like [`storm`], and calls `calm` before each disruption.
fn storm_with_calm(
    mut bed: Bed,
    clients: Clients<'_>,
    first: &[Kind],
    kinds: &[Kind],
    calm: fn(&Bed, &mut Draw),
) {
    let seed = seed();
    let disruptions = number(DISRUPTIONS_NAME).unwrap_or(DISRUPTIONS);
    println!("KLAMM_SEED={seed} {DISRUPTIONS_NAME}={disruptions}");
    let mut draw = Draw(seed);
    let mut first = first.iter();
    run(&mut bed, clients, |bed| {
        for number in 1..=disruptions {
            calm(bed, &mut draw);
            let disruption = match first.next() {
                Some(kind) => Disruption::of(*kind, bed.size(), &mut draw),
                None => Disruption::draw(kinds, bed.size(), &mut draw),
            };
            println!("disruption {number}: {disruption:?}");
            inject(bed, &disruption);
        }
    });
}

/// Injects the faults, waits, heals the cluster, and waits until every partition has a leader.
fn inject(bed: &mut Bed, disruption: &Disruption) {
    for fault in &disruption.faults {
        fault.inject(bed);
    }
    std::thread::sleep(disruption.lasts);
    bed.heal();
    let healed = Instant::now();
    bed.all_led(TOPIC, PARTITIONS);
    println!("  led {:?} after it was healed", healed.elapsed());
}

/// The number in an environment variable, if it is set.
pub(crate) fn number(name: &str) -> Option<u64> {
    let value = std::env::var(name).ok()?;
    Some(
        value
            .parse()
            .unwrap_or_else(|_| panic!("{name} must be a number")),
    )
}

/// Returns `KLAMM_SEED` or `SEED`, or else a different seed for each run.
pub(crate) fn seed() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let given = number("KLAMM_SEED").or_else(crate::support::run_seed);
    given.unwrap_or_else(|| since.expect("it is after 1970").as_secs())
}
