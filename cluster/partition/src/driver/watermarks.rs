//! The positions up to which consumers may read, and up to which records survive a power failure.

use std::collections::VecDeque;

use klamm_model::Offset;
use klamm_replication::Position;

/// The watermarks that the replica last reported, and the writes that consumers cannot read yet.
#[derive(Debug)]
pub(super) struct Watermarks {
    /// The last entry that a majority has written. Its offset is the high watermark.
    pub(super) visible: Position,
    /// The last entry that a majority has fsynced.
    pub(super) commit: Position,
    /// End offset and size of each write above the high watermark.
    invisible: VecDeque<(Offset, usize)>,
}

impl Watermarks {
    pub(super) fn new(visible: Position, commit: Position) -> Self {
        Self {
            visible,
            commit,
            invisible: VecDeque::new(),
        }
    }

    /// Notes a write and its end in the log.
    pub(super) fn written(&mut self, end: Offset, bytes: usize) {
        self.invisible.push_back((end, bytes));
    }

    /// Raises the high watermark. Returns the size of the writes that became visible.
    pub(super) fn show(&mut self, visible: Position) -> usize {
        self.visible = visible;
        let mut bytes = 0;
        while let Some((_, size)) = self
            .invisible
            .pop_front_if(|(end, _)| *end <= visible.offset)
        {
            bytes += size;
        }
        bytes
    }

    /// Forgets writes whose end was truncated.
    pub(super) fn truncate(&mut self, log_end: Offset) {
        while self
            .invisible
            .pop_back_if(|(end, _)| *end > log_end)
            .is_some()
        {}
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::LogIndex;

    use super::*;

    #[test]
    fn each_write_becomes_visible_once_unless_it_is_truncated() {
        let at = |offset| Position {
            index: LogIndex(offset as u64),
            offset: Offset::new(offset),
        };
        let mut watermarks = Watermarks::new(at(0), at(0));
        for (end, bytes) in [(2, 10), (5, 20), (6, 40), (9, 80)] {
            watermarks.written(Offset::new(end), bytes);
        }
        assert_eq!(watermarks.show(at(4)), 10);
        watermarks.truncate(Offset::new(6));
        assert_eq!(watermarks.show(at(9)), 60);
        assert_eq!(watermarks.show(at(9)), 0);
    }
}
