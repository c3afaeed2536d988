//! The oracle: the invariants of a group.

use std::collections::BTreeMap;

use bytes::Bytes;
use klamm_model::raft::{LogEntry, MetaEntry, MetaKind};
use klamm_model::{LogIndex, Offset, Term};

/// The oracle's observations of a group.
#[derive(Default)]
pub(super) struct Oracle {
    leaders: BTreeMap<u64, usize>,
    committed: Vec<PermanentEntry>,
    visible: Vec<PermanentEntry>,
}

/// An entry, and the first term in which it was known to be permanent. Leaders of later terms must
/// have it.
#[derive(Clone)]
struct PermanentEntry {
    fact: Fact,
    term: Term,
}

/// The properties that an entry has in every log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fact {
    term: Term,
    offset: Offset,
    bytes: Option<Bytes>,
}

impl From<&LogEntry> for Fact {
    fn from(entry: &LogEntry) -> Self {
        Self {
            term: entry.term(),
            offset: entry.base_offset(),
            bytes: match entry {
                LogEntry::Records(entry) => Some(entry.batch.to_bytes()),
                LogEntry::Meta(MetaEntry { kind, .. }) => match kind {
                    MetaKind::Membership(bytes) => Some(bytes.clone()),
                    MetaKind::Archive(state) => Some(state.encode()),
                    MetaKind::LogStart(offset) => Some(Bytes::from(offset.to_string())),
                    MetaKind::Noop => None,
                },
            },
        }
    }
}

impl Oracle {
    /// Number of visible entries.
    pub(super) fn visible(&self) -> u64 {
        self.visible.len() as u64
    }

    pub(super) fn leads(&mut self, node: usize, term: Term, log: &[LogEntry]) {
        let leader = *self.leaders.entry(term.get()).or_insert(node);
        assert_eq!(leader, node, "two leaders in term {}", term.get());
        holds_all(term, log, &self.committed, "a committed entry");
        holds_all(term, log, &self.visible, "an acknowledged entry");
    }

    /// Records that a replica considers these entries as committed.
    pub(super) fn commits(&mut self, term: Term, entries: &[LogEntry]) {
        learn(&mut self.committed, term, entries, "committed");
    }

    /// Records that a replica shows these entries.
    pub(super) fn shows(&mut self, term: Term, entries: &[LogEntry]) {
        learn(&mut self.visible, term, entries, "visible");
    }

    /// The remaining knowledge after a replica continues alone with this log.
    pub(super) fn as_far_as(&self, log: &[LogEntry]) -> Self {
        let left = |known: &[PermanentEntry]| {
            let agrees =
                |(known, entry): &(&PermanentEntry, &LogEntry)| known.fact == Fact::from(*entry);
            let left = known.iter().zip(log).take_while(agrees);
            left.map(|(known, _)| known.clone()).collect()
        };
        Self {
            leaders: BTreeMap::new(),
            committed: left(&self.committed),
            visible: left(&self.visible),
        }
    }

    /// Entries that were acknowledged but not fsynced by a majority may be lost.
    pub(super) fn lost_power_as_a_whole(&mut self) {
        self.visible.truncate(self.committed.len());
    }
}

fn learn(known: &mut Vec<PermanentEntry>, term: Term, entries: &[LogEntry], what: &str) {
    for entry in entries {
        let at = entry.index().0 as usize - 1;
        let fact = Fact::from(entry);
        match known.get(at) {
            Some(known) => assert_eq!(known.fact, fact, "{what} twice, at {at}"),
            None => known.push(PermanentEntry { fact, term }),
        }
    }
}

fn holds_all(term: Term, log: &[LogEntry], known: &[PermanentEntry], what: &str) {
    let all = known.iter().enumerate();
    for (at, known) in all.filter(|(_, known)| known.term < term) {
        let held = log.get(at).map(Fact::from);
        assert_eq!(
            held.as_ref(),
            Some(&known.fact),
            "{what} is not with the leader, at {at}"
        );
    }
}

/// One replica can report an entry as permanent when it already knows a later term, and another one
/// the next entry when it does not.
#[test]
fn entries_that_become_known_in_falling_terms_keep_their_places() {
    let entry = |index: u64| {
        LogEntry::Meta(MetaEntry {
            index: LogIndex(index),
            term: Term::new(5),
            at_offset: Offset::new(index as i64),
            kind: MetaKind::Noop,
        })
    };
    let log: Vec<_> = (1..=3).map(entry).collect();
    let mut oracle = Oracle::default();
    for (term, at) in [(5, 0), (6, 1), (5, 2)] {
        oracle.commits(Term::new(term), &log[at..=at]);
    }
    oracle.leads(0, Term::new(6), &log);
}
