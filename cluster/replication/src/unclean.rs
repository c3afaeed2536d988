//! Unclean elections: if too many voters are lost for good to form a majority, one replica is told
//! to continue alone with its log.
//!
//! Entries that only other replicas have are lost. Each unclean election has a number, which is
//! stored in the configuration that it begins with and in all later ones. So each log shows which
//! elections it has taken part in. A replica that was offline can therefore tell whether it can
//! keep its log, or has to discard it because the same indexes may hold other entries, even
//! committed ones.

use klamm_model::raft::{HardState, MetaEntry, MetaKind};
use klamm_model::{LogIndex, Offset, Term};

use crate::{EntryId, Members, Position, ReplicaId, RestoredState};

/// The last unclean election of a group, as ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UncleanElection {
    /// Number of the election; the first one of a group is 1.
    pub number: u64,
    /// The replica that continues alone.
    pub survivor: ReplicaId,
    /// The survivor's last entry when it was chosen.
    pub last: EntryId,
    /// The offset after that entry.
    pub end_offset: Offset,
    /// The minimum term of the survivor's next entry, higher than all terms known to have been
    /// used.
    pub term: Term,
}

/// The fate of a replica's log after an unclean election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFate {
    /// Keep it: it is a prefix of the survivor's log, or will become one.
    Keep,
    /// Continue alone with it, using [`RestoredState::continue_alone`]: this replica is the survivor.
    ContinueAlone,
    /// Discard it. It may contain entries that the survivor never had and that would look
    /// committed. The replica has to start again with an empty log.
    Discard,
}

impl UncleanElection {
    /// Decides what to do with the log that replica `own` has found on its disk.
    ///
    /// A log that has taken part in all previous elections, but not in this one, can be kept if it
    /// does not extend further than the survivor's log did. All its committed entries are then in
    /// the survivor's log, because the log with the higher last term, or the longer one of the same
    /// term, contains everything committed until then (Raft, 5.4.1).
    pub fn fate_of(&self, own: ReplicaId, log: &RestoredState) -> LogFate {
        let elections_in_log = log.unclean_elections();
        let rank = |entry: EntryId| (entry.term, entry.index);
        let is_empty = log.last.index == LogIndex::ZERO;
        if elections_in_log >= self.number {
            LogFate::Keep
        } else if own == self.survivor {
            LogFate::ContinueAlone
        } else if is_empty
            || elections_in_log + 1 == self.number && rank(log.last_entry()) <= rank(self.last)
        {
            LogFate::Keep
        } else {
            LogFate::Discard
        }
    }
}

/// The records that must be in the journal, in this order, before a replica continues alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForcedRecords {
    /// A new term in which no other replica has led or will lead.
    pub hard_state: HardState,
    /// The no-op that begins the term, and the configuration.
    pub metas: [MetaEntry; 2],
}

impl RestoredState {
    /// The number of the last unclean election that the log has taken part in; 0 if there was none.
    pub fn unclean_elections(&self) -> u64 {
        let entries = self.memberships.iter().map(|(_, members)| members);
        let all = entries.chain([&self.members]);
        all.map(|members| members.unclean_elections)
            .max()
            .unwrap_or(0)
    }

    /// Index and term of the last entry.
    pub fn last_entry(&self) -> EntryId {
        let last = self.terms.last().map(|(term, _)| *term);
        EntryId {
            index: self.last.index,
            term: last.unwrap_or(self.previous_term),
        }
    }

    /// Lets replica `own` continue alone, as ordered by `election`: as if it had been elected in a
    /// term in which no other replica can have led, with a committed configuration. If not all of
    /// the returned records became durable, this can be repeated, as long as no replica was created
    /// since.
    pub fn continue_alone(&mut self, own: ReplicaId, election: &UncleanElection) -> ForcedRecords {
        let members = Members::of_voters([own]).after_unclean_elections(election.number);
        self.continue_with(members, election.term)
    }

    /// Like [`continue_alone`](Self::continue_alone), for the only voter of `members`, in `term` or a
    /// later one.
    pub fn continue_with(&mut self, members: Members, term: Term) -> ForcedRecords {
        let term = Term::new(self.hard_state.term.get() + 1).max(term);
        self.hard_state = HardState {
            term,
            vote: members.voters[0].get(),
            ..self.hard_state
        };
        let noop = self.end_with(term, MetaKind::Noop);
        self.terms.push((term, noop.index));
        let configuration = self.end_with(term, MetaKind::Membership(members.encode()));
        self.memberships.push((configuration.index, members));
        ForcedRecords {
            hard_state: self.hard_state,
            metas: [noop, configuration],
        }
    }

    fn end_with(&mut self, term: Term, kind: MetaKind) -> MetaEntry {
        let entry = MetaEntry {
            index: self.last.index.next(),
            term,
            at_offset: self.last.offset,
            kind,
        };
        self.last = Position {
            index: entry.index,
            offset: entry.at_offset,
        };
        entry
    }
}

#[cfg(test)]
mod tests {
    use klamm_model::Offset;

    use super::*;

    fn id(id: u64) -> ReplicaId {
        ReplicaId::new(id).expect("not 0")
    }

    fn entry(term: u64, index: u64) -> EntryId {
        EntryId {
            index: LogIndex(index),
            term: Term::new(term),
        }
    }

    /// The second election of a group: replica 2 continues with a log that ends with entry 9 of
    /// term 4.
    fn second() -> UncleanElection {
        UncleanElection {
            number: 2,
            survivor: id(2),
            last: entry(4, 9),
            end_offset: Offset::new(7),
            term: Term::new(1_004),
        }
    }

    /// A log that has taken part in this many elections and ends with this term and index.
    fn log(unclean_elections: u64, (term, index): (u64, u64)) -> RestoredState {
        let mut log = RestoredState {
            members: Members::of_voters([id(1), id(2), id(3)]),
            last: Position {
                index: LogIndex(index),
                offset: Offset::new(index as i64),
            },
            ..RestoredState::empty()
        };
        if index > 0 {
            log.terms.push((Term::new(term), LogIndex(1)));
        }
        if unclean_elections > 0 {
            let members = Members::of_voters([id(9)]);
            let members = members.after_unclean_elections(unclean_elections);
            log.memberships.push((LogIndex(1), members));
        }
        log.hard_state.term = Term::new(term);
        log
    }

    #[test]
    fn a_log_is_kept_if_the_survivor_has_all_its_committed_entries() {
        let check = |own, log: RestoredState, fate| {
            assert_eq!(second().fate_of(id(own), &log), fate, "{log:?}");
        };
        check(2, log(1, (4, 9)), LogFate::ContinueAlone);
        check(2, log(0, (0, 0)), LogFate::ContinueAlone);
        check(2, log(2, (1_005, 12)), LogFate::Keep);
        check(4, log(2, (1_005, 12)), LogFate::Keep);
        check(4, log(1, (4, 9)), LogFate::Keep);
        check(4, log(1, (3, 20)), LogFate::Keep);
        check(4, log(1, (4, 10)), LogFate::Discard);
        check(4, log(1, (5, 1)), LogFate::Discard);
        // The first election may have discarded entries that are committed in this log.
        check(4, log(0, (3, 2)), LogFate::Discard);
        check(4, log(0, (0, 0)), LogFate::Keep);
    }

    #[test]
    fn a_log_that_continues_alone_has_a_new_term_and_records_the_election() {
        let mut past = log(1, (4, 9));
        let forced = past.continue_alone(id(2), &second());
        assert_eq!(past.hard_state, forced.hard_state);
        assert_eq!(forced.hard_state.term, Term::new(1_004));
        assert_eq!(forced.hard_state.vote, 2);
        let [noop, configuration] = &forced.metas;
        assert_eq!((noop.index, &noop.kind), (LogIndex(10), &MetaKind::Noop));
        let members = Members::of_voters([id(2)]).after_unclean_elections(2);
        assert_eq!(configuration.index, LogIndex(11));
        assert_eq!(configuration.kind, MetaKind::Membership(members.encode()));
        assert_eq!(past.last_entry(), entry(1_004, 11));
        assert_eq!(past.unclean_elections(), 2);
        assert!(past.check().is_ok());
        assert_eq!(second().fate_of(id(2), &past), LogFate::Keep);
    }

    #[test]
    fn terms_increase_if_the_order_is_repeated() {
        let mut past = log(1, (2_000, 9));
        let first = past.clone().continue_alone(id(2), &second());
        assert_eq!(first.hard_state.term, Term::new(2_001));
        // Only the first of the records became durable.
        past.hard_state = first.hard_state;
        let again = past.continue_alone(id(2), &second());
        assert_eq!(again.hard_state.term, Term::new(2_002));
        assert!(past.check().is_ok());
    }
}
