//! The receiving end of a lane.
//!
//! Reads from the store finish in any order. A section that was late arrives twice: over the connection, and from the
//! store. The receiver passes each section on once, in the order of the numbers.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::SectionNumber;

/// A probe consists of zeros. A frame begins with a topic id of this size, which is never zero.
const NONZERO_WITHIN: usize = 16;

/// The sections of one connection that have arrived, and are not handled yet.
#[derive(Debug, Default)]
pub struct Receiver {
    next: SectionNumber,
    waiting: BTreeMap<SectionNumber, Bytes>,
    /// The size of the section that the caller is handling.
    taken_bytes: usize,
}

impl Receiver {
    /// Whether the section has not arrived yet.
    fn lacks(&self, section: SectionNumber) -> bool {
        section >= self.next && !self.waiting.contains_key(&section)
    }

    /// Adds a section, unless it has arrived before.
    pub fn insert(&mut self, section: SectionNumber, frames: Bytes) {
        if self.lacks(section) {
            let is_probe = frames.iter().take(NONZERO_WITHIN).all(|byte| *byte == 0);
            self.waiting
                .insert(section, if is_probe { Bytes::new() } else { frames });
        }
    }

    /// Takes the next section, if it has arrived. The caller has dropped the previous one.
    pub fn pop(&mut self) -> Option<Bytes> {
        self.taken_bytes = 0;
        let frames = self.waiting.remove(&self.next)?;
        self.next.0 += 1;
        self.taken_bytes = frames.len();
        Some(frames)
    }

    /// The size of the waiting sections, and of the one that is being handled.
    pub fn size_bytes(&self) -> usize {
        self.taken_bytes + self.waiting.values().map(Bytes::len).sum::<usize>()
    }
}

#[test]
fn a_section_takes_memory_until_the_next_one_is_asked_for() {
    let mut receiver = Receiver::default();
    receiver.insert(SectionNumber(0), Bytes::from(vec![1; 100]));
    assert!(receiver.pop().is_some());
    receiver.insert(SectionNumber(2), Bytes::from(vec![1; 20]));
    assert_eq!(receiver.size_bytes(), 120);
    assert!(receiver.pop().is_none());
    assert_eq!(receiver.size_bytes(), 20);
}
