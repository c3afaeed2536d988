//! Determines which partition of `__consumer_offsets` stores a group.

use klamm_model::PartitionIndex;

/// The partition that stores `group_id`: Java's hash of the text, made non-negative as in Kafka
/// (`Utils.abs`), modulo the number of partitions.
///
/// Panics if `partition_count` is not positive.
pub fn partition_for_group(group_id: &str, partition_count: i32) -> PartitionIndex {
    assert!(partition_count > 0, "a topic has partitions");
    // Kafka maps `i32::MIN`, which has no absolute value, to 0.
    let hash = java_hash(group_id).checked_abs().unwrap_or(0);
    PartitionIndex(hash % partition_count)
}

/// Java's `String.hashCode`: calculated over UTF-16 units, with wrapping arithmetic.
fn java_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(i32::from(unit))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_assigned_to_the_same_partitions_as_in_kafka() {
        // These values were calculated by Apache Kafka 4.4.
        for (group, hash, partition) in [
            ("", 0, 0),
            ("a", 97, 47),
            ("my-group", -1_906_497_762, 12),
            ("grüppe", -1_233_264_812, 12),
            ("😀 emoji", -1_572_615_351, 1),
            ("polygenelubricants", i32::MIN, 0),
            ("console-consumer-12345", 158_455_506, 6),
        ] {
            assert_eq!(java_hash(group), hash, "{group}");
            assert_eq!(
                partition_for_group(group, 50),
                PartitionIndex(partition),
                "{group}"
            );
        }
    }
}
