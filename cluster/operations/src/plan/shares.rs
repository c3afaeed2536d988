//! Measures how far brokers are from their fair shares.
//!
//! For each broker and measure, `deviation = (actual - fair) / fair`, and the cost is the sum of
//! `weight * max(0, |deviation| - 5 %)²`. Fair values do not depend on where replicas are, so a
//! sequence of moves that each lower the cost ends.

use std::collections::BTreeMap;

use klamm_model::BrokerId;

/// A value for each of the three measures: bytes, bytes per second, and a count.
pub(super) type Amounts = [f64; 3];

const WEIGHTS: Amounts = [1.0, 1.0, 0.3];
/// Deviations are relative to at least these amounts, so that a few kilobytes move nothing.
const FLOORS: Amounts = [(256 << 20) as f64, (4 << 20) as f64, 1.0];
/// A deviation up to this costs nothing.
const TOLERANCE: f64 = 0.05;
/// Balancing starts by itself only above this deviation. Without the gap to [`TOLERANCE`], a
/// varying load would keep replicas moving.
const TRIGGER: f64 = 0.10;
/// The least cost of a broker at [`TRIGGER`]. A plan that saves less is not worth starting.
pub(super) const PLAN_GAIN_MIN: f64 = 0.3 * (TRIGGER - TOLERANCE) * (TRIGGER - TOLERANCE);
/// Smaller gains are rounding errors.
pub(super) const GAIN_MIN: f64 = 1e-9;

/// The actual and the fair load of each broker that takes part. Other brokers are ignored.
#[derive(Clone, Debug, Default)]
pub(super) struct Shares(BTreeMap<BrokerId, Share>);

#[derive(Clone, Copy, Debug)]
struct Share {
    actual: Amounts,
    fair: Amounts,
}

impl Share {
    /// The deviations after adding `sign * amounts`.
    fn deviations(&self, sign: f64, amounts: Amounts) -> Amounts {
        std::array::from_fn(|measure| {
            (self.actual[measure] + sign * amounts[measure] - self.fair[measure])
                / self.fair[measure].max(FLOORS[measure])
        })
    }

    fn cost(&self, sign: f64, amounts: Amounts) -> f64 {
        let deviations = self.deviations(sign, amounts);
        weighted(deviations.map(|deviation| (deviation.abs() - TOLERANCE).max(0.0).powi(2)))
    }
}

const ZERO: Amounts = [0.0; 3];

fn weighted(values: Amounts) -> f64 {
    values
        .iter()
        .zip(WEIGHTS)
        .map(|(value, weight)| value * weight)
        .sum()
}

impl Shares {
    /// Brokers with these fair values, which hold nothing yet.
    pub(super) fn new(fair: impl Iterator<Item = (BrokerId, Amounts)>) -> Self {
        let actual = ZERO;
        Self(
            fair.map(|(id, fair)| (id, Share { actual, fair }))
                .collect(),
        )
    }

    pub(super) fn add(&mut self, broker: BrokerId, amounts: Amounts) {
        if let Some(share) = self.0.get_mut(&broker) {
            share.actual = std::array::from_fn(|measure| share.actual[measure] + amounts[measure]);
        }
    }

    pub(super) fn remove(&mut self, broker: BrokerId, amounts: Amounts) {
        self.add(broker, amounts.map(|amount| -amount));
    }

    pub(super) fn cost(&self) -> f64 {
        self.0.values().map(|share| share.cost(0.0, ZERO)).sum()
    }

    /// Whether a broker is further from its share than balancing tolerates.
    pub(super) fn is_out_of_tolerance(&self, broker: BrokerId) -> bool {
        let share = self.0.get(&broker);
        share.is_some_and(|share| share.cost(0.0, ZERO) > 0.0)
    }

    /// Whether any broker is far enough from its share to start balancing.
    pub(super) fn is_triggered(&self) -> bool {
        let shares = self.0.values();
        let mut deviations = shares.flat_map(|share| share.deviations(0.0, ZERO));
        deviations.any(|deviation| deviation.abs() > TRIGGER)
    }

    /// How much the cost falls if `amounts` move between two brokers; 0 if either is ignored.
    pub(super) fn gain(&self, from: BrokerId, to: BrokerId, amounts: Amounts) -> f64 {
        let Some((from, to)) = self.0.get(&from).zip(self.0.get(&to)) else {
            return 0.0;
        };
        let before = from.cost(0.0, ZERO) + to.cost(0.0, ZERO);
        before - from.cost(-1.0, amounts) - to.cost(1.0, amounts)
    }

    /// The length of `amounts` as a vector, relative to a broker's share.
    pub(super) fn weight(&self, broker: BrokerId, amounts: Amounts) -> f64 {
        let fair = self.0.get(&broker).map_or(ZERO, |share| share.fair);
        weighted(std::array::from_fn(|measure| {
            (amounts[measure] / fair[measure].max(FLOORS[measure])).powi(2)
        }))
        .sqrt()
    }

    /// How far a broker is above its share; negative if it is below.
    pub(super) fn excess(&self, broker: BrokerId) -> f64 {
        let share = self.0.get(&broker);
        share.map_or(0.0, |share| weighted(share.deviations(0.0, ZERO)))
    }

    /// How badly `amounts` fit on a broker. Unlike the cost, this has no tolerance, so it also
    /// chooses among brokers that are all close to their shares.
    pub(super) fn placement_cost(&self, broker: BrokerId, amounts: Amounts) -> f64 {
        self.0.get(&broker).map_or(0.0, |share| {
            let squares = |sign| {
                weighted(
                    share
                        .deviations(sign, amounts)
                        .map(|deviation| deviation * deviation),
                )
            };
            squares(1.0) - squares(0.0)
        })
    }
}

/// The fair amounts for one broker of each rack. `racks` are the numbers of brokers; each of the
/// `partitions` has the amounts of one replica, and the number of its replicas.
///
/// Brokers get equal shares as far as racks allow. With three racks and three replicas, each rack
/// holds one copy of everything, so the only broker of a rack can never get down to the mean.
pub(super) fn fair_by_rack(racks: &[usize], partitions: &[(Amounts, usize)]) -> Vec<Amounts> {
    let by_measure: [Vec<f64>; 3] = std::array::from_fn(|measure| {
        let mut by_factor: BTreeMap<usize, f64> = BTreeMap::new();
        for (amounts, factor) in partitions {
            *by_factor.entry(*factor).or_default() += amounts[measure];
        }
        fair_values(racks, &by_factor)
    });
    let of_rack = |rack: usize| std::array::from_fn(|measure| by_measure[measure][rack]);
    (0..racks.len()).map(of_rack).collect()
}

/// Finds the level at which all brokers together hold everything, if each rack holds that level
/// for each of its brokers, but neither less than it must nor more than it can.
fn fair_values(racks: &[usize], by_factor: &BTreeMap<usize, f64>) -> Vec<f64> {
    let sum = |copies: &dyn Fn(usize) -> usize| -> f64 {
        let all = by_factor.iter();
        all.map(|(factor, amount)| copies(*factor) as f64 * amount)
            .sum()
    };
    let total = sum(&|factor| factor);
    let rack_min = sum(&|factor| usize::from(factor >= racks.len()));
    let bounds: Vec<_> = racks
        .iter()
        .map(|brokers| {
            let copies = |factor: usize| (factor.saturating_sub(racks.len()) + 1).min(*brokers);
            (*brokers as f64, sum(&|factor| copies(factor).min(factor)))
        })
        .collect();
    let in_rack =
        |level: f64, (brokers, rack_max): (f64, f64)| (level * brokers).min(rack_max).max(rack_min);
    // Bisect: the sum over all racks grows with the level.
    let mut low = 0.0;
    let mut high = total;
    for _ in 0..60 {
        let level = f64::midpoint(low, high);
        match bounds.iter().map(|rack| in_rack(level, *rack)).sum::<f64>() < total {
            true => low = level,
            false => high = level,
        }
    }
    let of_broker =
        |&(brokers, rack_max): &(f64, f64)| in_rack(high, (brokers, rack_max)) / brokers;
    bounds.iter().map(of_broker).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_equal_as_far_as_racks_allow() {
        let check = |racks: &[usize], factor: usize, expected: &[f64]| {
            let fair = fair_by_rack(racks, &vec![([0.0, 0.0, 1.0], factor); 60]);
            let counts: Vec<_> = fair.iter().map(|amounts| amounts[2].round()).collect();
            assert_eq!(counts, expected, "{racks:?} with {factor} replicas");
        };
        check(&[4], 3, &[45.0]);
        check(&[2, 1, 1], 3, &[30.0, 60.0, 60.0]);
        check(&[2, 1, 1], 1, &[15.0, 15.0, 15.0]);
        check(&[4, 1, 1], 2, &[15.0, 30.0, 30.0]);
        check(&[4, 1], 3, &[30.0, 60.0]);
    }
}
