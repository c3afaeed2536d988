//! Decides which session a client continues and whether its will is published, from the histories of all brokers. Pure.
//!
//! A *visit* is a connection that a broker has accepted. Usually only one broker remembers a client, because each
//! visit takes over from the one before. But a broker that was unreachable then still has an outdated session,
//! and perhaps a will.
//!
//! Invariant: only the session of a visit that is certainly the client's last may suppress a message as a
//! duplicate. An outdated session could suppress a new message. So in case of doubt a message is written twice, and
//! never lost.

use super::unreleased::UnreleasedMessages;

/// A time on this broker's clock, in microseconds. It is negative before the broker's start.
pub(super) type Micros = i64;

/// One broker's knowledge of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClientHistory {
    /// The broker may have forgotten visits before this time.
    pub(super) complete_since: Micros,
    pub(super) last_visit: Option<VisitTime>,
    /// The session of that visit, if the broker has handed it over.
    pub(super) session: Option<UnreleasedMessages>,
}

/// Bounds on the time at which a visit began. Brokers exchange ages, so their clocks need not agree, but the result
/// is uncertain by the request's round trip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct VisitTime {
    pub(super) earliest: Micros,
    pub(super) latest: Micros,
}

/// Whether the will of a visit is published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WillDecision {
    /// No broker has had a later visit.
    Due,
    /// No later visit is known. Some brokers have not answered, but at most half of the cluster.
    ProbablyDue,
    /// Most brokers have not answered, so this one may be cut off.
    Unknown,
    /// The client has come back, and its messages must not be followed by this will.
    Outdated,
}

impl ClientHistory {
    /// The history of a broker that has had no visit since `complete_since`.
    pub(super) fn empty_since(complete_since: Micros) -> Self {
        Self {
            complete_since,
            last_visit: None,
            session: None,
        }
    }

    fn rules_out_visit_after(&self, time: Micros) -> bool {
        self.complete_since <= time && self.last_visit.is_none_or(|visit| visit.latest < time)
    }
}

/// Chooses the session that a new visit continues; `None` if no broker has one. `histories` has an entry for each
/// broker, which is `None` if that broker has not answered.
pub(super) fn session_to_continue(
    mut histories: Vec<Option<ClientHistory>>,
) -> Option<UnreleasedMessages> {
    // 1. Pick the session with the newest visit.
    let with_session = histories.iter().enumerate().filter_map(|(index, history)| {
        let history = history
            .as_ref()
            .filter(|history| history.session.is_some())?;
        Some((history.last_visit?.earliest, index))
    });
    let (visited_at, newest) = with_session.max()?;
    let session = histories.swap_remove(newest)?.session?;
    // 2. Trust that session only if every other broker rules out a later visit. A broker that has not answered, or
    //    has restarted since, cannot.
    let is_last_visit = histories.iter().all(|other| {
        other
            .as_ref()
            .is_some_and(|other| other.rules_out_visit_after(visited_at))
    });
    // 3. In case of doubt, continue an empty session. A client that is told that it has no session drops its
    //    unacknowledged messages.
    Some(if is_last_visit {
        session
    } else {
        UnreleasedMessages::default()
    })
}

/// Decides whether to publish the will of a visit to this broker, from the other brokers' histories. Half of the
/// cluster is enough, counting this broker. Otherwise one dead broker would block all wills.
pub(super) fn decide_will(visited_at: Micros, others: &[Option<ClientHistory>]) -> WillDecision {
    let mut visits = others
        .iter()
        .flatten()
        .filter_map(|history| history.last_visit);
    if visits.any(|visit| visit.earliest > visited_at) {
        return WillDecision::Outdated;
    }
    let broker_count = others.len() + 1;
    match others.iter().filter(|history| history.is_none()).count() {
        0 => WillDecision::Due,
        unanswered if 2 * unanswered <= broker_count => WillDecision::ProbablyDue,
        _ => WillDecision::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::super::unreleased::Fingerprint;
    use super::*;

    const SILENT: Option<ClientHistory> = None;

    fn started(at: Micros) -> Option<ClientHistory> {
        Some(ClientHistory::empty_since(at))
    }

    fn visited(at: Micros) -> Option<ClientHistory> {
        let last_visit = Some(VisitTime {
            earliest: at,
            latest: at + 2,
        });
        Some(ClientHistory {
            last_visit,
            ..ClientHistory::empty_since(0)
        })
    }

    fn session(id: u16) -> Option<UnreleasedMessages> {
        let mut session = UnreleasedMessages::default();
        session.insert(Fingerprint { id, checksum: 0 });
        Some(session)
    }

    fn holding(at: u16) -> Option<ClientHistory> {
        Some(ClientHistory {
            session: session(at),
            ..visited(at.into())?
        })
    }

    #[test]
    fn only_the_session_of_the_last_visit_suppresses_repetitions() {
        let doubted = Some(UnreleasedMessages::default());
        for (histories, expected) in [
            (vec![started(0), SILENT], None),
            (vec![holding(10)], session(10)),
            (vec![started(0), holding(10), visited(5)], session(10)),
            (vec![holding(10), holding(20)], session(20)),
            (vec![holding(10), holding(11)], doubted.clone()),
            (vec![holding(10), visited(20)], doubted.clone()),
            (vec![holding(10), started(20)], doubted.clone()),
            (vec![holding(10), SILENT], doubted),
        ] {
            assert_eq!(
                session_to_continue(histories.clone()),
                expected,
                "{histories:?}"
            );
        }
    }

    #[test]
    fn a_will_needs_the_word_of_half_of_the_brokers() {
        for (others, expected) in [
            (vec![], WillDecision::Due),
            (vec![visited(5), started(20)], WillDecision::Due),
            (vec![SILENT], WillDecision::ProbablyDue),
            (vec![started(0), SILENT], WillDecision::ProbablyDue),
            (vec![SILENT, SILENT], WillDecision::Unknown),
            (
                vec![visited(20), SILENT, SILENT, SILENT],
                WillDecision::Outdated,
            ),
        ] {
            assert_eq!(decide_will(10, &others), expected, "{others:?}");
        }
    }
}
