//! The terms of log indexes. There is one row per term, because the entries of a term are
//! consecutive and begin with its no-op.

use klamm_model::{LogIndex, Term};

/// Rows of a term and its first index, both increasing. The first row describes the entry before
/// the start of the log, whose term is still needed after the entry itself is deleted.
#[derive(Debug)]
pub(crate) struct Terms {
    rows: Vec<(Term, LogIndex)>,
}

impl Terms {
    /// `previous` is the term of the entry before `first_index`.
    pub(crate) fn new(previous: Term, first_index: LogIndex) -> Self {
        let before_first = LogIndex(first_index.0.checked_sub(1).expect("indexes start at 1"));
        Self {
            rows: vec![(previous, before_first)],
        }
    }

    /// The first index of the log. The term of the entry before it is known too.
    pub(crate) fn first_index(&self) -> LogIndex {
        self.rows[0].1.next()
    }

    /// The highest term.
    pub(crate) fn last_term(&self) -> Term {
        self.rows[self.rows.len() - 1].0
    }

    /// Records that the entry at `index` has `term`. Neither may decrease.
    pub(crate) fn note(&mut self, index: LogIndex, term: Term) {
        let &(last_term, start) = self.rows.last().expect("the first row is never removed");
        assert!(term >= last_term && index > start, "terms do not decrease");
        if term > last_term {
            self.rows.push((term, index));
        }
    }

    /// Removes the terms that begin after `last`, the new end of the log.
    pub(crate) fn truncate(&mut self, last: LogIndex) {
        assert!(last >= self.rows[0].1, "the first row is never removed");
        self.rows.retain(|&(_, start)| start <= last);
    }

    /// Makes `first` the start of the log. It is an existing entry, or the next one.
    pub(crate) fn begin_with(&mut self, first: LogIndex) {
        let before_first = LogIndex(first.0 - 1);
        let Some(previous) = self.at(before_first) else {
            return;
        };
        self.rows.retain(|&(_, start)| start > before_first);
        self.rows.insert(0, (previous, before_first));
    }

    /// The term at `index`; `None` before the log.
    pub(crate) fn at(&self, index: LogIndex) -> Option<Term> {
        let after = self.rows.partition_point(|&(_, start)| start <= index);
        after.checked_sub(1).map(|row| self.rows[row].0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_has_the_term_that_began_last_before_it() {
        let mut terms = Terms::new(Term::new(2), LogIndex(10));
        for (index, term) in [(10, 2), (11, 4), (12, 4), (20, 7)] {
            terms.note(LogIndex(index), Term::new(term));
        }
        let check = |index, term: Option<u64>| {
            assert_eq!(terms.at(LogIndex(index)).map(Term::get), term, "at {index}");
        };
        check(8, None);
        check(9, Some(2));
        check(10, Some(2));
        check(11, Some(4));
        check(19, Some(4));
        check(20, Some(7));
        check(99, Some(7));
        assert_eq!(terms.first_index(), LogIndex(10));
        terms.truncate(LogIndex(19));
        assert_eq!(terms.last_term(), Term::new(4));
        terms.truncate(LogIndex(9));
        assert_eq!(terms.last_term(), Term::new(2));
    }

    #[test]
    fn terms_before_the_log_start_are_forgotten_except_the_last() {
        let mut terms = Terms::new(Term::ZERO, LogIndex(1));
        for (index, term) in [(1, 1), (5, 2), (9, 4)] {
            terms.note(LogIndex(index), Term::new(term));
        }
        for (first, before, rows) in [(4, 1, 3), (6, 2, 2), (9, 2, 2), (10, 4, 1), (3, 4, 1)] {
            terms.begin_with(LogIndex(first));
            let first = first.max(terms.first_index().0);
            assert_eq!(terms.at(LogIndex(first - 1)), Some(Term::new(before)));
            assert_eq!(terms.rows.len(), rows, "from {first} on");
            assert_eq!(terms.at(LogIndex(first - 2)), None);
        }
        assert_eq!(terms.first_index(), LogIndex(10));
        assert_eq!(terms.last_term(), Term::new(4));
    }
}
