//! The mappings of closed segments, shared by the logs of a directory. The number of mappings per
//! process is limited (`vm.max_map_count`), so the least recently used one is dropped when there
//! are too many.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::disk::Mapping;

/// A limited set of mappings.
#[derive(Debug)]
pub(crate) struct Mappings {
    count_max: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    next_key: u64,
    /// Counts uses.
    clock: u64,
    by_key: BTreeMap<MappingKey, (Mapping, u64)>,
    by_use: BTreeMap<u64, MappingKey>,
}

/// Identifies a segment's content within its log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MappingKey(pub(super) u64);

impl Mappings {
    /// Keeps at most `count_max` mappings. The keys contain the log directory's `incarnation`, so
    /// that they are never reused after a restart.
    pub(crate) fn new(count_max: usize, incarnation: u64) -> Self {
        let state = State {
            next_key: incarnation << 32,
            ..State::default()
        };
        Self {
            count_max: count_max.max(1),
            state: Mutex::new(state),
        }
    }

    /// A key that was never used before.
    pub(crate) fn new_key(&self) -> MappingKey {
        let mut state = self.state.lock();
        state.next_key += 1;
        MappingKey(state.next_key)
    }

    /// The mapping with this key, if it is kept.
    pub(crate) fn get(&self, key: MappingKey) -> Option<Mapping> {
        let mut state = self.state.lock();
        let state = &mut *state;
        let (mapping, used) = state.by_key.get_mut(&key)?;
        state.clock += 1;
        state.by_use.remove(used);
        *used = state.clock;
        state.by_use.insert(state.clock, key);
        Some(mapping.clone())
    }

    /// Adds a mapping. Drops the least recently used one if there are too many.
    pub(crate) fn put(&self, key: MappingKey, mapping: Mapping) {
        // Unmapping is slow, so the old mapping is dropped after the lock is released.
        let _replaced = self.remove(key);
        let mut evicted = Vec::new();
        let mut state = self.state.lock();
        state.clock += 1;
        let clock = state.clock;
        state.by_key.insert(key, (mapping, clock));
        state.by_use.insert(clock, key);
        while state.by_key.len() > self.count_max {
            let Some((_, oldest)) = state.by_use.pop_first() else {
                break;
            };
            evicted.push(state.by_key.remove(&oldest));
        }
        drop(state);
    }

    /// Removes a mapping.
    pub(crate) fn remove(&self, key: MappingKey) -> Option<Mapping> {
        let mut state = self.state.lock();
        let (mapping, used) = state.by_key.remove(&key)?;
        state.by_use.remove(&used);
        Some(mapping)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::MemDisk;
    use crate::disk::{Disk as _, OpenMode};

    #[test]
    fn the_least_recently_used_mapping_is_dropped_first() {
        let disk = MemDisk::new(1);
        let file = disk.open(Path::new("/f"), OpenMode::Create).unwrap();
        let mappings = Mappings::new(2, 1);
        let keys = [(); 3].map(|()| mappings.new_key());
        for key in &keys[..2] {
            mappings.put(*key, file.map_read_only(10).unwrap());
        }
        assert!(mappings.get(keys[0]).is_some());
        mappings.put(keys[2], file.map_read_only(10).unwrap());
        assert!(mappings.get(keys[1]).is_none());
        assert!(mappings.get(keys[0]).is_some());
        assert!(mappings.remove(keys[0]).is_some());
        assert!(mappings.get(keys[0]).is_none());
        assert!(mappings.get(keys[2]).is_some());
    }
}
