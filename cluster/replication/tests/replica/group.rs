//! Groups of replicas. Each has a disk that loses unsynced data, and the network delays, reorders
//! and loses messages. All faults depend on a seed. After every step the oracle checks what the
//! replicas show, commit and store.
//!
//! Other tests check the oracle itself: with each [`Sabotage`], some history must fail.

mod disk;
mod faults;
mod node;
mod oracle;
mod rest;
mod unclean;
mod world;

use klamm_simulation::seeds::any_fails;
use klamm_simulation::{Seeds, Tally, Trace};

use faults::{Counts, Faults, Sabotage};
use world::World;

/// Number of steps of a history before the faults end.
const STEPS: usize = 6_000;
/// The same for histories with membership changes, each of which takes one or two commits.
const STEPS_WITH_CHANGES: usize = 12_000;
/// Number of histories of each kind.
const SEEDS: Seeds = Seeds {
    one: "KLAMM_GROUP_SEED",
    many: "KLAMM_GROUP_SEEDS",
    ordinary: 200,
};
/// Number of histories, one of which must reveal a sabotage.
const SEEDS_TO_NOTICE: u64 = 500;

/// Runs one history. Returns the number of visible entries, and two kinds of counts.
fn history(seed: u64, faults: Faults, trace: &Trace) -> (u64, Counts, Tally) {
    let mut world = World::new(seed, faults, trace);
    world.run(match faults.changes {
        true => STEPS_WITH_CHANGES,
        false => STEPS,
    });
    (world.shown(), world.counts, world.tally)
}

/// Runs histories with fixed members, and histories in which replicas join and leave.
fn histories(name: &str, faults: Faults) {
    let fixed = histories_of(name, faults);
    let changes = true;
    let changing = histories_of(&format!("{name}, changing"), Faults { changes, ..faults });
    if let (Some(fixed), Some((seeds, changing))) = (fixed, changing) {
        assert!(fixed.1.truncations > 0, "no conflicts");
        assert!(changing.configurations > seeds, "few changes");
    }
}

/// Returns the number of histories and what happened in them; `None` if only a single one was
/// requested.
fn histories_of(name: &str, faults: Faults) -> Option<(u64, Counts)> {
    let results = SEEDS.run(|seed, trace| history(seed, faults, trace));
    let mut visible = 0;
    let mut counts = Counts::default();
    for (shown, happened, _) in &results {
        visible += shown;
        counts.add(happened);
    }
    let tally = Tally::sum(results.iter().map(|(_, _, tally)| tally));
    let seeds = tally.runs();
    #[expect(clippy::print_stdout, reason = "how much happened is asked for")]
    {
        println!("groups, {name}: {tally}; {visible} entries shown, {counts:?}");
    }
    if SEEDS.is_one() {
        return None;
    }
    assert!(visible > seeds * 15, "little was shown");
    assert!(counts.elections > seeds, "few elections");
    assert!(counts.sleeps > 5 * seeds, "little sleep");
    assert!(counts.archives > 5 * seeds, "little is archived");
    assert!(counts.deletions > 2 * seeds, "little is deleted");
    Some((seeds, counts))
}

/// Checks that the oracle reveals this sabotage in some history.
fn is_noticed(sabotage: Sabotage, faults: Faults) {
    let faults = Faults {
        sabotage: Some(sabotage),
        ..faults
    };
    let noticed = any_fails(SEEDS_TO_NOTICE, |seed, trace| history(seed, faults, trace));
    assert!(noticed, "{sabotage:?} went unnoticed");
}

const POWER: Faults = Faults {
    kills: true,
    power: true,
    ..Faults::NONE
};

#[test]
fn acknowledged_entries_survive_any_number_of_crashed_processes() {
    let faults = Faults {
        kills: true,
        ..Faults::NONE
    };
    histories("kills", faults);
}

#[test]
fn acknowledged_entries_survive_the_power_loss_of_a_minority() {
    histories("power", POWER);
}

#[test]
fn with_an_fsync_before_each_acknowledgement_nothing_is_lost_when_all_lose_power() {
    let faults = Faults {
        strict: true,
        ..POWER
    };
    histories("strict", faults);
}

#[test]
fn a_group_that_lost_power_as_a_whole_elects_the_replica_with_the_longest_log() {
    let faults = Faults {
        power: true,
        together: true,
        ..Faults::NONE
    };
    histories("together", faults);
}

const UNCLEAN: Faults = Faults {
    unclean: true,
    ..POWER
};

#[test]
fn entries_acknowledged_since_an_unclean_election_survive_returning_replicas() {
    for (name, changes) in [("unclean", false), ("unclean, changing", true)] {
        let faults = Faults { changes, ..UNCLEAN };
        if let Some((seeds, counts)) = histories_of(name, faults) {
            assert!(counts.given_up > seeds, "few logs are given up");
        }
    }
}

#[test]
fn a_replica_that_keeps_a_discarded_log_is_noticed() {
    is_noticed(Sabotage::GivenUpLogsGoOn, UNCLEAN);
}

#[test]
fn a_replica_that_votes_after_losing_acknowledged_entries_is_noticed() {
    is_noticed(Sabotage::NoVoteBar, POWER);
}

#[test]
fn a_replica_that_forgets_its_members_is_noticed() {
    let faults = Faults {
        changes: true,
        ..POWER
    };
    is_noticed(Sabotage::MembersAreForgotten, faults);
}

#[test]
fn a_false_fsync_of_the_log_is_noticed() {
    let faults = Faults {
        strict: true,
        ..POWER
    };
    is_noticed(Sabotage::SyncIsALie, faults);
}

#[test]
fn a_false_fsync_of_the_journal_is_noticed() {
    is_noticed(Sabotage::JournalSyncIsALie, POWER);
}

#[test]
fn an_acknowledgement_before_the_write_is_noticed() {
    let faults = Faults {
        power: false,
        ..POWER
    };
    is_noticed(Sabotage::WriteIsALie, faults);
}

#[test]
fn a_sleeping_group_that_misses_the_loss_of_its_leader_is_noticed() {
    is_noticed(Sabotage::LostLinksGoUnnoticed, Faults::NONE);
}
