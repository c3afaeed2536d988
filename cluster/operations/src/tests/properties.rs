//! Properties of the planner on random clusters. `KLAMM_PLANNER_SEEDS` sets their number.
#![expect(clippy::disallowed_methods, reason = "reads the number of seeds")]

use klamm_metadata::{Duty, DutyOrder};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::*;
use crate::cluster::Cluster;
use crate::plan::{Plan, Scope, plan};

struct Draw(ChaCha8Rng);

impl Draw {
    fn below(&mut self, bound: usize) -> usize {
        self.0.next_u32() as usize % bound
    }

    /// Between 0.1 and 10 times `typical`, evenly on a logarithmic scale.
    fn around(&mut self, typical: u64) -> u64 {
        (typical as f64 * 10_f64.powf(self.below(2_001) as f64 / 1_000.0 - 1.0)) as u64
    }
}

/// Runs a check for each seed; `share` of the usual number, for slow checks.
fn for_seeds(share: f64, check: impl Fn(&mut Draw)) {
    let wanted = std::env::var("KLAMM_PLANNER_SEEDS").ok();
    let seeds: f64 = wanted.map_or(2_000.0, |text| text.parse().expect("a number"));
    for seed in 0..(seeds * share) as u64 {
        let check = || check(&mut Draw(ChaCha8Rng::seed_from_u64(seed)));
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(check));
        assert!(outcome.is_ok(), "seed {seed}");
    }
}

/// A cluster in any state: replicas anywhere, brokers away, draining or removed, disks of all
/// sizes, and reassignments in progress.
fn disordered(draw: &mut Draw) -> World {
    let brokers = 3 + draw.below(7);
    let racks = draw.below(5);
    let rack = |draw: &mut Draw| match racks {
        0 => '-',
        _ => char::from(b'a' + draw.below(racks) as u8),
    };
    let mut world = World::of(&(0..brokers).map(|_| rack(draw)).collect::<String>());
    if draw.below(2) == 0 {
        let machine = |_| char::from(b'w' + draw.below(4) as u8);
        world.put_on(&(0..brokers).map(machine).collect::<String>());
    }
    let some = |draw: &mut Draw, count: usize| {
        let mut all: Vec<_> = (1..=brokers as i32).collect();
        (0..count)
            .map(|_| all.remove(draw.below(all.len())))
            .collect::<Vec<_>>()
    };
    for _ in 0..draw.below(50) {
        let factor = [1, 2, 3, 3, 3, 5][draw.below(6)].min(brokers);
        let replicas = some(draw, factor);
        let size = draw.around(10 * GB);
        let key = world.add(&format!("t{factor}"), &replicas, size);
        world.partitions.insert(key, (size, draw.around(1_000_000)));
        if draw.below(10) == 0 {
            let moving = PartitionImage::of_brokers(ids(&replicas));
            let moving = moving.reassigned_to(&ids(&some(draw, factor)));
            world.apply(&MetadataRecord::partition(key.0, key.1, moving));
        }
    }
    world.copied_percent = draw.below(101) as u64;
    for id in 1..=brokers as i32 {
        world.machine(id).total_bytes = draw.around(2_000 * GB);
        match draw.below(16) {
            0 | 1 => world.stop(id),
            2 => world.machine(id).condition = Some(Condition::DiskFull),
            3 => world.apply(&MetadataRecord::UnregisterBroker { id: BrokerId(id) }),
            4..=6 => world.apply(&MetadataRecord::BrokerDuty {
                id: BrokerId(id),
                order: DutyOrder {
                    duty: Duty::ALL[1 + draw.below(4)],
                    since: Timestamp(0),
                    reason: String::new(),
                },
            }),
            _ => {}
        }
    }
    world.pass([0, 2, 20][draw.below(3)] * MINUTE);
    world
}

/// A balanced cluster of three racks or none, with three replicas of each partition.
fn orderly(draw: &mut Draw) -> World {
    let per_rack = 1 + draw.below(3);
    let mut world = World::of(&["abc", "---"][draw.below(2)].repeat(per_rack));
    for at in 0..(60 + draw.below(60)) * per_rack {
        let in_rack = |rack: usize| (1 + (at + rack) % 3 + 3 * draw.below(per_rack)) as i32;
        let replicas = [0, 1, 2].map(in_rack);
        let size = draw.around(GB);
        let key = world.add("t", &replicas, size);
        world.partitions.insert(key, (size, draw.around(1_000_000)));
    }
    balance(&mut world);
    world
}

fn balance(world: &mut World) -> u64 {
    world.command(json!({"command": "balance"})).unwrap();
    world.settle()
}

/// Plans all goals, and starts every move.
fn start_all(world: &mut World, snapshot: &Snapshot) -> Plan {
    let cluster = Cluster::of(snapshot);
    let plan = plan(&cluster, Scope::All, &BTreeSet::new());
    for step in &plan.moves {
        world.apply(&step.record(&cluster.partitions[step.partition]));
    }
    plan
}

fn bytes_on(world: &World, id: BrokerId) -> u64 {
    let held = world.all().filter(|(_, one)| one.replica_on(id).is_some());
    held.map(|(key, _)| world.partitions[&key].0).sum()
}

#[test]
fn every_move_is_legal_and_every_replica_that_cannot_leave_is_listed() {
    let goals = std::cell::RefCell::new(BTreeSet::new());
    for_seeds(1.0, |draw| {
        let before = disordered(draw);
        let mut world = before.clone();
        let snapshot = before.snapshot();
        let plan = start_all(&mut world, &snapshot);
        let cluster = Cluster::of(&snapshot);
        for step in &plan.moves {
            goals.borrow_mut().insert(step.goal);
            let partition = &cluster.partitions[step.partition];
            let from = partition.target();
            let distinct: BTreeSet<_> = step.to.iter().collect();
            assert_eq!((step.to.len(), distinct.len()), (from.len(), from.len()));
            assert!(partition.leader.is_some());
            let up = |brokers: &[BrokerId]| brokers.iter().filter(|id| world.is_up(**id)).count();
            assert!(up(&step.to) >= up(&from), "reachable replicas");
            let racks = |brokers: &[BrokerId]| world.racks_of(brokers.iter().copied()).len();
            if !from.iter().any(|id| cluster.must_be_emptied(*id)) && step.goal != Goal::Repair {
                assert!(!partition.image.is_reassigning());
                assert!(racks(&step.to) >= racks(&from), "racks");
                let machines = |brokers: &[BrokerId]| cluster.machine_count(brokers.to_vec());
                let all_racks = world.racks_of(world.image.brokers().map(|one| one.id));
                if all_racks.len() == 1 {
                    assert!(machines(&step.to) >= machines(&from), "machines");
                }
            }
            for to in step.to.iter().filter(|to| !from.contains(to)) {
                assert!(world.is_up(*to) && world.image.duty(*to) == Duty::Full);
                assert_eq!(world.machines[to].condition, Some(Condition::Ready));
            }
        }
        let has_repairs = plan.moves.iter().any(|step| step.goal == Goal::Repair);
        for (id, machine) in &world.machines {
            let limit = machine.total_bytes / 100 * if has_repairs { 90 } else { 80 } + 100;
            // The size of a partition without any reachable replica is unknown.
            let known = |world: &World| -> u64 {
                let all = world.all().zip(&cluster.partitions);
                let held = all.filter(|((_, one), _)| one.replica_on(*id).is_some());
                held.map(|(_, partition)| partition.size_bytes).sum()
            };
            assert!(known(&world) <= limit.max(known(&before)), "disk");
        }
        for (at, (_, partition)) in world.all().enumerate() {
            for stuck in partition
                .target()
                .filter(|one| cluster.must_be_emptied(one.broker))
            {
                let mut blocked = plan.blocked.iter();
                assert!(blocked.any(|one| (one.partition, one.broker) == (at, stuck.broker)));
            }
        }
    });
    assert_eq!(goals.borrow().len(), 7, "all goals occur");
}

#[test]
fn a_second_plan_right_after_the_first_moves_nothing_for_the_same_goals() {
    for_seeds(0.5, |draw| {
        let mut world = disordered(draw);
        let old = world.snapshot();
        let first = start_all(&mut world, &old);
        // Even if the reports do not show the new replicas yet.
        let image = Arc::new(world.image.clone());
        let second = start_all(&mut world, &Snapshot { image, ..old });
        assert_eq!(second.moves, [], "after {:?}", first.moves);
    });
}

#[test]
fn the_supervisor_comes_to_rest_without_visiting_an_assignment_twice() {
    for_seeds(0.25, |draw| {
        let mut world = disordered(draw);
        world.rules.balance_after = Duration::ZERO;
        let mut seen = BTreeSet::new();
        for rounds in 0.. {
            assert!(rounds < 100, "no end");
            let round = world.round();
            let moves =
                |record: &MetadataRecord| matches!(record, MetadataRecord::Partition { .. });
            let targets = world
                .all()
                .map(|(_, one)| one.target().map(|one| one.broker).collect());
            let is_new = seen.insert(targets.collect::<Vec<Vec<_>>>());
            assert!(is_new || !round.records.iter().any(moves));
            let before = world.image.clone();
            world.complete();
            if round.records.is_empty() && world.image == before {
                break;
            }
        }
    });
}

#[test]
fn a_drain_copies_only_what_the_broker_holds() {
    for_seeds(0.05, |draw| {
        let mut world = orderly(draw);
        world.rules.mode = BalanceMode::Repair;
        let rack = world.image.broker(BrokerId(1)).unwrap().rack.clone();
        world.join(rack.map_or('-', |_| 'a'));
        let held = bytes_on(&world, BrokerId(1));
        world.set_duty(1, "leaves");
        assert_eq!(world.settle(), held);
        assert!(world.image.is_removed(BrokerId(1)));
        let racks = world.racks_of(world.image.brokers().map(|one| one.id));
        assert!(
            world
                .all()
                .all(|(_, one)| world.racks_of(one.broker_ids()) == racks)
        );
    });
}

#[test]
fn new_brokers_get_their_shares_with_little_more_copying_than_necessary() {
    for_seeds(0.05, |draw| {
        let mut world = orderly(draw);
        let has_racks = world.image.brokers().all(|one| one.rack.is_some());
        let racks = if has_racks { "abc" } else { "---" };
        let new: Vec<_> = racks.chars().map(|rack| world.join(rack)).collect();
        let copied = balance(&mut world);
        let necessary: u64 = new.iter().map(|id| bytes_on(&world, *id)).sum();
        assert!(copied <= necessary * 13 / 10, "{copied} for {necessary}");
        let bytes: Vec<_> = world
            .machines
            .keys()
            .map(|id| bytes_on(&world, *id))
            .collect();
        let fair = bytes.iter().sum::<u64>() / bytes.len() as u64;
        assert!(
            bytes.iter().all(|one| one.abs_diff(fair) <= fair / 10),
            "{bytes:?}"
        );
        assert_eq!(balance(&mut world), 0);
    });
}

#[test]
fn a_load_that_varies_does_not_keep_replicas_moving() {
    for_seeds(0.01, |draw| {
        let mut world = orderly(draw);
        let usual = world.partitions.clone();
        let mut copied = 0;
        for _ in 0..60 {
            for (key, (_, rate)) in &mut world.partitions {
                *rate = usual[key].1 * (70 + draw.below(61)) as u64 / 100;
            }
            copied += world.settle();
            world.pass(MINUTE);
        }
        let all: u64 = usual.values().map(|(size, _)| 3 * size).sum();
        assert!(copied <= all / 50, "{copied} of {all} in an hour");
    });
}

#[test]
fn the_numbers_of_the_brokers_do_not_decide_whether_a_cluster_is_uneven() {
    for_seeds(0.1, |draw| {
        let shift = draw.below(5) as i32;
        let replicas: Vec<_> = (0..40)
            .map(|_| (draw.below(5) as i32, draw.around(GB)))
            .collect();
        let is_uneven = |shift: i32| {
            let mut world = World::of("-----");
            for (broker, size) in &replicas {
                world.add("t", &[1 + (broker + shift) % 5], *size);
            }
            plan(
                &Cluster::of(&world.snapshot()),
                Scope::IfUneven,
                &BTreeSet::new(),
            )
            .is_uneven
        };
        assert_eq!(is_uneven(0), is_uneven(shift));
    });
}
