//! Runs simulations, or the tests of a specific case, and interprets the result.

use std::fmt;
use std::process::{Command, Output};

use crate::tree::Tree;

/// The tests that must notice a missing guard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Simulation {
    /// Groups of replicas with simulated disks and a simulated network:
    /// `cluster/replication/tests/replica`.
    Replicas,
    /// One partition on several brokers, with the product's drivers and logs:
    /// `tests/simulation/cluster`.
    Brokers,
    /// The partitions of one broker: `tests/simulation/world`.
    OneBroker,
    /// Whole clusters, with metadata, groups, transactions and their clients: `tests/simulation/whole`.
    Whole,
    /// Whole clusters with random features and commands, and the kept plans: `tests/simulation/whole/swarm.rs`.
    Swarm,
    /// Whole clusters whose brokers join, drain, get lost and are removed:
    /// `tests/simulation/whole/operator.rs`.
    Operated,
    /// Whole clusters that mirror a model of Kafka: `tests/simulation/whole/mirroring.rs`.
    Mirrors,
    /// No simulation: a log is truncated, and the machine stops at each disk operation in turn
    /// (`storage/src/log/tests/cuts.rs`). For losses that need so many coincidences that a
    /// simulation hardly ever has them.
    Cuts,
    /// No simulation: scripts of the messages that one replica receives and sends
    /// (`cluster/replication/testdata`).
    Scripts,
    /// No simulation: batches and markers of one producer, in the orders that a partition must refuse
    /// (`storage/src/producer_state/tests`). A late marker has to arrive in the middle of the next
    /// transaction to do harm.
    Markers,
    /// No simulation of brokers: scripts of requests to a coordinator, and a log that is written,
    /// synced and lost at random times (`cluster/coordinator/tests`).
    Coordinator,
    /// No simulation: the decisions of `cluster/mirror`, for situations that the simulation hardly
    /// reaches. One is a truncated source that grows beyond the mirror's end before the next fetch.
    MirrorRules,
}

impl Simulation {
    /// Arguments that select the test target for Cargo.
    fn target(self) -> &'static [&'static str] {
        match self {
            Self::Replicas | Self::Scripts => &["--workspace", "--test", "replica"],
            Self::Brokers
            | Self::OneBroker
            | Self::Whole
            | Self::Swarm
            | Self::Operated
            | Self::Mirrors => &["--workspace", "--test", "simulation"],
            Self::Cuts | Self::Markers => &["--package", "klamm-storage", "--lib"],
            Self::MirrorRules => &["--package", "klamm-mirror", "--lib"],
            Self::Coordinator => &["--workspace", "--test", "coordinator"],
        }
    }

    /// Name of the environment variable with the number of seeds.
    fn variable(self) -> Option<&'static str> {
        match self {
            Self::Replicas => Some("KLAMM_GROUP_SEEDS"),
            Self::Brokers => Some("KLAMM_CLUSTER_SEEDS"),
            Self::OneBroker => Some("KLAMM_SEEDS"),
            Self::Whole | Self::Swarm | Self::Operated | Self::Mirrors => Some("KLAMM_WHOLE_SEEDS"),
            Self::Cuts | Self::Scripts | Self::Markers | Self::Coordinator | Self::MirrorRules => {
                None
            }
        }
    }

    /// Filters for the tests to run.
    fn tests(self) -> &'static [&'static str] {
        match self {
            Self::Replicas => &[
                "group::acknowledged_entries_survive_the_power_loss",
                "group::acknowledged_entries_survive_any_number",
                "group::a_group_that_lost_power_as_a_whole",
                "group::with_an_fsync_before_each_acknowledgement",
                "group::entries_acknowledged_since_an_unclean_election",
            ],
            Self::Brokers => &["cluster::acknowledged_records"],
            Self::OneBroker => &["no_acknowledged_record_is_lost"],
            Self::Whole => &["whole::clients_see_no_anomaly"],
            Self::Swarm => &[
                "whole::worker::kept_plans",
                "whole::the_swarm",
                "whole::batches_of_requests_that_have_timed_out",
            ],
            Self::Operated => &["whole::brokers_join_drain_and_leave"],
            Self::Mirrors => &["whole::a_mirror"],
            Self::Cuts => &["log::tests::cuts"],
            Self::Scripts => &["scripts"],
            Self::Markers => &["producer_state::tests::transactions"],
            Self::MirrorRules => &["following::tests", "promotion::tests"],
            Self::Coordinator => &["scripts", "properties"],
        }
    }
}

/// The result of running a simulation against the sources.
pub(crate) enum Verdict {
    /// A test failed, or an event that the simulation should produce did not occur.
    Noticed { seed: Option<u64>, why: String },
    /// The tests did not finish in time.
    Stuck,
    /// All tests passed.
    Unnoticed,
    /// The sources do not compile: the mutation must be updated.
    NotBuilt(String),
}

impl Verdict {
    pub(crate) fn is_noticed(&self) -> bool {
        matches!(self, Self::Noticed { .. } | Self::Stuck)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Noticed {
                seed: Some(seed),
                why,
            } => write!(f, "noticed at seed {seed}: {why}"),
            Self::Noticed { seed: None, why } => write!(f, "noticed without a seed: {why}"),
            Self::Stuck => f.write_str("noticed: it never ends"),
            Self::Unnoticed => f.write_str("nothing noticed"),
            Self::NotBuilt(why) => write!(f, "cannot be built: {why}"),
        }
    }
}

/// Builds the simulation and runs it with this number of seeds, until one fails.
pub(crate) fn run(tree: &Tree, simulation: Simulation, worlds: u64) -> Verdict {
    let target = simulation.target();
    let built = cargo(tree, target).arg("--no-run").output();
    let built = built.expect("cargo can be started");
    if !built.status.success() {
        let errors = String::from_utf8_lossy(&built.stderr).into_owned();
        let first = errors.lines().find(|line| line.starts_with("error"));
        return Verdict::NotBuilt(first.unwrap_or("for no reason given").to_owned());
    }
    // Their seeds take five times as long, and a run that reaches the time limit counts as noticed.
    let worlds = match simulation {
        Simulation::Operated | Simulation::Mirrors => worlds / 5,
        _ => worlds,
    };
    let mut verdicts = simulation.tests().iter().map(|test| {
        let mut command = cargo(tree, target);
        command.args(["--", test]);
        command.envs(simulation.variable().map(|name| (name, worlds.to_string())));
        verdict_of(&command.output().expect("cargo can be started"))
    });
    let noticed = verdicts.find(Verdict::is_noticed);
    noticed.unwrap_or(Verdict::Unnoticed)
}

fn verdict_of(output: &Output) -> Verdict {
    match output.status.code() {
        Some(0) => Verdict::Unnoticed,
        Some(TIMED_OUT) => Verdict::Stuck,
        _ => {
            let mut said = String::from_utf8_lossy(&output.stdout).into_owned();
            said.push_str(&String::from_utf8_lossy(&output.stderr));
            Verdict::Noticed {
                seed: seed_in(&said),
                why: first_panic(&said).to_owned(),
            }
        }
    }
}

/// Exit status of the command `timeout` after the time limit.
const TIMED_OUT: i32 = 124;

/// `cargo test --workspace` for one target. It has its own build directory: Cargo identifies a crate by its
/// path below the workspace root, which is equal in the copy and the workspace, so in a common
/// directory it would take one for the other.
fn cargo(tree: &Tree, target: &[&str]) -> Command {
    let mut command = Command::new("timeout");
    command
        .args(["20m", "cargo", "test", "--quiet"])
        .args(target)
        .current_dir(tree.root())
        .env("CARGO_TARGET_DIR", tree.root().join("../build"))
        // Optimising the crates takes less time than 500 simulations without optimisation.
        .env("CARGO_PROFILE_DEV_OPT_LEVEL", "1");
    command
}

/// Returns the seed that failed, from the simulation's output.
fn seed_in(said: &str) -> Option<u64> {
    said.split("seed ").skip(1).find_map(|rest| {
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
        digits.parse().ok()
    })
}

/// Returns the message of the first panic.
fn first_panic(said: &str) -> &str {
    let mut lines = said
        .lines()
        .skip_while(|line| !line.contains("panicked at"));
    lines.nth(1).map_or("no panic", str::trim)
}
