//! The replicas of a topic whose replication rate is limited (KIP-73).

use klamm_model::{BrokerId, PartitionIndex};

use crate::setting::Value;

/// The value of `leader.replication.throttled.replicas` or
/// `follower.replication.throttled.replicas`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ThrottledReplicas {
    /// `*`.
    All,
    /// Pairs of partition and broker; empty for an empty value and for `none`.
    Listed(Vec<(PartitionIndex, BrokerId)>),
}

impl ThrottledReplicas {
    /// No replicas.
    pub const NONE: Self = Self::Listed(Vec::new());

    /// Whether the list contains the replica on this broker.
    pub fn covers(&self, partition: PartitionIndex, broker: BrokerId) -> bool {
        match self {
            Self::All => true,
            Self::Listed(listed) => listed.contains(&(partition, broker)),
        }
    }

    /// Converts the value of the setting. Invalid pairs were refused when the value was set.
    pub(super) fn of(value: &Value) -> Self {
        let Value::List(list) = value else {
            return Self::NONE;
        };
        if matches!(&list[..], [only] if only == "*") {
            return Self::All;
        }
        let pairs = list.iter().filter_map(|pair| {
            let (partition, broker) = pair.split_once(':')?;
            let partition = PartitionIndex(partition.parse().ok()?);
            Some((partition, BrokerId(broker.parse().ok()?)))
        });
        Self::Listed(pairs.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_are_throttled_if_listed_or_by_a_star() {
        let parse = |texts: &[&str]| {
            let list = texts.iter().map(|&text| text.to_owned());
            ThrottledReplicas::of(&Value::List(list.collect()))
        };
        let covers = |replicas: &ThrottledReplicas| replicas.covers(PartitionIndex(3), BrokerId(1));
        assert!(covers(&parse(&["*"])));
        assert!(covers(&parse(&["2:1", "3:1"])));
        assert!(!covers(&parse(&["1:3"])));
        assert!(!covers(&parse(&["none"])));
        assert_eq!(parse(&[]), ThrottledReplicas::NONE);
    }
}
