//! Whole clusters: three to five brokers with a simulated disk, clock and network, and clients that
//! speak Kafka's protocol to them.
//!
//! The brokers are the product ([`SimulatedBroker`](klamm_broker::server::SimulatedBroker)): they found
//! their cluster, and run their own connections, handlers, coordinators, controller and planner. Only the
//! machine is replaced, by [`host`] and [`network`]. There is no TLS. Only the [`swarm`], [`wrong_archive`] and
//! [`relaying`] have an archive.
//!
//! [`clients`] record what they do and which answers they get. Producers have several batches in flight.
//! Transactional ones use the current protocol or the older one, and some replace each other.
//!
//! Faults are in [`faults`] and [`targeted`], and the loss of a majority in [`power_failure`]. After every
//! poll of a broker, a term must have one leader, and visible records and metadata images must be the same
//! everywhere and forever ([`observer`], [`oracle`]). After the faults have ended, every group must have a
//! leader within ten seconds, all clients must finish, all transactions must end, replicas and images must
//! be equal, and the checker must find no anomaly in the history ([`settle`]).
//!
//! In some simulations, an [`operator`] also adds, drains and removes brokers, and machines are lost for
//! good. Half of the runs with random faults replicate through a relay.
//!
//! The [`swarm`] combines features, commands and faults at random. [`scenarios`] lists it and all others.
//! `cargo simulate` runs them with new seeds. Some of the swarm's plans have a second cluster, in another of the [`regions`].

mod beginning;
mod broker_log;
mod clients;
mod copying;
mod faults;
mod forwarding;
mod full_disk;
mod host;
mod interruption;
mod links;
mod lost_voters;
mod mirroring;
mod mounts;
mod network;
mod observer;
mod old_id;
mod operator;
mod oracle;
mod plans;
mod power_failure;
mod refusals;
mod regions;
mod relay_store;
mod relaying;
mod reopening;
mod rules;
mod scenarios;
mod settle;
mod standing;
mod swarm;
mod targeted;
mod uncounted_disk;
mod vote_bar;
mod worker;
mod world;
mod wrong_archive;
mod wrong_clock;

use std::rc::Rc;

use faults::Pace;
use klamm_simulation::{Random, Tally, Trace, any_fails, run_twice};
use operator::transitions::{Transition, Transitions};
use rules::{Rules, Sabotage};
use scenarios::{STANDBY, SWARM, Scenario, draw, faults};
use settle::RunResult;
use world::World;

#[test]
fn the_swarm_finds_no_fault() {
    let results = Scenario::named(SWARM).run_seeds();
    println!(
        "swarm: {}",
        Tally::sum(results.iter().map(|result| &result.tally))
    );
}

#[test]
fn a_standby_loses_no_record_whatever_the_operator_does() {
    Scenario::named(STANDBY).run_seeds();
}

#[test]
fn clients_see_no_anomaly_in_clusters_with_faults() {
    let scenario = Scenario::named("faults");
    let results = scenario.run_seeds();
    let sum = |count_of: fn(&RunResult) -> u64| results.iter().map(count_of).sum::<u64>();
    let acknowledged = sum(|result| result.acknowledged);
    let corrections = sum(|result| result.corrections);
    let transactions = sum(|result| result.transactions);
    let relayed_bytes = sum(|result| result.relayed_bytes);
    let tally = Tally::sum(results.iter().map(|result| &result.tally));
    println!(
        "whole clusters: {tally}; {acknowledged} records acknowledged, {} polled, {} commits of \
         offsets, {transactions} transactions, {} records of metadata, {corrections} logs cut, {relayed_bytes} bytes relayed",
        sum(|result| result.polled),
        sum(|result| result.commits),
        sum(|result| result.changes),
    );
    let runs = tally.runs();
    if runs >= scenario.ordinary {
        assert!(acknowledged > 20 * runs, "little was acknowledged");
        assert!(transactions > 2 * runs, "few transactions are committed");
        assert!(4 * corrections > runs, "few logs are cut");
        assert!(relayed_bytes > 1_000 * runs, "little was relayed");
        assert!(
            sum(|result| result.rejected_appends) > 0,
            "rejections are not counted"
        );
    }
}

/// With this seed, a consumer asks a restarted replica while the partition has no leader.
#[test]
fn a_replica_between_leaders_shows_no_outdated_high_watermark() {
    faults(194, None, &Trace::default());
}

#[test]
fn a_broker_with_a_full_disk_lets_others_lead_and_votes() {
    let results = Scenario::named("full-disk").run_seeds();
    assert!(results.iter().all(|result| result.acknowledged > 20));
}

#[test]
fn transactions_keep_their_results_when_a_majority_loses_power() {
    let results = Scenario::named("power-failure").run_seeds();
    let transactions: u64 = results.iter().map(|result| result.transactions).sum();
    assert!(results.len() == 1 || transactions > 2 * results.len() as u64);
}

#[test]
fn brokers_join_drain_and_leave_without_an_anomaly() {
    /// With this many seeds, even the rare transitions have to occur.
    const THOROUGH: u64 = 60;
    let scenario = Scenario::named("operated");
    let results = scenario.run_seeds();
    let tally = Tally::sum(results.iter().map(|result| &result.tally));
    let transitions = Transitions::sum(results.iter().map(|result| &result.transitions));
    let acknowledged: u64 = results.iter().map(|result| result.acknowledged).sum();
    println!("operated clusters: {tally}; {acknowledged} records acknowledged; {transitions}");
    let never = Transition::EXPECTED
        .into_iter()
        .filter(|transition| transitions.of(*transition) == 0);
    let never: Vec<_> = never.collect();
    if tally.runs() >= scenario.ordinary {
        assert!(acknowledged > 20 * tally.runs(), "little was acknowledged");
        let allowed = if tally.runs() < THOROUGH {
            Transition::EXPECTED.len() * 2 / 3
        } else {
            0
        };
        assert!(never.len() <= allowed, "never: {never:?}");
    }
}

#[test]
fn no_record_is_archived_in_a_wrong_location() {
    let results = Scenario::named("wrong-archive").run_seeds();
    assert!(results.iter().all(|result| result.acknowledged > 20));
}

#[test]
fn appends_keep_their_order_while_the_relay_changes_and_its_store_fails() {
    let results = Scenario::named("faulty-store").run_seeds();
    let relayed_bytes: u64 = results.iter().map(|result| result.relayed_bytes).sum();
    println!("faulty stores: {relayed_bytes} bytes relayed");
    assert!(results.len() == 1 || relayed_bytes > 20_000 * results.len() as u64);
}

#[test]
fn a_forced_election_survives_crashes_and_shuts_the_old_voters_out() {
    Scenario::named("lost-voters").run_seeds();
}

#[test]
fn a_mirror_keeps_each_acknowledged_record_through_promotions_and_reverts() {
    let results = Scenario::named("mirror-moves").run_seeds();
    let written: u64 = results.iter().map(|result| result.acknowledged).sum();
    let tally = Tally::sum(results.iter().map(|result| &result.tally));
    println!("mirrors: {tally}; {written} records acknowledged");
    assert!(
        written > 20 * results.len() as u64,
        "little was acknowledged"
    );
}

/// With this seed, the source's producer never pauses after a revert has lifted the fence.
#[test]
fn a_revert_is_given_up_if_a_producer_keeps_writing_at_the_source() {
    World::run(draw(14, None), &Trace::default(), World::run_with_moves);
}

#[test]
fn a_mirror_follows_after_a_revert_at_whose_end_the_leader_has_changed() {
    let meets_its_case = |seed| {
        let mut rules = Rules::plain(3);
        rules.set("auto.leader.rebalance.enable", false);
        let mut pace = Pace::plain();
        pace.message_ms = 20;
        let run = World::run_with_an_export_that_outlasts_its_revert;
        World::run((rules, pace, Random::new(seed)), &Trace::default(), run)
    };
    assert!((0..10).any(meets_its_case));
}

#[test]
fn a_mirror_that_is_promoted_survives_a_blackout() {
    Scenario::named("mirror-blackout").run_seeds();
}

#[test]
fn a_mirror_has_what_its_source_has_or_stops() {
    let results = Scenario::named("mirror-source").run_seeds();
    let has_stopped = results.iter().any(|result| result.stopped_partitions > 0);
    assert!(results.len() == 1 || has_stopped, "no log has diverged");
}

#[test]
fn forwarded_requests_of_different_clients_do_not_wait_for_each_other() {
    let (rules, mut pace, random) = draw(0, None);
    pace.message_ms = 20;
    pace.lost_one_in = u64::MAX;
    let run = async |world: Rc<World>| world.run_with_forwarded_requests(100).await;
    let [one, hundred] = World::run((rules, pace, random), &Trace::default(), run);
    assert!(hundred < 5 * one, "{hundred:?} instead of {one:?}");
}

#[test]
fn a_replica_that_is_opened_again_knows_what_has_changed_meanwhile() {
    let (mut rules, mut pace, random) = draw(0, None);
    rules.brokers = 4;
    rules.founders = 4;
    pace.lost_one_in = u64::MAX;
    let run = World::run_with_changes_while_a_replica_opens;
    World::run((rules, pace, random), &Trace::default(), run);
}

#[test]
fn a_replica_moves_to_a_broker_with_a_wrong_clock_but_does_not_lead() {
    let (mut rules, mut pace, random) = draw(0, None);
    rules.brokers = 4;
    rules.founders = 4;
    pace.lost_one_in = u64::MAX;
    let run = World::run_with_a_move_to_a_wrong_clock;
    World::run((rules, pace, random), &Trace::default(), run);
}

#[test]
fn a_new_leader_of_a_mirror_that_has_refused_a_batch_lets_the_producer_retry_the_next() {
    let (mut rules, mut pace, random) = draw(0, None);
    rules.set("auto.leader.rebalance.enable", false);
    pace.lost_one_in = u64::MAX;
    let run = World::run_with_a_batch_that_a_follower_refuses;
    World::run((rules, pace, random), &Trace::default(), run);
}

#[test]
fn a_batch_does_not_overtake_one_that_was_refused_for_lack_of_a_lease() {
    run_plainly(Rules::plain(3), World::run_with_a_lease_that_returns);
}

#[test]
fn a_leader_that_may_be_replaced_does_not_call_a_batch_out_of_order() {
    run_plainly(Rules::plain(3), World::run_with_a_gap_at_a_paused_leader);
}

#[test]
fn requests_without_acknowledgements_do_not_keep_their_memory_beside_a_hanging_disk() {
    let mut rules = Rules::plain(3);
    rules.set("klamm.memory.bytes", swarm::MEMORY_BYTES);
    rules.set("klamm.log.writer", "offload");
    run_plainly(
        rules,
        World::run_with_unacknowledged_writes_to_a_hanging_disk,
    );
}

#[test]
fn a_controller_whose_disk_hangs_before_its_registration_is_replaced() {
    run_plainly(
        Rules::plain(3),
        World::run_with_a_controller_that_hangs_at_its_election,
    );
}

#[test]
fn batches_of_requests_that_have_timed_out_do_not_fill_the_heap_beside_a_slow_disk() {
    let mut rules = Rules::plain(3);
    rules.set("klamm.memory.bytes", swarm::MEMORY_BYTES);
    run_plainly(rules, World::run_with_writes_behind_slow_deletions);
}

#[test]
fn an_old_deletion_does_not_keep_other_topics_from_being_created() {
    run_plainly(Rules::plain(2), World::run_with_an_old_deletion);
}

#[test]
fn new_brokers_found_no_second_cluster_during_an_outage_of_theirs() {
    let mut rules = Rules::plain(6);
    rules.founders = 3;
    run_plainly(rules, World::run_with_an_outage_while_brokers_join);
}

fn run_plainly(rules: Rules, scenario: impl AsyncFnOnce(Rc<World>)) {
    World::run(
        (rules, Pace::plain(), Random::new(0)),
        &Trace::default(),
        scenario,
    );
}

#[test]
fn a_follower_behind_the_start_of_the_log_gets_a_copy() {
    run_twice(0, |seed, trace| {
        let (mut rules, mut pace, random) = draw(seed, None);
        rules.set("log.dirs", copying::LOG_DIRS.join(","));
        rules.set("log.initial.task.delay.ms", 0);
        rules.set("log.retention.check.interval.ms", 300);
        pace.lost_one_in = u64::MAX;
        let run = World::run_with_a_follower_that_needs_a_copy;
        World::run((rules, pace, random), trace, run);
    });
}

#[test]
fn a_seed_gives_the_same_whole_run_twice() {
    for seed in 0..2 {
        run_twice(seed, |seed, trace| faults(seed, None, trace));
    }
}

#[test]
fn an_acknowledgement_by_the_leader_alone_is_noticed_by_clients() {
    check_noticed(Sabotage::AckByLeaderAlone);
}

#[test]
fn a_leader_that_has_forgotten_its_producers_is_noticed() {
    check_noticed(Sabotage::ProducersAreForgotten);
}

#[test]
fn a_broker_that_votes_after_losing_acknowledged_records_is_noticed() {
    let run = |seed, sabotage, trace: &Trace| {
        World::run(
            draw(seed, sabotage),
            trace,
            World::run_with_a_majority_that_lacks_records,
        )
    };
    let fails = |seed| any_fails(1, |_, trace| run(seed, Some(Sabotage::NoVoteBar), trace));
    // About one seed in ten shows the loss, and any change of the broker's writes changes which.
    let seed = (0..200).find(|seed| fails(*seed)).expect("it is noticed");
    run(seed, None, &Trace::default());
}

#[test]
fn segments_of_brokers_that_were_never_synced_are_noticed() {
    check_noticed(Sabotage::SegmentSyncIsALie);
}

#[test]
fn journals_of_brokers_that_were_never_synced_are_noticed() {
    check_noticed(Sabotage::JournalSyncIsALie);
}

fn check_noticed(sabotage: Sabotage) {
    const SEEDS: u64 = 200;
    let noticed = any_fails(SEEDS, |seed, trace| faults(seed, Some(sabotage), trace));
    assert!(noticed, "{sabotage:?} went unnoticed in {SEEDS} seeds");
}
