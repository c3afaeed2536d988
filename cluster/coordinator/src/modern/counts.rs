//! Counts how many members have a property, so that no request has to visit all of them.

use std::borrow::Borrow;
use std::collections::BTreeMap;

/// A set whose elements can be added several times.
#[derive(Debug)]
pub(crate) struct Counts<K>(BTreeMap<K, usize>);

/// Whether something is counted, or no longer counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Add,
    Remove,
}

impl<K> Default for Counts<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord + Clone> Counts<K> {
    pub(crate) fn step(&mut self, key: &K, step: Step) {
        match (self.0.get_mut(key), step) {
            (Some(count), Step::Add) => *count += 1,
            (None, Step::Add) => drop(self.0.insert(key.clone(), 1)),
            (Some(1), Step::Remove) => drop(self.0.remove(key)),
            (Some(count), Step::Remove) => *count -= 1,
            (None, Step::Remove) => unreachable!("only what was added is removed"),
        }
    }

    pub(crate) fn count<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        self.0.get(key).copied().unwrap_or(0)
    }

    /// The elements, each once, in order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.keys()
    }
}
