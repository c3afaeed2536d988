//! The only module that reads the operating system's random numbers, for seeds and ids that are
//! generated at start. All other code uses seeded generators.

use crate::simulation;

/// Returns random bytes. Panics if the kernel has none, which cannot happen after it has booted.
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    if let Some(machine) = simulation::machine() {
        machine.fill_random(&mut bytes);
        return bytes;
    }
    let filled = rustix::rand::getrandom(&mut bytes, rustix::rand::GetRandomFlags::empty())
        .expect("the kernel has random bytes");
    assert_eq!(filled, N, "small requests are filled completely");
    bytes
}

/// A seed for a random number generator.
pub fn seed() -> u64 {
    u64::from_le_bytes(random_bytes())
}

/// A random UUID (version 4), the form of topic, cluster and directory ids.
pub fn uuid() -> klamm_model::TopicId {
    let mut bytes: [u8; 16] = random_bytes();
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    klamm_model::TopicId::from_bytes(bytes)
}
