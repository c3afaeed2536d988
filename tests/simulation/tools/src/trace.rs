//! The trace of a simulation, as lines of text. Tests compare traces, and print them when a seed
//! fails.

use std::cell::RefCell;
use std::rc::Rc;

/// A trace. Clones share their lines.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    lines: Rc<RefCell<Vec<String>>>,
}

impl Trace {
    /// Adds a line.
    pub fn note(&self, line: String) {
        self.lines.borrow_mut().push(line);
    }

    /// All lines.
    pub fn lines(&self) -> Vec<String> {
        self.lines.borrow().clone()
    }

    /// The last `count` lines.
    pub fn tail(&self, count: usize) -> String {
        let lines = self.lines.borrow();
        let skipped = lines.len().saturating_sub(count);
        lines[skipped..].join("\n")
    }
}
