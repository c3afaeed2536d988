//! The sessions of one broker, and a client that moves between three.

use futures_util::FutureExt;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::super::unreleased::Fingerprint;
use super::super::visits::session_to_continue;
use super::*;

fn key(user: &str, client_id: &str) -> ClientKey {
    ClientKey {
        user: user.to_owned(),
        client_id: client_id.to_owned(),
    }
}

fn takeover(client: ClientKey) -> Query {
    Query {
        client,
        takeover: Some(Takeover::Continue),
    }
}

/// Connects and leaves a session that names the time. Returns the session that was continued.
fn visit(
    own: &Sessions,
    others: &[Option<&Sessions>],
    client_id: &str,
    now: u16,
) -> Option<UnreleasedMessages> {
    let time = Micros::from(now);
    let claim = own.claim(key("alice", client_id), Takeover::Continue);
    let mut stored = claim.lock().now_or_never().unwrap();
    let reports = others
        .iter()
        .map(|other| Some((*other)?.answer(takeover(key("alice", client_id)), time)));
    let reports = reports.chain([Some(claim.hand_over(&mut stored, time))]);
    let histories = reports
        .map(|report| Some(report?.into_history(time, time)))
        .collect();
    claim.record_visit(Visit {
        began_at: time,
        was_missed: others.iter().any(Option::is_none),
    });
    *stored = Some(StoredSession {
        unreleased: session_of(now),
        ends_at: Micros::MAX,
    });
    session_to_continue(histories)
}

fn session_of(id: u16) -> UnreleasedMessages {
    let mut session = UnreleasedMessages::default();
    session.insert(Fingerprint { id, checksum: 0 });
    session
}

#[test]
fn only_the_same_user_replaces_a_connection() {
    let sessions = Sessions::new(10);
    let first = sessions.claim(key("alice", "c"), Takeover::Continue);
    let held = first.lock().now_or_never().unwrap();
    assert!(!sessions.answer(takeover(key("bob", "c")), 0).is_closing);
    assert!(!first.is_replaced());
    assert!(sessions.answer(takeover(key("alice", "c")), 0).is_closing);
    assert!(first.is_replaced());
    drop(held);
    drop(first);
    assert!(sessions.slots.borrow().is_empty());
}

#[test]
fn the_oldest_sessions_without_a_connection_are_forgotten() {
    let sessions = Sessions::new(10);
    let connected = sessions.claim(key("alice", "connected"), Takeover::Continue);
    assert!((0..100).all(|number| visit(&sessions, &[], &number.to_string(), number).is_none()));
    assert!(sessions.slots.borrow().len() <= 31);
    assert_eq!(visit(&sessions, &[], "0", 100), None);
    assert_eq!(visit(&sessions, &[], "92", 101), Some(session_of(92)));
    sessions.answer(takeover(key("alice", "connected")), 102);
    assert!(connected.is_replaced());
}

#[test]
fn an_outdated_session_is_never_continued_although_brokers_are_cut_off_restart_and_forget() {
    for seed in 0..20 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |bound: u32| (random.next_u32() % bound) as usize;
        let mut brokers = [(); 3].map(|()| Sessions::new(1));
        let mut last_visits = [0; 6];
        let mut continued = 0;
        for now in 1..2_000 {
            let own = below(3);
            if below(30) == 0 {
                brokers[own] = Sessions::new(1);
                brokers[own].complete_since.set(now.into());
                continue;
            }
            let others = [1, 2].map(|step| (below(6) > 0).then_some(&brokers[(own + step) % 3]));
            let client = below(6);
            let session =
                visit(&brokers[own], &others, &client.to_string(), now).unwrap_or_default();
            if session != UnreleasedMessages::default() {
                assert_eq!(session, session_of(last_visits[client]), "seed {seed}");
                continued += 1;
            }
            last_visits[client] = now;
        }
        assert!(continued > 400, "seed {seed}: {continued}");
    }
}
