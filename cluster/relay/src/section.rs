//! How sections are named, and how a receiver finds one in the store.

use std::fmt;
use std::ops::Range;

/// The position of a section in its lane. Each connection starts with 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SectionNumber(pub u64);

/// Identifies an object among those that one process writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectNumber(pub u64);

/// The key with which one section is encrypted. It exists only in memory, and is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct SectionKey(pub [u8; 32]);

impl fmt::Debug for SectionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SectionKey")
    }
}

/// The place of an encrypted section in its object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SectionPlace {
    /// The section's bytes in the object.
    pub range: Range<u64>,
    /// The key that decrypts them.
    pub key: SectionKey,
}

/// Tells a receiver where to read a section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pointer {
    /// The section.
    pub section: SectionNumber,
    /// The sender's object that contains it.
    pub object: ObjectNumber,
    /// The place in that object.
    pub place: SectionPlace,
}
