//! The partition that clients choose for a key.
//!
//! The two families of clients disagree by default, so the same key can be in two partitions of a
//! topic. Both functions panic unless `partitions` is positive.

/// The choice of Java's default partitioner, and of librdkafka's `murmur2_random`.
pub fn murmur2(key: &[u8], partitions: i32) -> i32 {
    partition_of(murmur2_hash(key) & 0x7fff_ffff, partitions)
}

/// The choice of librdkafka's default partitioner, `consistent_random`. That partitioner sends
/// records with an empty key to a random partition, so the result does not apply to them.
pub fn crc32(key: &[u8], partitions: i32) -> i32 {
    partition_of(crc32fast::hash(key), partitions)
}

fn partition_of(hash: u32, partitions: i32) -> i32 {
    assert!(partitions > 0, "a topic has partitions");
    (hash % partitions.cast_unsigned()).cast_signed()
}

/// MurmurHash2 with the seed of Kafka's `Utils.murmur2`.
fn murmur2_hash(key: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const FACTOR: u32 = 0x5bd1_e995;
    let (words, rest) = key.as_chunks::<4>();
    let mut hash = SEED ^ key.len() as u32;
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(FACTOR);
        hash = hash.wrapping_mul(FACTOR) ^ (word ^ (word >> 24)).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let mut word = [0; 4];
        word[..rest.len()].copy_from_slice(rest);
        hash = (hash ^ u32::from_le_bytes(word)).wrapping_mul(FACTOR);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(FACTOR);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hashes are those of Kafka's `UtilsTest`.
    #[test]
    fn murmur2_agrees_with_java() {
        let check = |key: &str, hash: i32| {
            assert_eq!(murmur2_hash(key.as_bytes()).cast_signed(), hash, "{key}");
            assert_eq!(murmur2(key.as_bytes(), 17), (hash & i32::MAX) % 17, "{key}");
        };
        check("21", -973_932_308);
        check("abc", 479_470_107);
        check("foobar", -790_332_482);
        check("a-little-bit-long-string", -985_981_536);
        check("a-little-bit-longer-string", -1_486_304_829);
        check(
            "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8",
            -58_897_971,
        );
    }

    #[test]
    fn crc32_keeps_the_highest_bit_of_the_checksum() {
        // The checksums are 0xcbf43926 and 0x352441c2.
        assert_eq!(crc32(b"123456789", 1000), 262);
        assert_eq!(crc32(b"abc", 1000), 578);
        assert_eq!(crc32(b"abc", 1), 0);
    }
}
