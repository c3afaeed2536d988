//! A cache with a maximum total size, which removes the least recently used values.

use std::collections::BTreeMap;

/// A map that removes the least recently used values when it is full.
#[derive(Debug)]
pub(crate) struct Lru<K, V> {
    bytes_max: u64,
    bytes: u64,
    /// Increases with every use.
    clock: u64,
    by_key: BTreeMap<K, Slot<V>>,
    by_use: BTreeMap<u64, K>,
}

#[derive(Debug)]
struct Slot<V> {
    value: V,
    bytes: u64,
    used: u64,
}

impl<K: Ord + Clone, V> Lru<K, V> {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self {
            bytes_max,
            bytes: 0,
            clock: 0,
            by_key: BTreeMap::new(),
            by_use: BTreeMap::new(),
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    pub(crate) fn contains(&self, key: &K) -> bool {
        self.by_key.contains_key(key)
    }

    /// The value. This counts as a use.
    pub(crate) fn get(&mut self, key: &K) -> Option<&V> {
        let slot = self.by_key.get_mut(key)?;
        self.clock += 1;
        self.by_use.remove(&slot.used);
        slot.used = self.clock;
        self.by_use.insert(self.clock, key.clone());
        Some(&slot.value)
    }

    /// Makes room for a value of this size. Returns the removed values.
    pub(crate) fn make_room(&mut self, bytes: u64) -> Vec<V> {
        self.shrink_to(self.bytes_max.saturating_sub(bytes))
    }

    /// Inserts a value that takes `bytes`. Returns the removed values, which may include the new
    /// one.
    pub(crate) fn insert(&mut self, key: K, value: V, bytes: u64) -> Vec<V> {
        let mut evicted: Vec<_> = self.remove(&key).into_iter().collect();
        self.clock += 1;
        let used = self.clock;
        self.bytes += bytes;
        self.by_use.insert(used, key.clone());
        self.by_key.insert(key, Slot { value, bytes, used });
        evicted.extend(self.make_room(0));
        evicted
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let slot = self.by_key.remove(key)?;
        self.by_use.remove(&slot.used);
        self.bytes -= slot.bytes;
        Some(slot.value)
    }

    /// Changes the maximum total size. Returns the removed values.
    pub(crate) fn set_bytes_max(&mut self, bytes_max: u64) -> Vec<V> {
        self.bytes_max = bytes_max;
        self.make_room(0)
    }

    fn shrink_to(&mut self, bytes_max: u64) -> Vec<V> {
        let mut evicted = Vec::new();
        while self.bytes > bytes_max {
            let Some((_, oldest)) = self.by_use.first_key_value() else {
                break;
            };
            let oldest = oldest.clone();
            evicted.extend(self.remove(&oldest));
        }
        evicted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_entry_is_removed_first() {
        let mut lru = Lru::new(10);
        for key in ["a", "b"] {
            assert_eq!(lru.insert(key, key, 4), [""; 0]);
        }
        assert_eq!(lru.get(&"a"), Some(&"a"));
        assert_eq!(lru.insert("c", "c", 4), ["b"]);
        assert_eq!(lru.bytes(), 8);
        assert_eq!(lru.insert("c", "d", 6), ["c"]);
        assert_eq!(lru.set_bytes_max(9), ["a"]);
        assert_eq!(lru.get(&"c"), Some(&"d"));
        assert_eq!(lru.remove(&"c"), Some("d"));
        assert_eq!((lru.bytes(), lru.by_use.len()), (0, 0));
    }

    #[test]
    fn entries_that_are_too_large_are_not_kept() {
        let mut lru = Lru::new(0);
        assert_eq!(lru.insert(1, "large", 1), ["large"]);
        assert!(!lru.contains(&1));
        assert_eq!(lru.bytes(), 0);
    }
}
