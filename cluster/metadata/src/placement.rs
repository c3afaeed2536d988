//! Chooses the brokers for new partitions.
//!
//! The goals are those of Kafka's `StripedReplicaPlacer`: replicas on as many racks as possible
//! (brokers without a rack share one), with leaders and followers spread evenly. Klamm differs if
//! racks have different sizes: leaders rotate over brokers, and not over racks. Otherwise the only
//! broker of a rack would lead as many partitions as all brokers of another rack together. Within
//! the racks, replicas are also spread over [machines](crate::Site).
//!
//! Brokers that are not alive are used only if there are too few others, and only if a majority of
//! the replicas is alive, since the partition would have no leader otherwise. As in Kafka, they are
//! never the preferred leader.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use klamm_model::BrokerId;

use crate::site::Site;

/// The brokers available for placement.
pub(crate) struct Placement<'a> {
    /// First the brokers that are alive, in the order in which they become leaders, which
    /// alternates between racks and between machines; then the others.
    ring: Vec<Seat<'a>>,
    alive: usize,
}

struct Seat<'a> {
    broker: BrokerId,
    site: Site<'a>,
}

impl<'a> Placement<'a> {
    /// A placement on these brokers, which must be sorted by id.
    pub(crate) fn on(
        brokers: impl Iterator<Item = (BrokerId, Site<'a>)>,
        is_alive: impl Fn(BrokerId) -> bool,
    ) -> Self {
        let seats = brokers.map(|(broker, site)| Seat { broker, site });
        let (alive, dead): (Vec<_>, Vec<_>) = seats.partition(|seat| is_alive(seat.broker));
        let striped = |mut seats: Vec<Seat<'a>>| {
            seats = stripe(seats, |site| site.machine);
            seats.sort_by_key(|seat| seat.site.rack);
            stripe(seats, |site| site.rack)
        };
        Self {
            alive: alive.len(),
            ring: [alive, dead].into_iter().flat_map(striped).collect(),
        }
    }

    /// The brokers, whether they are alive or not.
    pub(crate) fn brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.ring.iter().map(|seat| seat.broker)
    }

    /// The number of brokers that are alive.
    pub(crate) fn alive_count(&self) -> usize {
        self.alive
    }

    /// Whether `factor` replicas get as many racks and machines here as with `all` brokers.
    pub(crate) fn spreads_like(&self, all: &Self, factor: usize) -> bool {
        let places: [FailureDomain; 2] = [|site| site.rack, |site| site.machine];
        places.into_iter().all(|place| {
            let count = |placement: &Self| {
                let used: BTreeSet<_> =
                    placement.ring.iter().map(|seat| place(seat.site)).collect();
                used.len()
            };
            count(self) >= count(all).min(factor)
        })
    }

    /// Whether partitions can have `factor` replicas, with a majority of them alive.
    pub(crate) fn fits(&self, factor: usize) -> bool {
        (1..=self.ring.len()).contains(&factor) && self.alive > factor / 2
    }

    /// The position of a broker in the order of leaders.
    pub(crate) fn turn_of(&self, broker: BrokerId) -> Option<usize> {
        self.ring.iter().position(|seat| seat.broker == broker)
    }

    /// Chooses replicas for `count` partitions, whose numbers start with `first`. Leaders rotate
    /// over the brokers. Partitions with the same leader get different followers as far as
    /// possible, so that all other brokers share the load when a broker stops. `turn` shifts the
    /// start, and differs between topics.
    ///
    /// `factor` must [fit](Self::fits).
    pub(crate) fn place(
        &self,
        turn: usize,
        first: usize,
        count: usize,
        factor: usize,
    ) -> Vec<Vec<BrokerId>> {
        assert!(
            self.fits(factor),
            "too many replicas factor={factor} brokers={} alive={}",
            self.ring.len(),
            self.alive
        );
        let mut loads = Loads {
            follows: vec![0; self.ring.len()],
            pairs: BTreeMap::new(),
        };
        (first..first + count)
            .map(|partition| self.replicas(turn + partition, factor, &mut loads))
            .collect()
    }

    fn replicas(&self, turn: usize, factor: usize, loads: &mut Loads) -> Vec<BrokerId> {
        let n = self.alive;
        let leader = turn % n;
        let mut chosen = vec![leader];
        while chosen.len() < factor {
            // Among equal candidates, choose the next one on the ring. Start one position further
            // each time all brokers have been leader once.
            let distance = |seat: usize| match seat < n {
                true => (2 * n + seat - leader - 1 - turn / n % n) % n,
                false => (seat + turn) % self.ring.len(),
            };
            let rank = |seat: &usize| {
                let pairs = loads.pairs.get(&(leader, *seat)).copied().unwrap_or(0);
                let others = chosen.iter().map(|other| self.ring[*other].site);
                let crowding = self.ring[*seat].site.crowding(others);
                (crowding, pairs, loads.follows[*seat], distance(*seat))
            };
            let free = |seats: Range<usize>| seats.filter(|seat| !chosen.contains(seat));
            let follower = free(0..n)
                .min_by_key(rank)
                .or_else(|| free(n..self.ring.len()).min_by_key(rank))
                .expect("there are at least as many brokers as replicas");
            loads.follows[follower] += 1;
            *loads.pairs.entry((leader, follower)).or_insert(0) += 1;
            chosen.push(follower);
        }
        chosen.iter().map(|seat| self.ring[*seat].broker).collect()
    }
}

/// Selects the rack or the machine of a site.
type FailureDomain = for<'a> fn(Site<'a>) -> Option<&'a str>;

/// Takes the first broker of each place, then the second of each, and so on.
fn stripe(seats: Vec<Seat<'_>>, place: FailureDomain) -> Vec<Seat<'_>> {
    let mut taken: BTreeMap<_, usize> = BTreeMap::new();
    let rows = seats.into_iter().map(|seat| {
        let row = taken.entry(place(seat.site)).or_default();
        *row += 1;
        (*row, seat)
    });
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_key(|(row, _)| *row);
    rows.into_iter().map(|(_, seat)| seat).collect()
}

/// The replicas placed so far, by position on the ring.
struct Loads {
    follows: Vec<usize>,
    /// How many times the second broker follows the first.
    pairs: BTreeMap<(usize, usize), usize>,
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_core::{Rng, SeedableRng};

    use super::*;

    type Racks = BTreeMap<BrokerId, Option<String>>;

    fn in_rack(rack: Option<&str>) -> Site<'_> {
        Site {
            rack,
            machine: None,
        }
    }

    fn placement_with(racks: &Racks, is_alive: impl Fn(BrokerId) -> bool) -> Placement<'_> {
        let brokers = racks
            .iter()
            .map(|(id, rack)| (*id, in_rack(rack.as_deref())));
        Placement::on(brokers, is_alive)
    }

    fn placement(racks: &Racks) -> Placement<'_> {
        placement_with(racks, |_| true)
    }

    fn without_racks(count: i32) -> Racks {
        (1..=count).map(|id| (BrokerId(id), None)).collect()
    }

    #[test]
    fn leaders_and_followers_are_spread_over_different_brokers() {
        let placed = placement(&without_racks(5)).place(3, 0, 20, 3);
        let mut led = [0; 5];
        let mut pairs = BTreeSet::new();
        for replicas in &placed {
            led[(replicas[0].0 - 1) as usize] += 1;
            pairs.extend(
                replicas[1..]
                    .iter()
                    .map(|follower| (replicas[0], *follower)),
            );
        }
        assert_eq!(led, [4; 5]);
        assert_eq!(pairs.len(), 20);
    }

    #[test]
    fn a_single_broker_has_all_replicas() {
        let single_broker =
            Placement::on([(BrokerId(7), in_rack(Some("a")))].into_iter(), |_| true);
        assert_eq!(
            single_broker.place(9, 2, 2, 1),
            [[BrokerId(7)], [BrokerId(7)]]
        );
    }

    #[test]
    fn three_brokers_on_three_racks_share_all_partitions() {
        let racks = [(1, "a"), (2, "b"), (3, "c")];
        let racks = racks.map(|(id, rack)| (BrokerId(id), in_rack(Some(rack))));
        let placed = Placement::on(racks.into_iter(), |_| true).place(0, 0, 4, 3);
        let ids = |ids: [i32; 3]| ids.map(BrokerId).to_vec();
        assert_eq!(placed[0], ids([1, 2, 3]));
        assert_eq!(placed[3][0], BrokerId(1));
        let turn = Placement::on(racks.into_iter(), |_| true).turn_of(BrokerId(3));
        assert_eq!(turn, Some(2));
    }

    #[test]
    fn dead_brokers_are_used_only_if_each_partition_keeps_a_majority() {
        let of_five = without_racks(5);
        let check = |alive: i32, factor: usize, expected: bool| {
            let placement = placement_with(&of_five, |id| id.0 <= alive);
            assert_eq!(placement.fits(factor), expected, "{alive} {factor}");
            if !expected {
                return;
            }
            let placed = placement.place(2, 0, 12, factor);
            let mut absent = BTreeMap::new();
            for replicas in &placed {
                let (living, dead): (Vec<BrokerId>, Vec<BrokerId>) =
                    replicas.iter().copied().partition(|id| id.0 <= alive);
                assert_eq!(living.len(), factor.min(alive as usize));
                assert!(replicas[0].0 <= alive, "{replicas:?}");
                let distinct: BTreeSet<_> = replicas.iter().collect();
                assert_eq!(distinct.len(), factor);
                for id in dead {
                    *absent.entry(id).or_insert(0) += 1;
                }
            }
            assert!(spread(absent.values().copied()) <= 1);
        };
        check(5, 5, true);
        check(4, 3, true);
        check(3, 5, true);
        check(2, 5, false);
        check(2, 4, false);
        check(2, 3, true);
        check(1, 3, false);
        check(1, 2, false);
        check(1, 1, true);
        check(0, 1, false);
        check(5, 6, false);
        check(5, 0, false);
    }

    fn spread(counts: impl Iterator<Item = usize> + Clone) -> usize {
        let least = counts.clone().min();
        let most = counts.max();
        most.unwrap_or(0) - least.unwrap_or(0)
    }

    #[test]
    fn replicas_are_spread_over_racks_and_leaders_over_brokers() {
        let mut dice = ChaCha8Rng::seed_from_u64(1);
        let mut below = |end: usize| dice.next_u32() as usize % end;
        for round in 0..400 {
            let brokers = 1 + below(9);
            let racks = 1 + below(5);
            let rack = |number: usize| (number > 0).then(|| format!("rack {number}"));
            let racks: Racks = (0..brokers)
                .map(|id| (BrokerId(id as i32), rack(below(racks))))
                .collect();
            let rack_count = racks.values().collect::<BTreeSet<_>>().len();
            let factor = 1 + below(brokers);
            let count = 1 + below(60);
            let placed = placement(&racks).place(below(100), below(10), count, factor);
            assert_eq!(placed.len(), count);
            let mut led: BTreeMap<_, usize> = racks.keys().map(|id| (*id, 0)).collect();
            for replicas in &placed {
                let distinct: BTreeSet<_> = replicas.iter().collect();
                assert_eq!(
                    (distinct.len(), replicas.len()),
                    (factor, factor),
                    "round={round}"
                );
                let on: BTreeSet<_> = replicas.iter().map(|id| &racks[id]).collect();
                assert_eq!(on.len(), rack_count.min(factor), "round={round}");
                *led.get_mut(&replicas[0]).expect("registered") += 1;
            }
            assert!(spread(led.values().copied()) <= 1, "round={round} {led:?}");
        }
    }

    const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

    #[test]
    fn brokers_that_are_numbered_machine_by_machine_take_turns_to_lead() {
        let site = |id: i32| Site {
            rack: None,
            machine: Some(NAMES[id as usize / 4]),
        };
        let placement = Placement::on((0..12).map(|id| (BrokerId(id), site(id))), |_| true);
        let placed = placement.place(0, 0, 4, 1);
        assert_eq!(placed.concat(), [0, 4, 8, 1].map(BrokerId));
    }

    #[test]
    fn replicas_share_a_machine_only_if_their_rack_has_no_free_one() {
        let mut dice = ChaCha8Rng::seed_from_u64(2);
        let mut below = |end: usize| dice.next_u32() as usize % end;
        for round in 0..400 {
            let brokers = 1 + below(16);
            let machines = 1 + below(6);
            let racks = below(4);
            let site = |machine: usize| Site {
                rack: machine.checked_rem(racks).map(|rack| NAMES[rack]),
                machine: Some(NAMES[machine]),
            };
            let sites: Vec<_> = (0..brokers).map(|_| site(below(machines))).collect();
            let placement = Placement::on((0..).map(BrokerId).zip(sites.clone()), |_| true);
            let factor = 1 + below(brokers.min(5));
            let mut led = vec![0; brokers];
            for replicas in placement.place(below(100), 0, 1 + below(60), factor) {
                let used: Vec<_> = replicas.iter().map(|id| sites[id.0 as usize]).collect();
                for site in &used {
                    let is_shared = site.crowding(used.iter().copied()).machine > 1;
                    let is_free = |other: &Site| other.rack == site.rack && !used.contains(other);
                    assert!(!(is_shared && sites.iter().any(is_free)), "round={round}");
                }
                led[replicas[0].0 as usize] += 1;
            }
            assert!(spread(led.iter().copied()) <= 1, "round={round} {led:?}");
        }
    }

    #[test]
    fn followers_are_spread_evenly_over_racks_of_equal_size() {
        for (per_rack, racks) in [(1, 3), (2, 3), (3, 3), (5, 1), (4, 2), (3, 4)] {
            let brokers = per_rack * racks;
            let rack = |id: i32| Some(format!("{}", id % racks));
            let racks: Racks = (0..brokers).map(|id| (BrokerId(id), rack(id))).collect();
            for factor in 2..=brokers as usize {
                let placed = placement(&racks).place(1, 0, 10 * brokers as usize, factor);
                let mut follows = vec![0; brokers as usize];
                let followers = placed.iter().flat_map(|replicas| &replicas[1..]);
                followers.for_each(|id| follows[id.0 as usize] += 1);
                let spread = spread(follows.iter().copied());
                assert!(spread <= 2, "{brokers} {factor} {follows:?}");
            }
        }
    }
}
