//! Duties of the controller: maintains the number of voters on the metadata, spreads them over
//! racks and machines, and replaces a voter that is being drained or has been lost for a long time.

use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use klamm_data_plane::partition::holders::metadata_replica;
use klamm_metadata::{CrowdingScore, Site};
use klamm_model::BrokerId;
use klamm_protocol::ErrorCode;
use klamm_replication::{Members, ReplicaId};

use super::{Controller, begin_change, forced};

/// How often to check the voters, if nothing happens in the meantime.
const PAUSE: Duration = Duration::from_millis(500);

/// Performs the duties whenever this broker is the controller, until the process ends.
pub fn perform_duties(controller: Rc<Controller>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        loop {
            if controller.shard.is_controller() {
                if forced::is_unfinished(&controller) {
                    // A failure is retried in the next round.
                    begin_change(&controller).await.ok();
                }
                keep_quorum(&controller);
            }
            controller.shard.peers.wait_for_change(PAUSE).await;
        }
    })
}

fn keep_quorum(controller: &Rc<Controller>) {
    let Some(cluster) = controller.shard.config().cluster.clone() else {
        return;
    };
    let partition = controller.shard.metadata();
    let wanted = {
        let driver = partition.driver();
        if !driver.can_change_members() || forced::is_unfinished(controller) {
            return;
        }
        let image = controller.shard.image();
        let alive = controller.shard.peers.alive();
        let now = controller.shard.clock.now();
        let patience = cluster.voter_replacement_after;
        let is_gone = |broker| {
            patience.is_some_and(|patience| {
                controller.shard.peers.unreached_for(broker, now) >= patience
            })
        };
        let leaving = controller.leaving.borrow();
        let registered: Vec<VoterState<'_>> = image
            .brokers()
            .filter(|broker| !leaving.contains(&broker.id))
            .map(|broker| {
                let replica = metadata_replica(broker.id);
                let is_alive = alive.contains(&broker.id);
                VoterState {
                    replica,
                    may_vote: is_alive
                        && (broker.id == controller.shard.node_id || driver.has_caught_up(replica)),
                    is_alive,
                    is_gone: is_gone(broker.id),
                    is_draining: image.duty(broker.id).drains(),
                    site: broker.site(),
                }
            })
            .collect();
        wanted_members(driver.members(), &registered, cluster.metadata_voters)
    };
    if let Some(members) = wanted {
        let brokers = partition.name(&members);
        tracing::info!(brokers, "changing the metadata voters");
        let now = controller.shard.clock.now();
        partition.drive(|driver, outcomes| driver.change_members(now, members, outcomes));
        controller.shard.handle_pending(partition);
    }
}

/// Timeout for giving the vote of a broker that is about to be removed to another broker.
const VOTE_TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
/// How often to check whether another broker has the vote.
const VOTE_TRANSFER_PAUSE: Duration = Duration::from_millis(20);

/// Keeps a broker from getting its vote back, as long as this value exists.
pub(super) struct DepartureGuard {
    controller: Rc<Controller>,
    broker: BrokerId,
}

impl Drop for DepartureGuard {
    fn drop(&mut self) {
        let mut leaving = self.controller.leaving.borrow_mut();
        if let Some(at) = leaving.iter().position(|broker| *broker == self.broker) {
            leaving.swap_remove(at);
        }
    }
}

/// Takes away the vote of a broker that is about to be removed; `None` if no other broker can take
/// it over now.
///
/// # Errors
/// [`ErrorCode::NotController`] if another broker has become the controller, for example because
/// this one is itself being removed.
pub(super) async fn revoke_vote(
    controller: &Rc<Controller>,
    broker: BrokerId,
) -> Result<Option<DepartureGuard>, ErrorCode> {
    controller.leaving.borrow_mut().push(broker);
    let leaving = DepartureGuard {
        controller: controller.clone(),
        broker,
    };
    let replica = metadata_replica(broker);
    let votes = || {
        let driver = controller.shard.metadata().driver();
        driver.members().all_voters().any(|voter| voter == replica)
    };
    let deadline = tokio::time::Instant::now() + VOTE_TRANSFER_TIMEOUT;
    while controller.shard.is_controller() {
        if !votes() {
            return Ok(Some(leaving));
        }
        if tokio::time::Instant::now() >= deadline {
            return Ok(None);
        }
        keep_quorum(controller);
        controller.shard.peers.flush();
        controller
            .shard
            .peers
            .wait_for_change(VOTE_TRANSFER_PAUSE)
            .await;
    }
    Err(ErrorCode::NotController)
}

/// The state of a registered broker, as a member of the metadata's group.
#[derive(Clone, Copy, Debug)]
struct VoterState<'a> {
    /// Its replica.
    replica: ReplicaId,
    /// Whether the broker is reached.
    is_alive: bool,
    /// Whether the broker is reached and its replica has caught up.
    may_vote: bool,
    /// Whether the broker has been unreachable for so long that another one may replace it as a
    /// voter.
    is_gone: bool,
    /// Whether the broker has to give up its vote. It stays a learner, because it needs the metadata
    /// until it is removed.
    is_draining: bool,
    /// Where the broker runs.
    site: Site<'a>,
}

/// Returns the members that the group should have; `None` if it has them already. All registered
/// brokers are members, and an odd number of them votes. Voters keep their votes as long as they
/// are registered and there are not too many.
fn wanted_members(
    current: &Members,
    registered: &[VoterState<'_>],
    voters_max: usize,
) -> Option<Members> {
    let is_voter = |member: &VoterState<'_>| current.voters.contains(&member.replica);
    let among = |is_eligible: &dyn Fn(&VoterState<'_>) -> bool| {
        let eligible: Vec<_> = registered.iter().copied().filter(is_eligible).collect();
        wanted_voters(current, &eligible, voters_max)
    };
    let is_handover = registered
        .iter()
        .any(|member| member.is_draining && is_voter(member));
    let voters = among(&|member| !member.is_draining)
        .filter(|voters| !is_handover || can_take_over(current, voters, registered, voters_max))
        .or_else(|| among(&|member| !member.is_draining || is_voter(member)))?;
    let learners = registered.iter().map(|member| member.replica);
    let learners: Vec<_> = learners
        .filter(|replica| !voters.contains(replica))
        .collect();
    let wanted = Members::of_voters(voters).with_learners(learners);
    let wanted = wanted.after_unclean_elections(current.unclean_elections);
    (wanted != *current).then_some(wanted)
}

/// Whether these voters can do without those that are draining: a majority of them is healthy,
/// no broker that is about to catch up would complete their number, and they survive as many failures.
fn can_take_over(
    current: &Members,
    voters: &[ReplicaId],
    registered: &[VoterState<'_>],
    voters_max: usize,
) -> bool {
    let staying = || registered.iter().filter(|member| !member.is_draining);
    let healthy = staying().filter(|member| member.may_vote && voters.contains(&member.replica));
    let possible = odd(voters_max.min(staying().filter(|member| member.is_alive).count()));
    // The replacement is away. Two voters would need each other, whereas the draining one still covers a failure.
    let is_weaker = voters.len().is_multiple_of(2)
        && registered.iter().any(|member| {
            member.is_draining && member.may_vote && current.voters.contains(&member.replica)
        });
    healthy.count() > voters.len() / 2 && voters.len() >= possible && !is_weaker
}

/// The voters among these brokers; `None` if none of them can vote yet.
fn wanted_voters(
    current: &Members,
    registered: &[VoterState<'_>],
    voters_max: usize,
) -> Option<Vec<ReplicaId>> {
    let is_registered =
        |replica: &ReplicaId| registered.iter().any(|member| member.replica == *replica);
    let size = odd(voters_max.min(registered.len()));
    let mut voters: Vec<ReplicaId> = current.voters.clone();
    voters.retain(is_registered);
    if voters.is_empty() {
        // No voter is removed until another replica can replace it.
        let replacement = registered.iter().find(|member| member.may_vote)?;
        voters.push(replacement.replica);
    }
    let is_alive = |replica: &ReplicaId| {
        let member = registered.iter().find(|member| member.replica == *replica);
        member.is_some_and(|member| member.is_alive)
    };
    if voters.len() > size {
        voters.sort_by_key(|replica| (!is_alive(replica), *replica));
        voters.truncate(size);
    }
    let candidates = registered.iter();
    let candidates =
        candidates.filter(|member| member.may_vote && !voters.contains(&member.replica));
    // The number of voters stays odd: four can lose no more members than three.
    let grown = odd(size.min(voters.len() + candidates.count()));
    while voters.len() < grown {
        let (next, _) = best_candidate(&voters, None, registered).expect("they were counted");
        voters.push(next);
    }
    if voters == current.voters {
        replace_one(&mut voters, registered);
    }
    if voters == current.voters {
        spread_one(&mut voters, registered);
    }
    Some(voters)
}

/// How many voters share a broker's rack and machine. The voter `vacant` is being replaced, and does not count.
fn crowding(
    broker: &VoterState<'_>,
    voters: &[ReplicaId],
    vacant: Option<usize>,
    registered: &[VoterState<'_>],
) -> CrowdingScore {
    let vacant = vacant.map(|seat| voters[seat]);
    let others = registered.iter();
    let others =
        others.filter(|member| voters.contains(&member.replica) && Some(member.replica) != vacant);
    let mut crowding = broker.site.crowding(others.map(|member| member.site));
    // Racks are configured one broker at a time. Meanwhile, brokers without a rack only appear to share one.
    if registered.iter().any(|member| member.site.rack.is_none()) {
        crowding.rack = 0;
    }
    crowding
}

/// The eligible learner that shares its rack and machine with the fewest voters. The learner would replace the
/// voter `vacant`, or be an additional voter.
fn best_candidate(
    voters: &[ReplicaId],
    vacant: Option<usize>,
    registered: &[VoterState<'_>],
) -> Option<(ReplicaId, CrowdingScore)> {
    let candidates = registered.iter();
    let candidates =
        candidates.filter(|member| member.may_vote && !voters.contains(&member.replica));
    let ranked =
        candidates.map(|member| (member.replica, crowding(member, voters, vacant, registered)));
    ranked.min_by_key(|(_, crowding)| *crowding)
}

/// Moves one vote to a rack or machine that has fewer, so that the loss of either does not cost the
/// majority. This happens only while all voters are healthy.
fn spread_one(voters: &mut [ReplicaId], registered: &[VoterState<'_>]) {
    let healthy = |replica: &ReplicaId| {
        let mut all = registered.iter();
        all.find(|member| member.replica == *replica && member.may_vote)
    };
    let Some(seated) = voters.iter().map(healthy).collect::<Option<Vec<_>>>() else {
        return;
    };
    let change = seated.iter().enumerate().rev().find_map(|(seat, voter)| {
        let (candidate, there) = best_candidate(voters, Some(seat), registered)?;
        (there < crowding(voter, voters, Some(seat), registered)).then_some((seat, candidate))
    });
    if let Some((seat, candidate)) = change {
        voters[seat] = candidate;
    }
}

/// Replaces a voter that is gone with a replica that may vote. Only one is replaced at a time, and
/// only if the healthy voters are a majority without counting either of the two.
fn replace_one(voters: &mut [ReplicaId], registered: &[VoterState<'_>]) {
    let is_well = |replica: &ReplicaId| {
        let mut all = registered.iter();
        all.any(|member| member.replica == *replica && member.may_vote)
    };
    let is_gone = |replica: &ReplicaId| {
        let mut all = registered.iter();
        all.any(|member| member.replica == *replica && member.is_gone)
    };
    let well = voters.iter().filter(|voter| is_well(voter)).count();
    if let Some(seat) = voters.iter().position(is_gone)
        && let Some((replacement, _)) = best_candidate(voters, Some(seat), registered)
        && well > voters.len() / 2
    {
        voters[seat] = replacement;
    }
}

/// Rounds down to an odd number, but not below 1.
fn odd(number: usize) -> usize {
    match number {
        0 => 1,
        even if even % 2 == 0 => even - 1,
        odd => odd,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(number: u64) -> ReplicaId {
        ReplicaId::new(number).unwrap()
    }

    fn members(voters: &[u64], learners: &[u64]) -> Members {
        let ids = |numbers: &[u64]| {
            numbers
                .iter()
                .map(|number| replica(*number))
                .collect::<Vec<_>>()
        };
        Members::of_voters(ids(voters)).with_learners(ids(learners))
    }

    fn voter(number: u64, is_alive: bool, has_caught_up: bool) -> VoterState<'static> {
        VoterState {
            replica: replica(number),
            is_alive,
            may_vote: is_alive && has_caught_up,
            is_gone: false,
            is_draining: false,
            site: Site::default(),
        }
    }

    fn gone(number: u64) -> VoterState<'static> {
        VoterState {
            is_gone: true,
            ..voter(number, false, false)
        }
    }

    #[test]
    fn the_survivor_of_a_forced_election_needs_no_change() {
        let current = members(&[1], &[]).after_unclean_elections(1);
        assert_eq!(wanted_members(&current, &[voter(1, true, true)], 3), None);
    }

    #[test]
    fn a_founder_first_gets_followers_and_then_two_voters_at_once() {
        let check = |current, registered: &[VoterState], expected| {
            assert_eq!(wanted_members(&current, registered, 3), expected);
        };
        let one = voter(1, true, true);
        let two = voter(2, true, true);
        let late = voter(3, true, false);
        check(members(&[1], &[]), &[one], None);
        check(
            members(&[1], &[]),
            &[one, voter(2, true, false)],
            Some(members(&[1], &[2])),
        );
        check(members(&[1], &[2]), &[one, two], None);
        check(
            members(&[1], &[2]),
            &[one, two, late],
            Some(members(&[1], &[2, 3])),
        );
        check(members(&[1], &[2, 3]), &[one, two, late], None);
        let three = voter(3, true, true);
        check(
            members(&[1], &[2, 3]),
            &[one, two, three],
            Some(members(&[1, 2, 3], &[])),
        );
        check(
            members(&[1, 2, 3], &[]),
            &[one, two, three, voter(4, true, true)],
            Some(members(&[1, 2, 3], &[4])),
        );
    }

    #[test]
    fn a_draining_broker_gives_up_its_vote_when_others_can_do_without_it() {
        let well = |number| voter(number, true, true);
        let draining = |number| VoterState {
            is_draining: true,
            ..well(number)
        };
        let late = |n| voter(n, true, false);
        let away = |n| voter(n, false, false);
        let check = |registered: &[VoterState], expected| {
            let learners: Vec<_> = (4..=registered.len() as u64).collect();
            let current = members(&[1, 2, 3], &learners);
            assert_eq!(wanted_members(&current, registered, 3), expected);
        };
        let moved = || Some(members(&[1, 2, 4], &[3]));
        check(&[well(1), well(2), draining(3), well(4)], moved());
        check(&[well(1), away(2), draining(3), well(4)], moved());
        check(&[well(1), well(2), draining(3), late(4)], None);
        check(&[well(1), away(2), draining(3), away(4)], None);
        check(&[well(1), well(2), draining(3), away(4)], None);
        let lost = VoterState {
            is_draining: true,
            ..away(3)
        };
        let two = Some(members(&[1, 2], &[3, 4]));
        check(&[well(1), well(2), lost, away(4)], two);
        check(
            &[well(1), well(2), draining(3)],
            Some(members(&[1], &[2, 3])),
        );
        // A draining broker gets no vote either.
        check(&[well(1), gone(2), well(3), draining(4)], None);
        check(&[draining(1), draining(2), draining(3)], None);
    }

    #[test]
    fn votes_are_spread_over_racks_while_all_voters_are_healthy() {
        let check = |racks: [&'static str; 4], healthy: u64, expected| {
            let registered = (1..).zip(racks).map(|(number, rack)| VoterState {
                site: Site {
                    rack: Some(rack),
                    machine: None,
                },
                ..voter(number, true, number > 4 - healthy)
            });
            let registered: Vec<_> = registered.collect();
            let current = members(&[1, 2, 3], &[4]);
            assert_eq!(wanted_members(&current, &registered, 3), expected);
        };
        check(["a", "a", "b", "c"], 4, Some(members(&[1, 4, 3], &[2])));
        check(["a", "a", "b", "c"], 3, None);
        check(["a", "a", "b", "b"], 4, None);
        check(["a", "b", "c", "d"], 4, None);
    }

    fn on_machines(machines: &'static str) -> Vec<VoterState<'static>> {
        let on = |at: usize| VoterState {
            site: Site {
                rack: None,
                machine: Some(&machines[at..=at]),
            },
            ..voter(at as u64 + 1, true, true)
        };
        (0..machines.len()).map(on).collect()
    }

    #[test]
    fn no_machine_gets_a_second_vote_while_another_has_none() {
        let six = on_machines("xxyyzz");
        let spread = members(&[1, 3, 5], &[2, 4, 6]);
        let founded = members(&[1], &[2, 3, 4, 5, 6]);
        assert_eq!(wanted_members(&founded, &six, 3), Some(spread.clone()));
        assert_eq!(wanted_members(&spread, &six, 3), None);
        let crowded = members(&[1, 2, 3], &[4, 5, 6]);
        assert_eq!(wanted_members(&crowded, &six, 3), Some(spread.clone()));

        let mut one_gone = six;
        one_gone[4].may_vote = false;
        one_gone[4].is_gone = true;
        let replaced = members(&[1, 3, 6], &[2, 4, 5]);
        assert_eq!(wanted_members(&spread, &one_gone, 3), Some(replaced));
    }

    #[test]
    fn votes_stay_where_no_machine_is_better() {
        let current = members(&[1, 2, 3], &[4]);
        for machines in ["xxxx", "xxyy", "wxyz"] {
            assert_eq!(wanted_members(&current, &on_machines(machines), 3), None);
        }
    }

    #[test]
    fn another_broker_gets_the_vote_of_a_removed_one() {
        let left = [1, 3, 4].map(|number| voter(number, true, true));
        let wanted = wanted_members(&members(&[1, 2, 3], &[4]), &left, 3);
        assert_eq!(wanted, Some(members(&[1, 3, 4], &[])));
        let lone = members(&[2], &[1, 3]);
        let behind = voter(1, true, false);
        let wanted = wanted_members(&lone, &[behind, left[1]], 3);
        assert_eq!(wanted, Some(members(&[3], &[1])));
        assert_eq!(wanted_members(&lone, &[behind], 3), None);
        let two = [voter(1, false, true), voter(3, true, true)];
        let wanted = wanted_members(&members(&[1, 2, 3], &[]), &two, 3);
        assert_eq!(wanted, Some(members(&[3], &[1])));
    }

    #[test]
    fn a_learner_that_has_caught_up_replaces_a_voter_that_was_lost_long_ago() {
        let check = |current, registered: &[VoterState], size, expected| {
            assert_eq!(wanted_members(&current, registered, size), expected);
        };
        let three = || members(&[1, 2, 3], &[4]);
        let well = |number| voter(number, true, true);
        let away = voter(2, false, false);
        check(three(), &[well(1), away, well(3), well(4)], 3, None);
        let replaced = Some(members(&[1, 4, 3], &[2]));
        check(three(), &[well(1), gone(2), well(3), well(4)], 3, replaced);
        let behind = voter(4, true, false);
        check(three(), &[well(1), gone(2), well(3), behind], 3, None);
        // The majority would depend on the new voter.
        let late = voter(3, true, false);
        check(three(), &[well(1), gone(2), late, well(4)], 3, None);
        // One voter is replaced at a time.
        let two_gone = [
            well(1),
            gone(2),
            gone(3),
            well(4),
            well(5),
            well(6),
            well(7),
        ];
        let five = members(&[1, 2, 3, 4, 5], &[6, 7]);
        let first = members(&[1, 6, 3, 4, 5], &[2, 7]);
        check(five, &two_gone, 5, Some(first.clone()));
        let second = Some(members(&[1, 6, 7, 4, 5], &[2, 3]));
        check(first, &two_gone, 5, second);
        // A voter that is back is not replaced.
        check(
            members(&[1, 4, 3], &[2]),
            &[well(1), well(2), well(3), well(4)],
            3,
            None,
        );
    }
}
