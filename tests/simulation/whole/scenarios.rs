//! The table of scenarios that work with any seed. The tests run their first seeds, and `cargo simulate` new ones.

use std::time::Duration;

use klamm_simulation::{Random, Seeds, Trace};

use super::faults::Pace;
use super::rules::{Rules, Sabotage};
use super::settle::RunResult;
use super::swarm::drawing::{self, Selection};
use super::world::World;
use super::{operator, swarm, wrong_archive};

pub(super) struct Scenario {
    pub(super) name: &'static str,
    /// The number of seeds in `cargo test`.
    pub(super) ordinary: u64,
    /// Its share of the seeds of `cargo simulate`.
    share: u64,
    pub(super) run: fn(u64, &Trace) -> RunResult,
}

pub(super) const SWARM: &str = "swarm";
/// The swarm with a second cluster.
pub(super) const STANDBY: &str = "standby";

#[rustfmt::skip]
const SCENARIOS: &[Scenario] = &[
    Scenario { name: SWARM, ordinary: 2, share: 66, run: swarm },
    Scenario { name: STANDBY, ordinary: 1, share: 5, run: standby },
    Scenario { name: "faults", ordinary: 20, share: 10, run: |seed, trace| faults(seed, None, trace) },
    Scenario { name: "operated", ordinary: 3, share: 5, run: operator::run },
    Scenario { name: "power-failure", ordinary: 10, share: 3, run: power_failure },
    Scenario { name: "full-disk", ordinary: 3, share: 1, run: full_disk },
    Scenario { name: "wrong-archive", ordinary: 3, share: 2, run: wrong_archive },
    Scenario { name: "faulty-store", ordinary: 3, share: 1, run: faulty_store },
    Scenario { name: "lost-voters", ordinary: 6, share: 2, run: lost_voters },
    Scenario { name: "mirror-moves", ordinary: 6, share: 3, run: mirror_moves },
    Scenario { name: "mirror-blackout", ordinary: 6, share: 1, run: mirror_blackout },
    Scenario { name: "mirror-source", ordinary: 6, share: 1, run: mirror_source },
    // Each seed is dozens of runs, so it runs only if it is named.
    Scenario { name: "interrupted", ordinary: 0, share: 0, run: swarm::long_commands::interrupt_at_each_effect },
];

impl Scenario {
    /// Panics if there is no such scenario.
    pub(super) fn named(name: &str) -> &'static Self {
        let names = || Vec::from_iter(SCENARIOS.iter().map(|scenario| scenario.name)).join(", ");
        let found = SCENARIOS.iter().find(|scenario| scenario.name == name);
        found.unwrap_or_else(|| panic!("there is no such scenario: choose one of {}", names()))
    }

    /// The scenario that a seed selects.
    pub(super) fn of(seed: u64) -> &'static Self {
        let shares = Vec::from_iter(SCENARIOS.iter().map(|scenario| scenario.share));
        // The scenario's first number must not depend on this choice.
        &SCENARIOS[Random::new(!seed).weighted(&shares)]
    }

    pub(super) fn seeds(&self) -> Seeds {
        Seeds {
            one: "KLAMM_WHOLE_SEED",
            many: "KLAMM_WHOLE_SEEDS",
            ordinary: self.ordinary,
        }
    }

    /// Runs the seeds of a test.
    pub(super) fn run_seeds(&self) -> Vec<RunResult> {
        self.seeds().run(self.run)
    }
}

pub(super) fn draw(seed: u64, sabotage: Option<Sabotage>) -> (Rules, Pace, Random) {
    let mut random = Random::new(seed);
    (
        Rules::draw(sabotage, &mut random),
        Pace::draw(&mut random),
        random,
    )
}

/// Like [`draw`]. Odd seeds have a relay.
fn draw_with_relay(seed: u64, sabotage: Option<Sabotage>) -> (Rules, Pace, Random) {
    let (mut rules, pace, mut random) = draw(seed, sabotage);
    if seed % 2 == 1 {
        rules = rules.relayed(&mut random);
    }
    (rules, pace, random)
}

fn swarm(seed: u64, trace: &Trace) -> RunResult {
    swarm::run(&drawing::draw(seed, Selection::Random), trace)
}

fn standby(seed: u64, trace: &Trace) -> RunResult {
    swarm::run(&drawing::draw(seed, Selection::Standby), trace)
}

pub(super) fn faults(seed: u64, sabotage: Option<Sabotage>, trace: &Trace) -> RunResult {
    World::run(
        draw_with_relay(seed, sabotage),
        trace,
        World::run_with_faults,
    )
}

fn power_failure(seed: u64, trace: &Trace) -> RunResult {
    let (mut rules, pace, random) = draw_with_relay(seed, None);
    rules.loses_majority = true;
    World::run(
        (rules, pace, random),
        trace,
        World::run_with_a_power_failure,
    )
}

fn full_disk(seed: u64, trace: &Trace) -> RunResult {
    World::run(draw(seed, None), trace, World::run_with_a_full_disk)
}

fn wrong_archive(seed: u64, trace: &Trace) -> RunResult {
    let (rules, mut pace, random) = draw(seed, None);
    // A follower that lags would need a copy of the log.
    pace.lost_one_in = u64::MAX;
    let rules = rules.archived(wrong_archive::LOCAL_RETENTION);
    World::run((rules, pace, random), trace, World::run_with_wrong_archives)
}

fn faulty_store(seed: u64, trace: &Trace) -> RunResult {
    let (rules, pace, mut random) = draw(seed, None);
    let local_retention = Duration::from_secs(3_600);
    let mut rules = rules.archived(local_retention).relayed(&mut random);
    rules.set("log.cleaner.enable", true);
    rules.set("log.cleaner.backoff.ms", 1_000);
    // A new leader probes its followers, which may reject that.
    rules.set("auto.leader.rebalance.enable", false);
    World::run((rules, pace, random), trace, World::run_with_a_faulty_store)
}

fn lost_voters(seed: u64, trace: &Trace) -> RunResult {
    World::run(draw(seed, None), trace, World::run_with_lost_voters);
    RunResult::default()
}

fn mirror_moves(seed: u64, trace: &Trace) -> RunResult {
    let (written, tally) = World::run(draw(seed, None), trace, World::run_with_moves);
    RunResult {
        acknowledged: written as u64,
        tally,
        ..RunResult::default()
    }
}

fn mirror_blackout(seed: u64, trace: &Trace) -> RunResult {
    World::run(draw(seed, None), trace, World::run_with_a_blackout);
    RunResult::default()
}

fn mirror_source(seed: u64, trace: &Trace) -> RunResult {
    RunResult {
        stopped_partitions: World::run(draw(seed, None), trace, World::run_with_a_changing_source),
        ..RunResult::default()
    }
}
