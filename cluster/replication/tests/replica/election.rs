//! Elections among several replicas that exchange only messages. Each has a journal.

use std::time::Duration;

use klamm_model::Instant;
use klamm_replication::{
    Effect, Envelope, Event, JournalTicket, Members, PeerMessage, Replica, ReplicaId,
    ReplicaSettings, RestoredState, VisibleWhen,
};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

struct Group {
    replicas: Vec<Replica>,
    now: Instant,
    in_flight: Vec<Envelope>,
    /// The unsynced journal ticket of each replica.
    unsynced: Vec<Option<JournalTicket>>,
}

impl Group {
    fn new(size: u64) -> Self {
        Self::seeded(size, 0)
    }

    fn seeded(size: u64, seed: u64) -> Self {
        let voters: Vec<_> = (1..=size).map(|id| ReplicaId::new(id).unwrap()).collect();
        let replica = |&id: &ReplicaId| {
            let settings = ReplicaSettings {
                id,
                seed: seed * size + id.get(),
                life: 0,
                recovering: false,
                preferred: false,
                visible_when: VisibleWhen::Written,
            };
            let past = RestoredState {
                members: Members::of_voters(voters.clone()),
                ..RestoredState::empty()
            };
            Replica::new(settings, &past).unwrap()
        };
        let mut group = Self {
            replicas: voters.iter().map(replica).collect(),
            now: Instant::START,
            in_flight: Vec::new(),
            unsynced: voters.iter().map(|_| None).collect(),
        };
        for nth in 0..group.replicas.len() {
            group.handle(nth, Event::Start);
        }
        group
    }

    fn handle(&mut self, nth: usize, event: Event) {
        let mut effects = Vec::new();
        self.replicas[nth].handle(self.now, event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Send(envelope) => self.in_flight.push(envelope),
                Effect::Journal { ticket, .. } => self.unsynced[nth] = Some(ticket),
                _ => {}
            }
        }
    }

    fn sync_journal(&mut self, nth: usize) {
        if let Some(ticket) = self.unsynced[nth].take() {
            self.handle(nth, Event::JournalSynced(ticket));
        }
    }

    fn tick(&mut self) {
        self.now = self.now + Duration::from_millis(50);
        for nth in 0..self.replicas.len() {
            self.handle(nth, Event::Tick);
        }
    }

    fn deliver(&mut self) {
        for envelope in std::mem::take(&mut self.in_flight) {
            let to = envelope.to.get() as usize - 1;
            if to >= self.replicas.len() {
                continue;
            }
            let carried =
                matches!(envelope.message, PeerMessage::Append { count, .. } if count > 0);
            // The message contains the no-op, which this test does not need.
            if !carried {
                self.handle(to, Event::Received(envelope, Vec::new()));
            }
        }
    }

    /// Delivers messages and syncs journals until an election is decided.
    fn exchange(&mut self) {
        for _ in 0..6 {
            self.deliver();
            (0..self.replicas.len()).for_each(|nth| self.sync_journal(nth));
        }
    }

    fn terms(&self) -> Vec<u64> {
        let term = |replica: &Replica| replica.term().get();
        self.replicas.iter().map(term).collect()
    }

    fn leading(&self) -> usize {
        let leading = self.replicas.iter().filter(|replica| replica.is_leading());
        leading.count()
    }
}

#[test]
fn a_majority_elects_one_leader() {
    let mut group = Group::new(3);
    for _ in 0..60 {
        group.tick();
        group.exchange();
        assert!(group.leading() <= 1);
        if group.leading() == 1 {
            return;
        }
    }
    panic!("no leader in 3 s: {:?}", group.terms());
}

#[test]
fn a_candidate_wins_only_once_its_own_vote_is_durable() {
    let mut group = Group::new(3);
    // Only the time of the first replica passes, and only the journals of the others are synced.
    for _ in 0..60 {
        group.now = group.now + Duration::from_millis(50);
        group.handle(0, Event::Tick);
        for _ in 0..6 {
            group.deliver();
            (1..3).for_each(|nth| group.sync_journal(nth));
        }
    }
    assert_eq!(group.terms(), [1, 1, 1], "the others have voted");
    assert!(!group.replicas.iter().any(Replica::knows_leader));
    group.exchange();
    assert!(group.replicas[0].is_leading());
}

#[test]
fn a_candidate_whose_requests_were_lost_with_a_link_stands_again_soon() {
    let mut group = Group::new(3);
    group.replicas.pop();
    let tick_first = |group: &mut Group| {
        group.now = group.now + Duration::from_millis(50);
        group.handle(0, Event::Tick);
    };
    while group.terms() == [0, 0] {
        tick_first(&mut group);
        // The request for a pre-vote, and the answer.
        (0..2).for_each(|_| group.deliver());
    }
    group.in_flight.clear();
    group.handle(0, Event::PeerRestarted(ReplicaId::new(2).unwrap()));
    // The longest election timeout.
    for _ in 0..40 {
        group.exchange();
        tick_first(&mut group);
    }
    group.exchange();
    assert!(group.replicas[0].is_leading());
}

#[test]
fn two_candidates_that_refuse_each_other_stand_again_soon() {
    let ticks = |seed| {
        let mut group = Group::seeded(3, seed);
        let leader = 2;
        // Only this replica's time passes until the others know it as their leader.
        while !group.replicas.iter().all(Replica::knows_leader) {
            group.now = group.now + Duration::from_millis(50);
            group.handle(leader, Event::Tick);
            group.exchange();
        }
        group.replicas.pop();
        for nth in 0..leader {
            let leader = ReplicaId::new(3).unwrap();
            let newcomers = Vec::new();
            group.handle(nth, Event::LeaderUnreachable { leader, newcomers });
        }
        // No message arrives before both stand.
        (0..3).for_each(|_| group.tick());
        let ticks = (1..100).find(|_| {
            group.exchange();
            group.tick();
            group.leading() == 1
        });
        ticks.expect("a leader is elected")
    };
    let mut ticks: Vec<_> = (0..100).map(ticks).collect();
    ticks.sort_unstable();
    // The shortest election timeout has 20 ticks.
    assert!(ticks[95] < 20, "{ticks:?}");
}

/// The time until a group of three has a leader, if its fsyncs take about these times. A replica without a time is down.
/// Panics if that leader is replaced afterwards.
fn election_time(seed: u64, fsync_ms: &[u64]) -> Duration {
    /// Other partitions share the journal, so an fsync is always running. It covers what was written before its start.
    struct Fsync {
        end: Instant,
        ticket: Option<JournalTicket>,
    }

    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut group = Group::seeded(3, seed);
    group.replicas.truncate(fsync_ms.len());
    let mut running = Vec::from_iter(fsync_ms.iter().map(|_| None::<Fsync>));
    let mut elected = None;
    for _ in 0..2_400 {
        group.tick();
        for (nth, usual_ms) in fsync_ms.iter().enumerate() {
            let ended = running[nth].take_if(|fsync| fsync.end <= group.now);
            if let Some(ticket) = ended.and_then(|fsync| fsync.ticket) {
                group.handle(nth, Event::JournalSynced(ticket));
            }
            running[nth].get_or_insert_with(|| Fsync {
                end: group.now + Duration::from_millis(usual_ms / 2 + random.next_u64() % usual_ms),
                ticket: group.unsynced[nth].take(),
            });
        }
        (0..4).for_each(|_| group.deliver());
        assert!(
            elected.is_none() || group.leading() == 1,
            "the leader is replaced"
        );
        elected = elected.or((group.leading() == 1).then_some(group.now));
    }
    elected
        .expect("there is a leader after two minutes")
        .since(Instant::START)
}

#[test]
fn an_election_gets_slower_with_the_disks_but_ends() {
    let check = |fsync_ms: &[u64], seconds_max| {
        for seed in 0..40 {
            let time = election_time(seed, fsync_ms);
            assert!(
                time.as_secs() < seconds_max,
                "{fsync_ms:?}, seed {seed}: {time:?}"
            );
        }
    };
    check(&[1, 1, 1], 6);
    check(&[1, 2_000, 2_000], 12);
    check(&[2_000, 2_000, 2_000], 12);
    check(&[5_000, 5_000, 5_000], 30);
    check(&[2_500, 2_500, 7_500], 30);
    // If both stand in the same tick, they refuse each other's votes, and try again.
    check(&[1, 1], 6);
    check(&[2_000, 2_000], 35);
    check(&[1, 2_000], 20);
    check(&[5_000, 5_000], 65);
    check(&[1, 8_000], 90);
}
